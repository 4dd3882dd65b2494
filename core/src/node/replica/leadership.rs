//! Keeps track of the leader, and of the missing voters while there is none.
//!
//! A member without a leader asks again and again whether it would be elected, and every voter that
//! can be reached answers. So the silent voters are the missing ones.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::interface::RequestFailure;
use crate::state::cluster::Cluster;

/// Election timeouts without a leader after which something is wrong. An election takes one or two.
const REPORT_TIMEOUTS: u32 = 3;

/// The same if a majority answers: its reasons may pass.
const MAJORITY_REPORT_TIMEOUTS: u32 = 10;

/// What is known of the voters while nobody leads.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct MissingVoters {
    /// When each of the others was last heard.
    last_contact: BTreeMap<MemberId, Instant>,
    /// The voters that were last reported as missing.
    reported: Option<BTreeSet<MemberId>>,
}

impl MissingVoters {
    /// The missing voters among `others`, if they are worth a note. That is so if there has been no
    /// leader for longer than an election takes, and the missing voters are not the same as before.
    /// `since` is the time without a leader. `voters` counts this member too, if it votes.
    fn report<'a>(
        &mut self,
        now: Instant,
        others: impl Iterator<Item = &'a Member>,
        voters: usize,
        (elapsed, timeout): (Duration, Duration),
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

    /// Forgets the absence, because there is a leader. Returns whether the absence was reported.
    fn reset(&mut self) -> bool {
        self.last_contact.clear();
        self.reported.take().is_some()
    }
}

/// Who leads, as far as this member knows.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Leadership {
    leader: Option<MemberId>,
    /// When that was first known.
    since: Instant,
    outage: MissingVoters,
}

impl Leadership {
    pub(super) fn new(now: Instant) -> Self {
        Self { leader: None, since: now, outage: MissingVoters::default() }
    }

    /// When the present leader was first heard of, or the last one was lost.
    pub(super) const fn since(&self) -> Instant {
        self.since
    }

    /// Takes over the leader that Raft knows. Returns whether it has changed.
    pub(super) fn set_leader(&mut self, now: Instant, leader: Option<MemberId>) -> bool {
        let changed = self.leader != leader;
        if changed {
            (self.leader, self.since) = (leader, now);
        }
        changed
    }

    /// Records that another member was heard.
    pub(super) fn record_contact(&mut self, now: Instant, from: MemberId) {
        if self.leader.is_none() {
            self.outage.last_contact.insert(from, now);
        }
    }

    /// The probable reason why a request that came in at `received_at` was not answered.
    pub(super) fn timeout_error(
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

    /// Returns a note about the missing voters once there has been no leader for longer than an
    /// election takes, and another note when there is a leader again. `served` says whether this
    /// member has answered clients.
    pub(super) fn check_quorum(
        &mut self,
        now: Instant,
        cluster: &Cluster,
        local: MemberId,
        election_timeout: Duration,
        served: bool,
    ) -> Option<Note> {
        if self.leader.is_some() {
            return (self.outage.reset() && served).then_some(Note::QuorumBack);
        }
        let voters = || cluster.iter().filter(|member| !member.learner);
        let others = voters().filter(|member| member.id != local);
        let (times, voters) = ((now.since(self.since), election_timeout), voters().count());
        let missing = self.outage.report(now, others, voters, times)?;
        Some(Note::NoQuorum { missing, voters, served })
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
        let times = (Duration::from_secs(seconds), TIMEOUT);
        let missing = outage.report(at(seconds), others.iter(), voters as usize, times)?;
        Some(missing.iter().map(|member| member.id.0).collect())
    }

    #[test]
    fn missing_voters_are_reported_once() {
        let mut outage = MissingVoters::default();
        assert_eq!(report(&mut outage, 2, 3), None, "an election takes as long");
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
        assert_eq!(report(&mut outage, 6, 5), None, "a majority is there, and may elect one");
        assert_eq!(report(&mut outage, 8, 5), Some(vec![3, 4, 5]), "one was not heard again");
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
