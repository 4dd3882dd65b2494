//! Recognizes a cluster that was formed from an earlier version of the SRV records.
//!
//! A member may confirm its list to a peer, then see a longer list in DNS, and then find the
//! cluster formed from the first list. The member belongs to that cluster, which may have no quorum
//! without it. So the member accepts any cluster whose ID proves that it was formed from records.

use alloc::string::String;
use alloc::vec::Vec;

use crate::base::id::ClusterId;
use crate::base::member::Member;
use crate::state::cluster::list::InitialCluster;

/// Reconstructs the SRV list of `members`, if the cluster ID proves that it was formed from one.
pub(crate) fn earlier_list(
    cluster: ClusterId,
    members: &[Member],
    token: &str,
) -> Option<InitialCluster> {
    let pairs: Option<Vec<String>> = members.iter().map(list_entry).collect();
    let list = InitialCluster::parse(&pairs?.join(",")).ok()?;
    (list.cluster_id(token) == cluster).then_some(list)
}

/// The list entry with the member's provisional name, which a started member no longer reports.
fn list_entry(member: &Member) -> Option<String> {
    let [url] = &member.peer_urls[..] else { return None };
    let (_, authority) = url.as_str().split_once("://")?;
    Some([authority, url.as_str()].join("="))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &str = "a.x:1=http://a.x:1,b.x:2=http://b.x:2";

    #[test]
    fn earlier_list_ignores_published_names() {
        let list = InitialCluster::parse(LIST).unwrap();
        let cluster = list.cluster_id("t");
        let mut members = list.members("t");
        members[0].name = "infra0".into();
        let earlier = earlier_list(cluster, &members, "t").expect("the ID is that of the list");
        assert_eq!(earlier, list);
        assert_eq!(earlier.bootstrap_entries("t"), list.bootstrap_entries("t"));
    }

    #[test]
    fn earlier_list_needs_same_members_and_token() {
        let list = InitialCluster::parse(LIST).unwrap();
        let cluster = list.cluster_id("t");
        let members = list.members("t");
        assert_eq!(earlier_list(cluster, &members[1..], "t"), None);
        assert_eq!(earlier_list(cluster, &members, "u"), None);
    }
}
