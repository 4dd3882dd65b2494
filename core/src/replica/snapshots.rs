//! Snapshots of a running member: its own, so that segments of the log can be removed; those that it
//! sends to followers; and those from a leader, which replace its state.
//!
//! A snapshot holds all keys. So that it costs less than the writes before it, the log must first grow
//! as large as the last one, unless that was small. In memory, the log is compacted apart from that.
//!
//! One job runs at a time. Encoding and decoding run outside the loop. A large state is encoded and
//! synced piece by piece, and the log has the disk in between. A snapshot counts
//! only once its mark is in the log.

use alloc::boxed::Box;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use super::Replica;
use crate::base::disk::{Done, Ticket};
use crate::base::error::Refusal;
use crate::base::id::{CallId, LogId};
use crate::base::note::Note;
use crate::base::time::Instant;
use crate::interface::{Computed, Effects, Exit, Output, Task};
use crate::raft::{ConfState, Entry, Log, Snapshot};
use crate::storage::dump::{self, Dump};
use crate::storage::snap::{Pieces, SaveEvent, Saver, Shelf};
use crate::storage::wal::Mark;

/// The most applied entries that stay in memory for followers that catch up from an earlier snapshot.
const CATCH_UP_ENTRIES: u64 = 100_000;

/// Entries are dropped each time that this part of what may stay has been added. Most members need
/// few of them.
const STEPS: u64 = 8;

/// The state of the work on snapshots.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Snapshots {
    shelf: Shelf,
    /// Bytes of the entries applied since the last snapshot, and the index up to which they were
    /// counted.
    grown: (u64, u64),
    /// Bytes of the entries that the snapshot in the making covers.
    covered: u64,
    /// Bytes of the last snapshot.
    size: u64,
    /// The applied index from which on this member makes its next snapshot.
    due: u64,
    /// The applied index at which the log in memory is compacted next, if it does not grow too large
    /// before.
    compacts_at: u64,
    /// Bytes of the entries applied since the log in memory was compacted.
    uncompacted: u64,
    job: Job,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
enum Job {
    #[default]
    Idle,
    /// The applied state is being encoded.
    Encoding { call: CallId, last: LogId, conf: ConfState, save: bool },
    /// A snapshot from the leader is being decoded.
    Decoding { call: CallId, snapshot: Box<Snapshot> },
    /// A file is being written, with this member's state or with the state that replaces it.
    Saving { saver: Saver, replaces: Option<Box<(Snapshot, Dump)>> },
    /// The next piece of a file is being encoded. The file has `written` bytes.
    EncodingPiece { call: CallId, saver: Saver, written: u64 },
    /// A piece is being written, and more follow.
    SavingPiece { saver: Saver, rest: Pieces, written: u64 },
    /// The mark is on its way to the disk.
    Marking { ticket: Ticket, last: LogId },
}

impl Snapshots {
    /// Starts without a job. The state was restored from a snapshot at `last` of `size` bytes, or is
    /// empty.
    pub(super) const fn new(shelf: Shelf, (last, size): (u64, u64), count: u64) -> Self {
        let due = last.saturating_add(count);
        let (grown, covered, compacts_at, job) = ((0, last), 0, due, Job::Idle);
        Self { shelf, grown, covered, size, due, compacts_at, uncompacted: 0, job }
    }

    /// Whether the job holds a state that is lost if it is serialized.
    pub(super) const fn holds_old_state(&self) -> bool {
        matches!(self.job, Job::SavingPiece { .. })
    }

    /// Counts the entries up to `applied`. Returns their bytes since the last snapshot.
    fn grow(&mut self, log: &Log, applied: u64) -> u64 {
        let (bytes, counted) = &mut self.grown;
        let new = (*counted + 1..=applied).filter_map(|index| log.get(index));
        let new: u64 = new.map(|entry| entry.data.len() as u64).sum();
        *bytes += new;
        self.uncompacted += new;
        *counted = applied.max(*counted);
        *bytes
    }
}

