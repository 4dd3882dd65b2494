//! A key lives for its time to live, in true time, whatever wall clocks show. A key has an expiry
//! if and only if its last write asked for a time to live.
//!
//! Keys expire only through a SYNC entry of the log whose time has reached their expiry, in the
//! same step on every member. By then the time to live has passed since the request, less only the
//! drift of monotonic clocks. That keys do not stay much longer is checked once the cluster has
//! come to rest: its leader has no key with a longer time to live than any client asked for.
//!
//! There is one exception. Only the wall clock of a member knows how long the member was down, and
//! that clock may have been set meanwhile. So a leader is not judged by keys that are older than
//! the first leader's time that it has applied since its start. Later leaders go on from its time,
//! so they are not judged by those keys either.

use std::collections::BTreeMap;

use quorate_core::raft::{Entry, EntryKind};
use quorate_core::state::v2::store::{Action, Command, StoreEvent, Verb};

use super::{Kind, Violation};
use crate::machine::Machine;

const NAME: &str = "ttl";
const SECOND: u64 = 1_000_000_000;

/// How fast the expiry clock is slewed towards the wall clock, in parts per million.
const SLEW_PPM: u64 = 1000;

/// Identifies a time to live: path and expiry. The index of the write does not: a directory keeps
/// its index when its time to live changes.
type TtlKey = (String, i64);

/// The keys with a time to live.
#[derive(Debug)]
pub struct TtlOracle {
    /// How far monotonic clocks may drift, in parts per million.
    drift_ppm: u64,
    /// The leader of each term.
    leaders: BTreeMap<u64, usize>,
    /// What each member knows of the time in the log.
    clocks: Vec<ClockState>,
    /// The last time at which a leader took over that had not followed the leaders' times before.
    /// All later leaders go on from the time that it wrote.
    resumed_at: u64,
    writes: BTreeMap<TtlKey, TtlWrite>,
    expired: BTreeMap<TtlKey, Expiration>,
}

/// What a member knows of the clock that counts times to live.
#[derive(Clone, Copy, Debug)]
enum ClockState {
    /// It has followed the leaders' times since then.
    SyncedAt(u64),
    /// It has applied no leader's time since its start. Entries count after this index, at first the
    /// end of its log at the start, if that is known yet.
    Unsynced(Option<u64>),
}

/// An answered write.
#[derive(Clone, Copy, Debug)]
struct TtlWrite {
    /// When the client asked.
    called: u64,
    ttl_s: u64,
}

/// An expiry, as the first member applied it.
#[derive(Clone, Copy, Debug)]
struct Expiration {
    at: u64,
    /// Since when the leader that ended the key has followed the leaders' times in the log.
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

    /// A member started, or installed a snapshot.
    pub(super) fn on_start(&mut self, node: usize) {
        self.clocks[node] = ClockState::Unsynced(None);
    }

    /// A member applied the entries up to `last`.
    pub(super) fn on_apply<M: Machine>(&mut self, node: usize, now: u64, last: u64, machine: &M) {
        let ClockState::Unsynced(start) = self.clocks[node] else { return };
        // What it applies first was in its log at the start.
        let start = start.unwrap_or_else(|| machine.last().index);
        let mut entries = (start + 1..=last).filter_map(|index| machine.entry(index));
        let synced = entries.any(|entry| sync_time(entry).is_some());
        self.clocks[node] = if synced {
            ClockState::SyncedAt(now)
        } else {
            ClockState::Unsynced(Some(start.max(last)))
        };
    }

    /// A member became the leader.
    pub(super) fn on_elected(&mut self, node: usize, term: u64, now: u64) {
        self.leaders.entry(term).or_insert(node);
        self.resumed_at = self.resumed_at.max(self.synced_since(node, now));
    }

    /// Since when a member has followed the leaders' times.
    fn synced_since(&self, node: usize, now: u64) -> u64 {
        match self.clocks[node] {
            ClockState::SyncedAt(since) => since,
            ClockState::Unsynced(_) => now,
        }
    }

    /// A member answered a write. `ttl_s` is the time to live that the client asked for, in seconds,
    /// and `called` the true time of the request.
    ///
    /// # Errors
    /// If the key has an expiry although none was asked for, or none although one was. Or if the
    /// key has already expired, before its time.
    pub(super) fn on_write(
        &mut self,
        node: usize,
        ttl_s: Option<u64>,
        called: u64,
        event: &StoreEvent,
    ) -> Result<(), Violation> {
        let (ttl_s, expiry) = match (ttl_s, event.node.expiration) {
            (None, None) => return Ok(()),
            (Some(ttl_s), Some(expiry)) => (ttl_s, expiry),
            (requested, expiry) => {
                let detail = format!(
                    "{} was written with the time to live {requested:?}, and got the expiry {expiry:?}",
                    event.node.path
                );
                return Err(violation(node, event.index, detail));
            }
        };
        let key = (event.node.path.clone(), expiry);
        let write = TtlWrite { called, ttl_s };
        let expiration = self.expired.get(&key).copied();
        self.writes.insert(key, write);
        match expiration {
            Some(expiration) => self.check(node, event.index, write, expiration),
            None => Ok(()),
        }
    }

    /// A member applied the entries after `from` up to `last`, and thereby reached the store index
    /// `reached`. The first expiry among these changes is at `first`.
    ///
    /// # Errors
    /// If something expired without a SYNC among the entries, or before its time.
    pub(super) fn on_expire<M: Machine>(
        &mut self,
        node: usize,
        now: u64,
        (from, last): (u64, u64),
        (first, reached): (u64, u64),
        machine: &M,
    ) -> Result<(), Violation> {
        if machine.base().index >= last {
            // This came with a snapshot of the leader: the keys expired elsewhere.
            return Ok(());
        }
        let entries = (from.max(machine.base().index) + 1..=last).filter_map(|i| machine.entry(i));
        let sweeps: Vec<(u64, i64)> = entries.filter_map(sync_time).collect();
        let swept = sweeps.iter().map(|(_, time)| *time).max();
        let leaders = sweeps.iter().filter_map(|(term, _)| self.leaders.get(term));
        let synced_at = leaders.map(|leader| self.synced_since(*leader, now)).max().unwrap_or(now);
        let synced_at = synced_at.max(self.resumed_at);
        let history = machine.history();
        let events = (first..=reached).filter_map(|index| history?.event(index));
        for event in events.filter(|event| event.action == Action::Expire) {
            let path = &event.node.path;
            let expiry = event.prev.as_ref().and_then(|prev| prev.expiration);
            let Some(expiry) = expiry.filter(|expiry| Some(*expiry) <= swept) else {
                let detail = format!(
                    "{path} expired, but its expiry is {expiry:?} and the last sweep {swept:?}"
                );
                return Err(violation(node, event.index, detail));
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
        let detail = format!(
            "a key with a time to live of {ttl_s} s, requested at {called}, expired at {at}"
        );
        Err(violation(node, index, detail))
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

fn violation(node: usize, index: u64, detail: String) -> Violation {
    Violation { kind: Kind::Safety, oracle: NAME, node: Some(node), index: Some(index), detail }
}

#[cfg(test)]
mod tests;
