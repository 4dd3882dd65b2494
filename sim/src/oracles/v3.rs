//! The oracles of the v3 API.
//!
//! They observe the applied keyspace of each member, and the responses that clients receive.

mod admission;
mod auto_compaction;
mod changes;
mod keyspace_model;
mod lease_expiry;
pub(super) mod leases;
mod renewals;
mod watches;

pub(super) use changes::all_keys;
use quorate_core::proto::kv::{RangeRequest, RangeResponse};
use quorate_core::state::v2::store::StoreImage;
use quorate_core::state::v3::keyspace::KeyspaceImage;
pub use watches::{Changes, StreamOracle};

use super::Violation;
use crate::environment::machine::Machine;
use crate::environment::requests::v3::{Outcome, V3Op};
use crate::options::Options;

/// The oracles of the v3 API in one run.
#[derive(Debug)]
pub struct V3Oracles {
    pub(crate) admission: admission::Admission,
    pub(super) compaction: auto_compaction::AutoCompaction,
    changes: changes::Revisions,
    pub(super) model: keyspace_model::KeyspaceOracle,
    leases: leases::LeaseOracle,
    expiry: lease_expiry::LeaseExpiry,
    pub(crate) renewals: renewals::Renewals,
}

impl V3Oracles {
    pub(super) fn new(members: usize) -> Self {
        Self {
            admission: admission::Admission::default(),
            compaction: auto_compaction::AutoCompaction::default(),
            changes: changes::Revisions::new(members),
            model: keyspace_model::KeyspaceOracle::new(members),
            leases: leases::LeaseOracle::default(),
            expiry: lease_expiry::LeaseExpiry::default(),
            renewals: renewals::Renewals::new(members),
        }
    }

    /// Turns on the oracles of the features that the run uses.
    pub(super) fn set_features(&mut self, options: &Options) {
        self.admission = admission::Admission::new(options);
        self.compaction = auto_compaction::AutoCompaction::new(options);
        self.changes.may_purge = options.log_bytes + options.mixed_limits > 0;
        self.model.model.may_purge = self.changes.may_purge;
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

    /// Checks a member that has applied the entries up to `index`, at the true time `now`.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub(super) fn on_apply<M: Machine>(
        &mut self,
        node: usize,
        index: u64,
        now: u64,
        machine: &M,
    ) -> Result<(), Violation> {
        let Some(keys) = machine.keys() else { return Ok(()) };
        self.changes.on_apply(node, keys)?;
        // A member may have applied more by now, in the same loop iteration.
        if machine.raft_status().is_some_and(|raft| raft.applied == index) {
            self.leases.on_apply(index, now, keys)?;
        }
        let last = machine.last();
        if machine.raft_status().is_some_and(|raft| raft.is_leader && raft.applied == last.index) {
            let is_migrating = machine.image().is_some_and(StoreImage::is_migrating);
            self.expiry.on_leader_idle(last.term, now, keys, is_migrating)?;
        }
        Ok(())
    }

    pub(super) const fn late_leases(&self) -> u64 {
        self.expiry.excused
    }

    pub(super) fn on_start(&mut self, node: usize) {
        self.compaction.on_start(node);
        self.renewals.on_start(node);
    }

    pub(super) fn on_swap(&mut self, a: usize, b: usize) {
        self.changes.on_swap(a, b);
    }

    pub(super) fn on_host_reset(&mut self, node: usize) {
        self.changes.on_host_reset(node);
    }

    /// Records a client's request.
    pub fn on_request(&mut self, op: &V3Op) {
        self.leases.on_request(op);
        self.expiry.on_request(op);
    }

    /// Checks the response to a request that went through the log. `revision` is that of the
    /// keyspace after it, and `wrote` says whether the request has changed keys.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_write(&mut self, node: usize, revision: i64, wrote: bool) -> Result<(), Violation> {
        self.changes.on_write(node, revision, wrote)
    }

    /// Checks the outcome of a request that a client sent at `called`.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_response(
        &mut self,
        op: &V3Op,
        called: u64,
        now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        self.admission.on_response(op, called, outcome)?;
        self.expiry.on_response(op, now, outcome);
        self.leases.on_response(op, called, now, outcome)?;
        self.model.on_response(op, called, now, outcome)
    }

    /// Checks the keys that a member serves from a view at `revision`.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_read(
        &mut self,
        node: usize,
        request: &RangeRequest,
        response: &RangeResponse,
        revision: i64,
    ) -> Result<(), Violation> {
        self.changes.on_read(node, request, response, revision)
    }

    /// Like [`on_read`](Self::on_read), for a response that later ones may have overtaken.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_concurrent_read(
        &self,
        node: usize,
        request: &RangeRequest,
        response: &RangeResponse,
        revision: i64,
    ) -> Result<(), Violation> {
        self.changes.check_keys(node, request, response, revision)
    }

    /// The changes that watches must deliver.
    pub fn changes(&self) -> Changes<'_> {
        let model = self.model.log.is_current().then_some(&self.model.model);
        Changes { model, revisions: &self.changes }
    }

    /// How many responses were compared with the model.
    pub const fn checked_responses(&self) -> u64 {
        self.model.checked
    }

    /// Describes a lease that should have expired long ago, in an idle cluster.
    pub fn overdue(keys: &KeyspaceImage) -> Option<String> {
        leases::overdue(keys)
    }

    /// How many compactions leaders have proposed by themselves.
    pub const fn auto_compactions(&self) -> u64 {
        self.compaction.proposed()
    }

    /// How many leases have expired.
    pub const fn expired_leases(&self) -> u64 {
        self.leases.expired()
    }
}
