//! Tracks the current leader and, while there is none, the missing voters.
//!
//! A member without a leader keeps sending pre-vote requests, and every reachable voter responds.
//! So the silent voters are the missing ones.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Context;
use crate::base::fitness::Impairment;
use crate::base::id::MemberId;
use crate::base::links::has_linked_majority;
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::interface::RequestFailure;
use crate::state::entry::request::EntryRequest;

/// Election timeouts without a leader before that is reported. An election takes one or two.
const REPORT_TIMEOUTS: u32 = 3;

/// The same if a majority responds, because an election may still succeed.
const MAJORITY_REPORT_TIMEOUTS: u32 = 10;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct MissingVoters {
    last_contact: BTreeMap<MemberId, Instant>,
    /// The voters that were last reported as missing.
    reported: Option<BTreeSet<MemberId>>,
}

impl MissingVoters {
    /// Returns the missing voters among `others`, if they have changed and the time `elapsed`
    /// without a leader is longer than an election. `voters` includes this member, if it votes.
    fn report<'a>(
        &mut self,
        now: Instant,
        others: impl Iterator<Item = &'a Member>,
        voters: usize,
        elapsed: Duration,
        timeout: Duration,
    ) -> Option<Vec<Member>> {
        if elapsed < timeout * REPORT_TIMEOUTS {
            return None;
        }
        let is_silent = |member: &&Member| {
            let contact = self.last_contact.get(&member.id);
            contact.is_none_or(|at| now.since(*at) > timeout * REPORT_TIMEOUTS)
        };
        let mut missing: Vec<Member> = others.filter(is_silent).cloned().collect();
        if voters - missing.len() > voters / 2 {
            if elapsed < timeout * MAJORITY_REPORT_TIMEOUTS {
                return None;
            }
            missing.clear();
        }
        let ids = missing.iter().map(|member| member.id).collect();
        if self.reported.as_ref() == Some(&ids) {
            return None;
        }
        self.reported = Some(ids);
        Some(missing)
    }

    /// Ends the outage. Returns whether it was reported.
    fn reset(&mut self) -> bool {
        self.last_contact.clear();
        self.reported.take().is_some()
    }
}

/// The leader, as far as this member knows.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Leadership {
    leader: Option<MemberId>,
    since: Instant,
    outage: MissingVoters,
    /// Whether there is no leader, and its election is not overdue.
    pub(crate) is_electing: bool,
}

impl Leadership {
    pub(crate) fn new(now: Instant) -> Self {
        Self { leader: None, since: now, outage: MissingVoters::default(), is_electing: false }
    }

    /// When the current leader became known, or the last one was lost.
    pub(crate) const fn since(&self) -> Instant {
        self.since
    }

    /// Records the leader. Returns whether it has changed.
    pub(crate) fn set_leader(&mut self, now: Instant, leader: Option<MemberId>) -> bool {
        let changed = self.leader != leader;
        if changed {
            (self.leader, self.since) = (leader, now);
        }
        changed
    }

    pub(crate) fn record_contact(&mut self, now: Instant, from: MemberId) {
        if self.leader.is_none() {
            self.outage.last_contact.insert(from, now);
        }
    }

    /// The probable cause of the timeout of a request that arrived at `received_at`.
    pub(crate) fn timeout_error(
        &self,
        received_at: Instant,
        election_timeout: Duration,
    ) -> RequestFailure {
        match self.leader {
            None => RequestFailure::TimedOutConnectionLost,
            Some(_) if received_at < self.since + election_timeout * 2 => {
                RequestFailure::TimedOutLeaderFailure
            }
            Some(_) => RequestFailure::TimedOut,
        }
    }
}

impl Context {
    /// Records the leader that Raft currently knows.
    pub(crate) fn observe_leader(&mut self) {
        let now = self.now;
        let Self { raft, leadership, .. } = self;
        self.view_dirty |= leadership.set_leader(now, raft.leader());
        let is_electing = raft.leader().is_none() && now < self.election_deadline();
        self.view_dirty |= is_electing != self.leadership.is_electing;
        self.leadership.is_electing = is_electing;
    }

    /// An election gets one timeout. If a majority takes part in it, it also gets the time for a second
    /// round, because the first one may split the vote.
    fn election_deadline(&self) -> Instant {
        let responds = |voter| self.leadership.outage.last_contact.contains_key(&voter);
        let has_majority =
            has_linked_majority(self.owner.member, &self.raft.conf().voters, responds);
        let timeouts = if has_majority { REPORT_TIMEOUTS } else { 1 };
        self.leadership.since + self.config.election_timeout * timeouts
    }

