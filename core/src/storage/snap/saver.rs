//! Writes a snapshot file durably: under a temporary name first, and then renamed.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::encoder::FileWrite;
use super::{DIR, SnapshotChunk, frame, path};
use crate::base::disk::{DiskError, DiskOps, FileId, Op, OpResult, Ticket};
use crate::base::id::{LogId, LogOwner};
use crate::raft::Snapshot;
use crate::storage::sync_dir;

/// The maximum size of one write, for a snapshot that is already in memory.
const MAX_WRITE_BYTES: usize = 1 << 20;

/// Writes one snapshot file. Drop it after [`SaveEvent::Saved`] or [`SaveEvent::Failed`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotWriter {
    id: LogId,
    temp_path: Arc<str>,
    path: Arc<str>,
    stage: SaveStage,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum SaveStage {
    /// Waits for the next chunk.
    Open(FileId),
    /// Waits for the last chunk to be durable.
    Writing {
        file: FileId,
        ticket: Ticket,
        complete: bool,
    },
    /// Waits for the name to be durable.
    Renaming(Ticket),
    Finished,
}

/// The effect of a finished disk operation on a [`SnapshotWriter`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SaveEvent {
    /// The file is durable: its [mark](crate::storage::wal::SnapshotMark) can now be logged.
    Saved(LogId),
    /// The write failed, and the temporary file is removed. The log still holds all entries.
    Failed(DiskError),
    /// The operation belonged to the snapshot. There is nothing to report.
    Progress,
    /// The operation did not belong to the snapshot.
    Unrelated,
}

impl SnapshotWriter {
    /// Starts writing a snapshot. The directory must exist; it is created with the log.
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

    /// Creates the file for a snapshot that is written in chunks.
    pub(crate) fn create(id: LogId, ops: &mut DiskOps) -> Self {
        let temp_path: Arc<str> = path(id, "tmp").into();
        ops.push(Op::Remove { path: temp_path.clone() });
        let file = ops.file();
        ops.push(Op::Create { file, path: temp_path.clone() });
        Self { id, temp_path, path: path(id, "snap").into(), stage: SaveStage::Open(file) }
    }

    /// Whether all chunks so far are durable, and more must follow.
    pub(crate) const fn wants_chunk(&self) -> bool {
        matches!(self.stage, SaveStage::Open(_))
    }

    /// Writes and syncs a chunk. A single sync at the end would stall the log for much longer.
    ///
    /// # Panics
    /// If the writer does not [want a chunk](Self::wants_chunk).
    pub(crate) fn write(&mut self, chunk: &SnapshotChunk, ops: &mut DiskOps) {
        self.write_all(chunk.writes.clone(), chunk.rest.is_none(), ops);
    }

    /// Like [`write`](Self::write). `complete` marks the last chunk of the file.
    pub(super) fn write_all(&mut self, writes: Vec<FileWrite>, complete: bool, ops: &mut DiskOps) {
        let SaveStage::Open(file) = self.stage else { unreachable!("chunks come one at a time") };
        for FileWrite { at, bytes } in writes {
            ops.push(Op::Write { file, at, bytes });
        }
        let ticket = ops.ticket();
        self.stage = SaveStage::Writing { file, ticket, complete };
        plant!(RenameBeforeSync, return ops.push(Op::SyncDir { path: DIR.into(), ticket }));
        ops.push(Op::Sync { file, ticket });
    }

    /// Returns the last entry that the snapshot covers.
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
                ops.push(Op::Rename { from: self.temp_path.clone(), to: self.path.clone() });
                self.stage = SaveStage::Renaming(sync_dir(DIR, ops));
                SaveEvent::Progress
            }
            (SaveStage::Renaming(ticket), result) if *ticket == done.ticket => {
                plant!(IgnoreFailedDirSync, let result = &Ok(crate::base::disk::OpOutput::Nothing));
                if let Err(error) = result {
                    return self.fail(error, ops);
                }
                self.stage = SaveStage::Finished;
                SaveEvent::Saved(self.id)
            }
            _ => SaveEvent::Unrelated,
        }
    }

    /// Removes the file. It must not be marked in the log.
    pub(super) fn abort(&mut self, ops: &mut DiskOps) {
        match core::mem::replace(&mut self.stage, SaveStage::Finished) {
            SaveStage::Open(file) | SaveStage::Writing { file, .. } => {
                ops.push(Op::Close { file });
                ops.push(Op::Remove { path: self.temp_path.clone() });
            }
            SaveStage::Renaming(_) | SaveStage::Finished => {
                ops.push(Op::Remove { path: self.path.clone() });
            }
        }
    }

    fn fail(&mut self, error: &DiskError, ops: &mut DiskOps) -> SaveEvent {
        // A renamed file stays: it is harmless without a mark, and an earlier mark may refer to it.
        ops.push(Op::Remove { path: self.temp_path.clone() });
        self.stage = SaveStage::Finished;
        SaveEvent::Failed(error.clone())
    }
}