impl Replica {
    /// Starts the next job, if one is due.
    pub(super) fn run_snapshots(&mut self, fx: &mut Effects<'_>) {
        let index = self.raft.applied_index();
        let grown = self.snapshots.grow(self.raft.log(), index);
        if !matches!(self.snapshots.job, Job::Idle) {
            return;
        }
        if let Some(snapshot) = self.raft.take_incoming() {
            if snapshot.data == dump::ETCD_V3 {
                return self.refuse_etcd_v3(snapshot.last);
            }
            let call = fx.call();
            fx.out.push(Output::Compute { call, task: Task::Decode(snapshot.data.clone()) });
            self.snapshots.job = Job::Decoding { call, snapshot: Box::new(snapshot) };
            return;
        }
        let much = grown >= self.config.bounds.log_bytes.max(self.snapshots.size);
        let small = self.snapshots.size <= self.config.bounds.small_snapshot;
        let due = small && index >= self.snapshots.due;
        self.reached.log_bytes |= much && !due;
        let save = due || much;
        if save || self.raft.wants_snapshot() {
            if save {
                self.snapshots.covered = core::mem::take(&mut self.snapshots.grown.0);
            }
            let mut last = LogId { term: self.state.term, index };
            if planted!(SnapshotOfOwnTerm) {
                last.term = self.raft.term();
            }
            if planted!(ApplyTwice) {
                last = self.raft.log().get(index - 1).map_or(last, Entry::id);
            }
            let (conf, dump) = (self.raft.conf().into(), self.state.dump());
            let large = dump.bytes().max(self.snapshots.size) > self.config.bounds.snapshot_piece();
            // A follower gets its snapshot in one message.
            if large && !self.raft.wants_snapshot() {
                let pieces = Pieces::new(self.owner, last, conf, dump);
                return self.encode_piece(Saver::create(last, fx.script), pieces, 0, fx);
            }
            let call = fx.call();
            fx.out.push(Output::Compute { call, task: Task::Encode(dump) });
            self.snapshots.job = Job::Encoding { call, last, conf, save };
        }
    }

    /// Ends the process, because the leader is etcd and has v3 data. Without that data, this member
    /// would serve an empty keyspace, and as the leader erase the data of other members.
    fn refuse_etcd_v3(&mut self, last: LogId) {
        let refusal = Refusal::new(alloc::format!(
            "cannot install the snapshot at index {}: the etcd cluster has v3 data",
            last.index
        ))
        .hint("among members of etcd, Quorate replicates only the v2 API; nothing was installed")
        .hint("remove this member from the cluster, and move the data with 'quorate import'");
        self.exit = Some(Exit::Fault(refusal));
    }

    /// Asks for the next piece of a file that has `written` bytes.
    fn encode_piece(&mut self, saver: Saver, rest: Pieces, written: u64, fx: &mut Effects<'_>) {
        let urgent = self.raft.wants_snapshot() || self.raft.is_installing();
        let usual = self.config.bounds.snapshot_piece();
        let bytes = piece_bytes(usual, written, self.snapshots.grown.0, urgent);
        let (call, bytes) = (fx.call(), usize::try_from(bytes).unwrap_or(usize::MAX));
        fx.out.push(Output::Compute { call, task: Task::EncodePiece { rest, bytes } });
        self.snapshots.job = Job::EncodingPiece { call, saver, written };
    }

    /// Handles the result of encoding or decoding.
    pub(crate) fn take_computed(
        &mut self,
        now: Instant,
        call: CallId,
        result: Computed,
        fx: &mut Effects<'_>,
    ) {
        let result = match result {
            Computed::Largest(largest) => return self.found_largest(largest, fx),
            other => other,
        };
        match (core::mem::take(&mut self.snapshots.job), result) {
            (Job::Encoding { call: asked, mut last, conf, save }, Computed::Encoded(data))
                if asked == call =>
            {
                if planted!(SkipApply) {
                    last = LogId { term: self.state.term, index: self.raft.applied_index() };
                }
                let later = planted!(SnapshotOfLaterMembers);
                let conf = if later { self.raft.conf().into() } else { conf };
                let snapshot = Snapshot { last, conf, data };
                // Followers that have come to need a snapshot in the meantime get this one too.
                if last.index >= self.raft.log().base().index {
                    self.raft.send_snapshot(&snapshot);
                }
                if save {
                    self.snapshots.size = snapshot.data.len() as u64;
                    let saver = Saver::start(self.owner, &snapshot, fx.script);
                    self.snapshots.job = Job::Saving { saver, replaces: None };
                }
            }
            (Job::EncodingPiece { call: asked, mut saver, written }, Computed::Piece(piece))
                if asked == call =>
            {
                saver.write(&piece, fx.script);
                let written = written + piece.len();
                self.snapshots.job = match piece.rest {
                    Some(rest) => Job::SavingPiece { saver, rest, written },
                    None => {
                        self.snapshots.size = written;
                        Job::Saving { saver, replaces: None }
                    }
                };
            }
            (Job::Decoding { call: asked, snapshot }, Computed::Decoded(dump)) if asked == call => {
                match dump {
                    Ok(dump) => {
                        self.snapshots.size = snapshot.data.len() as u64;
                        let saver = Saver::start(self.owner, &snapshot, fx.script);
                        let replaces = Some(Box::new((*snapshot, dump)));
                        self.snapshots.job = Job::Saving { saver, replaces };
                    }
                    Err(cause) => self.give_up_install(now, cause, fx),
                }
            }
            (job, _) => self.snapshots.job = job,
        }
    }

