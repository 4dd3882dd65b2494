//! Expiry of v2 keys. The leader writes its time to the log, and at that entry every member removes
//! the keys that have expired by then. [`ExpiryClock`] describes the leader's clock.

mod arrivals;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::time::{Duration, ExpiryClock, Instant, Now, WallTime};
use crate::node::replica::context::Context;
use crate::node::replica::membership::peers::KnownPeers;
use crate::node::replica::serving::clients::proposals::EntryDraft;
use crate::raft::{Entry, EntryKind};
use crate::state::entry::command::{CLOCK_OFFSET_PATH, ClockUpdate};
use crate::state::v2::store::{Command, Expiry, Verb};
use arrivals::ArrivalTimes;

/// How often the leader removes expired keys.
const SYNC_INTERVAL: Duration = Duration::from_millis(500);

/// A clock offset below this is not worth a log entry.
const SKEW_TOLERANCE_NANOS: i64 = 100_000_000;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct KeyExpiry {
    pub(crate) clock: ExpiryClock,
    /// The clock as of the last time in the log. It applies to later TTLs even if no key had a TTL
    /// in between: a leader that has applied less still sees one, and does not log its time again.
    log_clock: Option<ExpiryClock>,
    /// When the leader next writes its time.
    sync_at: Instant,
    /// The index of the last entry that may have a TTL. The clock runs until it is applied.
    needed_until: u64,
    /// The last term in which this member, as the leader, wrote its time.
    synced_term: u64,
    /// The last term in which it led, and the last clock offset in its log then.
    logged_offset: Option<(u64, i64)>,
    /// The wall clock at the current input.
    wall: WallTime,
    arrivals: ArrivalTimes,
}

impl KeyExpiry {
    pub(crate) fn new(now: Now) -> Self {
        Self {
            clock: ExpiryClock::new(now),
            log_clock: None,
            sync_at: now.mono,
            needed_until: 0,
            synced_term: 0,
            logged_offset: None,
            wall: now.wall,
            arrivals: ArrivalTimes::default(),
        }
    }

    /// Advances the clock, and tells it whether any TTL depends on it.
    pub(crate) fn tick(&mut self, cx: &Context, peers: &KnownPeers, now: Now) {
        self.wall = now.wall;
        let needed = self.needs_clock(cx, peers);
        if needed && !self.clock.is_monotonic() && !self.has_synced_time(cx) {
            self.resume_clock();
        }
        self.clock.tick(now, needed);
    }

    /// Resumes from the last time in the log.
    fn resume_clock(&mut self) {
        plant!(NeverResumeClock, return);
        if let Some(log_clock) = self.log_clock {
            self.clock = log_clock;
        }
    }

    fn needs_clock(&self, cx: &Context, peers: &KnownPeers) -> bool {
        let has_pending_ttl = cx.raft.applied_index() < self.needed_until;
        (has_pending_ttl || cx.state.store.as_image().has_ttl()) && !peers.is_mixed(cx)
    }

    /// Sets the clock at a start, after the committed log is applied. Only the wall clock can tell
    /// how long the member was down.
    pub(crate) fn init_clock(&mut self, cx: &Context, peers: &KnownPeers, now: Now) {
        if let Some((_, time)) = last_unapplied_time(cx) {
            self.clock.set(now.mono, time);
            self.log_clock = Some(self.clock);
        }
        let wall = time_at_start(cx, now.wall);
        if let Some(log_clock) = &mut self.log_clock {
            log_clock.advance_to(now.mono, wall);
        }
        self.tick(cx, peers, now);
        if self.clock.is_monotonic() {
            self.clock.advance_to(now.mono, wall);
        }
    }

    /// Sets the clock to the leader's `time` in the entry at `index`, as of that entry's arrival.
    fn sync_clock(&mut self, cx: &Context, index: u64, time: WallTime) {
        plant!(IgnoreArrivalTime, self.arrivals = ArrivalTimes::default());
        match self.arrivals.get(index) {
            Some(arrived) => self.clock.set(arrived, time),
            // The entry predates this process, so the running clock is more recent.
            None if self.clock.is_monotonic() => self.clock.advance_to(cx.now, time),
            None => self.clock.set(cx.now, time),
        }
    }

