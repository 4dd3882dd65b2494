//! Passes what v2 clients send and receive to the oracles.

use quorate_core::interface::IndexStamp;
use quorate_core::state::v2::store::{Command, StoreError, StoreEvent, Watch};

use super::{Oracles, Violation, plain_reads};
use crate::environment::machine::ReadResponse;
use crate::environment::requests::{Outcome, V2Op};

impl Oracles {
    /// Checks a member's response to a non-quorum v2 read.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_read(
        &mut self,
        node: usize,
        request: &Command,
        response: &ReadResponse,
    ) -> Result<(), Violation> {
        self.monotonic.on_read(node, &response.stamp)?;
        plain_reads::check_read(node, &request.path, response, &self.events)
    }

    /// The highest store index that a member has served or acknowledged.
    pub fn last_read_index(&self, node: usize) -> u64 {
        self.monotonic.last(node)
    }

    /// Checks a response to a non-quorum read that others may have overtaken. `index_at_request` is
    /// the member's [`last_read_index`](Self::last_read_index) when the client sent the request.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_concurrent_read(
        &mut self,
        node: usize,
        index_at_request: u64,
        request: &Command,
        response: &ReadResponse,
    ) -> Result<(), Violation> {
        self.monotonic.on_concurrent_read(node, index_at_request, &response.stamp)?;
        plain_reads::check_read(node, &request.path, response, &self.events)
    }

    /// Records a member's response to a write or quorum read.
    pub fn on_ack(&mut self, node: usize, stamp: &IndexStamp) {
        self.monotonic.on_ack(node, stamp);
    }

    /// Checks the response that a client receives; `quorum` says whether it came through the log.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_response(
        &mut self,
        client: usize,
        quorum: bool,
        stamp: &IndexStamp,
    ) -> Result<(), Violation> {
        self.monotonic.on_response(client, quorum, stamp)
    }

    /// Checks the response to a write. `ttl_s` is the requested TTL in seconds, and `called` the
    /// true time of the request.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_write(
        &mut self,
        node: usize,
        ttl_s: Option<u64>,
        called: u64,
        event: &StoreEvent,
    ) -> Result<(), Violation> {
        self.ttl.on_write(node, ttl_s, called, event)
    }

    /// Compares the outcome of a v2 request that was sent at `called` with the model. Returns
    /// whether the run has the model, and the outcome is a response.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_v2_outcome(
        &mut self,
        op: &V2Op,
        called: u64,
        outcome: &Outcome,
    ) -> Result<bool, Violation> {
        self.store_model.on_outcome(op, called, outcome)
    }

    /// Records a client's watch request.
    pub fn on_watch(&mut self, client: usize, request: &Watch) {
        self.watches.on_request(client, request);
    }

    /// Records that a client's watch has begun, at a member whose store index is `at`.
    pub fn on_watch_begin(&mut self, client: usize, at: u64) {
        self.watches.on_begin(client, at);
    }

    /// Checks an event that a client's watch receives.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_watch_event(&mut self, client: usize, event: &StoreEvent) -> Result<(), Violation> {
        self.watches.on_event(client, event, &self.events)
    }

    /// Checks the store error with which a client's watch is refused.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_watch_error(&mut self, client: usize, error: &StoreError) -> Result<(), Violation> {
        self.watches.on_error(client, error, &self.events)
    }

    /// Records that a client's watch has ended, for any reason.
    pub fn on_watch_end(&mut self, client: usize) {
        self.watches.on_end(client);
    }

    /// Describes an event that the client's watch should have received by now from a member at the
    /// store index `reached`, if there is one.
    pub fn missing_event(&self, client: usize, reached: u64) -> Option<String> {
        let index = self.watches.missing(client, reached, &self.events)?;
        Some(format!("client {client} has not received the watched event at index {index}"))
    }

    /// Checks an event that a client received, in a response or from a watch.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_event(&mut self, event: &StoreEvent) -> Result<(), Violation> {
        self.indexes.on_event(event)
    }
}
