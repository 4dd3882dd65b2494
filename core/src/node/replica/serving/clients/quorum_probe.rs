//! `-strict-reconfig-check`: asks the voters whether they work, before a change of the voters.
//!
//! Each voter gets `GET /members?quorum=true`. Quorate confirms that only after it has applied a
//! current entry, which takes a working disk and contact with the leader. etcd responds at once.
//! Unlike the state of a connection, a response proves that the voter was alive after the request.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, ClusterId, MemberId};
use crate::base::owner::Owner;
use crate::base::retry::Retry;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::internal::Effects;
use crate::node::replica::context::Context;
use crate::peer::members::{
    CONFIRM_QUERY, CONFIRMED_BY_QUORUM, CONFIRMED_HEADER, MEMBER_HEADER, UNCONFIRMED_AS_MIXED,
};
use crate::raft::quorum::majority;
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};

/// The voters have this long to respond, plus the time of an election. By default, the refusal then
/// precedes etcdctl's timeout of 5 s.
const BASE_TIMEOUT: Duration = Duration::from_secs(2);

/// The check of one change against one set of voters.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct QuorumProbe {
    voters: BTreeSet<MemberId>,
    /// The voters that remain after the change, and have not responded.
    silent: BTreeSet<MemberId>,
    /// How many of them must still respond.
    needed: usize,
    calls: BTreeMap<CallId, MemberId>,
    retry: Retry,
    expires_at: Instant,
}

impl QuorumProbe {
    pub(super) fn new(cx: &Context, change: &ConfChange) -> Self {
        let voters = cx.raft.conf().voters.clone();
        let mut silent = voters.clone();
        let needed = match change.kind {
            ConfChangeKind::RemoveNode if silent.remove(&change.node) => majority(silent.len()),
            // A single member could not grow otherwise.
            ConfChangeKind::AddNode if voters.len() > 1 => majority(voters.len() + 1),
            _ => 0,
        };
        let expires_at = cx.now + BASE_TIMEOUT + cx.config.election_timeout * 2;
        let mut retry = Retry::fixed(cx.config.election_timeout / 2);
        retry.schedule_at(cx.now);
        Self { voters, silent, needed, calls: BTreeMap::new(), retry, expires_at }
    }

    /// Whether the voters have changed since the probe began.
    pub(super) fn is_outdated(&self, cx: &Context) -> bool {
        self.voters != cx.raft.conf().voters
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        (self.needed > 0).then_some(self.retry.deadline()?.min(self.expires_at))
    }

    /// Sends the requests that are due. Returns whether enough voters have responded.
    ///
    /// # Errors
    /// The time is up. The message names the silent voters.
    pub(super) fn poll(
        &mut self,
        cx: &Context,
        has_working_disk: bool,
        fx: &mut Effects<'_>,
    ) -> Result<bool, String> {
        if has_working_disk {
            self.count(cx.owner.member);
        }
        if self.needed == 0 {
            return Ok(true);
        }
        if cx.now >= self.expires_at {
            let silent: Vec<String> = self.silent.iter().map(|id| id.to_string()).collect();
            return Err(format!(
                "it would cost the quorum, because these voters are unreachable or cannot write: \
                 {}; repair or remove them first",
                silent.join(", ")
            ));
        }
        if self.retry.is_due(cx.now) {
            self.retry.schedule(cx.now);
            let timeout = self.expires_at.since(cx.now);
            for member in cx.other_members().filter(|member| self.silent.contains(&member.id)) {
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
        let cluster = response.header("x-etcd-cluster-id").and_then(ClusterId::parse_hex);
        let is_confirmed = match response.header(MEMBER_HEADER) {
            Some(responder) => {
                let confirmation = response.header(CONFIRMED_HEADER);
                MemberId::parse_hex(responder) == Some(voter)
                    && matches!(confirmation, Some(CONFIRMED_BY_QUORUM | UNCONFIRMED_AS_MIXED))
            }
            None => !cx.mode().is_pure(),
        };
        if response.status == 200 && cluster == Some(cx.owner.cluster) && is_confirmed {
            self.count(voter);
        }
    }

    fn count(&mut self, voter: MemberId) {
        self.needed = self.needed.saturating_sub(self.silent.remove(&voter).into());
    }
}

/// The context of a checked removal on its way to a Quorate leader: the current voters. Two removals
/// may each be safe, and cost the quorum together. So the leader appends one only if its voters are
/// the same. It drops the context, which earlier releases ignore.
pub(super) fn encode_voters(cx: &Context) -> Bytes {
    cx.raft.conf().voters.iter().flat_map(|id| id.0.to_be_bytes()).collect()
}