    /// Handles the result of a disk operation that was not the log's.
    pub(super) fn snapshot_written(&mut self, now: Instant, done: &Done, fx: &mut Effects<'_>) {
        let (Job::Saving { saver, .. } | Job::SavingPiece { saver, .. }) = &mut self.snapshots.job
        else {
            return;
        };
        match saver.handle(done, fx.script) {
            SaveEvent::Progress if saver.wants_piece() => {
                let job = core::mem::take(&mut self.snapshots.job);
                let Job::SavingPiece { saver, rest, written } = job else {
                    unreachable!("more pieces follow")
                };
                self.encode_piece(saver, rest, written, fx);
            }
            SaveEvent::Saved(last) => {
                let job = core::mem::take(&mut self.snapshots.job);
                let Job::Saving { replaces, .. } = job else { unreachable!("it was saving") };
                match replaces {
                    None => self.mark(Mark::Saved(last), fx),
                    Some(replaces) => self.install(now, *replaces, fx),
                }
            }
            // The disk has failed and is not just full. It may have lost other data, and it
            // probably holds the log.
            SaveEvent::Failed(error) if !error.kind.is_lack() => {
                self.fault("writing a snapshot failed", &error);
            }
            SaveEvent::Failed(error) => {
                self.log.give_way(fx.script);
                self.snapshots.shelf.give_way(fx.script);
                let job = core::mem::take(&mut self.snapshots.job);
                if matches!(job, Job::Saving { replaces: Some(_), .. }) {
                    self.give_up_install(now, error.message, fx);
                } else {
                    fx.note(Note::SnapshotFailed { cause: error.message });
                    self.snapshots.grown.0 += self.snapshots.covered;
                    let wait = (self.config.snapshot_count / 10).max(1);
                    self.snapshots.due = self.raft.applied_index().saturating_add(wait);
                }
            }
            SaveEvent::Progress | SaveEvent::Unrelated => {}
        }
    }

    fn give_up_install(&mut self, now: Instant, cause: String, fx: &mut Effects<'_>) {
        fx.note(Note::SnapshotFailed { cause });
        self.raft.not_installed(now);
    }

    /// Writes the mark of a snapshot into the log. From then on, the snapshot counts.
    fn mark(&mut self, mark: Mark, fx: &mut Effects<'_>) {
        let ticket = self.log.mark(self.raft.hard_state(), mark, fx.script);
        self.snapshots.job = Job::Marking { ticket, last: mark.id() };
        self.snapshots.due = mark.id().index.saturating_add(self.config.snapshot_count);
    }

    /// Finishes a snapshot if its mark is durable: the log is, up to `ticket`.
    pub(super) fn snapshot_marked(&mut self, ticket: Ticket, fx: &mut Effects<'_>) {
        let Job::Marking { ticket: wanted, last } = self.snapshots.job else { return };
        if ticket < wanted {
            return;
        }
        self.snapshots.job = Job::Idle;
        self.snapshots.shelf.marked(last, fx.script);
        fx.note(Note::SnapshotSaved { last });
        // Keep the log from the previous snapshot on, in case this one cannot be read.
        let before = self.snapshots.shelf.kept().iter().rev().nth(1);
        let keep_from = match before {
            Some(_) if planted!(KeepLogForNewest) => last.index + 1,
            before => before.map_or(0, |before| before.index) + 1,
        };
        self.log.remove_before(keep_from, fx.script);
    }

