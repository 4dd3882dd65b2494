//! Expiry of keys. The leader writes its time into the log. At that entry, every member removes the
//! keys that have expired by then. [`ExpiryClock`] describes the leader's clock.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Replica;
use super::arrivals::ArrivalTimes;
use super::clients::EntryDraft;
use crate::base::time::{Duration, ExpiryClock, Instant, Now, WallTime};
use crate::raft::{Entry, EntryKind};
use crate::state::entry::command::{CLOCK_OFFSET_PATH, ClockUpdate};
use crate::state::v2::store::{self, Command, Verb};

/// How often the leader removes expired keys.
const SYNC_INTERVAL: Duration = Duration::from_millis(500);

/// Nanoseconds between the two clocks that are not worth an entry.
const SKEW_TOLERANCE_NANOS: i64 = 100_000_000;

/// The state of key expiry.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct KeyExpiry {
    pub(super) clock: ExpiryClock,
    /// The clock as of the last time in the log. Times to live in later entries are counted by it,
    /// even if this member had no key with a time to live in between: a leader that has applied less
    /// still had one, and does not write its time again.
    log_clock: Option<ExpiryClock>,
    /// When the leader next writes its time.
    sync_at: Instant,
    /// The clock is needed at least until this entry is applied, because the entry has a time to
    /// live.
    needed_until: u64,
    /// The last term in which this member, as the leader, wrote its time.
    synced_term: u64,
    /// When the entries arrived that are not applied yet.
    arrivals: ArrivalTimes,
}

impl KeyExpiry {
    pub(super) fn new(now: Now) -> Self {
        Self {
            clock: ExpiryClock::new(now),
            log_clock: None,
            sync_at: now.mono,
            needed_until: 0,
            synced_term: 0,
            arrivals: ArrivalTimes::default(),
        }
    }
}

impl Replica {
    /// Tells the clock the time, and whether any time to live depends on it.
    pub(crate) fn tick_clock(&mut self, now: Now) {
        let needed = self.needs_clock();
        if needed && !self.expiry.clock.runs() && !self.has_synced_time() {
            self.resume_clock();
        }
        self.expiry.clock.tick(now, needed);
    }

    /// Goes on with the clock of the last time in the log.
    const fn resume_clock(&mut self) {
        if let Some(log_clock) = self.expiry.log_clock {
            self.expiry.clock = log_clock;
        }
    }

    /// Whether any time to live depends on this clock.
    fn needs_clock(&self) -> bool {
        let has_pending_ttl = self.raft.applied_index() < self.expiry.needed_until;
        (has_pending_ttl || self.state.store.as_image().has_ttl()) && !self.is_mixed()
    }

    /// Sets the clock at a start, after the committed part of the log is applied. Only the wall
    /// clock knows how long the member was down.
    pub(super) fn init_clock(&mut self, now: Now) {
        if let Some((_, time)) = self.last_unapplied_time() {
            self.expiry.clock.set(now.mono, time);
            self.expiry.log_clock = Some(self.expiry.clock);
        }
        let wall = self.time_at_start(now.wall);
        if let Some(log_clock) = &mut self.expiry.log_clock {
            log_clock.reach(now.mono, wall);
        }
        self.tick_clock(now);
        if self.expiry.clock.runs() {
            self.expiry.clock.reach(now.mono, wall);
        }
    }

    /// The time for times to live, as a wall clock tells it after a start. The distance in the log is
    /// that of the leader's wall clock. It holds here too if all wall clocks were set, and not if only
    /// the leader's was. So the time that is nearer to the leader's last one counts.
    fn time_at_start(&self, wall: WallTime) -> WallTime {
        let clock = self.state.store.as_image().leader_clock();
        let last = self.last_unapplied_time().map_or(clock.time, |(_, time)| time.unix_nanos());
        let local = wall.unix_nanos();
        let adjusted = local.saturating_add(clock.distance);
        let is_nearer = local.abs_diff(last) < adjusted.abs_diff(last);
        WallTime::from_unix_nanos(if is_nearer { local } else { adjusted })
    }

    /// The commands in the log that are not applied yet, with their indexes.
    fn unapplied_commands(&self) -> impl DoubleEndedIterator<Item = (u64, Command)> {
        let log = self.raft.log();
        let rest = (self.raft.applied_index() + 1..=log.last().index).filter_map(|i| log.get(i));
        let commands = rest.filter(|entry| entry.kind == EntryKind::Normal);
        commands.filter_map(|entry| Some((entry.index, Command::decode(&entry.data).ok()?)))
    }

    /// The last time that a leader has written into the entries that are not applied yet, and the
    /// index of that entry.
    fn last_unapplied_time(&self) -> Option<(u64, WallTime)> {
        self.unapplied_commands().rev().find_map(|(index, command)| match command.clock_news()? {
            ClockUpdate::Time(time) => Some((index, WallTime::from_unix_nanos(time))),
            ClockUpdate::Distance(_) => None,
        })
    }

    /// Sets the clock by the leader's time in the entry at `index`: it has gone on since the entry
    /// arrived.
    fn sync_clock(&mut self, now: Instant, index: u64, time: WallTime) {
        match self.expiry.arrivals.get(index) {
            Some(arrived) => self.expiry.clock.set(arrived, time),
            // The entry is older than the start of this member, and the clock knows more.
            None if self.expiry.clock.runs() => self.expiry.clock.reach(now, time),
            None => self.expiry.clock.set(now, time),
        }
    }

    /// Goes on from the last leader's time, before this member writes its own time as the leader.
    fn take_over_clock(&mut self, now: Instant) {
        match self.last_unapplied_time() {
            Some((index, time)) => self.sync_clock(now, index, time),
            None if self.expiry.clock.runs() => {}
            None => {
                if self
                    .unapplied_commands()
                    .any(|(_, command)| command.expiry != store::Expiry::Never)
                {
                    self.resume_clock();
                }
            }
        }
    }

