//! Writes one snapshot file.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::encoder::FileWrite;
use super::{DIR, SnapshotChunk, frame, path};
use crate::base::disk::{DiskError, DiskOps, FileId, Op, OpResult, Ticket};
use crate::base::id::{LogId, LogOwner};
use crate::raft::Snapshot;

/// Data that is in memory as a whole is written with at most this many bytes at a time.
const MAX_WRITE_BYTES: usize = 1 << 20;

/// Writes one snapshot file. Drop it once it has returned [`SaveEvent::Saved`] or
/// [`SaveEvent::Failed`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotWriter {
    id: LogId,
    temp_path: Arc<str>,
    path: Arc<str>,
    stage: SaveStage,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum SaveStage {
    /// Waits for the next piece.
    Open(FileId),
    /// Waits for what was written to be durable.
    Writing {
        file: FileId,
        ticket: Ticket,
        complete: bool,
    },
    /// Waits for the name to be durable.
    Renaming(Ticket),
    Finished,
}

/// What a finished disk operation means for the snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SaveEvent {
    /// The file is durable: its mark can be appended to the log.
    Saved(LogId),
    /// The file could not be written, and its remains are removed. Nothing is lost: the log still
    /// holds the entries.
    Failed(DiskError),
    /// The operation belonged to the snapshot. There is nothing to report.
    Progress,
    /// The operation did not belong to the snapshot.
    Unrelated,
}

impl SnapshotWriter {
    /// Begins to write a snapshot. Its directory was made together with the log.
    pub fn start(owner: LogOwner, snapshot: &Snapshot, ops: &mut DiskOps) -> Self {
        let (header, crc) = frame(owner, snapshot);
        let data = &snapshot.data;
        let chunks = (0..data.len())
            .step_by(MAX_WRITE_BYTES)
            .map(|start| data.slice(start..data.len().min(start + MAX_WRITE_BYTES)));
        let mut end = 0;
        let chunks = [header].into_iter().chain(chunks).chain([Bytes::copy_from_slice(&crc)]);
        let writes = chunks.map(|bytes| {
            let at = end;
            end += bytes.len() as u64;
            FileWrite { at, bytes }
        });
        let mut saver = Self::create(snapshot.last, ops);
        saver.write(&SnapshotChunk { writes: writes.collect(), rest: None }, ops);
        saver
    }

    /// Creates the file of a snapshot that comes in pieces.
    pub(crate) fn create(id: LogId, ops: &mut DiskOps) -> Self {
        let temp_path: Arc<str> = path(id, "tmp").into();
        ops.push(Op::Remove { path: temp_path.clone() });
        let file = ops.file();
        ops.push(Op::Create { file, path: temp_path.clone() });
        Self { id, temp_path, path: path(id, "snap").into(), stage: SaveStage::Open(file) }
    }

    /// Whether all pieces so far are durable, and more must follow.
    pub(crate) const fn wants_chunk(&self) -> bool {
        matches!(self.stage, SaveStage::Open(_))
    }

    /// Writes and syncs a piece. One sync at the end would hold up the log for all pieces together.
    ///
    /// # Panics
    /// If the saver [wants](Self::wants_chunk) none.
    pub(crate) fn write(&mut self, chunk: &SnapshotChunk, ops: &mut DiskOps) {
        self.write_all(chunk.writes.clone(), chunk.rest.is_none(), ops);
    }

    /// As [`write`](Self::write). The file is `complete` with the last of the pieces.
    pub(super) fn write_all(&mut self, writes: Vec<FileWrite>, complete: bool, ops: &mut DiskOps) {
        let SaveStage::Open(file) = self.stage else { unreachable!("pieces come one at a time") };
        for FileWrite { at, bytes } in writes {
            ops.push(Op::Write { file, at, bytes });
        }
        let ticket = ops.ticket();
        ops.push(match planted!(RenameBeforeSync) {
            false => Op::Sync { file, ticket },
            true => Op::SyncDir { path: DIR.into(), ticket },
        });
        self.stage = SaveStage::Writing { file, ticket, complete };
    }

    /// The last entry that the snapshot covers.
    pub const fn id(&self) -> LogId {
        self.id
    }

    /// Handles the result of a disk operation.
    pub fn handle(&mut self, done: &OpResult, ops: &mut DiskOps) -> SaveEvent {
        match (&self.stage, &done.result) {
            (SaveStage::Writing { file, ticket, complete: false }, Ok(_))
                if *ticket == done.ticket =>
            {
                self.stage = SaveStage::Open(*file);
                SaveEvent::Progress
            }
            (SaveStage::Writing { file, ticket, .. }, result) if *ticket == done.ticket => {
                ops.push(Op::Close { file: *file });
                if let Err(error) = result {
                    return self.fail(error, ops);
                }
                let ticket = ops.ticket();
                let (from, to) = (self.temp_path.clone(), self.path.clone());
                ops.push(Op::Rename { from, to });
                ops.push(Op::SyncDir { path: DIR.into(), ticket });
                self.stage = SaveStage::Renaming(ticket);
                SaveEvent::Progress
            }
            (SaveStage::Renaming(ticket), result) if *ticket == done.ticket => match result {
                Err(error) if !planted!(IgnoreFailedDirSync) => self.fail(error, ops),
                _ => {
                    self.stage = SaveStage::Finished;
                    SaveEvent::Saved(self.id)
                }
            },
            _ => SaveEvent::Unrelated,
        }
    }

    /// Removes the file, which the log has not marked.
    pub(super) fn abort(&mut self, ops: &mut DiskOps) {
        match core::mem::replace(&mut self.stage, SaveStage::Finished) {
            SaveStage::Open(file) | SaveStage::Writing { file, .. } => {
                ops.push(Op::Close { file });
                ops.push(Op::Remove { path: self.temp_path.clone() });
            }
            SaveStage::Renaming(_) | SaveStage::Finished => {
                ops.push(Op::Remove { path: self.path.clone() })
            }
        }
    }

    fn fail(&mut self, error: &DiskError, ops: &mut DiskOps) -> SaveEvent {
        // A file that already has its final name stays: it does not count without a mark, and it
        // may be one that the log has marked before.
        ops.push(Op::Remove { path: self.temp_path.clone() });
        self.stage = SaveStage::Finished;
        SaveEvent::Failed(error.clone())
    }
}
