use std::string::ToString;
use std::vec;

use super::*;
use crate::base::member::Member;
use crate::state::cluster::boots::PeerHistory;
use crate::state::cluster::identity::Incarnation;
use crate::state::entry::error::WireError;

const LOCAL: MemberId = MemberId(0xa);
const PEER: MemberId = MemberId(0xb);
const REMOVED: MemberId = MemberId(0xc);
static NO_PEERS: BTreeMap<MemberId, KnownPeer> = BTreeMap::new();

fn cluster() -> Cluster {
    let member = |id| Member {
        id,
        name: String::new(),
        peer_urls: vec![Url::parse("http://h:1").unwrap(), Url::parse("http://h:2").unwrap()],
        client_urls: vec![],
        learner: false,
    };
    let mut cluster = Cluster::default();
    cluster.members.insert(LOCAL, member(LOCAL));
    cluster.members.insert(PEER, member(PEER));
    cluster.removed.insert(REMOVED);
    cluster
}

fn local(cluster: &Cluster) -> LocalMember<'_> {
    let personality = VersionProfile::V3_4;
    let cluster_id = ClusterId(0xfeed);
    let said = Introduction::default();
    LocalMember { member: LOCAL, cluster_id, personality, cluster, said, peers: &NO_PEERS }
}

/// A head of `method` and `path` with the headers of a valid peer. `changes` replaces some of them;
/// an absent value removes the header.
fn head(method: Method, path: &str, changes: &[(&str, Option<&str>)]) -> RequestHead {
    let own = cluster();
    let peer = LocalMember { member: PEER, ..local(&own) };
    let mut headers: Vec<(String, String)> = peer
        .stream_headers(LOCAL)
        .into_iter()
        .map(|(name, value)| (name.to_ascii_lowercase(), value))
        .collect();
    for (name, value) in changes {
        headers.retain(|(other, _)| other != &name.to_ascii_lowercase());
        if let Some(value) = value {
            headers.push((name.to_ascii_lowercase(), value.to_string()));
        }
    }
    RequestHead { method, path: path.to_string(), query: String::new(), headers }
}

fn status_and_body(reply: &Reply) -> (u16, &str) {
    (reply.status, core::str::from_utf8(&reply.body).unwrap())
}

fn reply_header<'a>(reply: &'a Reply, name: &str) -> Option<&'a str> {
    reply.headers.iter().find(|(other, _)| *other == name).map(|(_, value)| value.as_str())
}

#[test]
fn request_headers_identify_the_sender() {
    let cluster = cluster();
    let text = |headers: Vec<(String, String)>| {
        let lines: Vec<String> =
            headers.iter().map(|(name, value)| format!("{name}: {value}")).collect();
        lines.join("\n")
    };
    let common = "X-Server-From: a\nX-Server-Version: 3.4.45\nX-Min-Cluster-Version: 3.0.0\n\
                  X-Etcd-Cluster-ID: feed\n";
    let urls = "\nX-PeerURLs: http://h:1,http://h:2";
    let local = local(&cluster);
    assert_eq!(text(local.stream_headers(PEER)), format!("{common}X-Raft-To: b{urls}"));
    assert_eq!(
        text(local.pipeline_headers(PEER)),
        format!("{common}Content-Type: application/protobuf{urls}")
    );
    assert_eq!(
        text(local.snapshot_headers(PEER)),
        format!("{common}Content-Type: application/octet-stream{urls}")
    );
}

#[test]
fn header_checks_report_the_first_error() {
    let cluster = cluster();
    let local = local(&cluster);
    let bad_cluster = (CLUSTER_ID, Some("feee"));
    let version = "incompatible version\n";
    let cluster_id = "cluster ID mismatch\n";
    let table = [
        (vec![(SERVER_VERSION, None), bad_cluster], version),
        (vec![(MIN_CLUSTER_VERSION, Some("3.5.0"))], version),
        (vec![(SERVER_VERSION, Some("2.3.8"))], version),
        (vec![(SERVER_VERSION, Some("x"))], version),
        (vec![bad_cluster], cluster_id),
        (vec![(CLUSTER_ID, None)], cluster_id),
    ];
    for (changes, body) in &table {
        let post = head(Method::Post, PIPELINE_PATH, changes);
        let reply = local.check_pipeline(&post).unwrap_err();
        assert_eq!(status_and_body(&reply), (412, *body));
        assert_eq!(reply_header(&reply, CLUSTER_ID), Some("feed"));
        let reply = local.check_snapshot(&post).unwrap_err();
        assert_eq!(status_and_body(&reply), (412, *body));
        let path = StreamKind::MsgApp.path(REMOVED);
        let reply = local.check_stream(&head(Method::Get, &path, changes)).unwrap_err();
        assert_eq!(status_and_body(&reply), (412, *body));
    }
    let get = head(Method::Get, PIPELINE_PATH, &[bad_cluster]);
    let reply = local.check_pipeline(&get).unwrap_err();
    assert_eq!(status_and_body(&reply), (405, "Method Not Allowed\n"));
    assert_eq!(reply_header(&reply, "Allow"), Some("POST"));
    local.check_pipeline(&head(Method::Post, PIPELINE_PATH, &[])).unwrap();
    let older = [(SERVER_VERSION, Some("3.0.0"))];
    local.check_pipeline(&head(Method::Post, PIPELINE_PATH, &older)).unwrap();
}

