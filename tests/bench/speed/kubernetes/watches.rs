//! Checks that each watch gets exactly the events of the acknowledged writes, in order.

use std::io;

use quorate_core::proto::watch::WatchCreateRequest;

use super::objects::{RESOURCES, prefix_range};
use crate::wire::{self, field};

/// The writes and the events of all resources. An event may arrive before its write's response, so
/// they are compared through sums.
pub(super) struct WatchLedger {
    resources: Vec<ResourceLedger>,
    /// Acknowledged writes minus received events.
    missing_events: i64,
}

#[derive(Clone, Default)]
struct ResourceLedger {
    written: RevisionSums,
    watched: RevisionSums,
    last_event: i64,
}

#[derive(Clone, Default, PartialEq, Eq)]
struct RevisionSums {
    current: i64,
    previous: i64,
}

/// The API server's watch of a resource that it has listed at `revision`.
pub(super) fn create_request(resource: usize, revision: i64) -> WatchCreateRequest {
    let [key, range_end] = prefix_range(resource);
    WatchCreateRequest {
        key,
        range_end,
        start_revision: revision + 1,
        prev_kv: true,
        progress_notify: true,
        ..WatchCreateRequest::default()
    }
}

impl WatchLedger {
    pub(super) fn new() -> Self {
        Self { resources: vec![ResourceLedger::default(); RESOURCES], missing_events: 0 }
    }

    /// Records an acknowledged write that replaced the `previous` revision of an object.
    pub(super) fn record_write(&mut self, resource: usize, revision: i64, previous: i64) {
        self.resources[resource].written.add(revision, previous);
        self.missing_events += 1;
    }

    /// Records the events in a response of a resource's watch.
    pub(super) fn handle_response(&mut self, resource: usize, response: &[u8]) -> io::Result<()> {
        wire::ensure(wire::integer(response, field::WATCH_CANCELED) == 0, "a watch was canceled")?;
        let ledger = &mut self.resources[resource];
        for event in wire::repeated(response, field::WATCH_EVENTS) {
            let [revision, previous] = [field::EVENT_KV, field::EVENT_PREV_KV]
                .map(|kv| wire::integer(wire::nested(event, kv), field::KV_MOD_REVISION));
            wire::ensure(revision > ledger.last_event, "an event is repeated or out of order")?;
            wire::ensure(previous > 0, "an event has no prev_kv")?;
            ledger.last_event = revision;
            ledger.watched.add(revision, previous);
            self.missing_events -= 1;
        }
        Ok(())
    }

    /// The number of acknowledged writes whose events have not arrived.
    pub(super) const fn missing_events(&self) -> i64 {
        self.missing_events
    }

    /// Compares the events with the writes, once nothing is in flight.
    pub(super) fn verify(&self) -> io::Result<()> {
        let is_equal = self.resources.iter().all(|ledger| ledger.written == ledger.watched);
        wire::ensure(is_equal, "the events of a watch differ from the writes to its prefix")
    }
}

impl RevisionSums {
    const fn add(&mut self, current: i64, previous: i64) {
        self.current += current;
        self.previous += previous;
    }
}
