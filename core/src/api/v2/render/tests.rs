use alloc::string::{String, ToString as _};
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use super::seconds_left;
use crate::api::v2::fixture::{CLUSTER, header, text};
use crate::api::v2::write_time::time_after_write;
use crate::api::{RenderContext, Rendered, render};
use crate::base::http::Reply;
use crate::base::time::WallTime;
use crate::interface::{IndexStamp, RequestFailure, Response};
use crate::state::v2::store::{self, Action, NodeView, StoreEvent};

const NOW: i64 = 1_700_000_000_000_000_000;
const STAMP: IndexStamp = IndexStamp { store_index: 90, raft_index: 120, raft_term: 3 };
const CONTEXT: RenderContext = RenderContext {
    cluster: Some(CLUSTER),
    now: WallTime::from_unix_nanos(NOW),
    no_value_on_success: false,
};

fn file(path: &str, value: &'static [u8], index: u64) -> NodeView {
    NodeView {
        path: path.to_string(),
        value: Some(Bytes::from_static(value)),
        dir: false,
        expiration: None,
        nodes: vec![],
        modified_index: index,
        created_index: index,
    }
}

fn event(action: Action, node: NodeView) -> StoreEvent {
    StoreEvent { action, node, prev: None, index: 7, refresh: false }
}

fn render_whole(response: &Response, context: RenderContext) -> Reply {
    match render(response, context) {
        Rendered::Whole(reply) => reply,
        other => panic!("expected a complete reply, got {other:?}"),
    }
}

fn render_keys(event: StoreEvent) -> Reply {
    render_whole(&Response::Keys { result: Ok(event), stamp: STAMP }, CONTEXT)
}

fn headers(reply: &Reply) -> Vec<(&str, &str)> {
    reply.headers.iter().map(|(name, value)| (*name, value.as_str())).collect()
}

#[test]
fn all_fields_are_rendered_in_order() {
    let dir = NodeView { dir: true, value: None, ..file("/1/d/_x", b"", 4) };
    let tree = NodeView {
        nodes: vec![file("/1/d/<", b"\xff&", 5), dir],
        dir: true,
        value: None,
        expiration: Some(NOW + 1_500_000_000),
        ..file("/1/d", b"", 3)
    };
    let mut event = event(Action::Update, tree);
    event.prev = Some(file("/1/d", b"", 2));
    let expected = concat!(
        r#"{"action":"update","node":{"key":"/d","dir":true,"#,
        r#""expiration":"2023-11-14T22:13:21.5Z","ttl":2,"nodes":["#,
        r#"{"key":"/d/\u003c","value":"\ufffd\u0026","modifiedIndex":5,"createdIndex":5},"#,
        r#"{"key":"/d/_x","dir":true,"modifiedIndex":4,"createdIndex":4}],"#,
        r#""modifiedIndex":3,"createdIndex":3},"#,
        r#""prevNode":{"key":"/d","value":"","modifiedIndex":2,"createdIndex":2}}"#,
        "\n"
    );
    assert_eq!(text(&render_keys(event)), expected);
}

#[test]
fn root_is_rendered_without_key_or_indexes() {
    let root = NodeView { dir: true, value: None, ..file("/1", b"", 0) };
    let reply = render_keys(event(Action::Get, root));
    assert_eq!(text(&reply), "{\"action\":\"get\",\"node\":{\"dir\":true}}\n");
}

#[test]
fn success_has_etcd_status_and_headers() {
    let replaced = StoreEvent {
        prev: Some(file("/1/k", b"0", 6)),
        ..event(Action::Set, file("/1/k", b"1", 7))
    };
    let reply = render_keys(replaced);
    assert_eq!(reply.status, 200);
    assert_eq!(
        headers(&reply),
        [
            ("Content-Type", "application/json"),
            ("X-Etcd-Index", "7"),
            ("X-Raft-Index", "120"),
            ("X-Raft-Term", "3"),
            ("X-Etcd-Cluster-ID", "ef37ad9dc622a7c4"),
        ]
    );
    for (action, status) in [
        (Action::Get, 200),
        (Action::Set, 201),
        (Action::Create, 201),
        (Action::Update, 200),
        (Action::CompareAndSwap, 200),
        (Action::Delete, 200),
        (Action::CompareAndDelete, 200),
    ] {
        assert_eq!(render_keys(event(action, file("/1/k", b"", 7))).status, status);
    }
}

