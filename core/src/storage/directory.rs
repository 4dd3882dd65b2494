//! Creates a complete data directory for a member that has not run on it.
//!
//! The content comes from the data of an etcd member, or from a backup. The caller has it written
//! under a temporary name, and renames it when all of it is durable. So an interrupted run leaves
//! nothing that could be started.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::disk_state::ROOT;
use super::dump::Dump;
use super::provenance::Provenance;
use super::snap::{self, Pieces, SaveEvent, Saver};
use super::wal::{self, Batch, Wal, place};
use crate::base::disk::{DiskError, Done, Op, Replace, Script, Ticket};
use crate::base::error::Refusal;
use crate::base::id::{LogId, Owner};
use crate::cluster::identity::Identity;
use crate::raft::{Entry, HardState, Snapshot};

/// Entries go into batches of about this many bytes.
const BATCH: usize = 4 << 20;

/// A state is encoded, written and synced in chunks of about this many bytes.
const CHUNK: usize = 8 << 20;

/// The content of a data directory, except its identity, which every directory gets for itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Content {
    /// The member and the cluster that it belongs to.
    pub owner: Owner,
    /// The term, the vote and the commit index.
    pub hard_state: HardState,
    /// The snapshot before the log; `None` if the log begins with the first entry.
    pub snapshot: Option<Snapshot>,
    /// The log after the snapshot.
    pub entries: Vec<Entry>,
}

/// A data directory that is being written. It must be told the result of every disk operation.
#[derive(Debug)]
pub struct Making {
    content: Content,
    entropy: [u8; 32],
    segment_bytes: u64,
    /// Where the log will be, if not in the directory.
    wal_dir: Option<String>,
    /// The state of the snapshot, if that has no data.
    state: Option<Dump>,
    provenance: Option<Provenance>,
    step: Step,
}

#[derive(Debug)]
enum Step {
    Locking(Ticket),
    Identity(Replace),
    LogPlace(Replace),
    Snapshot(Saver, Option<Pieces>),
    Log(Box<Wal>, Ticket),
    Directories(BTreeSet<Ticket>),
    Over,
}

impl Making {
    /// Begins to write. The incarnation of the new directory and the salt of its log are made from
    /// `entropy`, which comes from the platform. The segments of the log are `segment_bytes` long.
    pub fn begin(
        content: Content,
        entropy: [u8; 32],
        segment_bytes: u64,
        script: &mut Script,
    ) -> Self {
        let ticket = script.ticket();
        script.push(Op::Lock { ticket });
        let step = Step::Locking(ticket);
        Self { content, entropy, segment_bytes, wal_dir: None, state: None, provenance: None, step }
    }

    /// Records that the log is in `wal_dir`. The platform must write it there.
    #[must_use]
    pub fn with_log_in(mut self, wal_dir: Option<&str>) -> Self {
        self.wal_dir = wal_dir.map(Into::into);
        self
    }

    /// Has the snapshot written with `state`, if there is one, in place of its data. The state is encoded
    /// in chunks, so it may be larger than the memory.
    #[must_use]
    pub fn with_state(mut self, state: Option<Dump>) -> Self {
        self.state = state;
        self
    }

    /// Records where the data comes from.
    #[must_use]
    pub const fn with_provenance(mut self, provenance: Provenance) -> Self {
        self.provenance = Some(provenance);
        self
    }

