//! Snapshots of a running member: its own, so that the log can be removed; those that it sends to
//! followers; and those from a leader, which replace its state.
//!
//! A small state is one file, and travels in one message. A large one is a
//! [checkpoint](crate::storage::checkpoint), which followers [fetch](crate::wire::transfer).
//!
//! One job runs at a time. Encoding and decoding run outside the loop. A snapshot counts only once its
//! mark is in the log.

mod download;
mod install;
mod pacer;
mod retention;
mod save;
mod upload;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Replica;
use crate::base::disk::{DiskErrorKind, Ticket};
use crate::base::error::Refusal;
use crate::base::http::Answer;
use crate::base::id::{CallId, LogId, MemberId};
use crate::base::note::Note;
use crate::base::time::Instant;
use crate::base::transfer::Transfers;
use crate::interface::{Computed, Effects, Exit};
use crate::keyspace::Dropped;
use crate::keyspace::segment::SegmentId;
use crate::raft::{ConfState, Log, Snapshot};
use crate::storage::checkpoint::{self, Catalog, Completion, Loaded, SegmentFiles, Verifier};
use crate::storage::dump::Dump;
use crate::storage::snap::{Pieces, Saver, Shelf};
use crate::storage::wal::Mark;
use crate::wire::transfer::Report;
use download::Download;
use retention::Retention;
use save::{Draft, Schedule};
use upload::Uploads;

/// The state of the work on snapshots.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Snapshots {
    shelf: Shelf,
    files: SegmentFiles,
    /// The last snapshot on the disk.
    newest: Option<Saved>,
    /// The snapshot that this member is saving.
    draft: Option<Draft>,
    /// The v3 records that were swept since the last snapshot.
    dropped: Vec<Dropped>,
    /// The segments of the last snapshot into which the values have still to move.
    unmapped: Vec<SegmentId>,
    /// The last entry whose bytes were counted, and the bytes of all entries so far.
    counted: u64,
    applied_bytes: u64,
    schedule: Schedule,
    retention: Retention,
    job: Job,
    #[serde(skip)]
    uploads: Uploads,
    /// The leader that has sent the snapshot that is being installed, and its term.
    sender: (MemberId, u64),
    /// How the last download has failed.
    failed_download: Option<Report>,
}

/// A snapshot on the disk.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Saved {
    last: LogId,
    conf: ConfState,
    /// `None` if the file has the v3 records itself.
    catalog: Option<Arc<Catalog>>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
enum Job {
    #[default]
    Idle,
    /// The applied state is being encoded as a whole.
    Encoding { call: CallId, last: LogId, conf: ConfState, save: bool },
    /// A snapshot that the leader has sent as a whole is being decoded.
    Decoding { call: CallId, snapshot: Box<Snapshot> },
    /// A file is being written, with this member's state or with the state that replaces it.
    Saving { saver: Saver, replaces: Option<Box<(Snapshot, Dump)>> },
    /// The next piece of a file is being encoded. The file has `written` bytes.
    EncodingPiece { call: CallId, saver: Saver, written: u64 },
    /// A piece is being written, and more follow.
    SavingPiece { saver: Saver, rest: Pieces, written: u64 },
    /// The mark is on its way to the disk.
    Marking { ticket: Ticket, last: LogId },
    /// The segments of a checkpoint are being written. Its file follows.
    #[serde(skip)]
    WritingSegments { writer: Box<checkpoint::Writer>, dump: Dump },
    /// The values are moving from the heap into the new segments.
    #[serde(skip)]
    Relocating(Verifier),
    /// The leader's checkpoint is being fetched and loaded.
    #[serde(skip)]
    Downloading(Box<Download>),
}

impl Snapshots {
    /// Starts without a job, after the entry `applied`. A snapshot is due after `count` more entries.
    pub(super) fn new(shelf: Shelf, files: SegmentFiles, applied: u64, count: u64) -> Self {
        let due = applied.saturating_add(count);
        Self {
            shelf,
            files,
            newest: None,
            draft: None,
            dropped: Vec::new(),
            unmapped: Vec::new(),
            counted: applied,
            applied_bytes: 0,
            schedule: Schedule::new(due),
            retention: Retention::new(due),
            job: Job::Idle,
            uploads: Uploads::default(),
            sender: Default::default(),
            failed_download: None,
        }
    }

