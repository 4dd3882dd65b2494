//! The oracles of the `migration` world.
//!
//! A *reference* applies each committed entry by etcd's rules, until the operator finishes the
//! migration. It does so even while no member runs etcd, because one may return.

pub(crate) mod acknowledged;
mod etcd_equality;
pub(crate) mod etcd_survives;
pub(crate) mod takeover_guard;
pub(crate) mod watches;
mod way_back;

use std::collections::BTreeSet;

use acknowledged::Acknowledged;
use bytes::Bytes;
pub(crate) use etcd_equality::{Observed, Summary};
use quorate_core::api::v3::{RpcRequest, RpcResponse};
use quorate_core::base::id::MemberId;
use quorate_core::base::note::Note;
use quorate_core::interface::v3::LeaseTtl;
use quorate_core::proto::log::Proposal;
use quorate_core::raft::{Body, Entry, Message, Raft};
use quorate_core::state::cluster::Cluster;
use watches::WatchHistory;
use way_back::WayBack;

use super::configurations::ConfigHistory;
use super::election_safety::ElectionSafety;
use super::log_matching::LogMatching;
use super::v3::leases::LeaseOracle;
use super::{Violation, false_alarms};
use crate::environment::etcd::{EtcdState, Implementation};
use crate::environment::requests::v3::{Outcome, V3Op};
use crate::options::Options;
use crate::report::stats::Stats;

/// Two states are compared in full whenever a member has applied this many entries. That costs a
/// hash of all keys.
const FULL_COMPARISON_INTERVAL: u64 = 64;

/// The oracles of one run.
#[derive(Debug)]
pub(crate) struct MigrationOracles {
    /// The committed entries, from index 1 on.
    log: Vec<Entry>,
    /// The state of the reference at each index before the finish, from 0 on.
    reference: Vec<EtcdState>,
    configurations: ConfigHistory,
    progress: Vec<Progress>,
    /// The state at the highest index that any member has applied.
    latest: (u64, Summary),
    way_back: WayBack,
    election: ElectionSafety,
    matching: LogMatching,
    leases: LeaseOracle,
    acknowledged: Acknowledged,
    pub(crate) watches: WatchHistory,
    /// The contexts with which members have requested a read index.
    read_contexts: BTreeSet<Bytes>,
}

/// The indexes up to which the process of a host was checked.
#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    committed: u64,
    applied: u64,
}

impl MigrationOracles {
    pub(crate) fn new(options: &Options) -> Self {
        let initial = EtcdState::new(options.etcd_release(), options.election_ms);
        let mut leases = LeaseOracle::default();
        leases.set_drift(options.drift_ppm);
        Self {
            log: Vec::new(),
            configurations: ConfigHistory::default(),
            progress: vec![Progress::default(); options.hosts()],
            latest: (0, Observed::Etcd(&initial).summary()),
            reference: vec![initial],
            way_back: WayBack::default(),
            election: ElectionSafety::default(),
            matching: LogMatching::default(),
            leases,
            acknowledged: Acknowledged::default(),
            watches: WatchHistory::default(),
            read_contexts: BTreeSet::new(),
        }
    }

    /// The highest index that any member knows to be committed.
    pub(crate) const fn commit_index(&self) -> u64 {
        self.log.len() as u64
    }

    /// The members according to the committed log.
    pub(crate) fn cluster(&self) -> &Cluster {
        self.last_reference().cluster()
    }

    /// The configurations that result from the committed entries.
    pub(crate) const fn configurations(&self) -> &ConfigHistory {
        &self.configurations
    }

    /// The newest state of any member.
    pub(crate) const fn latest(&self) -> &Summary {
        &self.latest.1
    }

    /// Whether the entry that finishes the migration is committed.
    pub(crate) const fn is_finished(&self) -> bool {
        self.way_back.is_closed()
    }

    fn last_reference(&self) -> &EtcdState {
        self.reference.last().expect("the reference has the state before the first entry")
    }

    pub(crate) fn on_install(&mut self, member: MemberId, implementation: Implementation) {
        self.way_back.on_install(member, implementation);
    }

    pub(crate) const fn on_finish_request(&mut self) {
        self.way_back.on_finish_request();
    }

    /// Checks whether a member tells the operator that the migration has finished.
    pub(crate) fn on_finish_response(&self, node: usize, is_ok: bool) -> Result<(), Violation> {
        self.way_back.on_finish_response(node, is_ok)
    }

    pub(crate) fn on_start(&mut self, node: usize) {
        self.progress[node] = Progress::default();
    }

    pub(crate) fn on_note(&mut self, node: usize, note: &Note) -> Result<(), Violation> {
        match note {
            Note::BecameLeader { term, .. } => self.election.on_elected(node, *term),
            _ => false_alarms::on_note(node, note),
        }
    }

