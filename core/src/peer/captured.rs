//! Tests against traffic captured between two etcd 2.3.8 members.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString as _};
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use super::headers::{LocalMember, StreamKind};
use super::message::{PeerFrame, encode_message};
use super::stream::{MessageStreamDecoder, MsgAppStreamDecoder};
use crate::base::http::{self, RequestHead};
use crate::base::id::{ClusterId, LogId, MemberId};
use crate::base::member::Member;
use crate::base::url::Url;
use crate::raft::{Body, EntryKind, Message};
use crate::state::cluster::Cluster;
use crate::state::cluster::boots::KnownPeer;
use crate::state::cluster::identity::Introduction;
use crate::state::cluster::version::{Version, VersionProfile};
use crate::state::v2::store::{Command, Verb};

const LEADER: MemberId = MemberId(0x28d1_e226_dcfe_c153);
const FOLLOWER: MemberId = MemberId(0x5adf_995e_ef6a_1167);
static NO_PEERS: BTreeMap<MemberId, KnownPeer> = BTreeMap::new();

macro_rules! recorded {
    ($name:literal) => {
        include_bytes!(concat!("../../tests/data/etcd-2.3.8/wire/", $name))
    };
}

fn messages(stream: &[u8]) -> Vec<PeerFrame> {
    let mut decoder = MessageStreamDecoder::new();
    decoder.push(stream);
    core::iter::from_fn(|| decoder.decode().unwrap()).collect()
}

fn body(frame: &PeerFrame) -> &Body {
    let PeerFrame::Message(message) = frame else { panic!("{frame:?}") };
    &message.body
}

#[test]
fn captured_message_streams_are_decoded() {
    let frames = messages(recorded!("leader.message"));
    let last = LogId { term: 1, index: 2 };
    assert_eq!(body(&frames[0]), &Body::Vote { pre: false, last, transfer: false });
    for (frame, commit) in frames[1..].iter().zip([5, 6, 7]) {
        let heartbeat = Body::Heartbeat { commit, context: Bytes::new() };
        assert_eq!(body(frame), &heartbeat);
    }

    let frames = messages(recorded!("follower.message"));
    assert_eq!(
        body(&frames[0]),
        &Body::VoteResponse { pre: false, granted: true, despite_loss: false }
    );
    assert_eq!(body(&frames[1]), &Body::Appended { index: 3 });
    let Body::Propose { entries } = body(&frames[2]) else { panic!("{:?}", frames[2]) };
    let request = Command::decode(&entries[0].data).unwrap();
    assert_eq!(request.verb, Verb::Put);
    assert_eq!(request.path, "/0/members/5adf995eef6a1167/attributes");
    assert_eq!(request.encode(), entries[0].data, "etcd's own bytes");
    assert_eq!(body(&frames[5]), &Body::HeartbeatResponse { context: Bytes::new() });
    assert_eq!(frames[8], PeerFrame::LinkHeartbeat);
    assert_eq!(frames.len(), 12);
}

#[test]
fn captured_msgapp_stream_is_decoded() {
    let mut decoder = MsgAppStreamDecoder::new(FOLLOWER, LEADER);
    decoder.push(recorded!("leader.msgapp"));
    let mut entries = Vec::new();
    while let Some(frame) = decoder.decode().unwrap() {
        if let PeerFrame::Message(Message {
            from,
            to,
            body: Body::Append { entries: new, .. },
            ..
        }) = frame
        {
            assert_eq!((from, to), (LEADER, FOLLOWER));
            entries.extend(new);
        }
    }
    let indexes: Vec<u64> = entries.iter().map(|entry| entry.index).collect();
    assert_eq!(indexes, (3..).take(indexes.len()).collect::<Vec<u64>>());
    assert!(entries.iter().all(|entry| entry.kind == EntryKind::Normal && entry.term == 2));
    assert!(entries[0].data.is_empty(), "a new leader begins with an empty entry");
    let written: Vec<String> = entries[1..]
        .iter()
        .map(|entry| Command::decode(&entry.data).unwrap())
        .filter(|request| request.verb == Verb::Put)
        .map(|request| request.path)
        .collect();
    let keys = ["/1/k0", "/1/k0", "/1/k1", "/1/k1", "/1/k2", "/1/k2"];
    assert_eq!(written[2..], [&["/0/version"][..], &keys].concat());
}