    /// Makes a snapshot from the disk or from the leader the base of the next one. Returns its state.
    pub(super) fn continue_from(&mut self, last: LogId, conf: ConfState, content: Loaded) -> Dump {
        let Loaded { dump, catalog, dropped, len } = content;
        let dropped_bytes = dropped.iter().map(|record| u64::from(record.bytes)).sum();
        self.schedule.saved(len, catalog.as_ref(), dropped_bytes);
        self.newest = Some(Saved { last, conf, catalog: catalog.map(Arc::new) });
        self.dropped = dropped;
        self.unmapped.clear();
        dump
    }

    /// Records that a v3 record was swept.
    pub(super) fn dropped(&mut self, record: Dropped) {
        self.schedule.dropped(record);
        self.dropped.push(record);
    }

    /// When a job is retried, or a transfer continues.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let download = match &self.job {
            Job::Downloading(download) => download.deadline(),
            _ => None,
        };
        [self.schedule.deadline(), self.uploads.deadline(), download].into_iter().flatten().min()
    }

    /// Whether nothing is lost if this is serialized.
    pub(super) fn can_be_copied(&self) -> bool {
        let holds_data = matches!(
            self.job,
            Job::SavingPiece { .. }
                | Job::WritingSegments { .. }
                | Job::Relocating(_)
                | Job::Downloading(_)
        );
        !holds_data && self.uploads.is_empty()
    }

    /// Forgets which records were dropped. If a recording hides keys, its replay drops them in another
    /// order; but it computes nothing from them.
    pub(super) fn blank(&mut self) {
        self.dropped.fill(Dropped::default());
    }

    /// The transfers, if there are any, for the view.
    pub(super) fn transfers(&self) -> Option<Transfers> {
        let failed = self.failed_download.as_ref();
        let incoming = match &self.job {
            Job::Downloading(download) => Some(download.status()),
            _ => failed.map(|report| &report.status),
        };
        (incoming.is_some() || !self.uploads.is_empty()).then(|| Transfers {
            incoming: incoming.cloned(),
            damaged: failed.and_then(|report| report.damaged.clone()),
            outgoing: self.uploads.statuses(),
            offered: self.uploads.offered_files(),
            applied_bytes: self.applied_bytes,
        })
    }

    /// About how many bytes of values are stuck on the heap, because checkpoints fail.
    pub(super) const fn unsaved_bytes(&self) -> u64 {
        self.schedule.unsaved_bytes(self.applied_bytes)
    }

    fn catalog(&self) -> Option<&Catalog> {
        self.newest.as_ref()?.catalog.as_deref()
    }

    /// Counts the bytes of the entries up to `applied`, each once.
    fn count_applied(&mut self, log: &Log, applied: u64) {
        let first = self.counted.max(log.base().index) + 1;
        let new = (first..=applied).filter_map(|index| log.get(index));
        self.applied_bytes += new.map(|entry| entry.data.len() as u64).sum::<u64>();
        self.counted = applied.max(self.counted);
    }
}

impl Replica {
    /// Continues the transfers, and starts the next job if one is due.
    pub(super) fn run_snapshots(&mut self, now: Instant, fx: &mut Effects<'_>) {
        self.snapshots.count_applied(self.raft.log(), self.raft.applied_index());
        self.snapshots.schedule.tick(now);
        self.run_uploads(now, fx);
        self.run_download(now, fx);
        if !matches!(self.snapshots.job, Job::Idle) {
            return;
        }
        match self.raft.take_incoming() {
            Some(snapshot) => self.begin_install(now, snapshot, fx),
            None => self.save_if_due(now, fx),
        }
    }

