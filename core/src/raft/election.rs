//! Elections: campaigning, voting, counting.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::quorum::{VoteResult, vote_result};
use super::{Body, Gate, Integrity, Message, Outgoing, Raft, RaftRole};
use crate::base::id::{LogId, MemberId};
use crate::base::note::Note;
use crate::base::time::Instant;

/// An election that this member runs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Candidate {
    /// Whether this is a pre-vote: the member only asks whether it would win.
    pub(super) pre: bool,
    /// Whether the leader asked for it.
    pub(super) transfer: bool,
    /// The answers so far, its own among them once its vote is durable.
    pub(super) votes: BTreeMap<MemberId, bool>,
    /// When the voters that have not answered are asked again.
    pub(super) retry_at: Instant,
}

impl Raft {
    /// Begins an election, with a pre-vote first if the other members know pre-votes. So a member
    /// that was cut off does not disturb the others when it comes back.
    pub fn campaign(&mut self, now: Instant) {
        if self.may_campaign() {
            self.become_candidate(now, self.release.has_pre_votes(), false);
        }
    }

    /// Whether this member may become the leader.
    pub(super) fn may_campaign(&self) -> bool {
        self.conf.is_voter(self.settings.id)
            && self.integrity != Integrity::Behind
            && !self.leads()
            && !self.installing
            && !self.disk_full
            && !self.has_unapplied_conf_change()
    }

    fn become_candidate(&mut self, now: Instant, pre: bool, transfer: bool) {
        let mut votes = BTreeMap::new();
        if pre {
            votes.insert(self.settings.id, true);
        } else {
            let same_term = planted!(CampaignAgain) && self.vote == Some(self.settings.id);
            self.term += u64::from(!same_term);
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

    /// Asks every voter that has not answered.
    fn request_votes(&mut self) {
        let RaftRole::Candidate(candidate) = &self.role else { return };
        let body =
            Body::Vote { pre: candidate.pre, last: self.log.last(), transfer: candidate.transfer };
        let term = self.term + u64::from(candidate.pre);
        let from = self.settings.id;
        let missing: Vec<MemberId> = self
            .voters()
            .iter()
            .copied()
            .filter(|id| *id != from && !candidate.votes.contains_key(id))
            .collect();
        self.outbox.extend(missing.into_iter().map(|to| Outgoing {
            message: Message { from, to, term, body: body.clone() },
            gate: Gate::HardState,
        }));
    }

    /// Asks the silent voters again when it is time. Otherwise one lost message would cost a whole
    /// election timeout.
    pub(super) fn retry_vote_requests(&mut self, now: Instant) {
        let interval = self.settings.heartbeat_interval;
        if let RaftRole::Candidate(candidate) = &mut self.role
            && now >= candidate.retry_at
        {
            candidate.retry_at = now + interval;
            self.request_votes();
        }
    }

    /// Handles a request for this member's vote.
    pub(super) fn handle_vote(
        &mut self,
        now: Instant,
        from: MemberId,
        term: u64,
        pre: bool,
        last: LogId,
    ) {
        // No answer is needed: the candidate will ask again.
        if self.integrity != Integrity::Sound && !planted!(CountBehind) {
            return;
        }
        let can_vote = self.vote == Some(from)
            || self.vote.is_none() && self.leader.is_none()
            || pre && term > self.term;
        let local = self.log.last();
        let up_to_date = (last.term, last.index) >= (local.term, local.index)
            || planted!(CompareTermsOnly) && last.term >= local.term;
        let granted = can_vote && up_to_date;
        if granted && !pre {
            // A candidate asks until it is answered, but the vote is noted once.
            if self.vote.replace(from) != Some(from) {
                self.notes.push(Note::Voted { term, candidate: from });
            }
            self.reset_election_timer(now);
        }
        let response_term = if granted { term } else { self.term };
        let message = Message {
            from: self.settings.id,
            to: from,
            term: response_term,
            body: Body::VoteResponse { pre, granted },
        };
        self.outbox.push(Outgoing { message, gate: Gate::HardState });
    }

    /// Handles a voter's answer.
    pub(super) fn handle_vote_response(
        &mut self,
        now: Instant,
        from: MemberId,
        pre: bool,
        granted: bool,
    ) {
        if let RaftRole::Candidate(candidate) = &mut self.role
            && (candidate.pre == pre || planted!(CountPreVotes))
        {
            candidate.votes.entry(from).or_insert(granted);
            self.tally_votes(now);
        }
    }

    /// This member's own vote is durable.
    pub(super) fn count_own_vote(&mut self, now: Instant) {
        self.handle_vote_response(now, self.settings.id, false, true);
    }

    fn tally_votes(&mut self, now: Instant) {
        let RaftRole::Candidate(candidate) = &self.role else { return };
        match (vote_result(self.voters(), &candidate.votes), candidate.pre) {
            (VoteResult::Won, true) => self.become_candidate(now, false, false),
            (VoteResult::Won, false) => self.become_leader(now),
            (VoteResult::Lost, _) => self.become_follower(now, self.term, None),
            (VoteResult::Pending, _) => {}
        }
    }

    /// Handles the leader's request to take over. This needs no pre-vote, and the voters disregard
    /// their lease.
    pub(super) fn handle_timeout_now(&mut self, now: Instant) {
        let intact = self.integrity == Integrity::Sound;
        self.timeout_now_pending = intact && matches!(self.role, RaftRole::Follower);
        self.campaign_if_requested(now);
    }

    /// Campaigns as the leader has requested, as soon as this member may. It may first have to
    /// apply a committed configuration change, such as the removal of that leader.
    pub(super) fn campaign_if_requested(&mut self, now: Instant) {
        if self.timeout_now_pending && self.may_campaign() {
            self.become_candidate(now, false, true);
        }
    }
}
