//! The `ttl` oracle: a v2 key lives for its TTL in true time, whatever the wall clocks show. A key
//! has an expiry if and only if its last write requested a TTL.
//!
//! Keys expire only through a SYNC entry whose time has reached their expiry, in the same step on
//! every member. By then the TTL has passed since the request, less the drift of monotonic clocks.
//! That keys do not live much longer is checked once the cluster is idle: its leader has no key
//! with a longer TTL than any client requested.
//!
//! A new leader continues from the last time in its log, by its own monotonic clock. That time precedes
//! the request, so the two leaders' clocks may also have drifted apart before the TTL began.
//!
//! Only its wall clock tells a member how long it was down. So each leader that has not applied a
//! new SYNC entry since its start may shorten the TTLs by the error of the wall clocks, but no more.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use quorate_core::raft::{Entry, EntryKind};
use quorate_core::state::v2::store::{Action, Command, StoreEvent, Verb};

use super::Violation;
use crate::environment::machine::Machine;
use crate::report::Subject;
use crate::report::time::Seconds;

const NAME: &str = "ttl";
const SECOND: u64 = 1_000_000_000;

/// How fast the expiry clock is slewed towards the wall clock, in parts per million.
const SLEW_PPM: u64 = 1000;

/// A leader logs the offset between its clocks only in steps, and rounds a small one to zero.
const OFFSET_PRECISION: u64 = SECOND / 5;

/// Identifies a TTL by path and expiry. The index of the write does not: a directory keeps its
/// index when its TTL changes.
type TtlKey = (String, i64);

/// The keys with a TTL.
#[derive(Debug)]
pub struct TtlOracle {
    /// How far monotonic clocks may drift, in parts per million.
    drift_ppm: u64,
    /// The state of each member's expiry clock.
    clocks: Vec<ClockState>,
    /// By how much two readings of wall clocks may disagree, through skew and the jumps so far.
    wall_error: u64,
    /// When leaders with an unsynchronized expiry clock were elected, and by how much each may have
    /// advanced it. All later leaders continue from their time.
    resumptions: Vec<(u64, u64)>,
    /// The last entry that any member has applied, and the time of the last SYNC entry up to it.
    last_applied: (u64, Option<i64>),
    /// When leaders were elected, each with the time of the last SYNC entry in its log.
    successions: Vec<(u64, i64)>,
    writes: BTreeMap<TtlKey, TtlWrite>,
    /// When the first member applied each expiry.
    expired: BTreeMap<TtlKey, u64>,
    /// How many early expiries those leaders explain.
    pub(super) excused: u64,
}

/// Whether a member's expiry clock follows the times in the SYNC entries.
#[derive(Clone, Copy, Debug)]
enum ClockState {
    Synced,
    /// The member has applied no new SYNC entry since its start. Entries after this index are new;
    /// initially it is the end of the log at startup, once that is known.
    Unsynced(Option<u64>),
}

/// An acknowledged write.
#[derive(Clone, Copy, Debug)]
struct TtlWrite {
    /// When the client sent the request.
    called: u64,
    ttl_s: u64,
    /// The time on the leader's expiry clock at which the TTL began.
    stamp: i64,
}

impl TtlOracle {
    pub(super) fn new(members: usize) -> Self {
        Self {
            drift_ppm: 0,
            clocks: vec![ClockState::Synced; members],
            wall_error: 0,
            resumptions: Vec::new(),
            last_applied: (0, None),
            successions: Vec::new(),
            writes: BTreeMap::new(),
            expired: BTreeMap::new(),
            excused: 0,
        }
    }

    /// Sets how far monotonic clocks may drift, in parts per million.
    pub(super) const fn set_drift(&mut self, ppm: u64) {
        self.drift_ppm = ppm;
    }

    /// Records that a member started, or installed a snapshot.
    pub(super) fn on_start(&mut self, node: usize) {
        self.clocks[node] = ClockState::Unsynced(None);
    }

    /// Records that a member applied the entries up to `last`.
    pub(super) fn on_apply<M: Machine>(&mut self, node: usize, last: u64, machine: &M) {
        if last > self.last_applied.0 {
            self.last_applied = (last, self.last_sync_time(last, machine));
        }
        let ClockState::Unsynced(start) = self.clocks[node] else { return };
        // The entries that the member applies first were in its log at startup.
        let start = start.unwrap_or_else(|| machine.last().index);
        let mut entries = (start + 1..=last).filter_map(|index| machine.entry(index));
        let synced = entries.any(|entry| sync_time(entry).is_some());
        self.clocks[node] =
            if synced { ClockState::Synced } else { ClockState::Unsynced(Some(start.max(last))) };
    }

    /// The time of the last SYNC entry up to `last` in the log of a member.
    fn last_sync_time<M: Machine>(&self, last: u64, machine: &M) -> Option<i64> {
        let (applied, time) = self.last_applied;
        (applied + 1..=last).rev().find_map(|index| sync_time(machine.entry(index)?)).or(time)
    }

    /// Records that wall clocks are skewed, or that one has jumped, by this many milliseconds.
    pub(crate) const fn add_wall_error(&mut self, millis: u64) {
        self.wall_error = self.wall_error.saturating_add(millis.saturating_mul(1_000_000));
    }

    /// How far any two wall clocks may have differed so far, in nanoseconds.
    pub(super) const fn wall_error(&self) -> u64 {
        self.wall_error
    }