#[test]
fn no_value_on_success_omits_the_node_of_writes() {
    let context = RenderContext { no_value_on_success: true, ..CONTEXT };
    for (action, short) in [
        (Action::Set, true),
        (Action::Create, true),
        (Action::Update, true),
        (Action::CompareAndSwap, true),
        (Action::Get, false),
        (Action::Delete, false),
        (Action::CompareAndDelete, false),
    ] {
        let result = Ok(event(action, file("/1/k", b"1", 7)));
        let reply = render_whole(&Response::Keys { result, stamp: STAMP }, context);
        assert_eq!(!text(&reply).contains("node"), short);
        assert_eq!(header(&reply, "X-Etcd-Index"), Some("7"));
    }
}

#[test]
fn store_errors_map_to_etcd_codes_and_statuses() {
    use crate::state::v2::store::StoreErrorCode;
    for (code, status, start) in [
        (StoreErrorCode::KeyNotFound, 404, r#"{"errorCode":100,"message":"Key not found","#),
        (StoreErrorCode::CompareFailed, 412, r#"{"errorCode":101,"message":"Compare failed","#),
        (StoreErrorCode::NotAFile, 403, r#"{"errorCode":102,"message":"Not a file","#),
        (StoreErrorCode::NotADirectory, 400, r#"{"errorCode":104,"message":"Not a directory","#),
        (StoreErrorCode::KeyExists, 412, r#"{"errorCode":105,"message":"Key already exists","#),
        (StoreErrorCode::RootReadOnly, 400, r#"{"errorCode":107,"message":"Root is read only","#),
        (
            StoreErrorCode::DirectoryNotEmpty,
            403,
            r#"{"errorCode":108,"message":"Directory not empty","#,
        ),
        (
            StoreErrorCode::EventIndexCleared,
            400,
            r#"{"errorCode":401,"message":"The event in requested index is outdated and cleared","#,
        ),
    ] {
        for (cause, end) in [
            ("/1/a", "\"cause\":\"/a\",\"index\":12}\n"),
            ("/", "\"cause\":\"/\",\"index\":12}\n"),
            ("/1", "\"index\":12}\n"),
            ("[<1 != 2]", "\"cause\":\"[\\u003c1 != 2]\",\"index\":12}\n"),
        ] {
            let error = store::StoreError { code, cause: cause.to_string(), index: 12 };
            let refused = Response::WatchRefused(error.clone());
            let response = Response::Keys { result: Err(error), stamp: STAMP };
            let reply = render_whole(&response, CONTEXT);
            assert_eq!(reply, render_whole(&refused, CONTEXT));
            assert_eq!(reply.status, status);
            assert_eq!(text(&reply), [start, end].concat());
            assert_eq!(header(&reply, "X-Etcd-Index"), Some("12"));
            assert_eq!(header(&reply, "X-Etcd-Cluster-ID"), Some("ef37ad9dc622a7c4"));
            assert_eq!(header(&reply, "X-Raft-Index"), None);
        }
    }
}

#[test]
fn failures_render_as_raft_internal_errors() {
    for (failure, cause) in [
        (RequestFailure::TimedOut, "etcdserver: request timed out"),
        (
            RequestFailure::TimedOutLeaderFailure,
            "etcdserver: request timed out, possibly due to previous leader failure",
        ),
        (
            RequestFailure::TimedOutConnectionLost,
            "etcdserver: request timed out, possibly due to connection lost",
        ),
        (RequestFailure::TooManyRequests, "etcdserver: too many requests"),
        (RequestFailure::NoSpace, "etcdserver: no space, the disk of this member is full"),
        (RequestFailure::NoFiles, "etcdserver: no room, this member cannot open more files"),
        (
            RequestFailure::StoreFull,
            "etcdserver: no space, the store has reached -quota-backend-bytes: delete keys first",
        ),
        (RequestFailure::Stopping, "etcdserver: server stopped"),
        (RequestFailure::UnknownMethod, "etcdserver: unknown method"),
    ] {
        let reply = render_whole(&Response::Failed(failure), CONTEXT);
        assert_eq!(reply.status, 500);
        let start = "{\"errorCode\":300,\"message\":\"Raft Internal Error\",\"cause\":\"";
        assert_eq!(text(&reply), [start, cause, "\",\"index\":0}\n"].concat());
        assert_eq!(header(&reply, "X-Etcd-Index"), Some("0"));
    }
}

#[test]
fn watch_renders_as_head_events_and_end() {
    let Rendered::Head(head) = render(&Response::Watching { stamp: STAMP }, CONTEXT) else {
        panic!("a watch begins with its head")
    };
    assert_eq!((head.status, head.body.len()), (200, 0));
    assert_eq!(header(&head, "X-Etcd-Index"), Some("90"));
    assert_eq!(header(&head, "X-Raft-Index"), Some("120"));

    let expired = NodeView { value: None, ..file("/1/k", b"", 7) };
    let response = Response::Event(event(Action::Expire, expired));
    let line = "{\"action\":\"expire\",\"node\":{\"key\":\"/k\",\"modifiedIndex\":7,\"createdIndex\":7}}\n";
    assert_eq!(render(&response, CONTEXT), Rendered::Part(Bytes::from_static(line.as_bytes())));
    assert_eq!(render(&Response::WatchEnded, CONTEXT), Rendered::End);
}

#[test]
fn cluster_id_header_is_omitted_without_a_cluster() {
    let reply = render_whole(
        &Response::Failed(RequestFailure::TimedOut),
        RenderContext { cluster: None, ..CONTEXT },
    );
    assert_eq!(header(&reply, "X-Etcd-Cluster-ID"), None);
}

#[test]
fn ttl_is_rounded_up() {
    const SECOND: i64 = 1_000_000_000;
    for (left, seconds) in [
        (1, 1),
        (SECOND, 1),
        (SECOND + 1, 2),
        (0, 0),
        (-1, 0),
        (1 - SECOND, 0),
        (-SECOND, -1),
        (-SECOND - 1, -1),
    ] {
        assert_eq!(seconds_left(NOW + left, WallTime::from_unix_nanos(NOW)), seconds, "{left}");
    }
    assert_eq!(seconds_left(i64::MAX, WallTime::from_unix_nanos(i64::MIN)), 18_446_744_074);
    assert_eq!(seconds_left(i64::MIN, WallTime::from_unix_nanos(i64::MAX)), -18_446_744_073);
}

#[test]
fn zero_ttl_is_omitted() {
    let node = NodeView { expiration: Some(NOW), ..file("/1/k", b"v", 7) };
    let reply = render_keys(event(Action::Get, node));
    let body: String = text(&reply).to_string();
    assert!(body.contains(r#""expiration":"2023-11-14T22:13:20Z","modifiedIndex""#), "{body}");
}

#[test]
fn write_reports_at_most_its_ttl_at_a_member_whose_clock_lags() {
    const SECOND: i64 = 1_000_000_000;
    let node = NodeView { expiration: Some(NOW + 30 * SECOND), ..file("/1/a", b"v", 7) };
    let ttl = |action, now| {
        let event = StoreEvent { action, node: node.clone(), prev: None, index: 7, refresh: false };
        let response = Response::Keys { result: Ok(event), stamp: STAMP };
        let now = WallTime::from_unix_nanos(now);
        seconds_left(NOW + 30 * SECOND, time_after_write(&response, store::Expiry::After(30), now))
    };
    assert_eq!(
        [NOW - SECOND / 2, NOW, NOW + SECOND].map(|now| ttl(Action::Set, now)),
        [30, 30, 29]
    );
    assert_eq!(ttl(Action::Get, NOW - SECOND), 31, "the TTL parameter of a read says nothing");
}
