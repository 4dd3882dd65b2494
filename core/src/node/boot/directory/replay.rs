//! Brings the state of a snapshot close to the end of a verified log, one file at a time.
//!
//! The log after a snapshot can be larger than the memory. So only its most recent entries are kept, as
//! in a running member, and the older ones are applied while they are read. The result equals a start
//! from a later snapshot. The replica then applies the recent entries.

use alloc::collections::VecDeque;
use alloc::sync::Arc;

use crate::base::failure::Failure;
use crate::base::id::LogId;
use crate::base::thresholds::Threshold;
use crate::config::Config;
use crate::node::boot::RestoredState;
use crate::raft::{Entry, EntryKind, Log};
use crate::state::machine::{Applied, V3Change};
use crate::state::v2::store::{Command, LeaderClock};
use crate::storage::wal::{LogExtent, RecoveredWal, weight_of};

#[derive(Debug)]
pub(super) struct LogReplay {
    config: Arc<Config>,
    restored: RestoredState,
    /// The last entry that the state includes.
    applied: LogId,
    /// The last entry that may be applied. A later leader may overwrite the others.
    commit: u64,
    /// The entries after `applied` that were read, and their weight.
    recent: VecDeque<Entry>,
    recent_bytes: u64,
    unread: VecDeque<LogExtent>,
}

impl LogReplay {
    /// Begins with the state of the snapshot that ends with `base`.
    pub(super) fn new(
        config: &Arc<Config>,
        mut restored: RestoredState,
        base: LogId,
        log: &RecoveredWal,
    ) -> Self {
        let state = &mut restored.state;
        state.keys.set_thresholds(&config.thresholds);
        state.store.limit_history(config.host.v2_history_bytes());
        // A snapshot of the first release lacks the leader's clock, but the entries before it have it.
        let store = state.store.as_image();
        let lacks_clock = store.has_ttl() && store.leader_clock() == LeaderClock::default();
        let first = if lacks_clock { 0 } else { base.index.saturating_add(1) };
        let mut replay = Self {
            config: config.clone(),
            restored,
            applied: base,
            commit: log.hard_state.commit.min(log.index().last().index),
            recent: VecDeque::new(),
            recent_bytes: 0,
            unread: log.index().extents(&(first..=u64::MAX)),
        };
        replay.sweep();
        replay
    }

    /// The next file to read and feed, relative to the data directory.
    pub(super) fn next_file(&self) -> Option<Arc<str>> {
        self.unread.front().map(|extent| extent.path.clone())
    }

    /// Processes the content of the [next file](Self::next_file).
    ///
    /// # Errors
    /// The file is not as it was when the log was verified.
    pub(super) fn feed(&mut self, file: &[u8]) -> Result<(), Failure> {
        let extent = self.unread.pop_front().expect("a file is fed only when it was requested");
        extent.read(file, |entry| match entry.to_entry() {
            covered if covered.index <= self.applied.index => self.restore_clock(&covered),
            entry => self.push(entry),
        })
    }

    /// Returns the state, and the log after it.
    pub(super) fn finish(mut self) -> (RestoredState, Log) {
        plant!(LoseTailBehindSnapshot if self.applied.index > 0, self.recent.clear());
        (self.restored, Log::new(self.applied, self.recent))
    }

    fn restore_clock(&mut self, entry: &Entry) {
        if entry.kind == EntryKind::Normal
            && let Some(update) = Command::decode(&entry.data).ok().and_then(|it| it.clock_update())
        {
            self.restored.state.update_leader_clock(update);
        }
    }

    fn push(&mut self, entry: Entry) {
        self.recent_bytes += weight_of(&entry);
        self.recent.push_back(entry);
        // The last committed entry stays, because the replica reports its state when it applies one.
        while self.recent_bytes > self.config.thresholds.bytes(Threshold::CatchUpBytes)
            && let Some(oldest) = self.recent.pop_front_if(|oldest| oldest.index < self.commit)
        {
            self.apply(oldest);
        }
    }

    fn apply(&mut self, entry: Entry) {
        let RestoredState { state, conf, .. } = &mut self.restored;
        match state.apply(entry.clone(), |_, _, _| false) {
            // The replica fails at the same entry, and names the cause.
            Err(_) => {
                (self.commit, state.term) = (0, self.applied.term);
                return self.recent.push_front(entry);
            }
            Ok(Applied::ConfChange { result: Ok(applied), .. }) => {
                plant!(ForgetReplayedMembers, let conf = &mut conf.clone());
                applied.raft.into_iter().for_each(|change| conf.apply(change));
            }
            Ok(Applied::V3 { result: Ok(V3Change::LeaseGrant { lease, .. }), .. }) => {
                state.raise_short_ttl(lease, self.config.election_timeout);
            }
            Ok(
                Applied::V3 { result: Ok(V3Change::Compaction { .. }), .. }
                | Applied::Raised { .. },
            ) => self.sweep(),
            Ok(_) => {}
        }
        self.restored.has_migrated |= self.restored.state.is_migrating();
        self.restored.replayed_bytes += weight_of(&entry);
        self.recent_bytes -= weight_of(&entry);
        self.applied = entry.id();
    }

    /// Frees all that a running member frees after a compaction. No watch can still need it.
    fn sweep(&mut self) {
        let RestoredState { state, dropped, .. } = &mut self.restored;
        state.keys.sweep_before(i64::MAX, usize::MAX, |record| dropped.push(record));
        if state.keys.as_image().purgeable_bytes() > self.config.thresholds.segment_bytes() {
            state.keys.purge_deleted(usize::MAX, |record| dropped.push(record));
        }
    }
}
