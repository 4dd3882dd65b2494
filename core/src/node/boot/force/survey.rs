//! Asks the peers of a forced start whether they have a quorum without this member.
//!
//! A majority that responds and can vote counts as a quorum, even during an election, and even if it
//! runs etcd. One peer is enough if a quorum confirms its response: the others may be unreachable from
//! here. So is one that is being forced too: of two such starts, the later one always meets the other.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, ClusterId, LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::internal::Effects;
use crate::node::boot::members_response::{ClusterInfo, ConfirmedBy};
use crate::node::boot::peer_poll::PeerPoll;
use crate::node::boot::refusals;
use crate::peer::members::{CONFIRM_QUERY, MEMBER_HEADER, STATE_FORCING, STATE_HEADER};
use crate::state::cluster::identity::Nonce;

/// The survey counts rounds instead of time, so that a paused process still asks.
const ROUNDS: u32 = 5;

const ROUND_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct QuorumSurvey {
    owner: LogOwner,
    nonce: Option<Nonce>,
    /// The URLs to query, each with the member that was last listed there. A call keeps the member
    /// that it was meant for, because a response may list another one there meanwhile.
    poll: PeerPoll<String, MemberId, MemberId>,
    running: BTreeSet<MemberId>,
    /// A peer that is being forced too. The survey still runs to its end, so that the peer finds this
    /// member in turn: the first start need not have the newest data.
    rival: Option<MemberId>,
    rounds_left: u32,
}

impl QuorumSurvey {
    pub(super) fn new(owner: LogOwner, nonce: Option<Nonce>, now: Instant) -> Self {
        let mut poll = PeerPoll::new(ROUND_INTERVAL, []);
        poll.schedule_round_at(now);
        Self { owner, nonce, poll, running: BTreeSet::new(), rival: None, rounds_left: ROUNDS }
    }

    /// Adds rounds, so that the responses of distant peers arrive before the end.
    pub(super) fn with_peer_slack(mut self, slack: Duration) -> Self {
        self.rounds_left += slack.div_duration_f32(ROUND_INTERVAL) as u32;
        self
    }

    pub(super) fn add_peers<'a>(&mut self, members: impl IntoIterator<Item = &'a Member>) {
        for peer in members.into_iter().filter(|member| member.id != self.owner.member) {
            for url in &peer.peer_urls {
                self.poll.insert(format!("{url}/members"), peer.id);
            }
        }
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.poll.next_round()
    }

    /// Sends the requests that are due. Returns true once the survey has ended without a quorum.
    ///
    /// # Errors
    /// It has ended, and a peer was being forced too.
    pub(super) fn poll(&mut self, now: Instant, fx: &mut Effects<'_>) -> Result<bool, Refusal> {
        if !self.poll.take_due_round(now) {
            return Ok(false);
        }
        if self.rounds_left == 0 || self.poll.peers().is_empty() || planted!(ForceUnasked) {
            return self.rival.map_or(Ok(true), |it| Err(refusals::peer_is_forced(self.owner, it)));
        }
        let timeout = ROUND_INTERVAL * self.rounds_left;
        self.poll.ask_all(|url, peer| {
            // Without a leader, a peer does not respond to the second request in time.
            let urls = [url.clone(), format!("{url}?{CONFIRM_QUERY}")];
            urls.map(|url| (fx.http(Call::get(url, TlsRole::Peer, timeout)), *peer))
        });
        self.rounds_left -= 1;
        self.poll.schedule_round(now);
        Ok(false)
    }

    /// The sender of a response, if that is another member of this cluster with a forced start.
    fn forcing_peer(&self, response: &CallResponse) -> Option<MemberId> {
        let cluster = response.header("x-etcd-cluster-id").and_then(ClusterId::parse_hex);
        let member = response.header(MEMBER_HEADER).and_then(MemberId::parse_hex)?;
        let is_peer = cluster == Some(self.owner.cluster) && member != self.owner.member;
        (is_peer && response.header(STATE_HEADER) == Some(STATE_FORCING)).then_some(member)
    }

    /// Handles the result of an HTTP call. Fails if the peers have a quorum.
    pub(super) fn handle_response(
        &mut self,
        call: CallId,
        result: &Result<CallResponse, String>,
    ) -> Result<(), Refusal> {
        let Some((_, peer)) = self.poll.finish(call) else { return Ok(()) };
        self.rival = result.as_ref().ok().and_then(|it| self.forcing_peer(it)).or(self.rival);
        let Some(info) = ClusterInfo::of(self.owner.cluster, result) else { return Ok(()) };
        // A wiped peer may have formed another cluster with the same ID.
        if self.nonce.zip(info.nonce).is_some_and(|(local, remote)| local != remote) {
            return Ok(());
        }
        if info.can_vote {
            self.running.insert(info.responder.unwrap_or(peer));
        }
        self.add_peers(&info.members);
        let is_running = |id| self.running.contains(&id);
        if info.confirmed_by != ConfirmedBy::Quorum && !info.has_majority(is_running) {
            return Ok(());
        }
        let running: Vec<Member> =
            info.members.iter().filter(|member| is_running(member.id)).cloned().collect();
        Err(refusals::peers_have_quorum(self.owner, &running, &info.members))
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;
    use crate::base::id::ClusterId;
    use crate::peer::members::{
        CONFIRMED_BY_QUORUM, CONFIRMED_HEADER, STATE_FORMED, STATE_FORMING, STATE_HEADER,
    };
    use crate::state::cluster::json;
    use crate::state::cluster::list::InitialCluster;

    /// Whether member 0 of three is refused after these peers have responded with `headers`.
    fn is_refused(peers: &[usize], headers: &[(&str, &str)]) -> bool {
        let members =
            InitialCluster::parse("a=http://a:1,b=http://b:1,c=http://c:1").unwrap().members("t");
        let owner = LogOwner { member: members[0].id, cluster: ClusterId(7) };
        let mut survey = QuorumSurvey::new(owner, Some(Nonce::new(&[1; 32])), Instant::default());
        let headers = headers.iter().chain(&[("x-etcd-cluster-id", "7")]);
        let headers = headers.map(|&(name, value)| (name.into(), value.into())).collect();
        let response =
            Ok(CallResponse { status: 200, headers, body: json::encode_members(&members).into() });
        peers.iter().any(|peer| {
            survey.poll.track(CallId(1), String::new(), members[*peer].id);
            survey.handle_response(CallId(1), &response).is_err()
        })
    }

    #[test]
    fn forced_start_is_refused_only_by_a_quorum_of_its_own_cluster() {
        assert!(is_refused(&[1, 2], &[]), "etcd confirms nothing");
        assert!(!is_refused(&[1, 1], &[]));
        assert!(is_refused(
            &[1],
            &[(STATE_HEADER, STATE_FORMED), (CONFIRMED_HEADER, CONFIRMED_BY_QUORUM)]
        ));
        assert!(!is_refused(&[1, 2], &[(STATE_HEADER, STATE_FORMING)]));
        assert!(!is_refused(&[1, 2], &[("x-etcd-cluster-id", "8")]));
        assert!(!is_refused(&[1, 2], &[("x-quorate-nonce", &Nonce::new(&[2; 32]).to_string())]));
    }
}
