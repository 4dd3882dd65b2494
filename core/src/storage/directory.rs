//! Creates a complete data directory from a backup, or from the data of an etcd member.
//!
//! The caller has the directory written under a temporary name, and renames it once it is durable.
//! So an interrupted run leaves nothing that a member could start from. Content without entries
//! needs no such name: its log appears atomically, after all other files.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::disk_state::ROOT;
use super::dump::StateSnapshot;
use super::snap::{self, SaveEvent, SnapshotEncoder, SnapshotWriter};
use super::sync_dirs;
use super::wal::{self, Wal, WalBatch, location};
use crate::base::disk::{AtomicWrite, DiskError, DiskOps, Op, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::base::id::{LogId, LogOwner};
use crate::raft::{Entry, HardState, Snapshot};
use crate::state::cluster::identity::Identity;

/// The approximate size of a batch of log entries.
const BATCH_BYTES: usize = 4 << 20;

/// The approximate size of the chunks in which a state is encoded, written and synced.
const CHUNK_BYTES: usize = 8 << 20;

/// The content of a data directory, except its identity, which is always newly generated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataDirContent {
    /// The member and the cluster that the directory belongs to.
    pub owner: LogOwner,
    /// The term, the vote and the commit index.
    pub hard_state: HardState,
    /// The snapshot before the log; `None` if the log begins with the first entry.
    pub snapshot: Option<Snapshot>,
    /// The log after the snapshot.
    pub entries: Vec<Entry>,
}

/// Writes a new data directory. Pass it the result of every disk operation.
#[derive(Debug)]
pub struct DataDirWriter {
    content: DataDirContent,
    entropy: [u8; 32],
    segment_bytes: u64,
    /// The location of the log, if it is outside the data directory.
    wal_dir: Option<String>,
    /// The state to encode in place of the snapshot's data.
    state: Option<StateSnapshot>,
    stage: DataDirStage,
}

#[derive(Debug)]
enum DataDirStage {
    /// Waits until the directory is ready for the first write.
    Preparing(Ticket),
    Identity(AtomicWrite),
    WalLocation(AtomicWrite),
    Snapshot(SnapshotWriter, Option<SnapshotEncoder>),
    Log(Box<Wal>, Ticket),
    Directories(BTreeSet<Ticket>),
    Finished,
}

impl DataDirWriter {
    /// Starts writing. `entropy` comes from the platform, and seeds the directory's incarnation
    /// (its random ID) and the log's salt. `segment_bytes` is the size of a log segment.
    pub fn begin(
        content: DataDirContent,
        entropy: [u8; 32],
        segment_bytes: u64,
        ops: &mut DiskOps,
    ) -> Self {
        let ticket = ops.ticket();
        ops.push(Op::Lock { ticket });
        Self::begin_after(ticket, content, entropy, segment_bytes)
    }

    /// Like [`begin`](Self::begin), in a directory that this process has already locked. Starts
    /// writing once the operation with `ticket` has succeeded.
    pub(crate) const fn begin_after(
        ticket: Ticket,
        content: DataDirContent,
        entropy: [u8; 32],
        segment_bytes: u64,
    ) -> Self {
        let stage = DataDirStage::Preparing(ticket);
        Self { content, entropy, segment_bytes, wal_dir: None, state: None, stage }
    }

    /// Records that the log is in `wal_dir`. The platform must write it there.
    #[must_use]
    pub fn with_log_in(mut self, wal_dir: Option<&str>) -> Self {
        self.wal_dir = wal_dir.map(Into::into);
        self
    }

    /// Writes `state`, if given, in place of the snapshot's data. It is encoded in chunks, so it
    /// may exceed the available memory.
    #[must_use]
    pub fn with_state(mut self, state: Option<StateSnapshot>) -> Self {
        self.state = state;
        self
    }