    /// Records when a batch of entries arrived in the log.
    pub(super) fn record_arrival(&mut self, now: Instant, entries: &[Entry]) {
        self.expiry.arrivals.prune(self.raft.applied_index());
        self.expiry.arrivals.add(entries, now);
    }

    /// Handles an entry about the leader's clock.
    pub(super) fn apply_clock_update(&mut self, now: Instant, update: ClockUpdate) {
        let mut clock = self.state.store.as_image().leader_clock();
        match update {
            ClockUpdate::Time(time) => clock.time = time,
            ClockUpdate::Distance(distance) => clock.distance = distance,
        }
        self.state.store.set_leader_clock(clock);
        if let ClockUpdate::Time(time) = update {
            self.apply_leader_time(now, time);
        }
    }

    /// Goes on from the leader's time in a snapshot. Even if no key in it has a time to live, the
    /// entries that follow may: the leader does not write its time again while it waits for them.
    pub(super) fn restore_clock(&mut self, now: Instant) {
        let time = self.state.store.as_image().leader_clock().time;
        if time != 0 {
            self.apply_leader_time(now, time);
        }
    }

    fn apply_leader_time(&mut self, now: Instant, time: i64) {
        if self.has_synced_time() {
            // This member now writes the time itself. The entry is older than that, or comes from
            // this clock.
            return;
        }
        let index = self.raft.applied_index();
        self.sync_clock(now, index, WallTime::from_unix_nanos(time));
        // The first time to live that is counted by this time follows right after the entry.
        self.expiry.needed_until = self.raft.log().last().index;
        self.expiry.log_clock = Some(self.expiry.clock);
    }

    /// Returns the data to propose for a client of this member. Its time to live is counted from
    /// now, unless a leader of Quorate will do that.
    pub(super) fn stamp_local(
        &mut self,
        now: Instant,
        EntryDraft { data, has_ttl }: EntryDraft,
    ) -> Bytes {
        let should_stamp = has_ttl && (self.raft.leads() || self.is_mixed());
        if should_stamp { self.stamp_ttl(now, data, 1) } else { data }
    }

    /// If this member leads, counts the times to live in entries from other members from now.
    pub(super) fn stamp_forwarded(&mut self, now: Instant, entries: &mut [Entry]) {
        if !self.raft.leads() {
            return;
        }
        for (offset, entry) in (1..).zip(entries) {
            if entry.kind == EntryKind::Normal {
                entry.data = self.stamp_ttl(now, core::mem::take(&mut entry.data), offset);
            }
        }
    }

    /// Whether this member leads, and has written its time in this term.
    fn has_synced_time(&self) -> bool {
        self.raft.leads() && self.expiry.synced_term == self.raft.term()
    }

    /// Counts the time to live in `data` from now, if there is one to count. `offset` says how many
    /// places after the last entry of the log the entry will be.
    fn stamp_ttl(&mut self, now: Instant, data: Bytes, offset: u64) -> Bytes {
        if !Command::needs_stamp(&data) {
            return data;
        }
        if !self.is_mixed() && !self.has_synced_time() {
            self.take_over_clock(now);
        }
        let Some(stamped) = Command::stamp(&data, self.expiry.clock.at(now)) else { return data };
        if self.raft.leads() && !self.is_mixed() {
            // Later leaders must know by which clock it was counted.
            if !self.needs_clock() || self.expiry.synced_term != self.raft.term() {
                self.propose_time(now);
            }
            self.expiry.needed_until = self.raft.log().last().index + offset;
        }
        stamped
    }

    /// When the leader must write its time.
    pub(super) fn expiry_deadline(&self) -> Option<Instant> {
        self.state.store.as_image().has_ttl().then_some(self.expiry.sync_at)
    }

    /// Writes the leader's time into the log, if it is time to. That is what expires keys: no
    /// member expires them by its own clock.
    pub(super) fn expire_keys(&mut self, now: Now) {
        if self.expiry_deadline().is_none_or(|sync_at| now.mono < sync_at) {
            return;
        }
        self.expiry.clock.slew(now, SYNC_INTERVAL);
        self.propose_time(now.mono);
        self.propose_skew(now);
    }

    fn propose_time(&mut self, now: Instant) {
        self.expiry.sync_at = now + SYNC_INTERVAL;
        self.expiry.synced_term = self.raft.term();
        self.expiry.log_clock = Some(self.expiry.clock);
        let early = if planted!(ExpireAhead) { SYNC_INTERVAL } else { Duration::ZERO };
        let time = self.expiry.clock.at(now + early).unix_nanos();
        self.propose_internal(Command { time, ..Command::new(Verb::Sync, "") });
    }

    /// Writes the distance between the leader's clock and its wall clock into the log. Otherwise, a
    /// member that starts later could not know that the wall clock was set while times to live were
    /// counted.
    fn propose_skew(&mut self, now: Now) {
        let clock = self.expiry.clock.at(now.mono).unix_nanos();
        let distance = clock.saturating_sub(now.wall.unix_nanos());
        let distance = if distance.saturating_abs() < SKEW_TOLERANCE_NANOS { 0 } else { distance };
        let known = self.state.store.as_image().leader_clock().distance;
        let has_changed = distance.saturating_sub(known).saturating_abs() >= SKEW_TOLERANCE_NANOS;
        if self.state.cluster.nonce.is_some() && has_changed {
            let command = Command::new(Verb::Quorate, CLOCK_OFFSET_PATH);
            self.propose_internal(Command { time: distance, ..command });
        }
    }
}
