//! The `snapshots` oracle: a snapshot names the committed entry at which it was taken, and has the
//! membership of that index. This holds for saved files and for the snapshots that a leader sends.
//! The segments of a saved snapshot are durable.

use quorate_core::base::id::LogId;
use quorate_core::raft::Snapshot;
use quorate_core::storage::snap;

use super::Violation;
use super::committed_log::CommittedLog;
use super::configurations::Configuration;
use crate::environment::disk::FileSystem;
use crate::report::Subject;

const NAME: &str = "snapshots";

/// Checks a saved snapshot among `files`, which ends with the entry `last`.
///
/// # Errors
/// If its term or its membership is not that of the log.
pub(super) fn on_save(
    node: usize,
    last: LogId,
    files: &FileSystem,
    committed_log: &CommittedLog,
) -> Result<(), Violation> {
    let candidates = snap::candidates(&files.list(snap::DIR));
    let file = candidates.iter().find(|candidate| candidate.id == last);
    if let Some(segment) = file.and_then(|file| files.volatile_segment_of(&file.path)) {
        let detail = format!("saves a snapshot whose segment {segment} is not durable");
        return Err(Violation::safety(NAME, node, detail)
            .at(last.index)
            .about(Subject::file(segment)));
    }
    let content = file.and_then(|file| files.peek(&file.path));
    // A fault may have corrupted the file since.
    let Some(Ok((_, snapshot))) = content.map(|content| snap::decode(&content)) else {
        return Ok(());
    };
    compare(node, "saves", &snapshot, committed_log)
}

/// Checks a snapshot that a leader sends.
///
/// # Errors
/// If its term or its membership is not that of the log.
pub(super) fn on_send(
    node: usize,
    snapshot: &Snapshot,
    committed_log: &CommittedLog,
) -> Result<(), Violation> {
    compare(node, "sends", snapshot, committed_log)
}

fn compare(
    node: usize,
    verb: &str,
    snapshot: &Snapshot,
    committed_log: &CommittedLog,
) -> Result<(), Violation> {
    let LogId { term, index } = snapshot.last;
    let fail = |detail| Err(Violation::safety(NAME, node, detail).at(index));
    if let Some(entry) = committed_log.get(index).filter(|entry| entry.term != term) {
        return fail(format!(
            "{verb} a snapshot that ends with an entry of term {term}, but the log has one of term \
             {} there",
            entry.term
        ));
    }
    let conf = Configuration {
        voters: snapshot.conf.voters.iter().copied().collect(),
        learners: snapshot.conf.learners.iter().copied().collect(),
    };
    match committed_log.configurations().at(index) {
        Some(expected) if *expected != conf => fail(format!(
            "{verb} a snapshot with the membership {conf:?}, but by the log it is {expected:?}"
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::base::id::{ClusterId, LogOwner, MemberId};
    use quorate_core::raft::{ConfState, EntryKind};
    use quorate_core::state::entry::conf_change::{ConfChange, ConfChangeKind};

    use super::super::fake::FakeNode;
    use super::*;

    /// Three entries of the terms 1, 1 and 2. Each adds the member of its index.
    fn committed_log() -> CommittedLog {
        let mut committed_log = CommittedLog::new(1);
        let mut member = FakeNode::default();
        for (term, id) in [(1, 1), (1, 2), (2, 3)] {
            let kind = ConfChangeKind::AddNode;
            let context = bytes::Bytes::new();
            let change = ConfChange { id, kind, node: MemberId(id), context };
            member.push(term, EntryKind::ConfChange, change.encode());
        }
        assert_eq!(committed_log.on_apply(0, LogId { term: 2, index: 3 }, &member), Ok(()));
        committed_log
    }

    /// Whether a snapshot may end with this entry and have this many voters.
    fn is_valid(term: u64, index: u64, voters: u64) -> bool {
        let voters = (1..=voters).map(MemberId).collect();
        let conf = ConfState { voters, learners: Vec::new() };
        let last = LogId { term, index };
        let snapshot = Snapshot { last, conf, data: bytes::Bytes::new() };
        let owner = LogOwner { member: MemberId(1), cluster: ClusterId(1) };
        let mut files = FileSystem::default();
        files.make_dir(snap::DIR);
        let path = format!("{}/{term:016x}-{index:016x}.snap", snap::DIR);
        let file = files.create(&path).expect("it is new");
        files.write(file, 0, snap::encode(owner, &snapshot)).expect("there is space");
        assert!(files.peek(&path).is_some());
        let committed_log = committed_log();
        let verdicts =
            (on_save(0, last, &files, &committed_log), on_send(0, &snapshot, &committed_log));
        assert_eq!(verdicts.0.is_ok(), verdicts.1.is_ok(), "{verdicts:?}");
        verdicts.0.is_ok()
    }

    #[test]
    fn snapshot_with_wrong_term_or_membership_is_detected() {
        assert!(is_valid(1, 2, 2) && is_valid(2, 3, 3));
        assert!(!is_valid(2, 2, 2), "the term of a later entry");
        assert!(!is_valid(1, 2, 3), "the membership of a later entry");
        assert!(!is_valid(2, 3, 2), "the membership of an earlier entry");
    }
}