    /// Handles the result of a disk operation. Returns true once everything is durable.
    ///
    /// # Errors
    /// The disk failed.
    pub fn handle(&mut self, done: &OpResult, ops: &mut DiskOps) -> Result<bool, Refusal> {
        let stage = core::mem::replace(&mut self.stage, DataDirStage::Finished);
        self.stage = match stage {
            DataDirStage::Preparing(ticket) if ticket == done.ticket => {
                check_result(done)?;
                let has_safeguards =
                    self.state.as_ref().is_some_and(|it| it.store.safeguards().are_used());
                DataDirStage::Identity(
                    Identity { has_safeguards, ..Identity::first(&self.entropy) }.write(ops),
                )
            }
            DataDirStage::Identity(mut file) => {
                check_result(done)?;
                match (file.done(done.ticket, ops), &self.wal_dir) {
                    (false, _) => DataDirStage::Identity(file),
                    (true, Some(wal_dir)) => {
                        DataDirStage::WalLocation(location::record(wal_dir, ops))
                    }
                    (true, None) => self.write_snapshot(ops),
                }
            }
            DataDirStage::WalLocation(mut file) => {
                check_result(done)?;
                if file.done(done.ticket, ops) {
                    self.write_snapshot(ops)
                } else {
                    DataDirStage::WalLocation(file)
                }
            }
            DataDirStage::Snapshot(mut saver, rest) => match saver.handle(done, ops) {
                SaveEvent::Saved(id) => self.write_log(id, ops),
                SaveEvent::Failed(error) => return Err(write_error(&error)),
                SaveEvent::Progress | SaveEvent::Unrelated => write_chunk(saver, rest, ops),
            },
            DataDirStage::Log(mut wal, last) => match wal.handle(done, ops) {
                wal::WalEvent::Durable(ticket) if ticket == last => {
                    wal.close(ops);
                    let tickets = sync_dirs(&[snap::DIR, wal::DIR, ROOT, ""], ops);
                    DataDirStage::Directories(tickets.into_iter().collect())
                }
                wal::WalEvent::Fault(error) => return Err(write_error(&error)),
                _ => match wal.space_error() {
                    Some(error) => return Err(write_error(error)),
                    None => DataDirStage::Log(wal, last),
                },
            },
            DataDirStage::Directories(mut pending) => {
                check_result(done)?;
                pending.remove(&done.ticket);
                if pending.is_empty() {
                    return Ok(true);
                }
                DataDirStage::Directories(pending)
            }
            stage => stage,
        };
        Ok(false)
    }

    fn write_snapshot(&mut self, ops: &mut DiskOps) -> DataDirStage {
        let DataDirContent { owner, snapshot: Some(snapshot), .. } = &self.content else {
            return self.write_log(LogId::default(), ops);
        };
        ops.push(Op::MakeDir { path: snap::DIR.into() });
        let Some(state) = self.state.take() else {
            return DataDirStage::Snapshot(SnapshotWriter::start(*owner, snapshot, ops), None);
        };
        let encoder =
            SnapshotEncoder::new(*owner, snapshot.last, snapshot.conf.clone(), state, None);
        write_chunk(SnapshotWriter::create(snapshot.last, ops), Some(encoder), ops)
    }

    fn write_log(&self, base: LogId, ops: &mut DiskOps) -> DataDirStage {
        let DataDirContent { owner, hard_state, entries, .. } = &self.content;
        let start = match entries.is_empty() {
            true => *hard_state,
            false => HardState { commit: base.index, ..HardState::default() },
        };
        let mut wal =
            Wal::create(*owner, wal::salt(&self.entropy), self.segment_bytes, start, base, ops);
        let mut rest = entries.as_slice();
        loop {
            let (batch_entries, later) = rest.split_at(batch_len(rest));
            let hard_state = later.is_empty().then_some(*hard_state);
            let batch = WalBatch { hard_state, entries: batch_entries, mark: None };
            let ticket = wal.append(&batch, ops);
            if later.is_empty() {
                return DataDirStage::Log(Box::new(wal), ticket);
            }
            rest = later;
        }
    }
}

/// Writes the next chunk of a snapshot, once the one before it is durable.
fn write_chunk(
    mut saver: SnapshotWriter,
    mut rest: Option<SnapshotEncoder>,
    ops: &mut DiskOps,
) -> DataDirStage {
    if let Some(encoder) = rest.take_if(|_| saver.wants_chunk()) {
        let chunk = encoder.encode(CHUNK_BYTES);
        saver.write(&chunk, ops);
        rest = chunk.rest;
    }
    DataDirStage::Snapshot(saver, rest)
}

/// Returns the number of entries for the next batch, which is 0 only if `entries` is empty.
fn batch_len(entries: &[Entry]) -> usize {
    let mut bytes = 0;
    let fits = entries.iter().take_while(|entry| {
        let before = bytes;
        bytes += entry.data.len() + 64;
        before < BATCH_BYTES
    });
    fits.count()
}

fn check_result(done: &OpResult) -> Result<(), Refusal> {
    done.result.as_ref().map(|_| ()).map_err(write_error)
}

fn write_error(error: &DiskError) -> Refusal {
    Refusal::new(format!("cannot write the new data directory: {}", error.message))
        .hint("the directory was not created; free space or use another -data-dir, and try again")
}
