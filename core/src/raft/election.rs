//! Leader election: campaigning, voting and counting votes.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::quorum::{VoteResult, vote_result};
use super::{Body, Integrity, Raft, RaftRole};
use crate::base::id::{LogId, MemberId};
use crate::base::note::Note;
use crate::base::time::Instant;

/// More elections than lie between the volume snapshots of one job.
const MIN_SKIPPED_TERMS: u64 = 100;

/// The state of a candidate.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Candidate {
    /// Whether this is a pre-vote: the member only asks whether it would win.
    pub(super) pre: bool,
    /// Whether the election is part of a leadership transfer.
    pub(super) transfer: bool,
    /// The responses so far. They include the candidate's own vote once that is durable.
    pub(super) votes: BTreeMap<MemberId, bool>,
    /// When the request is resent to the voters that have not responded.
    pub(super) retry_at: Instant,
}

#[derive(Clone, Copy, PartialEq)]
enum ElectionKind {
    PreVote,
    Vote,
    Transfer,
}

impl Raft {
    /// Starts an election, with a pre-vote if the other members support it. The pre-vote keeps a
    /// partitioned member from disrupting the cluster when it returns.
    pub fn campaign(&mut self, now: Instant) {
        if self.may_campaign() {
            let pre = self.release.has_pre_votes();
            self.become_candidate(
                now,
                if pre { ElectionKind::PreVote } else { ElectionKind::Vote },
            );
        }
    }

    /// Whether this member may become the leader.
    pub(super) fn may_campaign(&self) -> bool {
        let applied = self.applied;
        plant!(CampaignBeforeChanges, let applied = self.commit);
        // The vote of a learner, or of a removed member, counts in no quorum.
        self.conf.is_voter(self.settings.id)
            // It would vote for itself, and may have forgotten another vote, or a committed entry.
            && self.integrity != Integrity::Behind
            // Its own vote obeys the floor too.
            && self.log.last() >= self.vote_floor
            // A leader whose state has diverged would spread that in its snapshots.
            && self.is_eligible(self.settings.id)
            && !self.leads()
            // The snapshot is about to replace its log and its configuration.
            && !self.installing
            // A leader must first append an entry, so a full disk would block the cluster.
            && !self.disk_full
            // A configuration takes effect when it is applied. Two changes later, a majority of the old
            // voters need not overlap with one of the new.
            && self.first_conf_change(applied + 1, self.commit).is_none()
    }

    fn become_candidate(&mut self, now: Instant, kind: ElectionKind) {
        debug_assert!(
            self.first_conf_change(self.applied + 1, self.commit).is_none(),
            "a candidate counts the votes by the latest committed configuration"
        );
        let pre = kind == ElectionKind::PreVote;
        let transfer = kind == ElectionKind::Transfer;
        let mut votes = BTreeMap::new();
        if pre {
            // A pre-vote changes no durable state, so it counts at once.
            votes.insert(self.settings.id, true);
        } else {
            // A transfer comes from a live leader, so no older copy has chosen this term.
            let step = match self.skips_terms && !transfer {
                true => MIN_SKIPPED_TERMS + self.rng.below(9 * MIN_SKIPPED_TERMS),
                false => 1,
            };
            plant!(CampaignAgain if self.vote == Some(self.settings.id), let step = 0);
            self.term += step;
            debug_assert!(self.term > self.last_written.0, "each election has a term of its own");
            self.vote = Some(self.settings.id);
            self.clear_reordered();
        }
        self.leader = None;
        self.timeout_now_pending = false;
        self.reset_election_timer(now);
        let retry_at = now + self.settings.heartbeat_interval;
        self.role = RaftRole::Candidate(Candidate { pre, transfer, votes, retry_at });
        self.notes.push(Note::Campaigned { term: self.term + u64::from(pre), pre });
        self.request_votes();
        self.tally_votes(now);
    }

    /// Sends the vote request to every voter that has not responded.
    fn request_votes(&mut self) {
        let RaftRole::Candidate(candidate) = &self.role else { return };
        let body =
            Body::Vote { pre: candidate.pre, last: self.log.last(), transfer: candidate.transfer };
        let term = self.term + u64::from(candidate.pre);
        let is_missing =
            |id: &MemberId| *id != self.settings.id && !candidate.votes.contains_key(id);
        let missing: Vec<MemberId> = self.conf.voters.iter().copied().filter(is_missing).collect();
        for to in missing {
            self.send_with_term(to, term, body.clone());
        }
    }

    /// Handles a new connection to a peer, which has probably missed the earlier vote requests.
    pub(crate) fn handle_peer_connected(&mut self, now: Instant, peer: MemberId) {
        if let RaftRole::Candidate(candidate) = &mut self.role
            && !candidate.votes.contains_key(&peer)
        {
            candidate.retry_at = now;
        }
    }

    /// Resends vote requests when due. Otherwise one lost message would cost an election timeout.
    pub(super) fn retry_vote_requests(&mut self, now: Instant) {
        if let RaftRole::Candidate(candidate) = &mut self.role
            && now >= candidate.retry_at
        {
            candidate.retry_at = now + self.settings.heartbeat_interval;
            self.request_votes();
        }
    }