    /// Checks a message to a member that runs `receiver`.
    pub(crate) fn on_send(
        &mut self,
        node: usize,
        message: &Message,
        receiver: Option<Implementation>,
    ) -> Result<(), Violation> {
        self.election.on_send(node, message)?;
        match &message.body {
            Body::Append { prev, entries, .. } => self.matching.on_append(node, *prev, entries),
            // The stale read that can follow needs a far rarer schedule.
            Body::ReadIndex { context } if !self.read_contexts.insert(context.clone()) => {
                Err(Violation::safety("read_contexts", node, format!("reuses {context:?}")))
            }
            body if receiver == Some(Implementation::Etcd) => way_back::check_message(node, body),
            _ => Ok(()),
        }
    }

    /// Checks the entries that a member has committed since the last call.
    pub(crate) fn on_handled(&mut self, node: usize, raft: &Raft) -> Result<(), Violation> {
        let checked = std::mem::replace(&mut self.progress[node].committed, raft.commit());
        for index in checked.max(raft.log().base().index) + 1..=raft.commit() {
            let entry = raft.log().get(index).expect("the log has no gap");
            match self.log.get(index as usize - 1) {
                Some(committed) if committed == entry => {}
                None if index == self.commit_index() + 1 => self.on_commit(node, entry)?,
                other => {
                    let detail = format!("it commits {entry:?}, but its peers {other:?}");
                    return Err(Violation::safety("state_machine_safety", node, detail).at(index));
                }
            }
        }
        Ok(())
    }

    fn on_commit(&mut self, node: usize, entry: &Entry) -> Result<(), Violation> {
        self.log.push(entry.clone());
        self.configurations.on_commit(entry);
        if self.is_finished() {
            return Ok(());
        }
        let mut state = self.last_reference().clone();
        self.way_back.on_commit(node, entry, state.cluster())?;
        if !self.is_finished() {
            state.apply(entry).map_err(|it| etcd_survives::violation(node, &it).at(entry.index))?;
            self.watches.record(state.keys.as_image());
            self.reference.push(state);
        }
        Ok(())
    }

    /// Checks the applied state of a member at the true time `now`.
    pub(crate) fn on_state(
        &mut self,
        node: usize,
        now: u64,
        state: Observed<'_>,
    ) -> Result<(), Violation> {
        let index = state.applied();
        let before = std::mem::replace(&mut self.progress[node].applied, index);
        if index == before {
            return Ok(());
        }
        if let Some(reference) = self.reference.get(index as usize) {
            let in_full = index / FULL_COMPARISON_INTERVAL != before / FULL_COMPARISON_INTERVAL;
            etcd_equality::compare(node, state, Observed::Etcd(reference), in_full)?;
        }
        if index > self.latest.0 {
            self.latest = (index, state.summary());
            self.watches.record(state.keys());
        }
        self.leases.on_apply(index, now, state.keys())
    }

    /// Records a client's request. Returns the writes that it must see.
    pub(crate) fn on_request(&mut self, request: &RpcRequest) -> Acknowledged {
        if let RpcRequest::LeaseRevoke(revoke) = request {
            self.leases.on_request(&V3Op::Write(Proposal::LeaseRevoke(*revoke)));
        }
        self.acknowledged.clone()
    }

    /// Checks a response. The client sent its request at `called`, after the writes `earlier`.
    pub(crate) fn on_response(
        &mut self,
        request: &RpcRequest,
        called: u64,
        earlier: &Acknowledged,
        now: u64,
        response: &RpcResponse,
    ) -> Result<(), Violation> {
        let (lease, ttl) = match response {
            RpcResponse::LeaseGrant(granted) => (granted.id, granted.ttl),
            RpcResponse::LeaseKeepAlive(renewed) if renewed.ttl > 0 => (renewed.id, renewed.ttl),
            _ => return self.acknowledged.on_response(request, earlier, response),
        };
        let outcome = Outcome::Lease(Some(LeaseTtl { granted: ttl, left: ttl }));
        self.leases.on_response(&V3Op::KeepAlive(lease), called, now, &outcome)
    }

    /// Checks the states of all members, which have applied the whole log.
    pub(crate) fn on_converged(&self, states: &[(usize, Observed<'_>)]) -> Result<(), Violation> {
        let reference = self.reference.get(self.log.len()).map(Observed::Etcd);
        for &(node, state) in states {
            etcd_equality::compare(node, state, reference.unwrap_or(states[0].1), true)?;
            self.acknowledged.check_state(state.keys())?;
        }
        Ok(())
    }

    /// Adds the counters that only the oracles know.
    pub(crate) fn count(&self, stats: &mut Stats) {
        stats.commits = self.commit_index();
        stats.leases_expired = self.leases.expired();
        stats.migrations_finished = self.is_finished().into();
        let steps = || self.reference.iter().zip(&self.reference[1..]);
        let compacted = |state: &EtcdState| state.keys.as_image().compacted();
        stats.compactions = steps().filter(|(a, b)| compacted(a) < compacted(b)).count() as u64;
        stats.alarms_raised =
            steps().filter(|(a, b)| a.alarms.len() < b.alarms.len()).count() as u64;
    }
}
