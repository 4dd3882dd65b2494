//! Raft's timers: the election timeout, the leader lease, and the next deadline.

use super::{Raft, RaftRole};
use crate::base::id::MemberId;
use crate::base::time::{Duration, Instant};
use crate::base::timer::Timer;

impl Raft {
    /// Advances the time, and fires the timers that are due.
    pub fn tick(&mut self, now: Instant) {
        self.now = now;
        if self.leads() {
            self.tick_leader(now);
        } else {
            self.tick_election(now);
        }
        // In the model checker, all intervals are zero, so every timer is due again at once.
        debug_assert!(
            self.settings.heartbeat_interval.is_zero()
                || self.deadline().is_none_or(|(at, _)| at > now),
            "all due timers have fired"
        );
    }

    fn tick_election(&mut self, now: Instant) {
        self.campaign_if_requested(now);
        if now >= self.election_at {
            debug_assert!(!self.hears_leader(now), "a follower waits for a whole election timeout");
            if self.may_campaign() {
                self.campaign(now);
            } else if self.campaigns() {
                self.become_follower(now, self.term, None);
            }
        }
        self.retry_vote_requests(now);
    }

    /// Handles a peer closing its connection. If the peer was the leader, its process has probably
    /// exited, so this member campaigns soon and gives up its leader lease. If the leader is alive
    /// after all, the other members reject the pre-vote.
    pub(crate) fn handle_peer_closed(&mut self, now: Instant, peer: MemberId) {
        let follows = self.leader == Some(peer) && matches!(self.role, RaftRole::Follower);
        if !follows || !self.release.has_pre_votes() {
            return;
        }
        self.leader_closed = true;
        // All followers notice this at once, so jitter keeps them from splitting the vote.
        let jitter = self.settings.heartbeat_interval.min(self.settings.election_timeout / 4);
        let delay = self.head_start() / 2 + self.random_delay(jitter);
        self.election_at = self.election_at.min(now + delay);
    }

    /// When [`Raft::tick`] is due next, and why.
    pub fn deadline(&self) -> Option<(Instant, Timer)> {
        match &self.role {
            RaftRole::Leader(leader) => leader.deadline(),
            RaftRole::Candidate(candidate) => {
                Some((candidate.retry_at.min(self.election_at), Timer::Election))
            }
            RaftRole::Follower if self.timeout_now_pending && self.may_campaign() => {
                Some((Instant::default(), Timer::Election))
            }
            RaftRole::Follower => {
                self.may_campaign().then_some((self.election_at, Timer::Election))
            }
        }
    }

    /// Sets the election timer to a random time between one and two election timeouts after `now`.
    pub(crate) fn reset_election_timer(&mut self, now: Instant) {
        let mut timeout = self.settings.election_timeout;
        plant!(CampaignEarly, timeout /= 2);
        self.election_at = now + self.head_start() + timeout + self.random_delay(timeout);
    }

    /// Lets the timers of all other members expire first. This member still votes as before, and
    /// still campaigns, so it blocks no election.
    pub(crate) fn campaign_last(&mut self) {
        self.campaigns_last = true;
        self.election_at = self.election_at + self.head_start();
    }

    /// How much earlier the other members campaign.
    const fn head_start(&self) -> Duration {
        if self.campaigns_last { self.settings.election_timeout } else { Duration::ZERO }
    }

    fn random_delay(&mut self, bound: Duration) -> Duration {
        let nanos = u64::try_from(bound.as_nanos()).unwrap_or(u64::MAX).max(1);
        Duration::from_nanos(self.rng.below(nanos))
    }

    /// When this member last heard from its leader; `now` if it leads.
    pub(crate) fn last_leader_contact(&self, now: Instant) -> Option<Instant> {
        self.leader.map(|_| if self.leads() { now } else { self.leader_contact })
    }

    /// When a follower's leader will have been silent for the longest election timeout. A follower
    /// that may not campaign, such as a learner, still names that leader afterwards.
    pub(crate) fn leader_silent_at(&self) -> Option<Instant> {
        let follows = self.leader.is_some() && !self.leads();
        follows.then(|| self.leader_contact + self.settings.election_timeout * 2)
    }

    /// Makes a learner forget a silent leader, as a voter does by campaigning. Its clients then move
    /// to another member.
    pub(crate) fn forget_silent_leader(&mut self, now: Instant) {
        if !self.conf.is_voter(self.settings.id)
            && self.leader_silent_at().is_some_and(|at| now >= at)
        {
            // Its promotion may be committed already. It must then campaign as soon as it applies that.
            let election_at = self.election_at;
            self.become_follower(now, self.term, None);
            self.election_at = election_at;
        }
    }

    /// Whether this member ignores candidates, because it leads or has heard from its leader within
    /// the election timeout.
    pub(super) fn in_lease(&self, now: Instant) -> bool {
        plant!(VoteDespiteLeader, return self.leads());
        self.release.has_leases() && (self.leads() || self.hears_leader(now))
    }

    /// Whether the leader has sent a message within the election timeout, and is still connected.
    pub(super) fn hears_leader(&self, now: Instant) -> bool {
        self.leader.is_some()
            && !self.leader_closed
            && now.since(self.leader_contact) < self.settings.election_timeout
    }
}