#[test]
fn etcd_without_the_v2_api_is_rejected_and_identified() {
    let cluster = cluster();
    let local = local(&cluster);
    let path = StreamKind::MsgApp.path(PEER);
    let with_version = |version| head(Method::Get, &path, &[(SERVER_VERSION, Some(version))]);
    let reply = local.check_stream(&with_version("3.6.1")).unwrap_err();
    assert_eq!(status_and_body(&reply), (412, "incompatible version\n"));
    let (from, intro) =
        local.unsupported_sender(&with_version("3.6.1")).expect("the sender is identified");
    assert_eq!((from, intro.server), (PEER, Version::parse("3.6.1")));
    local.check_stream(&with_version("3.5.9")).unwrap();
    assert_eq!(local.unsupported_sender(&with_version("3.5.9")), None);
    let too_old = with_version("2.0.0");
    assert_eq!(local.unsupported_sender(&too_old), None, "etcd 2.0 is too old, but has the v2 API");
}

#[test]
fn unlisted_sender_of_the_same_cluster_is_detected() {
    let cluster = cluster();
    let local = local(&cluster);
    let from = |from, cluster| {
        local.unlisted_sender(&head(Method::Post, PIPELINE_PATH, &[(SERVER_FROM, from), cluster]))
    };
    let [same, other] = ["feed", "feee"].map(|id| (CLUSTER_ID, Some(id)));
    assert_eq!(from(Some("d"), same), Some(MemberId(0xd)));
    assert_eq!(from(Some("d"), other), None);
    assert_eq!(from(Some("b"), same), None, "b is a member");
    assert_eq!(from(Some("c"), same), None, "c is a removed member");
    assert_eq!(from(None, same), None);
}

#[test]
fn streams_are_opened_to_members_only() {
    let cluster = cluster();
    let local = local(&cluster);
    let wrong_to: &[(&str, Option<&str>)] = &[(RAFT_TO, Some("b"))];
    let no_to: &[(&str, Option<&str>)] = &[(RAFT_TO, None)];
    let from_d: &[(&str, Option<&str>)] = &[(SERVER_FROM, Some("d"))];
    let from_a: &[(&str, Option<&str>)] = &[(SERVER_FROM, Some("a"))];
    let table = [
        ("/raft/stream/other/b", wrong_to, 404, "invalid path\n"),
        ("/raft/stream/msgapp", wrong_to, 404, "invalid path\n"),
        ("/raft/stream/msgapp/x", wrong_to, 404, "invalid from\n"),
        ("/raft/stream/msgapp/b/b", wrong_to, 404, "invalid from\n"),
        ("/raft/stream/msgapp/c", wrong_to, 410, "removed member\n"),
        ("/raft/stream/message/d", from_d, 404, "error sender not found\n"),
        ("/raft/stream/message/a", from_a, 404, "error sender not found\n"),
        ("/raft/stream/message/b", from_d, 412, "from field mismatch\n"),
        ("/raft/stream/message/b", wrong_to, 412, "to field mismatch\n"),
        ("/raft/stream/message/b", no_to, 412, "to field mismatch\n"),
    ];
    for (path, changes, status, body) in table {
        let reply = local.check_stream(&head(Method::Get, path, changes)).unwrap_err();
        assert_eq!(status_and_body(&reply), (status, body), "{path}");
        assert_eq!(reply_header(&reply, SERVER_VERSION), Some("3.4.45"));
    }
    for kind in [StreamKind::MsgApp, StreamKind::Message] {
        let request = local.check_stream(&head(Method::Get, &kind.path(PEER), &[])).unwrap();
        assert_eq!(request, StreamRequest { kind, from: PEER });
    }
    let post = head(Method::Post, &StreamKind::MsgApp.path(PEER), &[]);
    assert_eq!(local.check_stream(&post).unwrap_err().status, 405);
}

#[test]
fn removed_sender_gets_403() {
    let cluster = cluster();
    let local = local(&cluster);
    local.check_sender(PEER).unwrap();
    // An unknown member may have been added while this member was away.
    local.check_sender(MemberId(0xd)).unwrap();
    let reply = local.check_sender(REMOVED).unwrap_err();
    let body = r#"{"message":"cannot process message from removed member"}"#;
    assert_eq!(status_and_body(&reply), (403, body));
}