    /// Handles the result of a disk operation. Returns true once everything is durable.
    ///
    /// # Errors
    /// The disk failed.
    pub fn handle(&mut self, done: &Done, script: &mut Script) -> Result<bool, Refusal> {
        let step = core::mem::replace(&mut self.step, Step::Over);
        self.step = match step {
            Step::Locking(ticket) if ticket == done.ticket => {
                succeeded(done)?;
                if let Some(provenance) = self.provenance {
                    provenance.record(script);
                }
                Step::Identity(Identity::next(None, &self.entropy)?.write(script))
            }
            Step::Identity(mut file) => {
                succeeded(done)?;
                match (file.done(done.ticket, script), &self.wal_dir) {
                    (false, _) => Step::Identity(file),
                    (true, Some(wal_dir)) => Step::LogPlace(place::record(wal_dir, script)),
                    (true, None) => self.snapshot(script),
                }
            }
            Step::LogPlace(mut file) => {
                succeeded(done)?;
                if file.done(done.ticket, script) {
                    self.snapshot(script)
                } else {
                    Step::LogPlace(file)
                }
            }
            Step::Snapshot(mut saver, rest) => match saver.handle(done, script) {
                SaveEvent::Saved(id) => self.log(id, script),
                SaveEvent::Failed(error) => return Err(failed(&error)),
                SaveEvent::Progress | SaveEvent::Unrelated => write_chunk(saver, rest, script),
            },
            Step::Log(mut wal, last) => match wal.handle(done, script) {
                wal::Event::Durable(ticket) if ticket == last => directories(script),
                wal::Event::Fault(error) => return Err(failed(&error)),
                _ => match wal.full() {
                    Some(error) => return Err(failed(error)),
                    None => Step::Log(wal, last),
                },
            },
            Step::Directories(mut waiting) => {
                succeeded(done)?;
                waiting.remove(&done.ticket);
                if waiting.is_empty() {
                    return Ok(true);
                }
                Step::Directories(waiting)
            }
            step => step,
        };
        Ok(false)
    }

    fn snapshot(&mut self, script: &mut Script) -> Step {
        let Content { owner, snapshot: Some(snapshot), .. } = &self.content else {
            return self.log(LogId::default(), script);
        };
        script.push(Op::MakeDir { path: snap::DIR.into() });
        let Some(state) = self.state.take() else {
            return Step::Snapshot(Saver::start(*owner, snapshot, script), None);
        };
        let pieces = Pieces::new(*owner, snapshot.last, snapshot.conf.clone(), state, None);
        write_chunk(Saver::create(snapshot.last, script), Some(pieces), script)
    }

    fn log(&self, base: LogId, script: &mut Script) -> Step {
        let Content { owner, hard_state, entries, .. } = &self.content;
        let start = crate::raft::HardState { commit: base.index, ..wal::HardState::default() };
        let mut wal =
            Wal::create(*owner, wal::salt(&self.entropy), self.segment_bytes, start, base, script);
        let mut rest = entries.as_slice();
        loop {
            let (now, later) = rest.split_at(batch_of(rest));
            let hard_state = later.is_empty().then_some(*hard_state);
            let batch = Batch { hard_state, entries: now, mark: None };
            let ticket = wal.append(&batch, script);
            if later.is_empty() {
                return Step::Log(Box::new(wal), ticket);
            }
            rest = later;
        }
    }
}

/// Writes the next chunk of a snapshot, once the one before it is durable.
fn write_chunk(mut saver: Saver, mut rest: Option<Pieces>, script: &mut Script) -> Step {
    if let Some(pieces) = rest.take_if(|_| saver.wants_piece()) {
        let piece = pieces.encode(CHUNK);
        saver.write(&piece, script);
        rest = piece.rest;
    }
    Step::Snapshot(saver, rest)
}

/// How many entries go into one batch: at least one, if there is one.
fn batch_of(entries: &[Entry]) -> usize {
    let mut bytes = 0;
    let fits = entries.iter().take_while(|entry| {
        let before = bytes;
        bytes += entry.data.len() + 64;
        before < BATCH
    });
    fits.count()
}

fn directories(script: &mut Script) -> Step {
    let sync = |path: &str| {
        let ticket = script.ticket();
        script.push(Op::SyncDir { path: path.into(), ticket });
        ticket
    };
    Step::Directories([snap::DIR, wal::DIR, ROOT, ""].map(sync).into())
}

fn succeeded(done: &Done) -> Result<(), Refusal> {
    done.result.as_ref().map(|_| ()).map_err(failed)
}

fn failed(error: &DiskError) -> Refusal {
    Refusal::new(format!("cannot write the new data directory: {}", error.message))
        .hint("the directory was not created; free space or use another -data-dir, and try again")
}
