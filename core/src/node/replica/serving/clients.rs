//! The clients that wait at this member, in one queue for each kind of request.

pub(crate) mod conf_changes;
mod forwarded;
pub(crate) mod promotions;
pub(crate) mod proposals;
mod quorum_probe;
pub(crate) mod reads;
mod watches;

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use prost::Message as _;
use serde::{Deserialize, Serialize};

use super::space::Space;
use crate::base::id::{ClientId, MemberId};
use crate::base::time::{Duration, ExpiryClock, Instant, Now};
use crate::interface::request::ClientToken;
use crate::interface::v3::{ApplyCounters, NodeError, NodeRequest, NodeResponse, WriteRequest};
use crate::interface::{MembersRequest, Request, RequestFailure, Response};
use crate::node::replica::context::Context;
use crate::node::replica::membership::migration::FinishRequests;
use crate::proto::log::{RaftRequest, RequestHeader};
use crate::state::entry::command::ZeroFields;
use crate::state::entry::redactor::Redactor;
use crate::state::v2::store::{Command, Expiry, Verb};
use conf_changes::ConfChanges;
use forwarded::HeldProposals;
use promotions::Promotions;
use proposals::{EntryDraft, PendingRequests};
use reads::{ReadKind, ReadQueue};
use watches::Watches;

/// How long a v3 write waits for the v3 API to be enabled, which a new cluster does at once.
const V3_ENABLE_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Clients {
    pub(crate) proposals: PendingRequests,
    pub(crate) forwarded: HeldProposals,
    pub(crate) reads: ReadQueue,
    pub(crate) conf_changes: ConfChanges,
    pub(crate) promotions: Promotions,
    pub(crate) finishes: FinishRequests,
    pub(crate) watches: Watches,
    /// Writes that wait for the v3 API to be enabled, with their deadlines.
    deferred: VecDeque<(Instant, ClientId, WriteRequest)>,
    /// `MoveLeader` requests that wait for their target to lead, with their deadlines.
    transfers: Vec<(Instant, ClientId, MemberId)>,
    /// Counts the applied v3 requests, including those that other members have proposed.
    pub(crate) counters: ApplyCounters,
}

impl Clients {
    /// Whether the queues have capacity for `request`. The waiting `lease_requests` count too.
    pub(crate) fn has_capacity(
        &self,
        max_requests: usize,
        request: &Request,
        lease_requests: usize,
    ) -> bool {
        // A lease must not expire because writes have piled up behind a slow disk.
        let is_renewal = matches!(request, Request::V3(request)
            if matches!(**request, NodeRequest::KeepAlive(_) | NodeRequest::Forwarded(_)));
        (is_renewal || self.proposals.has_capacity(max_requests))
            && match request {
                Request::Keys(_) => self.reads.len() < max_requests,
                Request::V3(_) => {
                    self.reads.len() + self.deferred.len() + lease_requests < max_requests
                }
                _ => true,
            }
    }

    /// Queues a v2 write or quorum read.
    pub(crate) fn add_v2(
        &mut self,
        cx: &mut Context,
        client: ClientId,
        command: Command,
        clock: &ExpiryClock,
    ) {
        plant!(ReadWithoutQuorum if command.verb == Verb::Get && cx.raft.leads(), {
            let result = cx.state.store.as_image().read(&command.path, command.recursive);
            return cx.reply(client, Response::Keys { result, stamp: cx.index_stamp() });
        });
        // Among etcd members with only v2 data, quorum reads go through the log, as in etcd.
        if command.verb == Verb::Get && cx.mode().excludes_old_etcd() {
            return self.reads.add(cx.now, client, ReadKind::Key(command));
        }
        // The API layer refuses this too, with the cause, unless its view is stale.
        if cx.v2_refusal().is_some() {
            return cx.fail(client, RequestFailure::UnknownMethod);
        }
        let id = cx.next_request_id();
        let time = match command.expiry {
            // The leader needs this time to restart the TTL on its own clock.
            Expiry::After(_) => clock.at(cx.now).unix_nanos(),
            Expiry::Never | Expiry::At(_) => 0,
        };
        let data = Command { id, time, ..command }.encode_with(ZeroFields::Omitted);
        self.proposals.add(
            cx,
            id,
            client,
            EntryDraft { has_ttl: time != 0, ..EntryDraft::new(data) },
            0,
        );
    }

    /// Queues a v3 write, unless it exceeds the quota.
    pub(crate) fn add_v3(
        &mut self,
        cx: &mut Context,
        space: &mut Space,
        client: ClientId,
        write: WriteRequest,
    ) {
        if !cx.state.mode().has_v3() {
            return self.deferred.push_back((cx.now + V3_ENABLE_TIMEOUT, client, write));
        }
        let WriteRequest { proposal, user: username, auth_revision } = write;
        let reused_bytes = cx.state.keys.as_image().retained_value_bytes(&proposal);
        if !space.admits_v3(cx, &proposal, self.proposals.reused_bytes() + reused_bytes) {
            return cx.reply(client, Response::V3(NodeResponse::Refused(NodeError::NoSpace)));
        }
        let id = cx.next_request_id();
        let header = Some(RequestHeader { id, username, auth_revision });
        let data = RaftRequest { id: 0, proposal: Some(proposal), header }.encode_to_vec().into();
        self.proposals.add(cx, id, client, EntryDraft::new(data), reused_bytes);
    }