    /// Continues from the previous leader's time, before this member logs its own.
    fn take_over_clock(&mut self, cx: &Context) {
        match last_unapplied_time(cx) {
            Some((index, time)) => self.sync_clock(cx, index, time),
            None if self.clock.is_monotonic() => {}
            None => {
                if unapplied_commands(cx).any(|(_, command)| command.expiry != Expiry::Never) {
                    self.resume_clock();
                }
            }
        }
    }

    pub(crate) fn record_arrival(&mut self, cx: &Context, entries: &[Entry]) {
        self.arrivals.prune(cx.raft.applied_index());
        self.arrivals.add(entries, cx.now);
    }

    pub(crate) fn handle_clock_update(&mut self, cx: &Context, update: ClockUpdate) {
        if let ClockUpdate::Time(time) = update {
            self.apply_leader_time(cx, time);
        }
    }

    /// Continues from the leader's time in a snapshot. Even if no key in the snapshot has a TTL,
    /// later entries may, and the leader does not log its time again for them.
    pub(crate) fn restore_clock(&mut self, cx: &Context) {
        plant!(IgnoreSnapshotClock, return);
        let time = cx.state.store.as_image().leader_clock().time;
        if time != 0 {
            self.apply_leader_time(cx, time);
        }
    }

    fn apply_leader_time(&mut self, cx: &Context, time: i64) {
        if self.has_synced_time(cx) {
            // This member is now the time source. The entry is older, or comes from this clock.
            return;
        }
        let index = cx.raft.applied_index();
        self.sync_clock(cx, index, WallTime::from_unix_nanos(time));
        // The first TTL that depends on this time follows right after the entry.
        self.needed_until = cx.raft.log().last().index;
        self.log_clock = Some(self.clock);
    }

    /// Returns the data to propose for a local client. Its TTL starts now, unless a Quorate leader
    /// will restart it.
    pub(crate) fn stamp_local_ttl(
        &mut self,
        cx: &mut Context,
        peers: &KnownPeers,
        draft: EntryDraft,
    ) -> Bytes {
        let EntryDraft { data, has_ttl, .. } = draft;
        let should_stamp = has_ttl && (cx.raft.leads() || peers.is_mixed(cx));
        if should_stamp { self.stamp_ttl(cx, peers, data, 1) } else { data }
    }

    /// On the leader, restarts the TTLs in forwarded entries from now.
    pub(crate) fn stamp_forwarded_ttls(
        &mut self,
        cx: &mut Context,
        peers: &KnownPeers,
        entries: &mut [Entry],
    ) {
        if !cx.raft.leads() {
            return;
        }
        for (offset, entry) in (1..).zip(entries) {
            if entry.kind == EntryKind::Normal {
                entry.data = self.stamp_ttl(cx, peers, core::mem::take(&mut entry.data), offset);
            }
        }
    }

    /// Whether this member leads, and has written its time in this term.
    fn has_synced_time(&self, cx: &Context) -> bool {
        cx.raft.leads() && self.synced_term == cx.raft.term()
    }

    /// Restarts the TTL in `data` from now, if it has one. The entry will be appended `offset`
    /// positions after the last entry of the log.
    fn stamp_ttl(
        &mut self,
        cx: &mut Context,
        peers: &KnownPeers,
        data: Bytes,
        offset: u64,
    ) -> Bytes {
        if !Command::needs_stamp(&data) {
            return data;
        }
        if !peers.is_mixed(cx) && !self.has_synced_time(cx) {
            self.take_over_clock(cx);
        }
        let Some(stamped) = Command::stamp(&data, self.clock.at(cx.now)) else { return data };
        if cx.raft.leads() && !peers.is_mixed(cx) {
            // Later leaders must know which clock the expiry time refers to.
            let is_logged = self.needs_clock(cx, peers) && self.synced_term == cx.raft.term();
            // If Raft drops the time, it drops this entry too, and the next TTL tries again.
            if is_logged || self.propose_time(cx) {
                self.needed_until = cx.raft.log().last().index + offset;
            }
        }
        stamped
    }

