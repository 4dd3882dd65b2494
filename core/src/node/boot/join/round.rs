//! What the others have answered to a joining member, and whether that suffices.
//!
//! A member that lags may list this one as never started, although it has taken part since and has
//! lost its data. So one answer that accepts this member is not enough:
//! * A learner needs an answer that a quorum has confirmed. No learner becomes a voter before the
//!   log has its start. So a learner whose start no quorum has seen has never counted towards one.
//! * A member that was added as a voter may have counted towards a quorum before the log had its
//!   start, and there may be no quorum without it. But every member that has counted it had
//!   recorded its incarnation before. So all others must accept it, as with a member that starts
//!   late. Each speaks only for itself, not for the member at whose URL it answers. A member
//!   without data has counted nobody, so it accepts this one by waiting for the same cluster.
//!   Learners need not answer if a quorum has confirmed that they are learners: a learner with a
//!   wrong URL might never answer.
//! * In a mixed cluster nobody can confirm anything, and etcd's rule holds: the first answer is
//!   believed.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::response::{ClusterInfo, ConfirmedBy};
use crate::base::error::Refusal;
use crate::base::id::{ClusterId, MemberId};
use crate::base::member::Member;
use crate::base::time::{Duration, Instant};

/// The shortest time between two reports of missing answers.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// The answers of one round, in which all others are asked.
#[derive(Debug, Default)]
pub(super) struct JoinRound {
    /// The members that accept this one, each with the name under which it was asked.
    accepted_by: BTreeMap<MemberId, String>,
    /// The members without data, each with the cluster that it waits for.
    empty: BTreeMap<MemberId, ClusterId>,
    /// Whether an answer accepts this member.
    accepted: bool,
    /// Whether one did in an earlier round.
    was_accepted: bool,
    /// What is missing, by member: its answer, or a confirmation of it.
    missing: BTreeMap<String, String>,
    /// What is wrong with the flags of this member, by one of the answers.
    mismatch: Option<Refusal>,
    report_due: Instant,
    reported: Vec<(String, String)>,
}

/// What to do once all have answered.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RoundResult {
    /// Ask again.
    Wait,
    /// Do not join.
    Refuse(Refusal),
    /// Nobody gave an answer of use; the causes.
    AllFailed(Vec<String>),
}

impl JoinRound {
    /// All are asked again.
    pub(super) fn begin_round(&mut self) {
        self.accepted_by.clear();
        self.empty.clear();
        self.was_accepted |= core::mem::take(&mut self.accepted);
        self.missing.clear();
        self.mismatch = None;
    }

    /// A member gave no answer of use.
    pub(super) fn record_failure(&mut self, peer: &str, url: &str, cause: &str) {
        self.missing.insert(peer.into(), format!("{url}: {cause}"));
    }

    /// A member has no data, and waits for its cluster as this one does.
    pub(super) fn record_empty(&mut self, peer: &str, member: MemberId, cluster: ClusterId) {
        self.empty.insert(member, cluster);
        self.missing.insert(peer.into(), format!("member {member} has no cluster yet"));
    }

    /// By one of the answers, the flags of this member are wrong.
    pub(super) fn record_mismatch(&mut self, refusal: Refusal) {
        self.mismatch = Some(refusal);
    }

    /// The answer from the URL of `peer` accepts this member, and lists it as `local`. Returns true
    /// once the answers suffice.
    pub(super) fn record_match(&mut self, peer: &str, local: &Member, info: &ClusterInfo) -> bool {
        self.accepted = true;
        match &info.confirmed_by {
            ConfirmedBy::Mixed => true,
            ConfirmedBy::Quorum if local.learner => true,
            ConfirmedBy::Responder(_) if local.learner && planted!(JoinUnconfirmed) => true,
            ConfirmedBy::Responder(cause) if local.learner => {
                self.missing
                    .insert(peer.into(), format!("no quorum has confirmed its answer: {cause}"));
                false
            }
            ConfirmedBy::Quorum | ConfirmedBy::Responder(_) => {
                match self.record_responder(peer, info.responder) {
                    Ok(()) => drop(self.missing.remove(peer)),
                    Err(cause) => drop(self.missing.insert(peer.into(), cause)),
                }
                let accepts = |id| {
                    self.accepted_by.contains_key(&id) || self.empty.get(&id) == Some(&info.cluster)
                };
                info.required_peers(local.id).all(accepts)
            }
        }
    }

