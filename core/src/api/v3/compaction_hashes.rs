//! The checksums of the last compactions, with which `HashKV` responds for their revisions.
//!
//! A compaction removes records that the checksum at its revision has covered. As in etcd, a member
//! computes that checksum once more, and keeps it in memory. So a client gets the same checksum
//! before and after the compaction. Without a kept checksum, `HashKV` covers what is left, and its
//! `compact_revision` tells the client so.

use alloc::collections::VecDeque;

use crate::interface::{Task, TaskResult};
use crate::state::v3::keyspace::{KeyspaceImage, KvHash};

/// How many checksums are kept, as in etcd.
const MAX_HASHES: usize = 10;

/// The most checksums that are computed at a time. Each pins the compacted history in memory.
const MAX_PENDING: usize = 4;

/// A larger keyspace gets no checksum, because each compaction would read all values from disk.
const MAX_KEYSPACE_BYTES: u64 = 256 << 20;

/// The checksums of a member's last compactions.
#[derive(Debug, Default)]
pub struct CompactionHashes {
    /// By the revision of the compaction, oldest first.
    hashes: VecDeque<(i64, CompactionHash)>,
    /// The tasks that have not finished.
    pending: usize,
}

#[derive(Debug)]
enum CompactionHash {
    /// The keyspace before the compaction.
    Pending(KeyspaceImage),
    Done(KvHash),
}

impl CompactionHashes {
    /// Records that the compacted revision has moved from `previous` to that of `keys`. The driver
    /// runs the returned task, and passes its result to [`finish`](Self::finish).
    pub fn begin(&mut self, previous: i64, keys: &KeyspaceImage) -> Option<Task> {
        let revision = keys.compacted();
        // Revision 0 stands for the current one in a request.
        let is_wanted = revision > previous.max(0) && keys.bytes() <= MAX_KEYSPACE_BYTES;
        if !is_wanted || self.pending == MAX_PENDING {
            return None;
        }
        // A member that replays its log can apply several compactions between two views.
        let keys = keys.before_compaction(keys.previous_compacted()?)?;
        if self.hashes.len() == MAX_HASHES {
            self.hashes.pop_front();
        }
        self.hashes.push_back((revision, CompactionHash::Pending(keys.clone())));
        self.pending += 1;
        Some(Task::HashKeys { keys, revision })
    }

    /// Keeps the result of a task from [`begin`](Self::begin). `None` means that it has failed.
    pub fn finish(&mut self, result: Option<&TaskResult>) {
        self.pending = self.pending.saturating_sub(1);
        if let Some(TaskResult::HashedKeys(Ok(hash))) = result
            && let Some((_, kept)) = self.hashes.iter_mut().find(|(at, _)| *at == hash.revision)
        {
            *kept = CompactionHash::Done(*hash);
        }
    }

    /// Returns the kept result of a client's `task`. Without one, the driver must run the task, which
    /// may now have the keyspace before its compaction.
    pub fn lookup(&self, task: &mut Task) -> Option<KvHash> {
        let Task::HashKeys { keys, revision } = task else { return None };
        match &self.hashes.iter().find(|(at, _)| at == revision)?.1 {
            CompactionHash::Done(hash) => Some(*hash),
            CompactionHash::Pending(before) => {
                keys.clone_from(before);
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::proto::kv::{CompactionRequest, PutRequest};
    use crate::state::v3::keyspace::{Keyspace, KeyspaceError};

    /// Writes three revisions and compacts them. Returns the checksum before, and the task.
    fn compact(keys: &mut Keyspace, hashes: &mut CompactionHashes) -> (KvHash, Option<Task>) {
        for key in ["a", "b", "a"] {
            keys.put(&PutRequest { key: key.into(), ..PutRequest::default() }).unwrap();
        }
        let before = keys.as_image().hash_kv(0).unwrap();
        keys.compact(&CompactionRequest { revision: before.revision, physical: false }).unwrap();
        let task = hashes.begin(before.compacted, keys.as_image());
        keys.sweep(usize::MAX);
        (before, task)
    }

    fn ask(
        keys: &Keyspace,
        hashes: &CompactionHashes,
        revision: i64,
    ) -> Result<KvHash, KeyspaceError> {
        let mut task = Task::HashKeys { keys: keys.image(), revision };
        if let Some(kept) = hashes.lookup(&mut task) {
            return Ok(kept);
        }
        let TaskResult::HashedKeys(hash) = task.run() else { panic!("expected a checksum") };
        hash
    }

    #[test]
    fn last_ten_compactions_leave_their_checksums_unchanged() {
        let (mut keys, mut hashes) = Default::default();
        let mut all = Vec::new();
        for _ in 0..=MAX_HASHES {
            let (before, task) = compact(&mut keys, &mut hashes);
            assert_eq!(ask(&keys, &hashes, before.revision), Ok(before), "while it is computed");
            hashes.finish(Some(&task.unwrap().run()));
            assert_eq!(ask(&keys, &hashes, 0).unwrap().compacted, before.revision);
            all.push(before);
        }
        assert_eq!(ask(&keys, &hashes, all[0].revision), Err(KeyspaceError::Compacted));
        for before in &all[1..] {
            assert_eq!(ask(&keys, &hashes, before.revision), Ok(*before));
            assert_eq!(ask(&keys, &hashes, before.revision - 1), Err(KeyspaceError::Compacted));
        }
    }

    #[test]
    fn compaction_gets_no_checksum_while_too_many_are_computed() {
        let (mut keys, mut hashes) = Default::default();
        let tasks = [(); MAX_PENDING].map(|()| compact(&mut keys, &mut hashes).1.unwrap());
        let (before, task) = compact(&mut keys, &mut hashes);
        assert!(task.is_none());
        assert_eq!(ask(&keys, &hashes, before.revision).unwrap().compacted, before.revision);
        hashes.finish(Some(&tasks[0].clone().run()));
        assert!(compact(&mut keys, &mut hashes).1.is_some());
    }

    #[test]
    fn last_of_several_compactions_in_one_view_keeps_its_checksum() {
        let (mut keys, mut hashes) = (Keyspace::default(), CompactionHashes::default());
        let [_, before] = [(); 2].map(|()| {
            keys.put(&PutRequest { key: "a".into(), ..PutRequest::default() }).unwrap();
            let before = keys.as_image().hash_kv(0).unwrap();
            keys.compact(&CompactionRequest { revision: before.revision, physical: false })
                .unwrap();
            before
        });
        let task = hashes.begin(-1, keys.as_image()).unwrap();
        hashes.finish(Some(&task.run()));
        assert_eq!(ask(&keys, &hashes, before.revision), Ok(before));
    }

    /// As after a snapshot from the leader.
    #[test]
    fn compaction_gets_no_checksum_without_its_history() {
        let (mut keys, mut hashes) = Default::default();
        compact(&mut keys, &mut hashes);
        assert!(CompactionHashes::default().begin(-1, keys.as_image()).is_none());
    }
}
