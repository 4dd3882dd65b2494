//! The `fresh_reads` oracle: a linearizable read reflects all that was committed before it arrived.
//!
//! `linearizability` sees a stale read only if a client has just written that key. This oracle sees each
//! one. A renewal may overtake entries that neither grant nor revoke its lease.

use std::collections::BTreeMap;

use quorate_core::base::id::ClientId;
use quorate_core::interface::v3::{NodeRequest, NodeResponse};
use quorate_core::interface::{Input, Output, Request, Response};
use quorate_core::node::Inspection;
use quorate_core::proto::log::{Proposal, RaftRequest};
use quorate_core::state::entry::request::EntryRequest;
use quorate_core::state::v2::store::Verb;

use super::Violation;
use crate::environment::machine::Machine;

const NAME: &str = "fresh_reads";

/// The reads that wait at one process.
#[derive(Debug, Default)]
pub(super) struct FreshReads {
    reads: BTreeMap<ClientId, Arrival>,
    /// The applied index of the last view.
    published: u64,
}

#[derive(Clone, Copy, Debug)]
struct Arrival {
    /// The commit index of the cluster.
    committed: u64,
    /// The term in which the member led, if it did.
    led_term: Option<u64>,
    /// The lease that the request renews.
    renews: Option<i64>,
}

impl FreshReads {
    /// Records an input. The cluster has `committed` so far.
    pub(super) fn on_input(&mut self, machine: &impl Machine, input: &Input, committed: u64) {
        let Input::Client { id, request } = input else { return };
        let renews = match request {
            Request::Keys(command) if command.verb == Verb::Get => None,
            Request::V3(it) if !matches!(**it, NodeRequest::Write(_)) => renewed_lease(it),
            _ => return,
        };
        self.reads.insert(*id, Arrival { committed, led_term: led_term(machine), renews });
    }

    pub(super) fn on_outputs(
        &mut self,
        node: usize,
        machine: &impl Machine,
        outputs: &[Output],
    ) -> Result<(), Violation> {
        for output in outputs {
            if let Output::Publish(view) = output {
                self.published = view.applied;
            }
            let Output::Reply { id, response, .. } = output else { continue };
            let Some(Arrival { committed, led_term: term, renews }) = self.reads.remove(id) else {
                continue;
            };
            let Some(member) = machine.as_node().and_then(|it| it.inspect()) else { continue };
            let applied = match **response {
                Response::Keys { .. } => member.raft.applied_index(),
                Response::V3(NodeResponse::Latest) => self.published,
                // A follower only relays the leader's response.
                Response::V3(NodeResponse::Lease(_))
                    if term.is_some() && term == led_term(machine) =>
                {
                    member.raft.applied_index()
                }
                _ => continue,
            };
            if applied < committed && !renews.is_some_and(|it| is_kept(&member, it, committed)) {
                let detail = format!(
                    "serves a read at index {applied}, but {committed} was committed before it arrived"
                );
                return Err(Violation::safety(NAME, node, detail).at(committed));
            }
        }
        Ok(())
    }
}

fn led_term(machine: &impl Machine) -> Option<u64> {
    machine.raft_status().filter(|raft| raft.is_leader).map(|raft| raft.term)
}

/// Whether a member has a lease, and knows the entries up to `last`, none of which revokes it.
fn is_kept(member: &Inspection<'_>, lease: i64, last: u64) -> bool {
    let entries =
        (member.raft.applied_index() + 1..=last).filter_map(|it| member.raft.log().get(it));
    member.raft.commit() >= last
        && member.keys.lease(lease).is_some()
        && !entries.flat_map(|it| EntryRequest::decode(&it.data)).any(|request| {
            matches!(request, EntryRequest::V3(RaftRequest {
                proposal: Some(Proposal::LeaseRevoke(it)), ..
            }) if it.id == lease)
        })
}

fn renewed_lease(request: &NodeRequest) -> Option<i64> {
    match request {
        NodeRequest::KeepAlive(lease) => Some(*lease),
        NodeRequest::Forwarded(request) => renewed_lease(request),
        _ => None,
    }
}
