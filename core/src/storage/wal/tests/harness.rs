//! A test harness with a WAL, a mock disk, and a model of the state that must survive.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{OWNER, entry, replay};
use crate::base::disk::mock::{MockDisk, TestRng};
use crate::base::disk::{DiskOps, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::base::id::{LogId, MemberId};
use crate::raft::{Entry, HardState};
use crate::storage::wal::{self, MAX_MARKS, RecoveredWal, SnapshotMark, Wal, WalBatch, WalEvent};

pub(super) const SEGMENT_BYTES: u64 = wal::MIN_SEGMENT_BYTES;

/// The log as a plain list of entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct LogModel {
    pub(super) hard_state: HardState,
    pub(super) base: LogId,
    pub(super) entries: Vec<Entry>,
    pub(super) snapshot_records: Vec<LogId>,
}

impl LogModel {
    pub(super) fn last(&self) -> LogId {
        self.entries.last().map_or(self.base, Entry::id)
    }

    fn append(&mut self, batch: &WalBatch<'_>) {
        if let Some(mark) = batch.mark {
            if let SnapshotMark::Installed(id) = mark {
                self.base = id;
                self.entries.clear();
                self.snapshot_records.clear();
            }
            self.snapshot_records.push(mark.id());
            let dropped = self.snapshot_records.len().saturating_sub(MAX_MARKS);
            self.snapshot_records.drain(..dropped);
        }
        for entry in batch.entries {
            self.entries.retain(|old| old.index < entry.index);
            self.entries.push(entry.clone());
        }
        self.hard_state = batch.hard_state.unwrap_or(self.hard_state);
    }

    /// Whether a recovered log equals this one, apart from entries that may have been removed.
    pub(super) fn matches(&self, found: &RecoveredWal, retained_from: u64) -> bool {
        let from = found.base.index;
        let rest = self.entries.iter().filter(|entry| entry.index > from);
        self.hard_state == found.hard_state
            && self.snapshot_records == found.marks
            && rest.eq(&found.entries)
            && (self.base.index..=self.last().index).contains(&from)
            && (from == self.base.index || from < retained_from)
    }
}

pub(super) struct WalHarness {
    pub(super) disk: MockDisk,
    pub(super) ops: DiskOps,
    pub(super) wal: Wal,
    pub(super) rng: TestRng,
    /// The log after each batch that was appended.
    pub(super) history: Vec<LogModel>,
    /// The number of batches that are known to be durable.
    pub(super) durable: usize,
    pub(super) results: VecDeque<OpResult>,
    pub(super) free_space_events: usize,
    tickets: Vec<(Ticket, usize)>,
    retained_from: u64,
    /// How many batches were found at the last start.
    recovered: usize,
    /// Whether the log has failed.
    pub(super) failed: bool,
}

impl WalHarness {
    pub(super) fn new(seed: u64) -> Self {
        let mut ops = DiskOps::default();
        let owner = OWNER;
        let start = HardState::default();
        let wal = Wal::create(owner, seed, SEGMENT_BYTES, start, LogId::default(), &mut ops);
        let mut disk = MockDisk::default();
        disk.submit(&mut ops);
        Self {
            disk,
            ops,
            wal,
            rng: TestRng(seed | 1),
            history: vec![LogModel::default()],
            durable: 0,
            results: VecDeque::new(),
            free_space_events: 0,
            tickets: Vec::new(),
            retained_from: 0,
            recovered: 0,
            failed: false,
        }
    }

    pub(super) fn model(&self) -> &LogModel {
        self.history.last().unwrap()
    }

    pub(super) fn append(&mut self, batch: &WalBatch<'_>) {
        let mut model = self.model().clone();
        model.append(batch);
        self.history.push(model);
        let ticket = self.wal.append(batch, &mut self.ops);
        self.tickets.push((ticket, self.history.len() - 1));
        self.disk.submit(&mut self.ops);
    }

    /// Appends entries that replace the last `back` ones, but none that a snapshot covers.
    pub(super) fn append_entries(&mut self, count: usize, size: usize, back: u64) {
        let model = self.model();
        let floor =
            model.snapshot_records.last().map_or(0, |mark| mark.index).max(model.base.index);
        let first = model.last().index.saturating_sub(back).max(floor) + 1;
        let term =
            model.hard_state.term.max(model.last().term) + u64::from(first <= model.last().index);
        let data: Vec<u8> = (0..size).map(|_| self.rng.below(256) as u8).collect();
        let entries: Vec<Entry> =
            (0..count as u64).map(|n| entry(term.max(1), first + n, &data)).collect();
        let commit = self.model().hard_state.commit;
        let hard_state = Some(HardState { term, vote: None, commit });
        self.append(&WalBatch { hard_state, entries: &entries, mark: None });
    }

