//! Evaluates the response of one peer during cluster formation.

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
use crate::peer::members::{
    KNOWN_HEADER, MEMBER_HEADER, STATE_FORMING, STATE_HEADER, find_incarnation,
};
use crate::state::cluster::json;
use crate::state::cluster::list::{describe_members, spelling_mismatch};

impl LocalMember {
    /// Evaluates a response from the URL of the member `expected`, or returns why it is unusable. A
    /// process that runs on another member's data directory does not count as `expected`.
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
                Err(format!("member {other} responds there instead of {expected}"))
            }
            (outcome, _) => Ok(outcome),
        }
    }

    /// Evaluates a response, or returns why it is unusable.
    pub(super) fn evaluate(&self, response: &CallResponse) -> Result<ResponseOutcome, String> {
        if response.status != 200 {
            return Err(format!("unexpected response: {}", response.summary()));
        }
        let header =
            response.header("x-etcd-cluster-id").ok_or("the response has no cluster ID")?;
        let remote = ClusterId(
            u64::from_str_radix(header, 16)
                .map_err(|_| format!("its cluster ID {header:?} is invalid"))?,
        );
        let members = json::decode_members(&response.body).map_err(|error| error.to_string())?;
        // Such a list is no evidence of a removal, nor of anything else.
        if members.is_empty() {
            return Err("it has lost its log, and knows no members".into());
        }
        Ok(if response.header(STATE_HEADER) == Some(STATE_FORMING) {
            ResponseOutcome::State(self.compare_forming(remote, &members))
        } else {
            let decision = self.compare_formed(remote, &members);
            match self.check_incarnation(decision, remote, response) {
                FormDecision::Late => ResponseOutcome::Late(members),
                decision => ResponseOutcome::Final(decision),
            }
        })
    }

    /// Evaluates the response of a peer that has no data either.
    fn compare_forming(&self, remote: ClusterId, members: &[Member]) -> PeerState {
        let local = self.cluster;
        if remote == local {
            return PeerState::Ready;
        }
        if planted!(IgnoreOtherList) {
            return PeerState::Ready;
        }
        let spelling = spelling_mismatch(&self.listed_urls, members);
        PeerState::Differs(format!(
            "its member list or token differs: cluster ID {remote} for {}; here it is {local}{}",
            describe_members(members),
            spelling.map(|hint| format!("; {hint}")).unwrap_or_default()
        ))
    }

    /// Evaluates the response of a running cluster.
    fn compare_formed(&self, remote: ClusterId, members: &[Member]) -> FormDecision {
        if self.may_join
            && let Some(decision) = self.try_join(remote, members)
        {
            return decision;
        }
        let mut same_cluster = remote == self.cluster;
        if planted!(IgnoreOtherList) {
            same_cluster = true;
        }
        let listed = members.iter().find(|member| member.id == self.member.id);
        if same_cluster {
            return match listed {
                Some(listed) => self.unless_started(listed, remote, FormDecision::Late),
                None => FormDecision::Refuse(self.removed_refusal(members)),
            };
        }
        let token = self.srv_token.as_ref();
        match (token.and_then(|token| srv::earlier_list(remote, members, token)), listed) {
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

    /// Returns `decision`, unless the cluster lists this member as started. Its data directory is
    /// empty, so in that case it has lost its data.
    fn unless_started(
        &self,
        listed: &Member,
        cluster: ClusterId,
        decision: FormDecision,
    ) -> FormDecision {
        if listed.client_urls.is_empty() {
            return decision;
        }
        self.refuse_wiped(LogOwner { member: listed.id, cluster }, decision)
    }

    /// Returns `decision`, unless the peer knows this member by another incarnation (data directory
    /// ID). A member may have voted or acknowledged entries before the log recorded its start, so
    /// no other directory may take its place.
    fn check_incarnation(
        &self,
        decision: FormDecision,
        cluster: ClusterId,
        response: &CallResponse,
    ) -> FormDecision {
        let member = match &decision {
            FormDecision::Late | FormDecision::Earlier(_) => self.member.id,
            FormDecision::Join(joined) => joined.owner.member,
            FormDecision::Wait | FormDecision::Form | FormDecision::Refuse(_) => return decision,
        };
        let known =
            response.header(KNOWN_HEADER).and_then(|header| find_incarnation(member, header));
        if known.is_none_or(|known| known == self.incarnation) {
            return decision;
        }
        self.refuse_wiped(LogOwner { member, cluster }, decision)
    }

    /// Overrides `decision` with the refusal for a member that has lost its data.
    fn refuse_wiped(&self, owner: LogOwner, decision: FormDecision) -> FormDecision {
        if planted!(AcceptWiped) {
            return decision;
        }
        let refusal = refusals::already_bootstrapped(owner, &self.member.name, &self.data_dir);
        FormDecision::Refuse(refusal)
    }

    /// Decides to join if this member was added to a running cluster. That cluster then lists this
    /// member's peer URLs, but under an ID that is not derived from the local initial cluster.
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
        Refusal::new(format!("member {} is no longer in cluster {}", self.member.id, self.cluster))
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
        let b = MemberId(0xb);
        let c = MemberId(0xc);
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
            assert_eq!(evaluate(None), Ok(()), "etcd sends no member ID");
            assert_eq!(evaluate(Some(c)), Err("member c responds there instead of b".to_owned()));
        }
    }

    /// The decision of the member `name`, which has `CURRENT_LIST`, about a cluster that was formed
    /// from the list `before`, and in which the member `started` has published its client URLs.
    fn decide(name: &str, from_dns: bool, before: &str, started: &str) -> FormDecision {
        let list = InitialCluster::parse(CURRENT_LIST).unwrap();
        let before = InitialCluster::parse(before).unwrap();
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
            Ok(ResponseOutcome::Final(decision)) => decision,
            _ => panic!("expected a final decision"),
        }
    }

    fn expect_refusal(decision: FormDecision) -> Refusal {
        match decision {
            FormDecision::Refuse(refusal) => refusal,
            decision => panic!("{decision:?}"),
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
        let refusal = expect_refusal(decide("c.x:3", true, EARLIER_LIST, "a.x:1"));
        assert!(refusal.message.starts_with("conflicting cluster ID"), "{refusal:?}");
        assert!(
            refusal.hints.iter().any(|hint| hint.contains("-initial-cluster-state")),
            "{refusal:?}"
        );
    }

    #[test]
    fn static_list_is_never_replaced() {
        let other = expect_refusal(decide("b.x:2", false, EARLIER_LIST, "a.x:1"));
        assert!(other.message.starts_with("conflicting cluster ID"), "{other:?}");
    }

    #[test]
    fn member_known_by_another_incarnation_is_refused() {
        let list = InitialCluster::parse("a=http://a:1,b=http://b:1").unwrap();
        let ours = Incarnation::new(&[1; 32]);
        let other = Incarnation::new(&[2; 32]);
        let local = LocalMember {
            member: Member::listed("a", list.urls("a").unwrap(), "t"),
            cluster: list.cluster_id("t"),
            listed_urls: Vec::new(),
            data_dir: "dir".into(),
            incarnation: ours,
            may_join: false,
            srv_token: None,
        };
        let decide = |known: &[(MemberId, Incarnation)]| {
            let headers = vec![(
                KNOWN_HEADER.into(),
                crate::peer::members::encode_known(known.iter().copied()),
            )];
            let response = CallResponse { status: 200, headers, body: bytes::Bytes::new() };
            local.check_incarnation(FormDecision::Late, local.cluster, &response)
        };
        assert_eq!(decide(&[]), FormDecision::Late);
        assert_eq!(decide(&[(local.member.id, ours)]), FormDecision::Late);
        assert_eq!(decide(&[(MemberId(9), other)]), FormDecision::Late);
        assert!(matches!(decide(&[(local.member.id, other)]), FormDecision::Refuse(_)));
    }
}
