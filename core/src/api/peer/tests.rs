use alloc::string::ToString as _;
use alloc::vec;

use super::{handle, quorum_check_reply, requests_quorum_check};
use crate::api::v2::fixture::{head, header, text, view, with_cluster};
use crate::base::http::{Method, Reply};
use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::base::time::WallTime;
use crate::base::url::Url;
use crate::interface::{MembershipConfirmation, RequestFailure, Response, View};
use crate::peer::members::CONFIRM_QUERY;
use crate::state::cluster::boots::BootHistory;
use crate::state::cluster::identity::{Incarnation, Introduction};

fn send(method: Method, path: &str, view: &View) -> Option<Reply> {
    handle(&head(method, path), view, WallTime::from_unix_nanos(1_700_000_000_120_000_000))
}

#[test]
fn booting_member_tells_etcd_no_version() {
    let mut from_etcd = head(Method::Get, "/version");
    from_etcd.headers.push(("user-agent".into(), "Go-http-client/1.1".into()));
    let status =
        |view: &View| handle(&from_etcd, view, WallTime::from_unix_nanos(0)).unwrap().status;
    assert_eq!(status(&View::new([])), 503);
    let said = Introduction { boots: Some(BootHistory::first(&[1; 32])), ..Default::default() };
    assert_eq!(status(&View { said, ..view() }), 200);
}

#[test]
fn members_have_decimal_ids() {
    let view = with_cluster(&view(), |cluster| {
        let id = MemberId(u64::MAX);
        let peer_urls = vec![Url::parse("http://10.0.0.2:2380").unwrap()];
        let member = Member { id, name: "".into(), peer_urls, client_urls: vec![], learner: true };
        cluster.members.insert(id, member);
    });
    let reply = send(Method::Get, "/members", &view).unwrap();
    let body = concat!(
        r#"[{"id":9372538179322589801,"peerURLs":["http://127.0.0.1:2380"],"name":"n1","#,
        r#""clientURLs":["http://127.0.0.1:2379"]},"#,
        r#"{"id":18446744073709551615,"peerURLs":["http://10.0.0.2:2380"],"isLearner":true}]"#,
        "\n"
    );
    assert_eq!((reply.status, text(&reply)), (200, body));
    assert_eq!(header(&reply, "Content-Type"), Some("application/json"));
    assert_eq!(header(&reply, "X-Etcd-Cluster-ID"), Some("ef37ad9dc622a7c4"));
    assert_eq!(header(&reply, "X-Quorate-State"), Some("formed"));
    assert_eq!(header(&reply, "X-Quorate-Incarnation"), None);
}

#[test]
fn forming_member_reports_state_and_incarnation() {
    let incarnation = Incarnation::new(&[1; 32]);
    let intro = Introduction { incarnation: Some(incarnation), ..Introduction::default() };
    let view = View { formed: false, said: intro, ..view() };
    let reply = send(Method::Get, "/members", &view).unwrap();
    assert_eq!(header(&reply, "X-Quorate-State"), Some("forming"));
    assert_eq!(header(&reply, "X-Quorate-Incarnation"), Some(&*incarnation.to_string()));
}

#[test]
fn member_list_reports_quorum_check_if_the_query_asks_for_it() {
    let mut request = head(Method::Get, "/members");
    assert!(!requests_quorum_check(&request, &view()));
    request.query = CONFIRM_QUERY.to_string();
    assert!(requests_quorum_check(&request, &view()));
    assert!(!requests_quorum_check(&request, &View { formed: false, ..view() }));
    let plain = send(Method::Get, "/members", &view()).unwrap();
    for (response, status) in [
        (Response::Confirmed(MembershipConfirmation::Quorum), "quorum"),
        (Response::Confirmed(MembershipConfirmation::Mixed), "mixed"),
        (Response::Failed(RequestFailure::TimedOut), "etcdserver: request timed out"),
    ] {
        let mut reply = quorum_check_reply(&view(), &response);
        assert_eq!(reply.headers.pop(), Some(("X-Quorate-Confirmed", status.to_string())));
        assert_eq!(reply, plain, "nothing else differs");
    }
}

#[test]
fn member_list_is_unavailable_before_boot_decision() {
    let view = View { member: None, cluster_id: None, formed: false, ..view() };
    assert_eq!(send(Method::Get, "/members", &view).unwrap().status, 503);
    assert_eq!(send(Method::Get, "/version", &view).unwrap().status, 200);
}

#[test]
fn probing_returns_the_time() {
    for method in [Method::Get, Method::Post, Method::Other] {
        let reply = send(method, "/raft/probing", &view()).unwrap();
        assert_eq!(text(&reply), "{\"OK\":true,\"Now\":\"2023-11-14T22:13:20.12Z\"}\n");
        assert_eq!(header(&reply, "Content-Type"), Some("text/plain; charset=utf-8"));
    }
}

#[test]
fn other_paths_and_methods_are_not_served() {
    for path in ["/raft", "/members/", "/members/promote/1", "/v2/keys", "/"] {
        assert_eq!(send(Method::Get, path, &view()), None);
    }
    for path in ["/members", "/version"] {
        let reply = send(Method::Post, path, &view()).unwrap();
        assert_eq!((reply.status, header(&reply, "Allow")), (405, Some("GET")));
    }
}