    /// Handles the result of a computation.
    pub(crate) fn take_computed(
        &mut self,
        now: Instant,
        call: CallId,
        result: Computed,
        fx: &mut Effects<'_>,
    ) {
        match result {
            Computed::Largest(largest) => self.found_largest(largest, fx),
            Computed::Encoded(data) => self.handle_encoded(call, data, fx),
            Computed::Piece(piece) => self.handle_piece(call, piece, fx),
            Computed::Decoded(dump) => self.handle_decoded(now, call, dump, fx),
            Computed::Checkpoint(outcome) => {
                self.handle_snapshot_completion(now, Completion::Work(call, &outcome.0), fx);
            }
            // The tasks of clients ask for these.
            Computed::Hashed(_)
            | Computed::Verified(_)
            | Computed::HashedKeys(_)
            | Computed::LaidOut(_) => {}
        }
    }

    /// Handles the end of a step of a checkpoint, or of a disk operation that no other part waits for.
    pub(super) fn handle_snapshot_completion(
        &mut self,
        now: Instant,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) {
        self.handle_upload_completion(completion, fx);
        match (&self.snapshots.job, completion) {
            (Job::Saving { .. } | Job::SavingPiece { .. }, Completion::Disk(done)) => {
                self.handle_file_written(now, done, fx);
            }
            (Job::WritingSegments { .. }, _) => self.handle_segment_written(now, completion, fx),
            (Job::Relocating(_), _) => self.handle_relocated(now, completion, fx),
            (Job::Downloading(_), _) => self.handle_downloaded(now, completion, fx),
            _ => {}
        }
        // A disk that has failed is not trusted any more, even if the job was given up meanwhile.
        if let Completion::Disk(done) = completion
            && let Err(error) = &done.result
            && error.kind == DiskErrorKind::Other
            && self.exit.is_none()
            && !planted!(IgnoreFailedDirSync)
        {
            self.fault("writing a snapshot failed", error);
        }
    }

    /// Handles the answer to a call, if it belongs to a transfer.
    pub(super) fn handle_transfer_answer(
        &mut self,
        now: Instant,
        call: CallId,
        result: &Result<Answer, String>,
        fx: &mut Effects<'_>,
    ) {
        self.handle_report(now, call, result, fx);
        self.handle_chunk(now, call, result, fx);
    }

    /// Writes the mark of a snapshot into the log. From then on, the snapshot counts.
    fn mark(&mut self, mark: Mark, fx: &mut Effects<'_>) {
        let ticket = self.log.mark(self.raft.hard_state(), mark, fx.script);
        let snapshots = &mut self.snapshots;
        snapshots.job = Job::Marking { ticket, last: mark.id() };
        snapshots.schedule.due_at(mark.id().index.saturating_add(self.config.snapshot_count));
    }

    /// Finishes a snapshot if its mark is durable: the log is, up to `ticket`.
    pub(super) fn snapshot_marked(&mut self, ticket: Ticket, fx: &mut Effects<'_>) {
        let snapshots = &mut self.snapshots;
        let Job::Marking { ticket: wanted, last } = snapshots.job else { return };
        if ticket < wanted {
            return;
        }
        snapshots.job = Job::Idle;
        snapshots.shelf.marked(last, fx.script);
        let catalog = snapshots.newest.as_ref().and_then(|newest| newest.catalog.as_deref());
        snapshots.files.marked(catalog, fx.script);
        fx.note(Note::SnapshotSaved { last });
        // Keep the log from the previous snapshot on, in case this one cannot be read.
        let before = snapshots.shelf.kept().iter().rev().nth(1);
        let keep_from = match before {
            Some(_) if planted!(KeepLogForNewest) => last.index + 1,
            before => before.map_or(0, |before| before.index) + 1,
        };
        self.log.remove_before(keep_from, fx.script);
    }

    /// Removes files that are kept but not needed, because a snapshot lacks space.
    fn make_space(&mut self, fx: &mut Effects<'_>) {
        self.log.give_way(fx.script);
        self.snapshots.shelf.give_way(fx.script);
    }

    /// Ends the process, because one of its own files is damaged. Clients may be reading from it.
    fn exit_for_damage(&mut self, path: &str) {
        let refusal = Refusal::new(alloc::format!("{path} is missing or damaged"))
            .hint("check the disk, then start again: a start verifies every file");
        self.exit = Some(Exit::Fault(refusal));
    }
}