    pub(super) fn append_vote(&mut self) {
        let HardState { term, commit, .. } = self.model().hard_state;
        let commit = commit + 1 + self.rng.below(1000) as u64;
        let vote = Some(MemberId(self.rng.below(3) as u64)).filter(|vote| vote.0 > 0);
        let hard_state = Some(HardState { term: term + 1, vote, commit });
        self.append(&WalBatch { hard_state, ..WalBatch::default() });
    }

    /// Appends a snapshot record: for a snapshot saved at the newest entry or, with `install`, for
    /// one installed beyond the log.
    pub(super) fn append_mark(&mut self, install: bool) {
        let LogId { term, index } = self.model().last();
        let mark = if install {
            SnapshotMark::Installed(LogId { term: term + 1, index: index + 5 })
        } else if self.model().entries.is_empty()
            || self.model().snapshot_records.last() == Some(&self.model().last())
        {
            return;
        } else {
            SnapshotMark::Saved(LogId { term, index })
        };
        self.append(&WalBatch { mark: Some(mark), ..WalBatch::default() });
    }

    /// Releases everything before the newest snapshot, durable or not.
    pub(super) fn release(&mut self) {
        let index = self.model().snapshot_records.last().map_or(0, |mark| mark.index);
        self.retained_from = self.retained_from.max(index + 1);
        self.wal.release(index + 1, &mut self.ops);
        self.disk.submit(&mut self.ops);
    }

    pub(super) fn is_batch(&self, ticket: Ticket) -> bool {
        self.tickets.iter().any(|(known, _)| *known == ticket)
    }

    pub(super) fn step_disk(&mut self) {
        let merge = self.rng.below(2) == 0;
        self.results.extend(self.disk.step(merge));
    }

    /// Delivers one disk result, not always the oldest.
    pub(super) fn deliver(&mut self) {
        let at = self.rng.below(3).min(self.results.len().saturating_sub(1));
        if let Some(done) = self.results.remove(at) {
            let event = self.wal.handle(&done, &mut self.ops);
            self.disk.submit(&mut self.ops);
            match event {
                WalEvent::Durable(ticket) => {
                    let known = self.tickets.iter().find(|(known, _)| *known == ticket);
                    let (_, count) = known.expect("a ticket of a batch");
                    assert!(*count > self.durable, "batches must become durable in append order");
                    self.durable = *count;
                }
                WalEvent::RoomChanged => self.free_space_events += 1,
                WalEvent::Progress => {}
                WalEvent::Fault(_) => self.failed = true,
                WalEvent::Unrelated => panic!("{event:?}"),
            }
        }
    }

    /// Runs until nothing is left to do.
    pub(super) fn run_until_idle(&mut self) {
        while self.disk.is_busy() || !self.results.is_empty() {
            self.step_disk();
            self.deliver();
        }
        // The recovered batches are durable by now, though no ticket says so.
        if !self.failed {
            self.durable = self.durable.max(self.recovered);
        }
    }

    pub(super) fn files(&self) -> Vec<(String, Bytes)> {
        let path = |name: &str| format!("{}/{name}", wal::DIR);
        let listing = self.disk.list(wal::DIR);
        listing.iter().map(|e| (e.name.clone(), self.disk.read(&path(&e.name)))).collect()
    }

    pub(super) fn recover(&self) -> Result<Option<RecoveredWal>, Refusal> {
        replay(&self.files())
    }

    /// If the log has failed, runs a few more disk steps, then kills and restarts the process.
    pub(super) fn restart_if_failed(&mut self) {
        if self.failed {
            for _ in 0..self.rng.below(8) {
                self.step_disk();
            }
            if self.rng.below(2) == 0 {
                self.disk.kill_process();
            } else {
                self.disk.lose_power(&mut self.rng);
            }
            self.restart();
        }
    }

    /// Restarts from what is on the disk, and checks that nothing is missing.
    pub(super) fn restart(&mut self) {
        self.ops = DiskOps::default();
        self.failed = false;
        self.results.clear();
        self.tickets.clear();
        let entropy = self.rng.below(usize::MAX >> 33) as u64;
        let found = self.recover().expect("the log is readable after a crash");
        if let Some(found) = found {
            let fits = |n: &usize| self.history[*n].matches(&found, self.retained_from);
            let count = (self.durable..self.history.len()).rev().find(fits);
            let count = count.unwrap_or_else(|| {
                panic!("{found:?} matches none of {:?}", &self.history[self.durable..])
            });
            self.history.truncate(count + 1);
            assert_eq!(found.owner, OWNER);
            self.wal = found.into_wal(entropy, SEGMENT_BYTES, &mut self.ops);
        } else {
            assert_eq!(self.durable, 0, "the log is gone");
            self.history.truncate(1);
            let start = HardState::default();
            let base = LogId::default();
            self.wal = Wal::create(OWNER, entropy, SEGMENT_BYTES, start, base, &mut self.ops);
        }
        self.recovered = self.history.len() - 1;
        self.disk.submit(&mut self.ops);
    }
}