    /// Handles a request for a vote. A learner responds too: the candidate asks only its voters, so this
    /// member was promoted and has not applied that yet. Without its vote, there may be no quorum.
    pub(super) fn handle_vote(
        &mut self,
        now: Instant,
        from: MemberId,
        term: u64,
        pre: bool,
        last: LogId,
    ) {
        // A member that may have lost data could vote twice in a term, or for a log that lacks an entry
        // which it has acknowledged. It sends no rejection, so the candidate asks again.
        let has_all_data = self.integrity == Integrity::Sound;
        plant!(CountBehind, let has_all_data = true);
        if !has_all_data {
            return;
        }
        let can_vote =
            // The request is a repeat, so the response may have been lost. But a pre-vote precedes the vote:
            // this candidate has forgotten its campaign, and must not win the term a second time.
            self.vote == Some(from) && !pre
            // One vote in each term means one leader. A term that has its leader needs no other.
            || self.vote.is_none() && self.leader.is_none()
            // A pre-vote is about a later term, in which this member has not voted.
            || pre && term > self.term;
        // Each majority has a member with all committed entries, so the winner has them too (§5.4.1 of
        // the paper). The term comes first, because a longer log of an earlier term may lack them.
        let local = self.log.last();
        let is_up_to_date = (last.term, last.index) >= (local.term, local.index);
        plant!(CompareTermsOnly, let is_up_to_date = last.term >= local.term);
        // That argument fails if the own log is an older copy. The floor stands in for what it lacks.
        let granted = can_vote && is_up_to_date && last >= self.vote_floor;
        // A pre-vote promises nothing, so it is neither stored nor a reason to wait.
        if granted && !pre {
            // A candidate may repeat its request, but the vote is reported only once.
            if self.vote.replace(from) != Some(from) {
                self.notes.push(Note::Voted { term, candidate: from });
            }
            // A campaign of its own would disturb the election that it has just supported.
            self.reset_election_timer(now);
        }
        // A granted pre-vote has the candidate's next term, which would drop an earlier one as stale. A
        // rejection has this member's, so that a candidate which lags learns it.
        let response_term = if granted { term } else { self.term };
        let response = Body::VoteResponse { pre, granted, despite_loss: false };
        self.send_with_term(from, response_term, response);
    }

    pub(super) fn handle_vote_response(
        &mut self,
        now: Instant,
        from: MemberId,
        term: u64,
        pre: bool,
        granted: bool,
    ) {
        let RaftRole::Candidate(candidate) = &mut self.role else { return };
        // A late response to the pre-vote is no vote: its sender has promised nothing.
        let is_for_this_election = candidate.pre == pre;
        plant!(CountPreVotes, let is_for_this_election = true);
        if !is_for_this_election {
            return;
        }
        debug_assert!(
            !granted || term == self.term + u64::from(candidate.pre),
            "a grant counts only for the term that it names"
        );
        candidate.votes.entry(from).or_insert(granted);
        self.tally_votes(now);
    }

    /// Counts this member's vote for itself, once that vote is durable.
    pub(super) fn count_own_vote(&mut self, now: Instant) {
        let pre_vote = false;
        let granted = true;
        self.handle_vote_response(now, self.settings.id, self.term, pre_vote, granted);
    }

    fn tally_votes(&mut self, now: Instant) {
        let RaftRole::Candidate(candidate) = &self.role else { return };
        let result = vote_result(&self.conf.voters, &candidate.votes);
        debug_assert_eq!(
            result == VoteResult::Won,
            self.conf.is_majority(|id| candidate.votes.get(&id) == Some(&true)),
            "a candidate wins if, and only if, a majority has voted for it"
        );
        match (result, candidate.pre) {
            (VoteResult::Won, true) => self.become_candidate(now, ElectionKind::Vote),
            (VoteResult::Won, false) => self.become_leader(now),
            (VoteResult::Lost, _) => self.become_follower(now, self.term, None),
            (VoteResult::Pending, _) => {}
        }
    }

    /// Handles a leadership transfer to this member. The election skips the pre-vote, and voters
    /// ignore their leader lease.
    pub(super) fn handle_timeout_now(&mut self, now: Instant) {
        let intact = self.integrity == Integrity::Sound && self.is_eligible(self.settings.id);
        self.timeout_now_pending = intact && matches!(self.role, RaftRole::Follower);
        self.campaign_if_requested(now);
    }

    /// Starts the election that the leader has requested, as soon as possible. This member may
    /// first have to apply a committed configuration change, such as that leader's removal.
    pub(super) fn campaign_if_requested(&mut self, now: Instant) {
        if self.timeout_now_pending && self.may_campaign() {
            self.become_candidate(now, ElectionKind::Transfer);
        }
    }
}

/// The etcd release whose Raft rules apply.
///
/// An etcd 2.3 member mishandles messages from later releases: it adopts their term and forgets its
/// leader. It also relies on the other members to behave as it does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum EtcdRelease {
    /// 2.3: no pre-votes, no leader leases, no leadership transfer.
    V2_3,
    /// 3.4. These rules also apply if all members run Quorate.
    #[default]
    V3_4,
}

impl EtcdRelease {
    pub(super) const fn has_pre_votes(self) -> bool {
        matches!(self, Self::V3_4)
    }

    /// Whether a member with a live leader ignores candidates, and tells a deposed leader about the
    /// new term. In 2.3, a partitioned member returns with a higher term, and only an election
    /// raises the other members to it. Ignoring that member would lock it out forever.
    pub(super) const fn has_leases(self) -> bool {
        matches!(self, Self::V3_4)
    }

    pub(super) const fn has_leader_transfer(self) -> bool {
        matches!(self, Self::V3_4)
    }
}
