//! The timers of a member.

use super::{Raft, RaftRole};
use crate::base::id::MemberId;
use crate::base::time::{Duration, Instant};
use crate::base::timer::Timer;

impl Raft {
    /// Does what is due.
    pub fn tick(&mut self, now: Instant) {
        self.now = now;
        match &self.role {
            RaftRole::Leader(_) => self.tick_leader(now),
            RaftRole::Follower | RaftRole::Candidate(_) => {
                self.campaign_if_requested(now);
                if now >= self.election_at {
                    self.handle_election_timeout(now);
                }
                self.retry_vote_requests(now);
            }
        }
    }

    /// Handles the end of the election timeout: no leader was heard, or the election had no winner.
    fn handle_election_timeout(&mut self, now: Instant) {
        if self.may_campaign() {
            self.campaign(now);
        } else if matches!(self.role, RaftRole::Candidate(_)) {
            self.become_follower(now, self.term(), None);
        }
    }

    /// The connection to a peer has been closed, and not just become silent. If the peer was the
    /// leader, its process has probably ended. So this member asks for votes soon, and no longer
    /// refuses them. If the leader is alive after all, the others still hear it, and pre-votes change
    /// nothing.
    pub fn closed(&mut self, now: Instant, peer: MemberId) {
        let follows = self.leader == Some(peer) && matches!(self.role, RaftRole::Follower);
        if !follows || !self.release.has_pre_votes() {
            return;
        }
        self.leader_closed = true;
        // All followers notice this at the same time, and should not ask at the same time.
        let jitter = self.settings.heartbeat_interval.min(self.settings.election_timeout / 4);
        let jitter = u64::try_from(jitter.as_nanos()).unwrap_or(u64::MAX).max(1);
        let soon = now + Duration::from_nanos(self.rng.below(jitter));
        self.election_at = self.election_at.min(soon);
    }

    /// When [`Raft::tick`] is due next, and why.
    pub fn deadline(&self) -> Option<(Instant, Timer)> {
        match &self.role {
            RaftRole::Leader(leader) => Some(leader.deadline()),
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

    /// Sets the election timer to a random time between one and two election timeouts.
    pub(super) fn reset_election_timer(&mut self, now: Instant) {
        let timeout = self.settings.election_timeout;
        let jitter = u64::try_from(timeout.as_nanos()).unwrap_or(u64::MAX).max(1);
        self.election_at = now + timeout + Duration::from_nanos(self.rng.below(jitter));
    }

    /// Whether there is a leader: this member, or one that it heard from within the election
    /// timeout. A member that hears its leader does not help to replace it.
    pub(super) fn in_lease(&self, now: Instant) -> bool {
        self.leads()
            || self.leader.is_some()
                && !self.leader_closed
                && now.since(self.leader_contact) < self.settings.election_timeout
    }
}
