//! Admits client requests, and routes each to the queue in which it waits.

use alloc::boxed::Box;

use super::Replica;
use super::membership::progress;
use super::serving::clients::reads::ReadKind;
use super::ttl::etcd_ttls;
use super::ttl::sessions;
use crate::base::fitness::Impairment;
use crate::base::id::ClientId;
use crate::base::thresholds::Threshold;
use crate::base::time::Now;
use crate::interface::v3::{NodeRequest, WriteRequest};
use crate::interface::{MembershipConfirmation, Request, RequestFailure, Response};
use crate::proto::log::Proposal;
use crate::state::v2::store::{Command, Verb};

impl Replica {
    pub(crate) fn handle_request(&mut self, now: Now, client: ClientId, request: Request) {
        let Self { cx, clients, .. } = self;
        match request {
            // The API layer reads the cause from the view.
            Request::Keys(_) | Request::Watch(_) | Request::Members(_) | Request::V3(_)
                if cx.fitness.has(Impairment::OutOfService) =>
            {
                cx.fail(client, RequestFailure::Stopping);
            }
            // Only a request that has waited for the boot gets here.
            Request::Transfer(_) => {
                cx.reply(client, Response::Transfer(Err("this member was starting".into())));
            }
            Request::Watch(watch) => clients.watches.start(cx, client, &watch),
            Request::Progress => {
                // An admission reads from the view how long this member has led.
                cx.view_dirty = true;
                cx.reply(client, Response::Progress(progress::report(cx).map(Box::new)));
            }
            Request::Move { id, peer_urls } => {
                let obstacle = self.move_checks.request(cx, id, peer_urls);
                cx.reply(client, Response::Move(obstacle));
            }
            // A joining member asks whether the member list is current. With etcd members in the
            // cluster, the list is not confirmed.
            Request::Confirm if !cx.mode().is_pure() && self.peers.is_mixed(cx) => {
                cx.reply(client, Response::Confirmed(MembershipConfirmation::Mixed));
            }
            Request::Members(request) => clients.add_change(cx, now, client, request),
            _ if !clients.has_capacity(
                cx.thresholds().get(Threshold::PendingRequests),
                &request,
                self.leases.request_count(),
            ) =>
            {
                cx.thresholds().mark_if(Threshold::PendingRequests, true);
                cx.fail(client, RequestFailure::TooManyRequests);
            }
            Request::Confirm if cx.is_migrating() => {
                clients.reads.add(cx.now, client, ReadKind::Members);
            }
            Request::Confirm => clients.proposals.add_barrier(cx, client),
            // See `migration::finish_request`.
            Request::Keys(Command { verb: Verb::Quorate, .. }) => {
                clients.reads.add(cx.now, client, ReadKind::Finish);
            }
            Request::Keys(command) if !self.space.admits_v2(cx, &command) => {
                cx.fail(client, RequestFailure::StoreFull);
            }
            Request::Keys(command) => clients.add_v2(cx, client, command, &self.expiry.clock),
            Request::V3(request) => {
                let renews_locally = cx.state.is_migrating();
                plant!(LogSessionsAmongEtcd, let renews_locally = false);
                match *request {
                    NodeRequest::Write(WriteRequest {
                        proposal: Proposal::Sessions(used), ..
                    }) if renews_locally => {
                        self.sessions.record_renewals(used.logins.iter().copied());
                        let response = etcd_ttls::renew_sessions(cx, &self.expiry.clock, used);
                        cx.reply(client, Response::V3(response));
                    }
                    NodeRequest::Write(mut write) => {
                        sessions::stamp_renewal(cx, &mut write.proposal);
                        clients.add_v3(cx, &mut self.space, client, write);
                    }
                    NodeRequest::Latest => clients.reads.add(cx.now, client, ReadKind::View),
                    NodeRequest::MoveLeader(to) => {
                        self.priorities.announce_choice(cx, to);
                        clients.move_leader(cx, client, to);
                    }
                    NodeRequest::KeepAlive(_)
                    | NodeRequest::TimeToLive(_)
                    | NodeRequest::Forwarded(_) => {
                        self.leases.add_request(cx, client, &request);
                    }
                }
            }
        }
    }
}