    /// Queues a membership change.
    pub(crate) fn add_change(
        &mut self,
        cx: &mut Context,
        now: Now,
        client: ClientId,
        request: MembersRequest,
    ) {
        match request {
            MembersRequest::Promote { id } if cx.is_migrating() => {
                self.promotions.add(cx, client, id, ClientToken::default());
            }
            MembersRequest::PromoteWithToken { id, token } => {
                self.promotions.add(cx, client, id, token);
            }
            request => self.conf_changes.add(cx, now, client, request, now.mono),
        }
    }

    pub(crate) fn has_deferred_writes(&self) -> bool {
        !self.deferred.is_empty()
    }

    /// Submits the deferred writes once the v3 API is enabled, or fails them at their deadlines.
    pub(crate) fn resume_deferred(&mut self, cx: &mut Context, space: &mut Space) {
        if cx.state.mode().has_v3() {
            while let Some((_, client, write)) = self.deferred.pop_front() {
                self.add_v3(cx, space, client, write);
            }
        }
        while let Some((_, client, _)) = self.deferred.pop_front_if(|(at, ..)| cx.now >= *at) {
            cx.reply(client, Response::V3(NodeResponse::Refused(NodeError::NotCapable)));
        }
    }

    pub(crate) fn move_leader(&mut self, cx: &mut Context, client: ClientId, to: MemberId) {
        let response = if !cx.raft.leads() {
            NodeResponse::Refused(NodeError::NotLeader)
        } else if to == cx.owner.member {
            NodeResponse::Moved
        } else if !cx.raft.transfer_leadership_to(cx.now, to) {
            NodeResponse::Refused(NodeError::BadTransferee)
        } else {
            return self.transfers.push((cx.now + cx.config.election_timeout * 2, client, to));
        };
        cx.reply(client, Response::V3(response));
    }

    /// Responds to the `MoveLeader` requests that have succeeded or timed out.
    pub(crate) fn finish_transfers(&mut self, cx: &mut Context) {
        self.transfers.retain(|&(deadline, client, to)| {
            if cx.raft.leader() == Some(to) {
                cx.reply(client, Response::V3(NodeResponse::Moved));
            } else if cx.now >= deadline {
                cx.fail(client, RequestFailure::TimedOut);
            } else {
                return true;
            }
            false
        });
    }

    /// When a proposal, a membership change or a read next times out or is retried.
    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        let queues = [
            self.proposals.deadline(),
            self.conf_changes.deadline(),
            self.reads.deadline(cx),
            self.promotions.deadline(cx),
            self.finishes.deadline(cx),
        ];
        queues.into_iter().flatten().min()
    }

    /// When a deferred write or a leadership transfer next times out.
    pub(crate) fn v3_deadline(&self) -> Option<Instant> {
        let deferred = self.deferred.front().map(|(deadline, ..)| *deadline);
        deferred.into_iter().chain(self.transfers.first().map(|(deadline, ..)| *deadline)).min()
    }

    /// Forgets a client that has disconnected. A request that was proposed may still be applied.
    pub(crate) fn cancel(&mut self, client: ClientId) {
        self.watches.cancel(client);
        self.proposals.cancel(client);
        self.conf_changes.cancel(client);
        self.promotions.cancel(client);
        self.deferred.retain(|(_, waiting, _)| *waiting != client);
    }

    /// Keeps a write from being proposed, because its client has given up. It still gets a response.
    pub(crate) fn abandon(&mut self, cx: &mut Context, client: ClientId) {
        self.proposals.abandon(client);
        if let Some(at) = self.deferred.iter().position(|(_, waiting, _)| *waiting == client) {
            self.deferred.remove(at);
            cx.fail(client, RequestFailure::TimedOut);
        }
    }

    /// Whether any request waits for its response. Each has a deadline.
    pub(crate) fn has_requests(&self, cx: &Context) -> bool {
        self.deadline(cx).is_some() || self.v3_deadline().is_some()
    }

    /// Fails all waiting requests, including those of `lease_clients`, because the member stops.
    pub(crate) fn reject_all(&mut self, cx: &mut Context, lease_clients: Vec<ClientId>) {
        let waiting = (self.proposals.take_clients())
            .chain(self.reads.take_clients())
            .chain(lease_clients)
            .chain(self.deferred.drain(..).map(|(_, client, _)| client))
            .chain(self.transfers.drain(..).map(|(_, client, _)| client))
            .chain(self.promotions.take_clients())
            .chain(self.finishes.take_clients())
            .chain(self.conf_changes.take_clients());
        for client in waiting {
            cx.fail(client, RequestFailure::Stopping);
        }
        self.watches.close_all(cx);
    }

    pub(crate) fn redact(&mut self, redactor: &Redactor) {
        self.proposals.redact(redactor);
        self.forwarded.redact(redactor);
        self.reads.redact(redactor);
        self.watches.redact(redactor);
    }

    pub(crate) fn check_invariants(&self) {
        self.proposals.check_invariants();
        self.reads.check_invariants();
        self.conf_changes.check_invariants();
    }
}
