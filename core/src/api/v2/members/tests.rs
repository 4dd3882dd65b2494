use alloc::string::ToString as _;
use alloc::vec;

use super::{leader, list, machines, unknown, without_id};
use crate::api::v2::fixture::{CLUSTER, header, text, view, with_cluster};
use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::base::url::Url;
use crate::interface::View;

const N1: &str = concat!(
    r#"{"id":"8211f1d0f64f3269","name":"n1","peerURLs":["http://127.0.0.1:2380"],"#,
    r#""clientURLs":["http://127.0.0.1:2379"]}"#
);

/// Two members, the second of which has not started.
fn two_members() -> View {
    with_cluster(&view(), |cluster| {
        let id = MemberId(0x11);
        let urls = ["http://10.0.0.2:2380", "http://10.0.0.3:2380"];
        let peer_urls = urls.iter().map(|url| Url::parse(url).unwrap()).collect();
        let member = Member { id, name: "".into(), peer_urls, client_urls: vec![], learner: true };
        cluster.members.insert(id, member);
    })
}

#[test]
fn members_are_listed_by_id() {
    let reply = list(&two_members());
    let second = concat!(
        r#"{"id":"11","name":"","#,
        r#""peerURLs":["http://10.0.0.2:2380","http://10.0.0.3:2380"],"clientURLs":[]}"#
    );
    assert_eq!(text(&reply), ["{\"members\":[", second, ",", N1, "]}\n"].concat());
    assert_eq!(reply.status, 200);
    assert_eq!(header(&reply, "Content-Type"), Some("application/json"));
    assert_eq!(header(&reply, "X-Etcd-Cluster-ID"), Some(&*CLUSTER.to_string()));
}

#[test]
fn leader_is_returned_only_if_it_is_a_known_member() {
    assert_eq!(text(&leader(&two_members())), [N1, "\n"].concat());
    for absent in [None, Some(MemberId(9))] {
        let reply = leader(&View { leader: absent, ..view() });
        assert_eq!((reply.status, text(&reply)), (503, "{\"message\":\"During election\"}"));
        assert!(header(&reply, "X-Etcd-Cluster-ID").is_some());
    }
}

#[test]
fn single_members_are_not_found() {
    let reply = unknown(&view());
    assert_eq!((reply.status, text(&reply)), (404, "{\"message\":\"Not found\"}"));
    let reply = without_id(&view());
    assert_eq!((reply.status, header(&reply, "Allow")), (405, None));
    assert!(header(&reply, "X-Etcd-Cluster-ID").is_some());
}

#[test]
fn machines_lists_sorted_client_urls() {
    let view = with_cluster(&two_members(), |cluster| {
        let first = cluster.members.get_mut(&MemberId(0x11)).unwrap();
        first.client_urls = vec!["http://b".to_string(), "http://1".to_string()];
    });
    let reply = machines(&view);
    assert_eq!(text(&reply), "http://1, http://127.0.0.1:2379, http://b");
    assert_eq!(header(&reply, "Content-Type"), Some("text/plain; charset=utf-8"));
}

#[test]
fn member_list_is_unavailable_before_boot_decision() {
    let view = View::new([]);
    assert_eq!(list(&view).status, 503);
}