    /// Records an election. Only a cluster without etcd members `logs_offsets` of its clock.
    pub(super) fn on_elected<M: Machine>(
        &mut self,
        node: usize,
        now: u64,
        logs_offsets: bool,
        machine: &M,
    ) {
        let last_sync = self.last_sync_time(machine.last().index, machine);
        self.successions.extend(last_sync.map(|time| (now, time)));
        if matches!(self.clocks[node], ClockState::Unsynced(_)) {
            let drift = now / 1_000_000 * (self.drift_ppm + SLEW_PPM);
            let error = self.wall_error.saturating_add(drift + OFFSET_PRECISION);
            self.resumptions.push((now, if logs_offsets { error } else { u64::MAX }));
        }
    }

    /// Checks the response to a write. `ttl_s` is the requested TTL in seconds, and `called` the
    /// true time of the request.
    ///
    /// # Errors
    /// If the key has an expiry although no TTL was requested, or the reverse. Or if the key has
    /// already expired, too early.
    pub(super) fn on_write(
        &mut self,
        node: usize,
        ttl_s: Option<u64>,
        called: u64,
        event: &StoreEvent,
    ) -> Result<(), Violation> {
        let (ttl_s, expiry) = match (ttl_s, event.node.expiration) {
            (None, None) => return Ok(()),
            _ if event.action == Action::Get => return Ok(()),
            (Some(ttl_s), Some(expiry)) => (ttl_s, expiry),
            (requested, expiry) => {
                let path = &event.node.path;
                let detail = format!("{path} has the TTL {requested:?}, but the expiry {expiry:?}");
                return Err(Violation::safety(NAME, node, detail)
                    .at(event.index)
                    .about(Subject::key(path)));
            }
        };
        let key = (event.node.path.clone(), expiry);
        let write = TtlWrite { called, ttl_s, stamp: expiry - (ttl_s * SECOND).cast_signed() };
        let expiration = self.expired.get(&key).copied();
        self.writes.insert(key, write);
        expiration.map_or(Ok(()), |expiration| self.check(node, event, write, expiration))
    }

    /// Checks the expiries at the store indexes `events`, which a member reached by applying the
    /// log `entries`.
    ///
    /// # Errors
    /// If a key expired without a SYNC among the entries, or too early.
    pub(super) fn on_expire<M: Machine>(
        &mut self,
        node: usize,
        now: u64,
        entries: RangeInclusive<u64>,
        events: RangeInclusive<u64>,
        machine: &M,
    ) -> Result<(), Violation> {
        let base = machine.base().index;
        if base >= *entries.end() {
            // This came with a snapshot of the leader: the keys expired elsewhere.
            return Ok(());
        }
        // A start applies old entries without keeping them. The store has the time of the last SYNC.
        let image = machine.image().filter(|_| *entries.start() <= base);
        let replayed = image.map(|image| image.leader_clock().time);
        let entries = entries.filter(|index| *index > base).filter_map(|i| machine.entry(i));
        let swept = entries.filter_map(sync_time).chain(replayed).max();
        let history = machine.history();
        let events = events.filter_map(|index| history?.event(index));
        for event in events.filter(|event| event.action == Action::Expire) {
            let path = &event.node.path;
            let expiry = event.prev.as_ref().and_then(|prev| prev.expiration);
            // The last SYNC may have an earlier time than the one that has expired the key.
            let was_checked =
                |expiry| replayed.is_some() && self.expired.contains_key(&(path.clone(), expiry));
            let Some(expiry) = expiry.filter(|it| Some(*it) <= swept || was_checked(*it)) else {
                let detail = format!(
                    "{path} expired, but its expiry is {expiry:?} and the last sweep {swept:?}"
                );
                return Err(Violation::safety(NAME, node, detail)
                    .at(event.index)
                    .about(Subject::key(path)));
            };
            let key = (path.clone(), expiry);
            let write = self.writes.get(&key).copied();
            let expiration = *self.expired.entry(key).or_insert(now);
            if let Some(write) = write {
                self.check(node, event, write, expiration)?;
            }
        }
        Ok(())
    }

    fn check(
        &mut self,
        node: usize,
        event: &StoreEvent,
        TtlWrite { called, ttl_s, stamp }: TtlWrite,
        at: u64,
    ) -> Result<(), Violation> {
        let successions = self.successions.iter().filter(|(time, _)| (called..=at).contains(time));
        let unlogged =
            successions.filter_map(|(_, last_sync)| u64::try_from(stamp - last_sync).ok());
        // One clock may be slow by the drift, and the other fast.
        let divergence = unlogged.max().unwrap_or(0) / 1_000_000 * 2 * self.drift_ppm;
        let tolerance = ttl_s * SECOND / 1_000_000 * (self.drift_ppm + SLEW_PPM) + divergence;
        let resumptions = self.resumptions.iter().filter(|(time, _)| (called..=at).contains(time));
        let shortfall = (called + ttl_s * SECOND).saturating_sub(at + tolerance);
        if shortfall <= resumptions.map(|(_, error)| *error).fold(0, u64::saturating_add) {
            self.excused += u64::from(shortfall > 0);
            return Ok(());
        }
        let (called, at) = (Seconds(called), Seconds(at));
        let detail = format!("a key with a TTL of {ttl_s} s, set at {called}, expired at {at}");
        Err(Violation::safety(NAME, node, detail)
            .at(event.index)
            .about(Subject::key(&event.node.path)))
    }
}

/// The time of a SYNC entry.
fn sync_time(entry: &Entry) -> Option<i64> {
    if entry.kind != EntryKind::Normal || entry.data.is_empty() {
        return None;
    }
    let request = Command::decode(&entry.data).ok()?;
    (request.verb == Verb::Sync).then_some(request.time)
}

#[cfg(test)]
mod tests;
