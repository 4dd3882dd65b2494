//! The `ttl` oracle: a v2 key lives for its TTL in true time, whatever the wall clocks show. A key
//! has an expiry if and only if its last write requested a TTL.
//!
//! Keys expire only through a SYNC entry whose time has reached their expiry, in the same step on
//! every member. By then the TTL has passed since the request, less the drift of monotonic clocks.
//! That keys do not live much longer is checked once the cluster is idle: its leader has no key
//! with a longer TTL than any client requested.
//!
//! There is one exception. Only its wall clock tells a member how long it was down, and that clock
//! may have jumped meanwhile. So a leader is not checked for keys that are older than the first
//! SYNC entry that it has applied since its start. Later leaders continue from its time, so they
//! are not checked for those keys either.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use quorate_core::raft::{Entry, EntryKind};
use quorate_core::state::v2::store::{Action, Command, StoreEvent, Verb};

use super::Violation;
use crate::machine::Machine;

const NAME: &str = "ttl";
const SECOND: u64 = 1_000_000_000;

/// How fast the expiry clock is slewed towards the wall clock, in parts per million.
const SLEW_PPM: u64 = 1000;

/// Identifies a TTL by path and expiry. The index of the write does not: a directory keeps its
/// index when its TTL changes.
type TtlKey = (String, i64);

/// The keys with a TTL.
#[derive(Debug)]
pub struct TtlOracle {
    /// How far monotonic clocks may drift, in parts per million.
    drift_ppm: u64,
    /// The leader of each term.
    leaders: BTreeMap<u64, usize>,
    /// The state of each member's expiry clock.
    clocks: Vec<ClockState>,
    /// The last time at which a leader with an unsynchronized expiry clock was elected. All later
    /// leaders continue from the time that it wrote.
    resumed_at: u64,
    writes: BTreeMap<TtlKey, TtlWrite>,
    expired: BTreeMap<TtlKey, Expiration>,
}

/// Whether a member's expiry clock follows the times in the SYNC entries.
#[derive(Clone, Copy, Debug)]
enum ClockState {
    /// The clock has followed them since this true time.
    SyncedAt(u64),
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
}

/// An expiry, as the first member applied it.
#[derive(Clone, Copy, Debug)]
struct Expiration {
    at: u64,
    /// Since when the expiry clock of the leader that expired the key was synchronized.
    synced_at: u64,
}

impl TtlOracle {
    pub(super) fn new(members: usize) -> Self {
        Self {
            drift_ppm: 0,
            leaders: BTreeMap::new(),
            clocks: vec![ClockState::SyncedAt(0); members],
            resumed_at: 0,
            writes: BTreeMap::new(),
            expired: BTreeMap::new(),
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
    pub(super) fn on_apply<M: Machine>(&mut self, node: usize, now: u64, last: u64, machine: &M) {
        let ClockState::Unsynced(start) = self.clocks[node] else { return };
        // The entries that the member applies first were in its log at startup.
        let start = start.unwrap_or_else(|| machine.last().index);
        let mut entries = (start + 1..=last).filter_map(|index| machine.entry(index));
        let synced = entries.any(|entry| sync_time(entry).is_some());
        self.clocks[node] = if synced {
            ClockState::SyncedAt(now)
        } else {
            ClockState::Unsynced(Some(start.max(last)))
        };
    }

    pub(super) fn on_elected(&mut self, node: usize, term: u64, now: u64) {
        self.leaders.entry(term).or_insert(node);
        self.resumed_at = self.resumed_at.max(self.synced_since(node, now));
    }

    /// Since when a member's expiry clock has been synchronized.
    fn synced_since(&self, node: usize, now: u64) -> u64 {
        match self.clocks[node] {
            ClockState::SyncedAt(since) => since,
            ClockState::Unsynced(_) => now,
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
                return Err(Violation::safety(NAME, node, detail).at(event.index));
            }
        };
        let key = (event.node.path.clone(), expiry);
        let write = TtlWrite { called, ttl_s };
        let expiration = self.expired.get(&key).copied();
        self.writes.insert(key, write);
        expiration.map_or(Ok(()), |expiration| self.check(node, event.index, write, expiration))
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
        let entries = entries.filter(|index| *index > base).filter_map(|i| machine.entry(i));
        let sweeps: Vec<(u64, i64)> = entries.filter_map(sync_time).collect();
        let swept = sweeps.iter().map(|(_, time)| *time).max();
        let leaders = sweeps.iter().filter_map(|(term, _)| self.leaders.get(term));
        let synced_at = leaders.map(|leader| self.synced_since(*leader, now)).max().unwrap_or(now);
        let synced_at = synced_at.max(self.resumed_at);
        let history = machine.history();
        let events = events.filter_map(|index| history?.event(index));
        for event in events.filter(|event| event.action == Action::Expire) {
            let path = &event.node.path;
            let expiry = event.prev.as_ref().and_then(|prev| prev.expiration);
            let Some(expiry) = expiry.filter(|expiry| Some(*expiry) <= swept) else {
                let detail = format!(
                    "{path} expired, but its expiry is {expiry:?} and the last sweep {swept:?}"
                );
                return Err(Violation::safety(NAME, node, detail).at(event.index));
            };
            let key = (path.clone(), expiry);
            let write = self.writes.get(&key).copied();
            let expiration = *self.expired.entry(key).or_insert(Expiration { at: now, synced_at });
            if let Some(write) = write {
                self.check(node, event.index, write, expiration)?;
            }
        }
        Ok(())
    }

    fn check(
        &self,
        node: usize,
        index: u64,
        TtlWrite { called, ttl_s }: TtlWrite,
        Expiration { at, synced_at }: Expiration,
    ) -> Result<(), Violation> {
        let tolerance = ttl_s * SECOND / 1_000_000 * (self.drift_ppm + SLEW_PPM);
        if synced_at > called || at + tolerance >= called + ttl_s * SECOND {
            return Ok(());
        }
        let detail = format!("a key with a TTL of {ttl_s} s, set at {called}, expired at {at}");
        Err(Violation::safety(NAME, node, detail).at(index))
    }
}

/// The term and time of a SYNC entry.
fn sync_time(entry: &Entry) -> Option<(u64, i64)> {
    if entry.kind != EntryKind::Normal || entry.data.is_empty() {
        return None;
    }
    let request = Command::decode(&entry.data).ok()?;
    (request.verb == Verb::Sync).then_some((entry.term, request.time))
}

#[cfg(test)]
mod tests;