    /// When the leader must write its time.
    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        cx.state.store.as_image().has_ttl().then_some(self.sync_at)
    }

    /// Logs the leader's time, if that is due. No member expires keys by its own clock.
    pub(crate) fn expire_keys(&mut self, cx: &mut Context, now: Now) {
        if self.deadline(cx).is_none_or(|sync_at| now.mono < sync_at) {
            return;
        }
        self.clock.slew(now, SYNC_INTERVAL);
        self.propose_time(cx);
    }

    /// Returns whether the entry was appended.
    fn propose_time(&mut self, cx: &mut Context) -> bool {
        // First, so that no log has a time or a TTL without the offset that belongs to it.
        self.propose_skew(cx);
        self.sync_at = cx.now + SYNC_INTERVAL;
        let time = self.clock.at(cx.now).unix_nanos();
        plant!(ExpireAhead, let time = self.clock.at(cx.now + SYNC_INTERVAL).unix_nanos());
        let is_appended = cx.propose(Command { time, ..Command::new(Verb::Sync, "") }).is_some();
        if is_appended {
            self.synced_term = cx.raft.term();
            self.log_clock = Some(self.clock);
        }
        is_appended
    }

    /// Logs the offset (`distance`) between the leader's expiry clock and its wall clock. Otherwise
    /// a member that starts later could not know that the wall clock was stepped while TTLs ran.
    fn propose_skew(&mut self, cx: &mut Context) {
        let clock = self.clock.at(cx.now).unix_nanos();
        let distance = clock.saturating_sub(self.wall.unix_nanos());
        let distance = if distance.saturating_abs() < SKEW_TOLERANCE_NANOS { 0 } else { distance };
        let term = cx.raft.term();
        let own = self.logged_offset.filter(|(logged_in, _)| *logged_in == term);
        let known = own.map_or_else(|| last_offset(cx), |(_, offset)| offset);
        self.logged_offset = Some((term, known));
        let has_changed = distance.saturating_sub(known).saturating_abs() >= SKEW_TOLERANCE_NANOS;
        if cx.mode().is_pure() && has_changed {
            let command = Command::new(Verb::Quorate, CLOCK_OFFSET_PATH);
            self.logged_offset =
                cx.propose(Command { time: distance, ..command }).map(|_| (term, distance));
        }
    }
}

/// Estimates the expiry clock from the wall clock. The logged offset is relative to the
/// leader's wall clock, so it holds here only if all wall clocks were stepped alike. Of the two
/// candidates, the one nearer to the leader's last time wins.
fn time_at_start(cx: &Context, wall: WallTime) -> WallTime {
    let clock = cx.state.store.as_image().leader_clock();
    let last = last_unapplied_time(cx).map_or(clock.time, |(_, time)| time.unix_nanos());
    let local = wall.unix_nanos();
    let adjusted = local.saturating_add(last_offset(cx));
    let is_nearer = local.abs_diff(last) < adjusted.abs_diff(last);
    WallTime::from_unix_nanos(if is_nearer { local } else { adjusted })
}

/// The last clock offset in the log, applied or not.
fn last_offset(cx: &Context) -> i64 {
    let unapplied =
        unapplied_commands(cx).rev().find_map(|(_, command)| match command.clock_update()? {
            ClockUpdate::Distance(offset) => Some(offset),
            ClockUpdate::Time(_) => None,
        });
    unapplied.unwrap_or_else(|| cx.state.store.as_image().leader_clock().distance)
}

/// The last leader time in the unapplied entries, with the index of its entry.
fn last_unapplied_time(cx: &Context) -> Option<(u64, WallTime)> {
    unapplied_commands(cx).rev().find_map(|(index, command)| match command.clock_update()? {
        ClockUpdate::Time(time) => Some((index, WallTime::from_unix_nanos(time))),
        ClockUpdate::Distance(_) => None,
    })
}

/// The v2 commands in the log that are not applied yet, with their indexes.
fn unapplied_commands(cx: &Context) -> impl DoubleEndedIterator<Item = (u64, Command)> {
    let log = cx.raft.log();
    let rest = (cx.raft.applied_index() + 1..=log.last().index).filter_map(|i| log.get(i));
    let commands = rest.filter(|entry| entry.kind == EntryKind::Normal);
    commands.filter_map(|entry| Some((entry.index, Command::decode(&entry.data).ok()?)))
}
