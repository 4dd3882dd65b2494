//! The result of reading the WAL at a start, and its conversion into a writable log.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::end_marker::{EndMarker, move_marker};
use super::tail_marker::TailMarker;
use super::writer::AppendPosition;
use super::{DIR, LogIndex, Wal};
use crate::base::disk::{DiskOps, Op};
use crate::base::failure::{Failure, FailureKind, Text};
use crate::base::id::{LogId, LogOwner};
use crate::raft::{Entry, HardState};

const ZERO_CHUNK_BYTES: u64 = 1 << 20;

/// An incomplete end of the log that was never known to be durable, and is truncated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// The name of the segment.
    pub file: String,
    /// The offset at which the segment is truncated.
    pub at: u64,
    /// The number of truncated bytes.
    pub cut: u64,
}

/// A recovered log.
#[derive(Clone, Debug)]
pub struct RecoveredWal {
    /// The member and the cluster that the log belongs to.
    pub owner: LogOwner,
    /// The newest hard state. Its commit index may lag behind snapshots and entries.
    pub hard_state: HardState,
    /// The newest snapshot marks, oldest first. Only marked snapshots may be used.
    pub marks: Vec<LogId>,
    /// The position before the first entry. Its term is 0 if it is unknown, which happens when
    /// later entries overwrote entries of a removed segment.
    pub base: LogId,
    /// The entries after `base`, each index once.
    pub entries: Vec<Entry>,
    /// The incomplete end, which is truncated before the next write.
    pub tail: Option<TornTail>,
    pub(super) index: LogIndex,
    pub(super) position: AppendPosition,
}

impl RecoveredWal {
    /// Returns how far the files of the log reach.
    pub(crate) const fn end(&self) -> EndMarker {
        EndMarker { sequence: self.position.sequence, len: self.position.len }
    }

    /// Returns how far the batches of the last file are intact.
    pub(crate) const fn intact_offset(&self) -> u64 {
        self.position.end
    }

    /// Returns the damaged files before [`base`](Self::base), each with a description.
    pub(crate) fn damage(&self) -> &[(Arc<str>, Failure)] {
        &self.position.damage
    }

    /// Returns the positions of the entries in the files.
    pub(crate) const fn index(&self) -> &LogIndex {
        &self.index
    }

    /// Checks that the log continues `snapshot`. `LogId::default()` stands for the empty state.
    ///
    /// # Errors
    /// Entries are missing between the snapshot and the log, or their terms conflict.
    pub(crate) fn check_continues(&self, snapshot: LogId) -> Result<(), Failure> {
        let LogId { term, index } = snapshot;
        if index < self.base.index {
            let base = self.base.index;
            return Err(Failure::damaged(Text::file(DIR).then(format!(
                ": the log begins after entry {base}, but the snapshot ends at entry {index}"
            )))
            .with_kind(FailureKind::InconsistentLog));
        }
        // Only the term of the base can be unknown.
        let log_term = self.index.term_at(index).filter(|term| *term > 0 || index == 0);
        if let Some(log_term) = log_term.filter(|log_term| *log_term != term) {
            return Err(Failure::damaged(Text::file(DIR).then(format!(
                ": entry {index} has term {log_term} in the log, but term {term} in the snapshot"
            )))
            .with_kind(FailureKind::InconsistentLog));
        }
        Ok(())
    }

    /// Makes the log writable: removes temporary files, clears the torn tail, and makes the
    /// recovered batches durable. Batches may be appended at once, and are written after that.
    ///
    /// `entropy` is a secret random number for this start. New segments have `segment_bytes`.
    ///
    /// # Panics
    /// If `segment_bytes` is below [`MIN_SEGMENT_BYTES`](super::MIN_SEGMENT_BYTES).
    pub(crate) fn into_wal(mut self, entropy: u64, segment_bytes: u64, ops: &mut DiskOps) -> Wal {
        let tail_end = self.mark_tail(ops);
        let AppendPosition { temp_files, end, unsynced, .. } = &self.position;
        for path in temp_files {
            ops.push(Op::Remove { path: path.clone() });
        }
        // The recovered batches may exist only in the page cache. If their sync failed before the
        // restart, those pages may be marked clean, so only writing them again gets them to disk.
        let mut writes = Vec::new();
        if !unsynced.is_empty() {
            writes.push((end - unsynced.len() as u64, unsynced.clone()));
        }
        plant!(TrustCache, writes.clear());
        // Zero the tail instead of shrinking the file, whose space a full disk would not give back.
        let zeros = Bytes::from(alloc::vec![0; ZERO_CHUNK_BYTES.min(tail_end - end) as usize]);
        for at in (*end..tail_end).step_by(ZERO_CHUNK_BYTES as usize) {
            writes.push((at, zeros.slice(..ZERO_CHUNK_BYTES.min(tail_end - at) as usize)));
        }
        Wal::reopen(self.owner, entropy, segment_bytes, self.position, writes, ops)
    }

    /// Creates the marker of a torn tail. Returns the offset after which the disk has only zeros.
    fn mark_tail(&mut self, ops: &mut DiskOps) -> u64 {
        let AppendPosition { sequence, end, written, len, .. } = self.position;
        let markers = &mut self.position.tail_markers;
        let own = markers.iter().filter(|marker| marker.sequence == sequence);
        let marked = own.map(|marker| marker.end.min(len)).fold(end, u64::max);
        if written > marked {
            let marker = TailMarker { sequence, end: written };
            move_marker(None, marker.path(), ops);
            markers.push(marker);
        }
        written.max(marked)
    }
}