/// The encoded messages differ from etcd's bytes only in the empty snapshot, which is optional.
#[test]
fn captured_messages_round_trip() {
    for stream in [&recorded!("leader.message")[..], recorded!("follower.message")] {
        for frame in messages(stream) {
            let PeerFrame::Message(message) = frame else { continue };
            let encoded = encode_message(&message);
            assert_eq!(super::message::decode_message(encoded), Ok(PeerFrame::Message(message)));
        }
    }
}

fn member(id: MemberId, url: &str) -> Member {
    Member {
        id,
        name: String::new(),
        peer_urls: vec![Url::parse(url).unwrap()],
        client_urls: Vec::new(),
        learner: false,
    }
}

/// A request from the follower for a stream of the leader.
fn stream_request(more: &[(&str, &str)]) -> RequestHead {
    let captured = [
        ("host", "127.0.7.2:2380"),
        ("user-agent", "Go-http-client/1.1"),
        ("x-etcd-cluster-id", "e37f311b06b6ceee"),
        ("x-min-cluster-version", "2.2.0"),
        ("x-peerurls", "http://127.0.7.2:2390"),
        ("x-raft-to", "28d1e226dcfec153"),
        ("x-server-from", "5adf995eef6a1167"),
        ("x-server-version", "2.3.8"),
        ("accept-encoding", "gzip"),
    ];
    let headers =
        captured.iter().chain(more).map(|(name, value)| (name.to_string(), value.to_string()));
    RequestHead {
        method: http::Method::Get,
        path: "/raft/stream/msgapp/5adf995eef6a1167".into(),
        query: String::new(),
        headers: headers.collect(),
    }
}

fn local(personality: VersionProfile, cluster: &Cluster) -> LocalMember<'_> {
    LocalMember {
        member: LEADER,
        cluster_id: ClusterId(0xe37f_311b_06b6_ceee),
        personality,
        cluster,
        said: Introduction::default(),
        peers: &NO_PEERS,
    }
}

#[test]
fn captured_stream_request_is_checked_by_version() {
    let mut cluster: Cluster =
        [member(LEADER, "http://127.0.7.2:2380"), member(FOLLOWER, "http://127.0.7.2:2390")]
            .into_iter()
            .collect();
    let status = |personality, head: &RequestHead, cluster: &Cluster| {
        local(personality, cluster).check_stream(head).map_or_else(
            |refusal| refusal.status,
            |request| {
                assert_eq!((request.kind, request.from), (StreamKind::MsgApp, FOLLOWER));
                200
            },
        )
    };
    let head = stream_request(&[]);
    assert_eq!(super::headers::sender_intro(&head).server, Some(Version::new(2, 3, 8)));
    assert_eq!(status(VersionProfile::V2_3, &head, &cluster), 200);
    assert_eq!(status(VersionProfile::UNDECIDED, &head, &cluster), 200);
    assert_eq!(status(VersionProfile::V3_4, &head, &cluster), 412);
    // A member that runs Quorate sends an incarnation (the random ID of its data directory). It is
    // accepted with any version: it may still announce 2.3 after the others have moved to 3.4.
    let directory = ("x-quorate-incarnation", "00000000000000000000000000000001");
    assert_eq!(status(VersionProfile::V3_4, &stream_request(&[directory]), &cluster), 200);
    // A removed member learns of its removal even if its version is no longer accepted.
    cluster.members.remove(&FOLLOWER);
    cluster.removed.insert(FOLLOWER);
    assert_eq!(status(VersionProfile::V3_4, &head, &cluster), 410);

    assert!(local(VersionProfile::V2_3, &cluster).takes_snapshots_by_pipeline(FOLLOWER));
    assert!(!local(VersionProfile::V3_4, &cluster).takes_snapshots_by_pipeline(FOLLOWER));
}
