//! Moves leadership to the voter with the highest `-leader-priority`.
//!
//! Priorities play no part in voting, so they cannot block an election. A leader hands over only to a
//! higher priority, and only to a voter that has been *steady* for a while: it is healthy, keeps up
//! with the log, and is linked with every member that the leader reaches.
//!
//! A member may look steady and still fail as the leader. So each handover to it doubles the wait
//! before the next one, until it has led for [`SETTLED_TIME`], or a higher priority leads.

use alloc::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::http::CallResponse;
use crate::base::id::MemberId;
use crate::base::time::{Duration, Instant};
use crate::node::replica::context::Context;
use crate::peer::candidacy::Candidacy;

/// For how many election timeouts a voter must be steady. A leader with priority 0 waits for one.
const STEADY_TIMEOUTS: u32 = 5;

/// The longest that a voter must be steady.
const MAX_WAIT: Duration = Duration::from_secs(3600);

/// How long a member must lead before the handovers to it are forgotten.
const SETTLED_TIME: Duration = Duration::from_secs(300);

/// How long a leader that a client has chosen ignores priorities.
const CHOICE_TIME: Duration = Duration::from_secs(300);

/// This part needs no timer, because a leader wakes for each heartbeat.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Priorities {
    peers: BTreeMap<MemberId, RankedPeer>,
    /// The term for which a client has chosen this member, and when.
    choice: Option<(u64, Instant)>,
    /// The end of the log at the last two samples, the older first. A follower keeps up if it has
    /// the older one, which holds at any write rate and distance.
    log_ends: [u64; 2],
    sample_at: Instant,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct RankedPeer {
    reported: Candidacy,
    steady_since: Option<Instant>,
    /// The handovers to this peer since it has last led for long.
    handovers: u32,
}

impl Priorities {
    /// Records the result of the leader's poll. `response` is `None` if that has failed.
    pub(crate) fn record_response(&mut self, peer: MemberId, response: Option<&CallResponse>) {
        let reported = &mut self.peers.entry(peer).or_default().reported;
        match response {
            Some(response) => *reported = Candidacy::read(response),
            None => reported.is_fit = false,
        }
    }

    /// Whether a voter has a higher priority, so that its health must be polled more often.
    pub(crate) fn has_preferred_peer(&self, cx: &Context) -> bool {
        self.peers.iter().any(|(id, peer)| {
            peer.reported.priority() > cx.config.role.leader_priority
                && cx.raft.conf().is_voter(*id)
        })
    }

    /// Tells the target of a client's `MoveLeader` to stay the leader. It may be this member.
    pub(crate) fn announce_choice(&mut self, cx: &mut Context, to: MemberId) {
        if !cx.raft.leads() || !cx.mode().is_pure() || cx.raft.is_transferring() {
            return;
        }
        if to == cx.owner.member {
            self.record_choice(cx.now, cx.raft.term());
        } else if cx.raft.conf().is_voter(to) {
            cx.raft.announce_choice(to);
        }
    }

    /// Records that a client has chosen this member as the leader of `term`.
    pub(crate) fn record_choice(&mut self, now: Instant, term: u64) {
        self.choice = self.choice.max(Some((term, now)));
    }

    /// Hands over if a preferred voter is ready.
    pub(crate) fn advance(&mut self, cx: &mut Context) {
        if !cx.raft.leads() {
            return self.follow(cx);
        }
        self.peers.retain(|id, _| cx.raft.conf().contains(*id));
        let own = cx.config.role.leader_priority;
        if self.peers.values().all(|peer| peer.reported.priority() == own) {
            self.peers.values_mut().for_each(|peer| peer.steady_since = None);
            return cx.raft.set_successor_ranks(BTreeMap::new());
        }
        self.observe_followers(cx);
        let is_chosen = (self.choice)
            .is_some_and(|(term, at)| term == cx.raft.term() && cx.now < at + CHOICE_TIME);

        plant!(IgnorePriorities, return);
        if is_chosen || cx.raft.is_transferring() {
            return;
        }
        let wait = cx.config.election_timeout * if own == 0 { 1 } else { STEADY_TIMEOUTS };
        let ready = self.peers.iter_mut().filter(|(_, peer)| {
            let wait = wait.saturating_mul(2_u32.saturating_pow(peer.handovers)).min(MAX_WAIT);
            peer.reported.priority() > own
                && peer.steady_since.is_some_and(|at| cx.now >= at + wait)
        });
        if let Some((id, peer)) = ready.max_by_key(|(_, peer)| peer.reported.priority()) {
            peer.steady_since = None;
            peer.handovers += u32::from(cx.raft.transfer_leadership_to(cx.now, *id));
        }
    }

    fn follow(&mut self, cx: &Context) {
        let is_settled = cx.now.since(cx.leadership.since()) >= SETTLED_TIME;
        let leader = cx.raft.leader().and_then(|id| self.peers.get(&id));
        let leading_priority = leader.map_or(0, |leader| leader.reported.priority());
        for (id, peer) in &mut self.peers {
            (peer.reported.is_fit, peer.steady_since) = (false, None);
            if is_settled && cx.raft.leader() == Some(*id)
                || peer.reported.priority() < leading_priority
            {
                peer.handovers = 0;
            }
        }
    }

    /// Tracks which voters are steady, and ranks them for the transfers that have other reasons.
    fn observe_followers(&mut self, cx: &mut Context) {
        if cx.now >= self.sample_at {
            self.sample_at = cx.now + cx.config.election_timeout / 2;
            self.log_ends = [self.log_ends[1], cx.raft.log().last().index];
        }
        let mut ranks = BTreeMap::new();
        for member in cx.other_members().filter(|member| !member.learner) {
            let peer = self.peers.entry(member.id).or_default();
            let priority = peer.reported.priority();
            let is_heard = |id: &MemberId| cx.raft.follower_status(*id).is_some_and(|it| it.heard);
            let is_fit = peer.reported.is_fit && !peer.reported.unreached.iter().any(is_heard);
            let keeps_up = (cx.raft.follower_status(member.id))
                .is_some_and(|it| it.heard && it.counts && it.matched >= self.log_ends[0]);
            // While etcd may be a member, a handover loses requests.
            let is_steady = keeps_up && is_fit && cx.mode().is_pure();
            peer.steady_since = if is_steady { peer.steady_since.or(Some(cx.now)) } else { None };
            // A member that has just restarted may be fit since the last poll, so it precedes
            // the members that should never lead.
            if keeps_up {
                ranks.insert(member.id, if is_fit { priority } else { priority.min(1) });
            }
        }
        cx.raft.set_successor_ranks(ranks);
    }
}
