//! A recovered log, and how to make it writable again.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::log_state::LogState;
use super::writer::WalSegment;
use super::{DIR, Wal};
use crate::base::disk::{DiskOps, Op};
use crate::base::error::Refusal;
use crate::base::id::{LogId, LogOwner};
use crate::raft::{Entry, HardState};

/// Zeros are written in pieces of this length.
const ZERO_CHUNK_BYTES: u64 = 1 << 20;

/// An incomplete end of the log that was never known to be durable. It is cut.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// The name of the segment.
    pub file: String,
    /// How many bytes are kept.
    pub at: u64,
    /// How many bytes are cut.
    pub cut: u64,
}

/// A recovered log.
#[derive(Clone, Debug)]
pub struct RecoveredWal {
    /// The member and the cluster that the log belongs to.
    pub owner: LogOwner,
    /// The newest hard state. Its commit index may lag behind snapshots and entries.
    pub hard_state: HardState,
    /// The newest snapshot marks, oldest first: only snapshots named here count.
    pub marks: Vec<LogId>,
    /// The position before the first entry. Its term is 0 if it is unknown. That is so if later
    /// entries replaced some of a removed segment.
    pub base: LogId,
    /// The entries after `base`, each index once.
    pub entries: Vec<Entry>,
    /// The incomplete end that [`into_wal`](Self::into_wal) will cut.
    pub tail: Option<TornTail>,
    pub(super) position: AppendPosition,
}

/// Where the log continues.
#[derive(Clone, Debug)]
pub(super) struct AppendPosition {
    pub(super) state: LogState,
    pub(super) segments: VecDeque<WalSegment>,
    pub(super) temp_files: Vec<Arc<str>>,
    pub(super) sequence: u64,
    pub(super) salt: u64,
    /// The offset for the next batch.
    pub(super) end: u64,
    /// The CRC that the next batch is chained to.
    pub(super) prev_crc: u32,
    /// Where the bytes of the torn tail end.
    pub(super) written: u64,
    /// The length of the file.
    pub(super) len: u64,
    /// The batches before `end` that no durable mark covers.
    pub(super) unsynced: Bytes,
}

impl RecoveredWal {
    /// Takes the entries that follow `snapshot`. `LogId::default()` takes the whole log.
    ///
    /// # Errors
    /// If entries between the snapshot and the log are missing, or if the log has the snapshot's
    /// last entry with another term.
    pub fn log_after(&mut self, snapshot: LogId) -> Result<Vec<Entry>, Refusal> {
        let LogId { term, index } = snapshot;
        let Some(skip) = index.checked_sub(self.base.index) else {
            return Err(Refusal::new(format!(
                "{DIR}: the log begins after entry {}, but the snapshot ends at entry {}",
                self.base.index, index
            ))
            .of_data());
        };
        let log_term = match skip.checked_sub(1) {
            None => Some(self.base.term).filter(|term| *term > 0 || index == 0),
            Some(at) => {
                usize::try_from(at).ok().and_then(|at| self.entries.get(at)).map(|e| e.term)
            }
        };
        if let Some(log_term) = log_term.filter(|log_term| *log_term != term) {
            return Err(Refusal::new(format!(
                "{DIR}: entry {index} has term {log_term} in the log, but term {term} in the snapshot"
            ))
            .of_data());
        }
        let skip = usize::try_from(skip).unwrap_or(usize::MAX).min(self.entries.len());
        let mut entries = core::mem::take(&mut self.entries);
        entries.drain(..skip);
        Ok(entries)
    }

    /// Makes the log writable: removes leftovers, clears the torn tail, and makes the recovered
    /// batches durable. Batches may be appended at once; they are written after that.
    ///
    /// `entropy` is a secret random number, new at each start. `segment_bytes` is the length of new
    /// segments.
    ///
    /// # Panics
    /// If `segment_bytes` is below [`MIN_SEGMENT_BYTES`](super::MIN_SEGMENT_BYTES).
    pub fn into_wal(self, entropy: u64, segment_bytes: u64, ops: &mut DiskOps) -> Wal {
        let AppendPosition { temp_files, end, written, unsynced, .. } = &self.position;
        for path in temp_files {
            ops.push(Op::Remove { path: path.clone() });
        }
        // The recovered batches may exist only in the system's cache. If their sync failed before
        // the restart, the cache may count them as written. Written again, they reach the disk.
        let mut writes = Vec::new();
        if !unsynced.is_empty() && !planted!(TrustCache) {
            writes.push((end - unsynced.len() as u64, unsynced.clone()));
        }
        // The tail is overwritten, not truncated: on a full disk its space must not be lost.
        let zeros = Bytes::from(alloc::vec![0; ZERO_CHUNK_BYTES.min(written - end) as usize]);
        let mut at = *end;
        while at < *written {
            let len = ZERO_CHUNK_BYTES.min(written - at);
            writes.push((at, zeros.slice(..len as usize)));
            at += len;
        }
        Wal::reopen(self.owner, entropy, segment_bytes, self.position, writes, ops)
    }
}
