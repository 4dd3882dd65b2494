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
use quorate_core::keyspace::Image;
use quorate_core::messages::kv::{RangeRequest, RangeResponse};
use quorate_core::messages::watch::{WatchCreateRequest, WatchResponse};

use super::Violation;
use crate::machine::Machine;
use crate::workload::v3::{Asked, Outcome};

/// The oracles of the v3 API in one run.
#[derive(Debug)]
pub struct Keyspaces {
    changes: changes::Changes,
    equality: keyspace_equality::KeyspaceEquality,
    leases: leases::Leases,
    expiry: lease_expiry::LeaseExpiry,
    renewals: renewals::Renewals,
    watches: watches::Watches,
}

impl Keyspaces {
    pub(super) fn new(members: usize) -> Self {
        Self {
            changes: changes::Changes::new(members),
            equality: keyspace_equality::KeyspaceEquality::new(members),
            leases: leases::Leases::default(),
            expiry: lease_expiry::LeaseExpiry::default(),
            renewals: renewals::Renewals::new(members),
            watches: watches::Watches::default(),
        }
    }

    /// Sets how far monotonic clocks may drift, in parts per million.
    pub(super) const fn clocks_drift(&mut self, ppm: u64) {
        self.leases.clocks_drift(ppm);
    }

    /// Sets the election timeout, in nanoseconds.
    pub(super) const fn election_timeout_is(&mut self, nanos: u64) {
        self.expiry.election_timeout_is(nanos);
        self.renewals.election_timeout_is(nanos);
    }

    /// A member applied the entries up to `index`, at the true time `now`.
    ///
    /// # Errors
    /// The promise that is broken.
    pub(super) fn applied<M: Machine>(
        &mut self,
        node: usize,
        index: u64,
        now: u64,
        machine: &M,
    ) -> Result<(), Violation> {
        let Some(keys) = machine.keys() else { return Ok(()) };
        self.changes.applied(node, keys)?;
        // A member may have applied more by now, in the same turn.
        if machine.standing().is_some_and(|now| now.applied == index) {
            self.leases.applied(index, now, keys)?;
            self.equality.applied(node, index, keys)?;
        }
        let last = machine.last();
        if machine.standing().is_some_and(|it| it.leads && it.applied == last.index) {
            self.expiry.leader_works(last.term, now, keys)?;
        }
        Ok(())
    }

    /// Compares a member that has nothing more to apply with the others.
    ///
    /// # Errors
    /// The promise that is broken.
    pub(super) fn settled<M: Machine>(
        &mut self,
        node: usize,
        index: u64,
        machine: &M,
    ) -> Result<(), Violation> {
        machine.keys().map_or(Ok(()), |keys| self.equality.compare(node, index, keys))
    }

    /// A member starts.
    pub(super) fn started(&mut self, node: usize) {
        self.equality.started(node);
        self.renewals.started(node);
    }

    /// A member publishes a view.
    ///
    /// # Errors
    /// The promise that is broken.
    pub(super) fn published(
        &mut self,
        node: usize,
        view: &View,
        now: u64,
    ) -> Result<(), Violation> {
        self.renewals.published(node, view, now)
    }

    /// A client's renewal of a lease reaches a member.
    pub fn renewal_arrived(&mut self, node: usize, id: ClientId, lease: i64, now: u64) {
        self.renewals.arrived(node, id, lease, now);
    }

    /// A member forwards a renewal in `term`.
    pub fn renewal_forwarded(&mut self, node: usize, lease: i64, call: CallId, term: u64) {
        self.renewals.forwarded(node, lease, call, term);
    }

    /// A member's call to another server has ended.
    pub(super) fn call_ended(&mut self, node: usize, call: CallId) {
        self.renewals.call_ended(node, call);
    }

    /// A member responds to a client, which may be gone.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn responded(
        &mut self,
        node: usize,
        id: ClientId,
        response: &Response,
        now: u64,
    ) -> Result<(), Violation> {
        self.renewals.responded(node, id, response, now)
    }

    /// The directories of two members are swapped.
    pub(super) fn swapped(&mut self, a: usize, b: usize) {
        self.changes.swapped(a, b);
    }

    /// A host's member and its data are gone.
    pub(super) fn vacated(&mut self, node: usize) {
        self.changes.vacated(node);
        self.equality.started(node);
    }

    /// A client sends a request.
    pub fn asked(&mut self, asked: &Asked) {
        self.leases.asked(asked);
        self.expiry.asked(asked);
    }

    /// A member answers a request that went through the log. `revision` is that of the keyspace
    /// after it, and `wrote` says whether the request has changed keys.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn written(&mut self, node: usize, revision: i64, wrote: bool) -> Result<(), Violation> {
        self.changes.written(node, revision, wrote)
    }

    /// A client got the answer to a request that it made at `called`.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn answered(
        &mut self,
        asked: &Asked,
        called: u64,
        now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        self.expiry.answered(asked, now, outcome);
        self.leases.answered(asked, called, now, outcome)
    }

    /// A member shows keys from a view at `revision`.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn shown(
        &mut self,
        node: usize,
        request: &RangeRequest,
        response: &RangeResponse,
        revision: i64,
    ) -> Result<(), Violation> {
        self.changes.shown(node, request, response, revision)
    }

    /// A watcher begins a watch at a member that shows `image`.
    pub fn watch_began(&mut self, watcher: usize, request: &WatchCreateRequest, image: &Image) {
        self.watches.began(watcher, request, image);
    }

    /// A watcher gets a message.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn watch_told(
        &mut self,
        watcher: usize,
        message: &WatchResponse,
        image: &Image,
    ) -> Result<(), Violation> {
        self.watches.told(watcher, message, image, &self.changes)
    }

    /// There is nothing more to tell a watcher at a member that shows `revision`.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn watch_complete(&mut self, watcher: usize, revision: i64) -> Result<(), Violation> {
        self.watches.complete(watcher, revision, &self.changes)
    }

    /// Describes a lease that should have ended long ago, in a cluster at rest.
    pub fn overdue(keys: &Image) -> Option<String> {
        leases::overdue(keys)
    }

    /// How many leases have ended because nobody renewed them.
    pub const fn expired_leases(&self) -> u64 {
        self.leases.expired()
    }
}
