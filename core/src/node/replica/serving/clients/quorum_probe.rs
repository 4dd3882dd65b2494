//! `-strict-reconfig-check`: asks the voters whether they work, before a change of the voters.
//!
//! Each voter gets `GET /members?quorum=true`. Quorate confirms that only after it has applied a
//! current entry, which takes a working disk and contact with the leader. etcd responds at once.
//! Unlike the state of a connection, a response proves that the voter was alive after the request.
//!
//! The voters that respond must also be able to elect a leader among themselves. So one of them must
//! be [linked](crate::base::links) with a majority.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, MemberId};
use crate::base::links::{has_linked_majority, is_linked};
use crate::base::owner::Owner;
use crate::base::retry::Retry;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::interface::Effects;
use crate::node::replica::context::Context;
use crate::peer::members::CONFIRM_QUERY;
use crate::peer::members::report::{ConfirmedBy, MembersReport};
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};

/// The voters have this long to respond, plus the time of an election. By default, the refusal then
/// precedes etcdctl's timeout of 5 s.
const BASE_TIMEOUT: Duration = Duration::from_secs(2);

/// The check of one change against one set of voters.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct QuorumProbe {
    voters: BTreeSet<MemberId>,
    /// The voters after the change.
    new_voters: BTreeSet<MemberId>,
    /// Those that have responded, each with the peers that it is linked with, if it reports that.
    working: BTreeMap<MemberId, Option<BTreeSet<MemberId>>>,
    has_passed: bool,
    calls: BTreeMap<CallId, MemberId>,
    retry: Retry,
    expires_at: Instant,
}

impl QuorumProbe {
    pub(super) fn new(cx: &Context, change: &ConfChange) -> Self {
        let voters = cx.raft.conf().voters.clone();
        let mut new_voters = voters.clone();
        let is_needed = match change.kind {
            ConfChangeKind::RemoveNode => new_voters.remove(&change.node),
            // A single member could not grow otherwise.
            ConfChangeKind::AddNode => voters.len() > 1 && new_voters.insert(change.node),
            _ => false,
        };
        let expires_at = cx.now + BASE_TIMEOUT + cx.config.election_timeout * 2;
        let mut retry = Retry::fixed(cx.config.election_timeout / 2);
        retry.schedule_at(cx.now);
        Self {
            voters,
            new_voters,
            working: BTreeMap::new(),
            has_passed: !is_needed,
            calls: BTreeMap::new(),
            retry,
            expires_at,
        }
    }

    /// Whether the voters have changed since the probe began.
    pub(super) fn is_outdated(&self, cx: &Context) -> bool {
        self.voters != cx.raft.conf().voters
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        (!self.has_passed).then_some(self.retry.deadline()?.min(self.expires_at))
    }

    /// Sends the requests that are due. Returns whether enough voters have responded.
    ///
    /// # Errors
    /// The time is up. The message names the voters that are the cause.
    pub(super) fn poll(
        &mut self,
        cx: &Context,
        has_working_disk: bool,
        fx: &mut Effects<'_>,
    ) -> Result<bool, String> {
        if has_working_disk {
            self.record(cx, cx.owner.member, cx.links.status.linked.clone());
        }
        if self.has_passed {
            return Ok(true);
        }
        if cx.now >= self.expires_at {
            return Err(self.describe_failure());
        }
        if self.retry.is_due(cx.now) {
            self.retry.schedule(cx.now);
            let timeout = self.expires_at.since(cx.now);
            for member in cx.other_members().filter(|member| self.new_voters.contains(&member.id)) {
                for url in &member.peer_urls {
                    let url = format!("{url}/members?{CONFIRM_QUERY}");
                    self.calls.insert(
                        fx.http_for(Owner::ConfChanges, Call::get(url, TlsRole::Peer, timeout)),
                        member.id,
                    );
                }
            }
        }
        Ok(false)
    }

    pub(super) fn handle_response(&mut self, cx: &Context, call: CallId, response: &CallResponse) {
        let Some(voter) = self.calls.remove(&call) else { return };
        let report = MembersReport::parse(response);
        let Some(info) = report.running_in(cx.cluster_key()) else { return };
        let is_confirmed = match info.responder {
            Some(responder) => {
                responder == voter && !matches!(info.confirmed_by, ConfirmedBy::Responder(_))
            }
            None => !cx.mode().is_pure(),
        };
        if is_confirmed {
            self.record(cx, voter, info.links.clone());
        }
    }

    fn record(&mut self, cx: &Context, voter: MemberId, linked: Option<BTreeSet<MemberId>>) {
        if !self.new_voters.contains(&voter) {
            return;
        }
        // A mixed cluster follows etcd's rule.
        let linked = if cx.mode().is_pure() { linked } else { None };
        plant!(RemoveDespiteLinks, let linked = None);
        self.working.insert(voter, linked);
        let reports =
            |one, other| self.working.get(&one).is_some_and(|it| is_linked(it.as_ref(), other));
        self.has_passed |= self.working.keys().any(|&one| {
            has_linked_majority(one, &self.new_voters, |other| {
                reports(one, other) && reports(other, one)
            })
        });
    }

    fn describe_failure(&self) -> String {
        let list = |is_working: bool| {
            let remaining = self.new_voters.intersection(&self.voters);
            let ids = remaining.filter(|id| self.working.contains_key(id) == is_working);
            Vec::from_iter(ids.map(|id| id.to_string())).join(", ")
        };
        if self.working.len() * 2 > self.new_voters.len() {
            return format!(
                "it would cost the quorum, because these voters cannot reach each other in both \
                 directions: {}; 'quorate status' names the peer URLs",
                list(true)
            );
        }
        format!(
            "it would cost the quorum, because these voters are unreachable or cannot write: {}; \
             repair or remove them first. If they are running, 'quorate status' names the broken link",
            list(false)
        )
    }
}

/// The context of a checked removal on its way to a Quorate leader: the current voters. Two removals
/// may each be safe, and cost the quorum together. So the leader appends one only if its voters are
/// the same. It drops the context, which earlier releases ignore.
pub(super) fn encode_voters(cx: &Context) -> Bytes {
    cx.raft.conf().voters.iter().flat_map(|id| id.0.to_be_bytes()).collect()
}