    /// Drops applied entries from memory, except those that followers may need which lag a little.
    pub(super) fn compact_log(&mut self) {
        let last = self.raft.applied_index();
        if self.raft.conf().is_single() && self.raft.log().base().index > 0 {
            // There are no followers, and a new one needs a snapshot anyway. The memory of the entries
            // is used again while the processor's caches have it.
            self.snapshots.grow(self.raft.log(), last);
            self.snapshots.uncompacted = 0;
            return self.raft.compact(last);
        }
        // A follower that gets the snapshot in the making needs the entries after it.
        let encodes = matches!(self.snapshots.job, Job::Encoding { .. });
        let bytes = self.config.bounds.catch_up_bytes;
        let is_large = self.snapshots.uncompacted > bytes as u64 / STEPS;
        if encodes || last < self.snapshots.compacts_at && !is_large {
            return;
        }
        self.snapshots.compacts_at = last.saturating_add(self.config.snapshot_count);
        self.snapshots.uncompacted = 0;
        let most = last.saturating_sub(self.config.snapshot_catch_up_entries);
        let needed = self.raft.needed_after().unwrap_or(most);
        let most = most.min(needed.max(last.saturating_sub(CATCH_UP_ENTRIES)));
        let compacted = far_enough(self.raft.log(), most, last, bytes);
        self.reached.catch_up_bytes |= compacted > most;
        self.raft.compact(compacted);
    }

    /// Replaces this member's state by the leader's.
    fn install(&mut self, now: Instant, (snapshot, dump): (Snapshot, Dump), fx: &mut Effects<'_>) {
        self.raft.installed(now, &snapshot);
        self.mark(Mark::Installed(snapshot.last), fx);
        self.state.replace(dump, snapshot.last.term, &mut self.replies);
        self.restore_clock(now);
        self.changed = true;
        self.duties.publish_again(now);
        if self.state.cluster.removed.contains(&self.owner.member) {
            self.stop.removed(now);
        }
        let store_index = self.state.store.as_image().index();
        fx.note(Note::Applied { last: snapshot.last, store_index });
    }
}

/// The size of the next piece of a file that has `written` bytes, while the log has `grown`.
///
/// The file grows at least twice as fast as the log, so that it is complete before the next is due. If
/// another job waits, which is `urgent`, each piece doubles the file.
fn piece_bytes(usual: u64, written: u64, grown: u64, urgent: bool) -> u64 {
    let behind = grown.saturating_mul(2).saturating_sub(written);
    usual.max(behind).max(if urgent { written } else { 0 })
}

/// The last entry that can be compacted: `from`, or a later one if the entries after it, up to
/// `last`, are longer than `most` bytes.
fn far_enough(log: &Log, from: u64, last: u64, most: usize) -> u64 {
    let mut bytes = 0;
    let mut kept = (from + 1..=last).rev();
    let too_much = kept.find(|index| {
        bytes += log.get(*index).map_or(0, |entry| entry.data.len());
        bytes > most
    });
    too_much.unwrap_or(from)
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::raft::EntryKind;

    fn log(entries: u64, len: usize) -> Log {
        let data: bytes::Bytes = vec![0; len].into();
        let entry = |index| Entry { term: 1, index, kind: EntryKind::Normal, data: data.clone() };
        Log::new(LogId::default(), (1..=entries).map(entry))
    }

    #[test]
    fn large_entries_are_kept_in_smaller_numbers() {
        assert_eq!(far_enough(&log(100, 10), 40, 90, 1000), 40);
        assert_eq!(far_enough(&log(100, 100), 40, 90, 3200), 90 - 32);
        assert_eq!(far_enough(&log(10, 101), 0, 10, 100), 10);
    }

    #[test]
    fn pieces_grow_if_the_log_is_faster_or_another_job_waits() {
        assert_eq!(piece_bytes(100, 5000, 2000, false), 100);
        assert_eq!(piece_bytes(100, 5000, 3000, false), 1000);
        assert_eq!(piece_bytes(100, 5000, 2000, true), 5000);
    }

    #[test]
    fn each_entry_is_counted_once() {
        let mut snapshots =
            Snapshots::new(Shelf::new(&[], &[], &mut Default::default()), (0, 0), 100);
        let log = log(50, 10);
        assert_eq!(snapshots.grow(&log, 20), 200);
        assert_eq!(snapshots.grow(&log, 20), 200);
        assert_eq!(snapshots.grow(&log, 50), 500);
    }
}
