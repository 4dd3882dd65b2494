//! Passes promotions of learners to the leader while the cluster is migrating from etcd.
//!
//! Only the leader knows whether a learner has caught up. An etcd leader takes the request by HTTP,
//! with the client's token. So a Quorate leader does too.

use alloc::format;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::conf_changes::ConfChanges;
use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse, Method};
use crate::base::id::{CallId, ClientId, MemberId};
use crate::base::owner::Owner;
use crate::base::time::{Instant, Now};
use crate::base::tls::TlsRole;
use crate::interface::request::ClientToken;
use crate::interface::{Effects, MembersFailure, MembersRequest, RequestFailure, Response};
use crate::node::replica::context::Context;
use crate::peer::members::{PROMOTE_PREFIX, UNKNOWN_MEMBER};

/// The most waiting promotions; more are refused.
const MAX_WAITING: usize = 64;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Promotions {
    waiting: Vec<Promotion>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Promotion {
    client: ClientId,
    learner: MemberId,
    token: ClientToken,
    since: Instant,
    stage: PromotionStage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum PromotionStage {
    DueAt(Instant),
    Sent(CallId),
    /// The leader has promoted the learner, but this member has yet to apply that.
    Accepted,
}

impl Promotions {
    pub(crate) fn add(
        &mut self,
        cx: &mut Context,
        client: ClientId,
        learner: MemberId,
        token: ClientToken,
    ) {
        if self.waiting.len() >= MAX_WAITING {
            return cx.fail(client, RequestFailure::TooManyRequests);
        }
        let stage = PromotionStage::DueAt(cx.now);
        self.waiting.push(Promotion { client, learner, token, since: cx.now, stage });
    }

    /// When a promotion next times out or becomes due.
    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        let due = |promotion: &Promotion| {
            let timeout = promotion.since + cx.request_timeout();
            match promotion.stage {
                PromotionStage::DueAt(at) => at.min(timeout),
                PromotionStage::Sent(_) | PromotionStage::Accepted => timeout,
            }
        };
        self.waiting.iter().map(due).min()
    }

    pub(crate) fn cancel(&mut self, client: ClientId) {
        self.waiting.retain(|promotion| promotion.client != client);
    }

    pub(crate) fn take_clients(&mut self) -> impl Iterator<Item = ClientId> {
        self.waiting.drain(..).map(|promotion| promotion.client)
    }

    /// Sends the requests that are due. If this member leads, passes them on to `changes`.
    pub(crate) fn send(
        &mut self,
        cx: &mut Context,
        now: Now,
        changes: &mut ConfChanges,
        fx: &mut Effects<'_>,
    ) {
        self.waiting.retain_mut(|promotion| {
            if !matches!(promotion.stage, PromotionStage::DueAt(at) if at <= cx.now) {
                return true;
            }
            if cx.raft.leads() || !cx.is_migrating() {
                let request = MembersRequest::Promote { id: promotion.learner };
                changes.add(cx, now, promotion.client, request, promotion.since);
                return false;
            }
            promotion.stage = match promotion.to_call(cx) {
                Some(call) => PromotionStage::Sent(fx.http_for(Owner::Promotions, call)),
                None => PromotionStage::DueAt(cx.now + cx.config.heartbeat_interval),
            };
            true
        });
    }

    /// Responds to the clients whose member is no longer a learner, or whose time is up.
    pub(crate) fn complete(&mut self, cx: &mut Context) {
        self.waiting.retain(|&Promotion { client, learner, since, .. }| {
            if !cx.state.cluster.members.get(&learner).is_some_and(|member| member.learner) {
                let is_member = cx.state.cluster.members.contains_key(&learner);
                let result = if is_member { Ok(None) } else { Err(MembersFailure::NotFound) };
                cx.reply(client, Response::Members(result));
            } else if cx.now >= since + cx.request_timeout() {
                cx.time_out(client, since);
            } else {
                return true;
            }
            false
        });
    }

    /// Handles the leader's response, if the call belongs to a promotion.
    pub(crate) fn handle_response(
        &mut self,
        cx: &mut Context,
        call: CallId,
        result: &Result<CallResponse, CallError>,
    ) {
        let is_sent = |promotion: &Promotion| promotion.stage == PromotionStage::Sent(call);
        let Some(at) = self.waiting.iter().position(is_sent) else { return };
        // etcd has no status of its own for an unknown ID, so its text is the only sign. That text
        // is part of the peer protocol, and a Quorate leader sends the same.
        let is_refused = |response: &CallResponse| {
            response.status == 412 || response.body.starts_with(UNKNOWN_MEMBER.as_bytes())
        };
        match result {
            Ok(response) if response.status == 200 => {
                self.waiting[at].stage = PromotionStage::Accepted;
            }
            Ok(response) if is_refused(response) => {
                let client = self.waiting.remove(at).client;
                cx.reply(client, Response::Members(Err(MembersFailure::NotFound)));
            }
            _ => {
                self.waiting[at].stage =
                    PromotionStage::DueAt(cx.now + cx.config.election_timeout / 2);
            }
        }
    }
}

impl Promotion {
    /// The request to the leader, if one is known.
    fn to_call(&self, cx: &Context) -> Option<Call> {
        let leader = cx.current_url(cx.raft.leader()?)?;
        let url = format!("{leader}{PROMOTE_PREFIX}{}", self.learner.0);
        let ClientToken(token) = &self.token;
        let authorization = (!token.is_empty()).then(|| ("Authorization".into(), token.clone()));
        Some(Call {
            method: Method::Post,
            headers: Vec::from_iter(authorization),
            ..Call::get(url, TlsRole::Peer, cx.request_timeout())
        })
    }
}
