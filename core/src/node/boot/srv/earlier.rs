//! Recognizes clusters that were formed from an earlier list in DNS.
//!
//! A member may confirm its list to another, find a longer one in DNS a moment later, and then find
//! the cluster formed from the first list. It is a member of that cluster, which may not even have
//! a quorum without it. So it accepts the cluster if the cluster's ID proves that it was formed
//! from records, whatever DNS has now.

use alloc::string::String;
use alloc::vec::Vec;

use crate::base::id::ClusterId;
use crate::base::member::Member;
use crate::state::cluster::list::InitialCluster;

/// The list from DNS from which the cluster of these members was formed, if its ID proves that.
pub(in crate::node::boot) fn earlier_list(
    cluster: ClusterId,
    members: &[Member],
    token: &str,
) -> Option<InitialCluster> {
    let pairs: Option<Vec<String>> = members.iter().map(list_entry).collect();
    let list = InitialCluster::parse(&pairs?.join(",")).ok()?;
    (list.cluster_id(token) == cluster).then_some(list)
}

/// The member under its provisional name. One that has started shows its own name instead.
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
        let (cluster, members) = (list.cluster_id("t"), list.members("t"));
        assert_eq!(earlier_list(cluster, &members[1..], "t"), None);
        assert_eq!(earlier_list(cluster, &members, "u"), None);
    }
}
