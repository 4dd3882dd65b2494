//! Collects the peers' responses to a joining member, and decides whether they suffice.
//!
//! A lagging peer may list this member as never started, although it has since taken part and lost
//! its data. So one accepting response is not enough:
//! * A learner needs a response that a quorum has confirmed. A learner is promoted only after the
//!   log records its start. If no quorum has seen that start, the learner has never been a voter.
//! * A member added as a voter may have counted towards a quorum before the log recorded its start,
//!   and there may be no quorum without it. But every peer that counted it had first recorded its
//!   incarnation (data directory ID). So all peers must accept it. A response counts for the
//!   responder, not for the member listed at that URL. A peer without data has counted no member,
//!   so it accepts by waiting for the same cluster. Learners need not respond if a quorum has
//!   confirmed that they are learners: a learner with a wrong URL might never respond.
//! * A cluster with etcd members confirms no response, so as in etcd the first one is trusted.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::error::Refusal;
use crate::base::id::{ClusterId, MemberId};
use crate::base::member::Member;
use crate::base::time::{Duration, Instant};
use crate::node::boot::members_response::{ClusterInfo, ConfirmedBy};

/// The minimum time between two reports of missing responses.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// The responses of one round, in which all peers are queried.
#[derive(Debug, Default)]
pub(super) struct JoinRound {
    /// The peers that accept this member, each with the name under which it was queried.
    accepted_by: BTreeMap<MemberId, String>,
    /// The members without data, each with the cluster that it waits for.
    empty: BTreeMap<MemberId, ClusterId>,
    /// Whether a response of this round accepts this member.
    accepted: bool,
    /// Whether a response of an earlier round did.
    was_accepted: bool,
    /// For each peer, why its response is missing or unconfirmed.
    missing: BTreeMap<String, String>,
    /// The mismatch between the flags and one of the responses.
    mismatch: Option<Refusal>,
    report_due: Instant,
    reported: Vec<(String, String)>,
}

/// The next step after all peers have responded.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RoundResult {
    Wait,
    Refuse(Refusal),
    /// No peer gave a usable response, for these reasons.
    AllFailed(Vec<String>),
}

impl JoinRound {
    pub(super) fn begin_round(&mut self) {
        self.accepted_by.clear();
        self.empty.clear();
        self.was_accepted |= core::mem::take(&mut self.accepted);
        self.missing.clear();
        self.mismatch = None;
    }

    /// Records that a peer gave no usable response.
    pub(super) fn record_failure(&mut self, peer: &str, url: &str, cause: &str) {
        self.missing.insert(peer.into(), format!("{url}: {cause}"));
    }

    /// Records that a peer has no data, and is also waiting for its cluster.
    pub(super) fn record_empty(&mut self, peer: &str, member: MemberId, cluster: ClusterId) {
        self.empty.insert(member, cluster);
        if planted!(AwaitEmptyPeers) {
            self.empty.clear();
        }
        self.missing.insert(peer.into(), format!("member {member} has no cluster yet"));
    }

    /// Records that a response contradicts the flags of this member.
    pub(super) fn record_mismatch(&mut self, refusal: Refusal) {
        self.mismatch = Some(refusal);
    }

    /// Records that the response from the URL of `peer` accepts this member, and lists it as
    /// `local`. Returns true once the responses suffice.
    pub(super) fn record_match(&mut self, peer: &str, local: &Member, info: &ClusterInfo) -> bool {
        self.accepted = true;
        match &info.confirmed_by {
            ConfirmedBy::Mixed => true,
            ConfirmedBy::Quorum if local.learner => true,
            ConfirmedBy::Responder(cause) if local.learner => {
                if planted!(JoinUnconfirmed) {
                    return true;
                }
                self.missing
                    .insert(peer.into(), format!("no quorum has confirmed the response: {cause}"));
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

    /// Counts a response for the responding member, whichever URL it came from.
    fn record_responder(&mut self, peer: &str, responder: Option<MemberId>) -> Result<(), String> {
        let responder = responder.ok_or("the response has no member ID")?;
        let first_peer = self.accepted_by.entry(responder).or_insert_with(|| peer.into());
        if first_peer == peer {
            return Ok(());
        }
        Err(format!("member {responder} responds there and at the URL of {first_peer}"))
    }

    /// Ends a round whose responses did not suffice.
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

    /// The missing peers and the causes, if a report is due and has changed.
    pub(super) fn report(&mut self, now: Instant) -> Option<Vec<(String, String)>> {
        let missing = Vec::from_iter(self.missing.clone());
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

    /// The response of `responder`, in a cluster of members 1 (local), 2 and 3.
    fn response(responder: u64, confirmed_by: ConfirmedBy) -> ClusterInfo {
        let members = Vec::from([local(false), member(2, false), member(3, false)]);
        let responder = Some(MemberId(responder));
        let cluster = ClusterId(1);
        ClusterInfo {
            responder,
            cluster,
            nonce: None,
            members,
            confirmed_by,
            can_vote: true,
            revision: None,
            incarnations_header: String::new(),
        }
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
        let missing = round.report(Instant::default()).expect("a report is due");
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
        assert!(!round.record_match("b", &local(false), &unconfirmed(3)), "b counts only once");
        assert!(round.record_match("a", &local(false), &unconfirmed(2)));
    }

    #[test]
    fn response_counts_for_responder_not_for_url() {
        let mut round = JoinRound::default();
        assert!(!round.record_match("a", &local(false), &unconfirmed(2)));
        assert!(!round.record_match("b", &local(false), &unconfirmed(2)), "a responded again");
        assert_eq!(round.outcome(), RoundResult::Wait);
        let missing = round.report(Instant::default()).unwrap();
        let cause = "member 2 responds there and at the URL of a";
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
                "the previous round does not count"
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
