//! Counters of a running node, for `/v2/stats` and for Prometheus.
//!
//! The loop reports notes, messages and disk operations. The ports report requests and bytes.
//! Nothing here has an effect on the node.

mod budget;
mod calls;
mod followed;
mod keys;
mod metrics;
mod process;
mod store;

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use quorate_core::api::budget::Budget;
use quorate_core::base::disk::{Done, Op};
use quorate_core::base::note::Note;
use quorate_core::base::time::{Instant, Now};
use quorate_core::interface::stats::{Recent, Stats};
use quorate_core::interface::{View, condition};
use quorate_core::raft::Message;

use crate::platform::Vitals;
pub(crate) use calls::OpenCall;
use followed::{Followed, Kind};
pub(crate) use metrics::Metrics;

/// The version of the text format of Prometheus.
pub(crate) const METRICS_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The counts of one node.
pub(crate) struct Counted {
    stats: Mutex<Stats>,
    followed: Mutex<Followed>,
    recent: Mutex<Recent>,
    pub(crate) metrics: Metrics,
}

/// Values that are looked up when the metrics are requested.
pub(crate) struct Seen<'a> {
    pub(crate) view: &'a View,
    pub(crate) watchers: u64,
    pub(crate) vitals: Option<Vitals>,
    /// How many bytes the store may take.
    pub(crate) quota: Option<u64>,
    pub(crate) budget: &'a Budget,
}

impl Counted {
    pub(crate) fn new(now: Now) -> Self {
        Self {
            stats: Mutex::new(Stats::new(now)),
            followed: Mutex::default(),
            recent: Mutex::default(),
            metrics: Metrics::new(),
        }
    }

    /// The counts for `/v2/stats`.
    pub(crate) fn stats(&self) -> Stats {
        lock(&self.stats).clone()
    }

    /// The text for Prometheus.
    pub(crate) fn text(&self, seen: &Seen<'_>) -> String {
        self.metrics.text(seen, lock(&self.stats).leader_changes)
    }

    pub(crate) fn note(&self, now: Now, note: &Note) {
        lock(&self.stats).note(now, note);
        lock(&self.recent).note(now.mono, note);
        self.metrics.note(note);
    }

    /// Counts a message that is handed to the links.
    pub(crate) fn sent(&self, now: Now, message: &Message) {
        lock(&self.stats).sent(now, message);
        lock(&self.followed).sent(now.mono, message);
    }

    /// Counts a message that was lost on its way to its peer.
    pub(crate) fn lost(&self, peer: quorate_core::base::id::MemberId) {
        lock(&self.stats).lost(peer);
        self.metrics.lost(peer);
    }

    /// Counts a received message.
    pub(crate) fn received(&self, now: Now, message: &Message) {
        lock(&self.stats).received(now, message);
        if let Some(seconds) = lock(&self.followed).received(now.mono, message) {
            self.metrics.round_trip(message.from, seconds);
        }
    }

    /// Notes that the disk starts an operation.
    pub(crate) fn began(&self, now: Now, op: &Op) {
        let written = lock(&self.followed).began(now.mono, op);
        if written > 0 {
            self.metrics.written(written);
        }
    }

    /// Notes that the disk has finished an operation.
    pub(crate) fn ended(&self, now: Now, done: &Done) {
        if let Some((kind, seconds)) = lock(&self.followed).ended(now.mono, done.ticket) {
            self.metrics.synced(kind, seconds);
            if kind == Kind::Log {
                lock(&self.recent).synced(now.mono, Duration::from_secs_f64(seconds));
            }
        }
    }

    /// Counts the requests that wait for the node, and those that it has answered, each with the time
    /// since when its client had waited.
    pub(crate) fn answered(
        &self,
        now: Instant,
        waiting: usize,
        answered: impl Iterator<Item = Instant>,
    ) {
        self.metrics.pending.set(i64::try_from(waiting).unwrap_or(i64::MAX));
        let mut answered = answered.peekable();
        if answered.peek().is_some() {
            let mut recent = lock(&self.recent);
            answered.for_each(|began| recent.answered(now, now.since(began)));
        }
    }

    /// The last minutes.
    pub(crate) fn recent(&self, now: Instant) -> condition::Recent {
        lock(&self.recent).show(now)
    }
}

/// Locks a mutex. The counts stay usable after a panic.
fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
