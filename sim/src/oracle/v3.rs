//! The promises of the v3 API.
//!
//! These oracles look at the applied keyspace of each member, and at what clients are told.

mod changes;
mod keyspace_equality;
mod lease_expiry;
mod leases;
mod renewals;
mod watches;

use quorate_core::base::id::{CallId, ClientId};
use quorate_core::interface::{Response, View};
use quorate_core::proto::kv::{RangeRequest, RangeResponse};
use quorate_core::proto::watch::{WatchCreateRequest, WatchResponse};
use quorate_core::state::v3::keyspace::KeyspaceImage;

use super::Violation;
use crate::machine::Machine;
use crate::workload::v3::{Outcome, V3Op};

/// The oracles of the v3 API in one run.
#[derive(Debug)]
pub struct V3Oracles {
    changes: changes::Revisions,
    equality: keyspace_equality::KeyspaceEquality,
    leases: leases::LeaseOracle,
    expiry: lease_expiry::LeaseExpiry,
    renewals: renewals::Renewals,
    watches: watches::V3WatchOracle,
}

impl V3Oracles {
    pub(super) fn new(members: usize) -> Self {
        Self {
            changes: changes::Revisions::new(members),
            equality: keyspace_equality::KeyspaceEquality::new(members),
            leases: leases::LeaseOracle::default(),
            expiry: lease_expiry::LeaseExpiry::default(),
            renewals: renewals::Renewals::new(members),
            watches: watches::V3WatchOracle::default(),
        }
    }

    /// Sets how far monotonic clocks may drift, in parts per million.
    pub(super) const fn set_drift(&mut self, ppm: u64) {
        self.leases.set_drift(ppm);
    }

    /// Sets the election timeout, in nanoseconds.
    pub(super) const fn set_election_timeout(&mut self, nanos: u64) {
        self.expiry.set_election_timeout(nanos);
        self.renewals.set_election_timeout(nanos);
    }

    /// A member applied the entries up to `index`, at the true time `now`.
    ///
    /// # Errors
    /// The promise that is broken.
    pub(super) fn on_apply<M: Machine>(
        &mut self,
        node: usize,
        index: u64,
        now: u64,
        machine: &M,
    ) -> Result<(), Violation> {
        let Some(keys) = machine.keys() else { return Ok(()) };
        self.changes.on_apply(node, keys)?;
        // A member may have applied more by now, in the same turn.
        if machine.raft_status().is_some_and(|raft| raft.applied == index) {
            self.leases.on_apply(index, now, keys)?;
            self.equality.on_apply(node, index, keys)?;
        }
        let last = machine.last();
        if machine.raft_status().is_some_and(|raft| raft.is_leader && raft.applied == last.index) {
            self.expiry.on_leader_idle(last.term, now, keys)?;
        }
        Ok(())
    }

    /// Compares a member that has nothing more to apply with the others.
    ///
    /// # Errors
    /// The promise that is broken.
    pub(super) fn on_converged<M: Machine>(
        &mut self,
        node: usize,
        index: u64,
        machine: &M,
    ) -> Result<(), Violation> {
        machine.keys().map_or(Ok(()), |keys| self.equality.compare(node, index, keys))
    }

    /// A member starts.
    pub(super) fn on_start(&mut self, node: usize) {
        self.equality.on_start(node);
        self.renewals.on_start(node);
    }

    /// A member publishes a view.
    ///
    /// # Errors
    /// The promise that is broken.
    pub(super) fn on_publish(
        &mut self,
        node: usize,
        view: &View,
        now: u64,
    ) -> Result<(), Violation> {
        self.renewals.on_publish(node, view, now)
    }

    /// A client's renewal of a lease reaches a member.
    pub fn on_renewal(&mut self, node: usize, id: ClientId, lease: i64, now: u64) {
        self.renewals.on_renewal(node, id, lease, now);
    }

    /// A member forwards a renewal in `term`.
    pub fn on_renewal_forward(&mut self, node: usize, lease: i64, call: CallId, term: u64) {
        self.renewals.on_forward(node, lease, call, term);
    }

    /// A member's call to another server has ended.
    pub(super) fn on_call_end(&mut self, node: usize, call: CallId) {
        self.renewals.on_call_end(node, call);
    }

    /// A member responds to a client, which may be gone.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn on_reply(
        &mut self,
        node: usize,
        id: ClientId,
        response: &Response,
        now: u64,
    ) -> Result<(), Violation> {
        self.renewals.on_reply(node, id, response, now)
    }

    /// The directories of two members are swapped.
    pub(super) fn on_swap(&mut self, a: usize, b: usize) {
        self.changes.on_swap(a, b);
    }

    /// A host's member and its data are gone.
    pub(super) fn on_vacate(&mut self, node: usize) {
        self.changes.on_vacate(node);
        self.equality.on_start(node);
    }

    /// A client sends a request.
    pub fn on_request(&mut self, op: &V3Op) {
        self.leases.on_request(op);
        self.expiry.on_request(op);
    }

    /// A member answers a request that went through the log. `revision` is that of the keyspace
    /// after it, and `wrote` says whether the request has changed keys.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn on_write(&mut self, node: usize, revision: i64, wrote: bool) -> Result<(), Violation> {
        self.changes.on_write(node, revision, wrote)
    }

    /// A client got the answer to a request that it made at `called`.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn on_response(
        &mut self,
        op: &V3Op,
        called: u64,
        now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        self.expiry.on_response(op, now, outcome);
        self.leases.on_response(op, called, now, outcome)
    }

    /// A member shows keys from a view at `revision`.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn on_read(
        &mut self,
        node: usize,
        request: &RangeRequest,
        response: &RangeResponse,
        revision: i64,
    ) -> Result<(), Violation> {
        self.changes.on_read(node, request, response, revision)
    }

    /// A watcher begins a watch at a member that shows `image`.
    pub fn on_watch_begin(
        &mut self,
        watcher: usize,
        request: &WatchCreateRequest,
        image: &KeyspaceImage,
    ) {
        self.watches.on_begin(watcher, request, image);
    }

    /// A watcher gets a message.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn on_watch_event(
        &mut self,
        watcher: usize,
        message: &WatchResponse,
        image: &KeyspaceImage,
    ) -> Result<(), Violation> {
        self.watches.on_event(watcher, message, image, &self.changes)
    }

    /// There is nothing more to tell a watcher at a member that shows `revision`.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn on_watch_synced(&mut self, watcher: usize, revision: i64) -> Result<(), Violation> {
        self.watches.on_synced(watcher, revision, &self.changes)
    }

    /// Describes a lease that should have ended long ago, in a cluster at rest.
    pub fn overdue(keys: &KeyspaceImage) -> Option<String> {
        leases::overdue(keys)
    }

    /// How many leases have ended because nobody renewed them.
    pub const fn expired_leases(&self) -> u64 {
        self.leases.expired()
    }
}