#[test]
fn response_bodies_match_etcd() {
    let cluster = cluster();
    let old = LocalMember { personality: VersionProfile::V2_3, ..local(&cluster) };
    let new = local(&cluster);
    assert_eq!(status_and_body(&new.accepted()), (204, ""));
    assert_eq!(status_and_body(&new.stream_opened(PEER)), (200, ""));
    assert_eq!(status_and_body(&new.unreadable()), (400, "error reading raft message\n"));
    assert_eq!(status_and_body(&old.undecodable()), (400, "error unmarshaling raft message\n"));
    assert_eq!(status_and_body(&new.undecodable()), (400, "error unmarshalling raft message\n"));
    assert_eq!(status_and_body(&new.not_processed()), (500, "error processing raft message\n"));
    assert_eq!(
        status_and_body(&new.not_a_snapshot(&WireError::Misplaced)),
        (400, "wrong raft message type\n")
    );
    assert_eq!(
        status_and_body(&new.not_a_snapshot(&WireError::Malformed("unexpected EOF".to_string()))),
        (400, "failed to decode raft message (unexpected EOF)\n")
    );
    assert_eq!(
        status_and_body(&new.snapshot_not_processed("x")),
        (500, "failed to process raft message (x)\n")
    );
}

#[test]
fn sender_urls_and_versions_are_parsed() {
    let head = head(Method::Get, "/", &[]);
    let urls: Vec<String> = sender_peer_urls(&head).iter().map(ToString::to_string).collect();
    assert_eq!(urls, ["http://h:1", "http://h:2"]);
    assert_eq!(
        sender_versions(&head),
        (Some(VersionProfile::V3_4.server), Some(VersionProfile::V3_4.min_cluster))
    );
}

#[test]
fn certificate_must_match_a_peer_url_of_the_sender() {
    let cluster = cluster();
    let local = local(&cluster);
    let certificate =
        |name: &str| Certificate { dns_names: vec![name.to_string()], ..Certificate::default() };
    assert_eq!(local.check_certificate(PEER, &[], Some(&certificate("h"))), Ok(()));
    assert_eq!(local.check_certificate(PEER, &[], None), Ok(()));
    let refusal = local.check_certificate(PEER, &[], Some(&certificate("other"))).unwrap_err();
    let line = "the certificate is for other; member b is at http://h:1, http://h:2\n";
    assert_eq!(status_and_body(&refusal), (401, line));

    // Claimed URLs count only for an unknown member.
    let claimed = [Url::parse("https://other:1").unwrap()];
    assert!(local.check_certificate(PEER, &claimed, Some(&certificate("other"))).is_err());
    let unknown = MemberId(0xd);
    assert_eq!(local.check_certificate(unknown, &claimed, Some(&certificate("other"))), Ok(()));
    assert!(local.check_certificate(unknown, &[], Some(&certificate("other"))).is_err());
}

/// An incarnation is the random ID of a data directory. The rejection reports the one on record.
#[test]
fn sender_with_another_incarnation_is_rejected() {
    let cluster = cluster();
    let [known, other] = [1, 2].map(|byte| Incarnation::new(&[byte; 32]));
    let past = PeerHistory::default();
    let peers = BTreeMap::from([(PEER, KnownPeer { incarnation: known, past })]);
    let own = LocalMember { peers: &peers, ..local(&cluster) };
    let stream = |incarnation: Incarnation| {
        let path = StreamKind::Message.path(PEER);
        head(Method::Get, &path, &[("x-quorate-incarnation", Some(&incarnation.to_string()))])
    };
    assert!(own.check_stream(&stream(known)).is_ok());
    let refused = own.check_stream(&stream(other)).unwrap_err();
    assert_eq!((refused.status, &*refused.body), (412, &b"incarnation mismatch\n"[..]));
    let reported = refused.headers.iter().find(|(name, _)| *name == KNOWN_INCARNATION);
    assert_eq!(reported.map(|(_, value)| value.clone()), Some(known.to_string()));
    let post =
        head(Method::Post, PIPELINE_PATH, &[("x-quorate-incarnation", Some(&other.to_string()))]);
    assert_eq!(own.check_pipeline(&post).map_err(|reply| reply.status), Err(412));
    assert_eq!(
        (own.intro_for(PEER).evidence, own.intro_for(LOCAL).evidence),
        (Some(peers[&PEER]), None)
    );
    // Members of etcd send no incarnation.
    let from_etcd = head(Method::Post, PIPELINE_PATH, &[]);
    assert!(own.check_pipeline(&from_etcd).is_ok());
}

