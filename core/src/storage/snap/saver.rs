//! Writes one snapshot file.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::pieces::Write;
use super::{DIR, Piece, frame, path};
use crate::base::disk::{DiskError, Done, FileId, Op, Script, Ticket};
use crate::base::id::{LogId, Owner};
use crate::raft::Snapshot;

/// Data that is in memory as a whole is written with at most this many bytes at a time.
const WRITE: usize = 1 << 20;

/// Writes one snapshot file. Drop it once it has returned [`SaveEvent::Saved`] or
/// [`SaveEvent::Failed`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Saver {
    id: LogId,
    temporary: Arc<str>,
    path: Arc<str>,
    step: Step,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Step {
    /// Waits for the next piece.
    Open(FileId),
    /// Waits for what was written to be durable.
    Writing {
        file: FileId,
        ticket: Ticket,
        complete: bool,
    },
    /// Waits for the name to be durable.
    Naming(Ticket),
    Over,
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

impl Saver {
    /// Begins to write a snapshot. Its directory was made together with the log.
    pub fn start(owner: Owner, snapshot: &Snapshot, script: &mut Script) -> Self {
        let (head, crc) = frame(owner, snapshot);
        let data = &snapshot.data;
        let parts = (0..data.len())
            .step_by(WRITE)
            .map(|start| data.slice(start..data.len().min(start + WRITE)));
        let mut end = 0;
        let parts = [head].into_iter().chain(parts).chain([Bytes::copy_from_slice(&crc)]);
        let writes = parts.map(|bytes| {
            let at = end;
            end += bytes.len() as u64;
            Write { at, bytes }
        });
        let mut saver = Self::create(snapshot.last, script);
        saver.write(&Piece { writes: writes.collect(), rest: None }, script);
        saver
    }

    /// Creates the file of a snapshot that comes in pieces.
    pub(crate) fn create(id: LogId, script: &mut Script) -> Self {
        let temporary: Arc<str> = path(id, "tmp").into();
        script.push(Op::Remove { path: temporary.clone() });
        let file = script.file();
        script.push(Op::Create { file, path: temporary.clone() });
        Self { id, temporary, path: path(id, "snap").into(), step: Step::Open(file) }
    }

    /// Whether all pieces so far are durable, and more must follow.
    pub(crate) const fn wants_piece(&self) -> bool {
        matches!(self.step, Step::Open(_))
    }

    /// Writes and syncs a piece. One sync at the end would hold up the log for all pieces together.
    ///
    /// # Panics
    /// If the saver [wants](Self::wants_piece) none.
    pub(crate) fn write(&mut self, piece: &Piece, script: &mut Script) {
        self.write_all(piece.writes.clone(), piece.rest.is_none(), script);
    }

    /// As [`write`](Self::write). The file is `complete` with the last of the pieces.
    pub(super) fn write_all(&mut self, writes: Vec<Write>, complete: bool, script: &mut Script) {
        let Step::Open(file) = self.step else { unreachable!("pieces come one at a time") };
        for Write { at, bytes } in writes {
            script.push(Op::Write { file, at, bytes });
        }
        let ticket = script.ticket();
        script.push(match planted!(RenameBeforeSync) {
            false => Op::Sync { file, ticket },
            true => Op::SyncDir { path: DIR.into(), ticket },
        });
        self.step = Step::Writing { file, ticket, complete };
    }

    /// The last entry that the snapshot covers.
    pub const fn id(&self) -> LogId {
        self.id
    }

    /// Handles the result of a disk operation.
    pub fn handle(&mut self, done: &Done, script: &mut Script) -> SaveEvent {
        match (&self.step, &done.result) {
            (Step::Writing { file, ticket, complete: false }, Ok(_)) if *ticket == done.ticket => {
                self.step = Step::Open(*file);
                SaveEvent::Progress
            }
            (Step::Writing { file, ticket, .. }, result) if *ticket == done.ticket => {
                script.push(Op::Close { file: *file });
                if let Err(error) = result {
                    return self.fail(error, script);
                }
                let ticket = script.ticket();
                let (from, to) = (self.temporary.clone(), self.path.clone());
                script.push(Op::Rename { from, to });
                script.push(Op::SyncDir { path: DIR.into(), ticket });
                self.step = Step::Naming(ticket);
                SaveEvent::Progress
            }
            (Step::Naming(ticket), result) if *ticket == done.ticket => match result {
                Err(error) if !planted!(IgnoreFailedDirSync) => self.fail(error, script),
                _ => {
                    self.step = Step::Over;
                    SaveEvent::Saved(self.id)
                }
            },
            _ => SaveEvent::Unrelated,
        }
    }

    /// Removes the file, which the log has not marked.
    pub(super) fn abandon(&mut self, script: &mut Script) {
        match core::mem::replace(&mut self.step, Step::Over) {
            Step::Open(file) | Step::Writing { file, .. } => {
                script.push(Op::Close { file });
                script.push(Op::Remove { path: self.temporary.clone() });
            }
            Step::Naming(_) | Step::Over => script.push(Op::Remove { path: self.path.clone() }),
        }
    }

    fn fail(&mut self, error: &DiskError, script: &mut Script) -> SaveEvent {
        // A file that already has its final name stays: it does not count without a mark, and it
        // may be one that the log has marked before.
        script.push(Op::Remove { path: self.temporary.clone() });
        self.step = Step::Over;
        SaveEvent::Failed(error.clone())
    }
}
