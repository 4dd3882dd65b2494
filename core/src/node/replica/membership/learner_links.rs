//! Asks the learners for their links, so that the leader promotes none that the voters cannot reach.

use alloc::collections::BTreeSet;
use alloc::format;

use serde::{Deserialize, Serialize};

use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, MemberId};
use crate::base::links::{has_linked_majority, is_linked};
use crate::base::owner::Owner;
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::interface::Effects;
use crate::node::replica::context::Context;
use crate::peer::members::report::MembersReport;
use crate::peer::poll::PeerPoll;

/// The poll needs no timer, because a leader wakes for each heartbeat.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LearnerLinks {
    /// Whether the last response at each URL of a learner has shown enough links.
    poll: PeerPoll<(MemberId, Url), bool>,
    /// The voters with which the responses were compared. Empty while no poll runs.
    voters: BTreeSet<MemberId>,
}

impl LearnerLinks {
    pub(crate) fn new(cx: &Context) -> Self {
        Self { poll: PeerPoll::new(cx.config.heartbeat_interval, []), voters: BTreeSet::new() }
    }

    /// Asks the learners that are linked with this leader, and publishes the results in the context.
    pub(crate) fn advance(&mut self, cx: &mut Context, fx: &mut Effects<'_>) {
        let conf = cx.raft.conf();
        let is_needed = cx.raft.leads() && !conf.learners.is_empty() && cx.mode().is_pure();
        if !is_needed && self.voters.is_empty() {
            return;
        }
        if !is_needed || self.voters != conf.voters {
            *self = Self::new(cx);
            cx.links.linked_learners.clear();
            if !is_needed {
                return;
            }
            self.voters.clone_from(&conf.voters);
        }
        let linked = cx.links.status.linked.as_ref();
        let learners = || cx.other_members().filter(|it| it.learner && is_linked(linked, it.id));
        self.poll
            .retain(|(id, url), _| learners().any(|it| it.id == *id && it.peer_urls.contains(url)));
        for learner in learners() {
            for url in &learner.peer_urls {
                self.poll.add_due((learner.id, url.clone()), false, cx.now);
            }
        }
        self.poll.ask_due(cx.now, |(_, url), _| {
            let call = Call::get(format!("{url}/members"), TlsRole::Peer, cx.request_timeout());
            fx.http_for(Owner::LearnerLinks, call)
        });
        let confirmed = self.poll.peers().iter().filter(|(_, is_confirmed)| **is_confirmed);
        cx.links.linked_learners = confirmed.map(|((id, _), _)| *id).collect();
    }

    pub(crate) fn handle_response(
        &mut self,
        cx: &Context,
        call: CallId,
        result: &Result<CallResponse, CallError>,
    ) {
        let Some((key @ (learner, _), ())) = self.poll.finish(call) else { return };
        let report = MembersReport::of(result);
        let info = report.running_in(cx.cluster_key());
        let has_responded = info.is_some_and(|it| it.responder.is_none_or(|id| id == learner));
        let linked = info.and_then(|info| info.links.as_ref());
        let is_confirmed = has_responded
            && has_linked_majority(learner, &self.voters, |voter| is_linked(linked, voter));
        if let Some(state) = self.poll.peer_mut(&key) {
            *state = is_confirmed;
        }
        if is_confirmed {
            // A standby may stay a learner for good.
            self.poll.retry_at(key, cx.now + cx.config.election_timeout * 2);
        } else {
            self.poll.retry(key, cx.now);
        }
    }
}