#[test]
fn sender_of_another_cluster_is_detected() {
    let cluster = cluster();
    let own = local(&cluster);
    let mismatch_cause = |changes: &[(&str, Option<&str>)]| {
        own.foreign_sender(&head(Method::Post, PIPELINE_PATH, changes)).map(|(_, cause)| cause)
    };
    assert_eq!(mismatch_cause(&[]), None);
    let etcd_headers = [("x-etcd-cluster-id", Some("beef")), ("x-peerurls", Some("http://h:1"))];
    let (from, cause) =
        own.foreign_sender(&head(Method::Post, PIPELINE_PATH, &etcd_headers)).unwrap();
    assert_eq!(from, PEER);
    assert!(cause.starts_with(
        "it belongs to cluster beef at http://h:1, and this member to cluster feed with "
    ));
    assert!(cause.contains("=http://h:1,=http://h:2") && cause.contains("it has the address of"));
    let elsewhere = [("x-etcd-cluster-id", Some("beef")), ("x-peerurls", Some("http://x:1"))];
    let cause = mismatch_cause(&elsewhere).unwrap();
    assert!(cause.contains("its -initial-cluster lists an address of this cluster"), "{cause}");

    // A Quorate member sends its list only after it has been rejected.
    let incarnation = Incarnation::new(&[1; 32]).to_string();
    let quorate = ("x-quorate-incarnation", Some(&*incarnation));
    assert_eq!(mismatch_cause(&[etcd_headers[0], etcd_headers[1], quorate]), None);
    let list = ("x-quorate-members", Some("a=http://h:1,b=http://z:1"));
    let cause = mismatch_cause(&[etcd_headers[0], etcd_headers[1], quorate, list]).unwrap();
    assert!(cause.contains("at http://h:1 with the members a=http://h:1,b=http://z:1,"), "{cause}");
    assert!(cause.contains("it has the address of"), "{cause}");
}

#[test]
fn cluster_id_mismatch_names_both_clusters() {
    let theirs = cluster();
    let receiver = local(&theirs);
    let other = LocalMember { cluster_id: ClusterId(0xbeef), ..receiver };
    let sent = other.member_list_header();
    assert_eq!(sent.0, MEMBERS);
    assert!(sent.1.contains("=http://h:1,=http://h:2"), "{}", sent.1);
    let request =
        head(Method::Get, &StreamKind::Message.path(PEER), &[("x-etcd-cluster-id", Some("beef"))]);
    let refused = receiver.check_stream(&request).unwrap_err();
    assert_eq!(status_and_body(&refused), (412, "cluster ID mismatch\n"));
    let header = |name: &str| reply_header(&refused, name).map(String::from);
    let reported = other.explain_cluster_mismatch(refused.status, header).unwrap();
    for part in [
        "cluster feed with the members =http://h:1",
        "this member to cluster beef with",
        "-initial-cluster-token",
    ] {
        assert!(reported.contains(part), "{part} in {reported}");
    }
    assert_eq!(receiver.explain_cluster_mismatch(refused.status, header), None, "same cluster");
    assert_eq!(other.explain_cluster_mismatch(404, header), None);
}

#[test]
fn member_list_header_is_escaped_and_bounded() {
    let mut cluster = cluster();
    if let Some(member) = cluster.members.get_mut(&PEER) {
        member.name = "ü\n".repeat(1000);
    }
    let (_, list) = local(&cluster).member_list_header();
    assert!(list.len() <= 1024 + 3 && list.ends_with("..."), "{}", list.len());
    assert!(list.bytes().all(|byte| byte.is_ascii_graphic()), "{list}");
}

#[test]
fn message_sender_must_match_header_unless_forwarded() {
    let cluster = cluster();
    let local = local(&cluster);
    let message = |from, body| Message { to: LOCAL, from, term: 1, body };
    let by_peer = head(Method::Post, PIPELINE_PATH, &[]);
    let anonymous = head(Method::Post, PIPELINE_PATH, &[(SERVER_FROM, None)]);
    let malformed = head(Method::Post, PIPELINE_PATH, &[(SERVER_FROM, Some("x"))]);
    let other = MemberId(0xd);
    let vote = || Body::VoteResponse { granted: true, pre: false, despite_loss: false };
    assert_eq!(local.sender(&by_peer, &message(PEER, vote())), Ok(PEER));
    assert_eq!(local.sender(&anonymous, &message(other, vote())), Ok(other));
    let refusal = local.sender(&by_peer, &message(other, vote())).unwrap_err();
    assert_eq!(status_and_body(&refusal), (412, "the message is from d, but was sent by b\n"));
    assert!(local.sender(&malformed, &message(PEER, vote())).is_err());
    assert_eq!(local.sender(&by_peer, &message(other, Body::TransferLeader)), Ok(PEER));
}