    /// Returns a log event that names the missing voters once an election has taken too long, and
    /// another when there is a leader again.
    pub(crate) fn check_quorum(&mut self) -> Option<Note> {
        if self.leadership.leader.is_some() {
            let is_serving = !self.fitness.phase().is_starting();
            return (self.leadership.outage.reset() && is_serving).then_some(Note::QuorumBack);
        }
        let cluster = self.members().clone();
        let voters = || cluster.iter().filter(|member| !member.learner);
        let others = voters().filter(|member| member.id != self.owner.member);
        let voters = voters().count();
        let elapsed = self.now.since(self.leadership.since);
        let timeout = self.config.election_timeout;
        let missing = self.leadership.outage.report(self.now, others, voters, elapsed, timeout)?;
        self.view_dirty |= self.is_survivor();
        Some(Note::NoQuorum { missing, voters, served: self.ready })
    }

    /// When the current election is overdue, so that clients are told that there is no leader.
    pub(crate) fn election_overdue_at(&self) -> Option<Instant> {
        self.leadership.is_electing.then(|| self.election_deadline())
    }

    /// Whether this member has logged that it finds no quorum, and still has no leader.
    pub(crate) const fn has_reported_outage(&self) -> bool {
        self.leadership.outage.reported.is_some()
    }

    /// Whether there is no leader, but enough voters have recently connected to elect one.
    pub(crate) fn expects_election(&self) -> bool {
        let voters = &self.raft.conf().voters;
        let patience = self.config.election_timeout * REPORT_TIMEOUTS;
        self.raft.leader().is_none()
            && self.links.has_changed_within(self.now, patience)
            && has_linked_majority(self.owner.member, voters, |it| self.links.is_connected(it))
    }

    /// Whether this member has restarted, finds no quorum, and can authorize a backup by itself.
    ///
    /// The commit index on disk lags, so the member may have applied more entries before its restart.
    /// If one of them changes users, the state could admit a client that has lost its access. So
    /// could the old state of a member that has never caught up, or has lost data.
    pub(crate) fn is_survivor(&self) -> bool {
        let Leadership { leader, outage, .. } = &self.leadership;
        if self.ready || leader.is_some() || outage.reported.is_none() {
            return false;
        }
        let own = self.state.cluster.members.get(&self.owner.member);
        let log = self.raft.log();
        let unapplied =
            (self.raft.applied_index() + 1..=log.last().index).filter_map(|at| log.get(at));
        let mut requests = unapplied.filter_map(|entry| EntryRequest::decode(&entry.data).ok());
        own.is_some_and(|member| !member.client_urls.is_empty())
            && !self.fitness.has(Impairment::DataLost)
            && !requests.any(|request| request.changes_auth())
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(1);

    fn at(seconds: u64) -> Instant {
        Instant::from_nanos(seconds * 1_000_000_000)
    }

    /// The members that are reported as missing in a cluster of `voters` members that has never had
    /// a leader. This member is the first.
    fn report(outage: &mut MissingVoters, seconds: u64, voters: u64) -> Option<Vec<u64>> {
        let member = |id| Member { id: MemberId(id), ..Member::listed("x", &[], "") };
        let others: Vec<Member> = (2..=voters).map(member).collect();
        let elapsed = Duration::from_secs(seconds);
        let missing =
            outage.report(at(seconds), others.iter(), voters as usize, elapsed, TIMEOUT)?;
        Some(missing.iter().map(|member| member.id.0).collect())
    }

    #[test]
    fn missing_voters_are_reported_once() {
        let mut outage = MissingVoters::default();
        assert_eq!(report(&mut outage, 2, 3), None, "an election may take this long");
        assert_eq!(report(&mut outage, 3, 3), Some(vec![2, 3]));
        assert_eq!(report(&mut outage, 4, 3), None);
        assert_eq!(report(&mut outage, 500, 3), None);
        assert!(outage.reset() && !outage.reset());
    }

    #[test]
    fn responding_voter_is_not_reported_missing() {
        let mut outage = MissingVoters::default();
        outage.last_contact.insert(MemberId(4), at(3));
        assert_eq!(report(&mut outage, 4, 5), Some(vec![2, 3, 5]));
        outage.last_contact.insert(MemberId(2), at(5));
        assert_eq!(report(&mut outage, 6, 5), None, "a majority responds, and may elect a leader");
        assert_eq!(report(&mut outage, 8, 5), Some(vec![3, 4, 5]), "member 4 has gone silent");
    }

    #[test]
    fn leaderless_majority_is_reported_later() {
        let mut outage = MissingVoters::default();
        outage.last_contact.insert(MemberId(2), at(9));
        assert_eq!(report(&mut outage, 9, 3), None);
        assert_eq!(report(&mut outage, 10, 3), Some(vec![]));
        assert_eq!(report(&mut outage, 11, 3), None);
    }
}
