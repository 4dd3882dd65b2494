//! Judges the answers of other members before this one forms a cluster.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::{FormDecision, LocalMember, PeerState, ResponseOutcome};
use crate::base::error::Refusal;
use crate::base::http::CallResponse;
use crate::base::id::{ClusterId, LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::url::Url;
use crate::node::boot::join::JoinInfo;
use crate::node::boot::{refusals, srv};
use crate::peer::members::{MEMBER_HEADER, STATE_FORMING, STATE_HEADER};
use crate::state::cluster::json;
use crate::state::cluster::list::{describe_members, spelling_mismatch};

impl LocalMember {
    /// Judges an answer from the URL where `expected` is listed, or returns why it is of no use. A
    /// process with the data directory of another member speaks for that one, not for the listed
    /// one.
    pub(super) fn evaluate_from(
        &self,
        expected: MemberId,
        response: &CallResponse,
    ) -> Result<ResponseOutcome, String> {
        let outcome = self.evaluate(response)?;
        let responder = response.header(MEMBER_HEADER).and_then(MemberId::parse_hex);
        match (outcome, responder) {
            (ResponseOutcome::State(PeerState::Ready) | ResponseOutcome::Late(_), Some(other))
                if other != expected =>
            {
                Err(format!("member {other} answers there instead of {expected}"))
            }
            (outcome, _) => Ok(outcome),
        }
    }

    /// Judges an answer, or returns why it is of no use.
    pub(super) fn evaluate(&self, response: &CallResponse) -> Result<ResponseOutcome, String> {
        if response.status != 200 {
            return Err(format!("it answered with {}", response.outline()));
        }
        let header = response.header("x-etcd-cluster-id").ok_or("its answer has no cluster ID")?;
        let remote = ClusterId(
            u64::from_str_radix(header, 16)
                .map_err(|_| format!("its cluster ID {header:?} is invalid"))?,
        );
        let members = json::decode_members(&response.body).map_err(|error| error.to_string())?;
        Ok(if response.header(STATE_HEADER) == Some(STATE_FORMING) {
            ResponseOutcome::State(self.compare_forming(remote, &members))
        } else {
            let verdict = self.compare_formed(remote, &members);
            match self.check_incarnation(verdict, remote, response) {
                FormDecision::Late => ResponseOutcome::Late(members),
                verdict => ResponseOutcome::Final(verdict),
            }
        })
    }

    /// Judges the answer of another empty member.
    fn compare_forming(&self, remote: ClusterId, members: &[Member]) -> PeerState {
        let local = self.cluster;
        if remote == local || planted!(IgnoreOtherList) {
            return PeerState::Ready;
        }
        let spelling = spelling_mismatch(&self.listed_urls, members);
        PeerState::Differs(format!(
            "its member list or token differs: cluster ID {remote} for {}; here it is {local}{}",
            describe_members(members),
            spelling.map(|hint| format!("; {hint}")).unwrap_or_default()
        ))
    }

    /// Judges the answer of a running cluster.
    fn compare_formed(&self, remote: ClusterId, members: &[Member]) -> FormDecision {
        if self.may_join
            && let Some(verdict) = self.try_join(remote, members)
        {
            return verdict;
        }
        if remote == self.cluster || planted!(IgnoreOtherList) {
            return match members.iter().find(|member| member.id == self.member.id) {
                Some(listed) => self.unless_started(listed, remote, FormDecision::Late),
                None => FormDecision::Refuse(self.removed_refusal(members)),
            };
        }
        let Some(token) = &self.srv_token else {
            return FormDecision::Refuse(self.conflict_refusal(remote, members));
        };
        let earlier = srv::earlier_list(remote, members, token);
        match (earlier, members.iter().find(|member| member.id == self.member.id)) {
            (Some(list), Some(listed)) => {
                self.unless_started(listed, remote, FormDecision::Earlier(list))
            }
            (Some(_), None) => {
                let refusal = self.conflict_refusal(remote, members);
                FormDecision::Refuse(refusal.hint(format!(
                    "the cluster was formed before DNS had a record for {}: add this member to the \
                     cluster, then start it with -initial-cluster-state existing",
                    self.member.name
                )))
            }
            (None, _) => FormDecision::Refuse(self.conflict_refusal(remote, members)),
        }
    }

    /// Returns `verdict`, unless the cluster lists this member as started. Then its data is lost,
    /// because its directory is empty.
    fn unless_started(
        &self,
        listed: &Member,
        cluster: ClusterId,
        verdict: FormDecision,
    ) -> FormDecision {
        if listed.client_urls.is_empty() || planted!(AcceptWiped) {
            return verdict;
        }
        let owner = LogOwner { member: listed.id, cluster };
        FormDecision::Refuse(refusals::already_bootstrapped(
            owner,
            &self.member.name,
            &self.data_dir,
        ))
    }

    /// The verdict if this member was added to a running cluster. The cluster then has its peer
    /// URLs, but under an ID that does not come from this member's list.
    fn try_join(&self, remote: ClusterId, members: &[Member]) -> Option<FormDecision> {
        if remote == self.cluster && members.iter().any(|member| member.id == self.member.id) {
            return None;
        }
        let canonical = |urls: &[Url]| urls.iter().map(Url::canonical).collect::<BTreeSet<_>>();
        let local_urls = canonical(&self.member.peer_urls);
        let found = members.iter().find(|member| canonical(&member.peer_urls) == local_urls)?;
        let owner = LogOwner { member: found.id, cluster: remote };
        let joined = JoinInfo { owner, members: members.to_vec(), known: Vec::new() };
        Some(self.unless_started(found, remote, FormDecision::Join(joined)))
    }

    fn conflict_refusal(&self, remote: ClusterId, members: &[Member]) -> Refusal {
        let local = self.cluster;
        let refusal = Refusal::new(format!(
            "conflicting cluster ID to the target cluster ({remote} != {local}). Exiting."
        ));
        let spelling = spelling_mismatch(&self.listed_urls, members);
        let refusal = spelling.into_iter().fold(refusal, Refusal::hint);
        refusal
            .hint(format!("the target cluster consists of {}", describe_members(members)))
            .hint(format!("the flags of this member give the cluster ID {local}"))
            .hint(
                "compare -initial-cluster and -initial-cluster-token with those of the running \
                 members; with correct flags, this member can still start on its data directory",
            )
    }

    fn removed_refusal(&self, members: &[Member]) -> Refusal {
        let Self { member: own, cluster, .. } = self;
        Refusal::new(format!("member {} is no longer in cluster {cluster}", own.id))
            .hint(format!("the cluster consists of {}", describe_members(members)))
            .hint("member IDs are never reused: add a new member, and start it with the new list")
    }
}

#[cfg(test)]
mod tests {
    use alloc::borrow::ToOwned as _;
    use alloc::vec;

    use bytes::Bytes;

    use super::*;
    use crate::peer::members::STATE_FORMED;
    use crate::state::cluster::identity::Incarnation;
    use crate::state::cluster::list::InitialCluster;

    const CURRENT_LIST: &str = "a.x:1=http://a.x:1,b.x:2=http://b.x:2,c.x:3=http://c.x:3";
    const EARLIER_LIST: &str = "a.x:1=http://a.x:1,b.x:2=http://b.x:2";

    #[test]
    fn response_from_wrong_member_does_not_count() {
        let list = InitialCluster::parse(CURRENT_LIST).unwrap();
        let local = LocalMember {
            member: Member::listed("a.x:1", list.urls("a.x:1").unwrap(), "t"),
            cluster: list.cluster_id("t"),
            listed_urls: Vec::new(),
            data_dir: "dir".to_owned(),
            incarnation: Incarnation::new(&[1; 32]),
            may_join: false,
            srv_token: None,
        };
        let (b, c) = (MemberId(0xb), MemberId(0xc));
        for state in [STATE_FORMING, STATE_FORMED] {
            let evaluate = |member: Option<MemberId>| {
                let header = |name: &str, value: String| (name.to_owned(), value);
                let mut headers = vec![
                    header("x-etcd-cluster-id", local.cluster.to_string()),
                    header(STATE_HEADER, state.to_owned()),
                ];
                headers.extend(member.map(|id| header(MEMBER_HEADER, id.to_string())));
                let body = Bytes::from(json::encode_members(&list.members("t")));
                local.evaluate_from(b, &CallResponse { status: 200, headers, body }).map(drop)
            };
            assert_eq!(evaluate(Some(b)), Ok(()));
            assert_eq!(evaluate(None), Ok(()), "etcd does not say who it is");
            assert_eq!(evaluate(Some(c)), Err("member c answers there instead of b".to_owned()));
        }
    }

    /// The verdict of `name`, which has the present list from DNS, on a cluster that was formed
    /// from `before` and in which `started` has published itself.
    fn decide(name: &str, from_dns: bool, before: &str, started: &str) -> FormDecision {
        let (list, before) = (InitialCluster::parse(CURRENT_LIST), InitialCluster::parse(before));
        let (list, before) = (list.unwrap(), before.unwrap());
        let mut members = before.members("t");
        for member in members.iter_mut().filter(|member| member.name == started) {
            member.name = "infra0".to_owned();
            member.client_urls = vec!["http://a.x:2379".to_owned()];
        }
        let local = LocalMember {
            member: Member::listed(name, list.urls(name).unwrap(), "t"),
            cluster: list.cluster_id("t"),
            listed_urls: Vec::new(),
            data_dir: "dir".to_owned(),
            incarnation: Incarnation::new(&[1; 32]),
            may_join: false,
            srv_token: from_dns.then(|| "t".to_owned()),
        };
        let header = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let headers = vec![
            header("x-etcd-cluster-id", &before.cluster_id("t").to_string()),
            header(STATE_HEADER, STATE_FORMED),
        ];
        let body = Bytes::from(json::encode_members(&members));
        match local.evaluate(&CallResponse { status: 200, headers, body }) {
            Ok(ResponseOutcome::Final(verdict)) => verdict,
            _ => panic!("a cluster that runs is final"),
        }
    }

    fn expect_refusal(verdict: FormDecision) -> Refusal {
        match verdict {
            FormDecision::Refuse(refusal) => refusal,
            verdict => panic!("{verdict:?}"),
        }
    }

    #[test]
    fn cluster_formed_from_earlier_dns_list_is_accepted() {
        let before = InitialCluster::parse(EARLIER_LIST).unwrap();
        assert_eq!(decide("b.x:2", true, EARLIER_LIST, "a.x:1"), FormDecision::Earlier(before));
        let wiped = expect_refusal(decide("b.x:2", true, EARLIER_LIST, "b.x:2"));
        assert!(wiped.message.contains("has already been bootstrapped"), "{wiped:?}");
    }

    #[test]
    fn member_missing_from_earlier_list_gets_join_hint() {
        let unless_started = expect_refusal(decide("c.x:3", true, EARLIER_LIST, "a.x:1"));
        assert!(unless_started.message.starts_with("conflicting cluster ID"), "{unless_started:?}");
        assert!(
            unless_started.hints.iter().any(|hint| hint.contains("-initial-cluster-state")),
            "{unless_started:?}"
        );
    }

    #[test]
    fn static_list_is_never_replaced() {
        let other = expect_refusal(decide("b.x:2", false, EARLIER_LIST, "a.x:1"));
        assert!(other.message.starts_with("conflicting cluster ID"), "{other:?}");
    }
}
