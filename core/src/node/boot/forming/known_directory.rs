//! Refuses a place in a cluster that belongs to another data directory.
//!
//! A member may have taken part before the log recorded its start. Members that met it then know
//! its incarnation, and name it in their answers. Another directory must not take its place.

use super::{FormDecision, LocalMember};
use crate::base::http::CallResponse;
use crate::base::id::{ClusterId, LogOwner};
use crate::node::boot::refusals;
use crate::peer::members::{KNOWN_HEADER, find_incarnation};

impl LocalMember {
    /// Refuses if the answer knows this member by another data directory; else returns `verdict`.
    pub(super) fn check_incarnation(
        &self,
        verdict: FormDecision,
        cluster: ClusterId,
        response: &CallResponse,
    ) -> FormDecision {
        let member = match &verdict {
            FormDecision::Late | FormDecision::Earlier(_) => self.member.id,
            FormDecision::Join(joined) => joined.owner.member,
            FormDecision::Wait | FormDecision::Form | FormDecision::Refuse(_) => return verdict,
        };
        let known =
            response.header(KNOWN_HEADER).and_then(|header| find_incarnation(member, header));
        if known.is_none_or(|known| known == self.incarnation) || planted!(AcceptWiped) {
            return verdict;
        }
        let owner = LogOwner { member, cluster };
        FormDecision::Refuse(refusals::already_bootstrapped(
            owner,
            &self.member.name,
            &self.data_dir,
        ))
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;
    use alloc::vec::Vec;

    use super::*;
    use crate::base::id::MemberId;
    use crate::base::member::Member;
    use crate::state::cluster::identity::Incarnation;
    use crate::state::cluster::list::InitialCluster;

    #[test]
    fn member_known_by_another_incarnation_is_refused() {
        let list = InitialCluster::parse("a=http://a:1,b=http://b:1").unwrap();
        let (ours, other) = (Incarnation::new(&[1; 32]), Incarnation::new(&[2; 32]));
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