    /// Counts an answer for the member that gave it, whatever URL it came from.
    fn record_responder(&mut self, peer: &str, responder: Option<MemberId>) -> Result<(), String> {
        let responder = responder.ok_or("its answer has no member ID")?;
        let first_peer = self.accepted_by.entry(responder).or_insert_with(|| peer.into());
        if first_peer == peer {
            return Ok(());
        }
        Err(format!("member {responder} answers there and at the URL of {first_peer}"))
    }

    /// All have answered, and the answers did not suffice.
    pub(super) fn outcome(&mut self) -> RoundResult {
        if self.accepted {
            return RoundResult::Wait;
        }
        match self.mismatch.take() {
            Some(refusal) => RoundResult::Refuse(refusal),
            None if self.was_accepted => RoundResult::Wait,
            None => RoundResult::AllFailed(self.missing.values().cloned().collect()),
        }
    }

    /// What is missing and why, if a report is due and says something new.
    pub(super) fn report(&mut self, now: Instant) -> Option<Vec<(String, String)>> {
        let missing: Vec<_> = self.missing.iter().map(|(o, c)| (o.clone(), c.clone())).collect();
        if now < self.report_due || missing == self.reported {
            return None;
        }
        self.report_due = now + REPORT_INTERVAL;
        self.reported.clone_from(&missing);
        Some(missing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, learner: bool) -> Member {
        let (name, peer_urls, client_urls) = Default::default();
        Member { id: MemberId(id), name, peer_urls, client_urls, learner }
    }

    fn local(learner: bool) -> Member {
        member(1, learner)
    }

    /// The answer of member `responder`, in a cluster of 2, 3 and this one.
    fn response(responder: u64, confirmed_by: ConfirmedBy) -> ClusterInfo {
        let members = Vec::from([local(false), member(2, false), member(3, false)]);
        let (responder, cluster) = (Some(MemberId(responder)), ClusterId(1));
        ClusterInfo { responder, cluster, members, confirmed_by, known: String::new() }
    }

    fn unconfirmed(responder: u64) -> ClusterInfo {
        response(responder, ConfirmedBy::Responder("request timed out".into()))
    }

    #[test]
    fn learner_joins_once_quorum_confirms() {
        let mut round = JoinRound::default();
        for (peer, responder) in [("a", 2), ("b", 3)] {
            assert!(
                !round.record_match(peer, &local(true), &unconfirmed(responder)),
                "{peer} may lag"
            );
        }
        assert_eq!(round.outcome(), RoundResult::Wait);
        let missing = round.report(Instant::default()).expect("it says for what it waits");
        assert_eq!(missing.len(), 2);
        assert!(missing[0].1.contains("request timed out"), "{missing:?}");
        round.begin_round();
        assert!(round.record_match("b", &local(true), &response(3, ConfirmedBy::Quorum)));
    }

    #[test]
    fn voter_joins_once_all_peers_accept() {
        let mut round = JoinRound::default();
        assert!(!round.record_match("a", &local(false), &response(2, ConfirmedBy::Quorum)));
        round.record_failure("b", "http://b:1/members", "connection refused");
        assert_eq!(round.outcome(), RoundResult::Wait);
        let missing = round.report(Instant::default()).unwrap();
        assert_eq!(missing, [("b".into(), "http://b:1/members: connection refused".into())]);
        round.begin_round();
        assert!(!round.record_match("b", &local(false), &unconfirmed(3)));
        assert!(!round.record_match("b", &local(false), &unconfirmed(3)), "it was heard already");
        assert!(round.record_match("a", &local(false), &unconfirmed(2)));
    }

    #[test]
    fn response_counts_for_responder_not_for_url() {
        let mut round = JoinRound::default();
        assert!(!round.record_match("a", &local(false), &unconfirmed(2)));
        assert!(!round.record_match("b", &local(false), &unconfirmed(2)), "that was a once more");
        assert_eq!(round.outcome(), RoundResult::Wait);
        let missing = round.report(Instant::default()).unwrap();
        let cause = "member 2 answers there and at the URL of a";
        assert_eq!(missing, [("b".into(), cause.into())]);
        let nameless = ClusterInfo { responder: None, ..unconfirmed(3) };
        assert!(!round.record_match("b", &local(false), &nameless));
        assert!(round.record_match("b", &local(false), &unconfirmed(3)));
    }

    #[test]
    fn confirmed_learners_need_not_respond() {
        let with_learner = |confirmed_by| {
            let mut info = response(2, confirmed_by);
            info.members[2].learner = true;
            info
        };
        let ClusterInfo { confirmed_by, .. } = unconfirmed(2);
        assert!(!JoinRound::default().record_match(
            "a",
            &local(false),
            &with_learner(confirmed_by)
        ));
        assert!(JoinRound::default().record_match(
            "a",
            &local(false),
            &with_learner(ConfirmedBy::Quorum)
        ));
    }

    #[test]
    fn empty_member_of_same_cluster_counts_as_accepting() {
        for (cluster, suffices) in [(ClusterId(1), true), (ClusterId(2), false)] {
            let mut round = JoinRound::default();
            round.record_empty("b", MemberId(3), cluster);
            assert_eq!(
                round.record_match("a", &local(false), &unconfirmed(2)),
                suffices,
                "{cluster}"
            );
            assert_eq!(round.outcome(), RoundResult::Wait);
            let missing = round.report(Instant::default()).unwrap();
            assert_eq!(missing, [("b".into(), "member 3 has no cluster yet".into())]);
            round.begin_round();
            assert!(
                !round.record_match("a", &local(false), &unconfirmed(2)),
                "that was a moment ago"
            );
        }
    }

    #[test]
    fn first_response_suffices_in_mixed_cluster() {
        for learner in [false, true] {
            let info = ClusterInfo { responder: None, ..response(2, ConfirmedBy::Mixed) };
            assert!(JoinRound::default().record_match("a", &local(learner), &info));
        }
    }

    #[test]
    fn once_accepted_join_retries_on_failure_but_not_on_mismatch() {
        let mut round = JoinRound::default();
        round.record_failure("a", "url", "connection refused");
        assert_eq!(
            round.outcome(),
            RoundResult::AllFailed(["url: connection refused".into()].into())
        );
        round.begin_round();
        round.record_match("a", &local(true), &unconfirmed(2));
        round.begin_round();
        round.record_failure("a", "url", "connection refused");
        assert_eq!(round.outcome(), RoundResult::Wait);
        round.begin_round();
        let refusal = Refusal::new("not listed");
        round.record_mismatch(refusal.clone());
        assert_eq!(round.outcome(), RoundResult::Refuse(refusal));
    }

    #[test]
    fn reports_are_deduplicated_and_rate_limited() {
        let mut round = JoinRound::default();
        let now = Instant::default();
        round.record_failure("a", "url", "connection refused");
        assert!(round.report(now).is_some());
        assert!(round.report(now + REPORT_INTERVAL).is_none());
        round.record_failure("a", "url", "timed out");
        assert!(round.report(now + Duration::from_secs(1)).is_none());
        assert!(round.report(now + REPORT_INTERVAL).is_some());
    }
}
