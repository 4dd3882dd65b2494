//! Tests of the discovery client with scripted responses of a v3 service.

use bytes::Bytes;
use prost::Message;

use super::*;
use crate::base::rng::RngStream;
use crate::base::secret::Secret;
use crate::base::server_url::ServerUrl;
use crate::discovery::V3Options;
use crate::proto::ResponseHeader;
use crate::proto::auth::{AuthenticateRequest, AuthenticateResponse};
use crate::proto::call::{AUTHENTICATE, GrpcCall, GrpcFailure, RANGE, TXN, WATCH, encode_result};
use crate::proto::kv::{
    Event, KeyValue, Operand, Operation, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
};
use crate::proto::watch::{WatchRequest, WatchRequestUnion, WatchResponse};

type Reply = Result<CallResponse, CallError>;

const LOCAL: &str = "a=http://a:1";
const MEMBERS: &str = "/_etcd/registry/t/members";

fn token(text: &str, endpoints: &str, user: Option<&str>) -> DiscoveryToken {
    let options = V3Options {
        credentials: user.map(|name| (name.into(), Secret::new("hunter2".into()))),
        dial_timeout: Duration::from_secs(2),
        request_timeout: Duration::from_secs(5),
        watch_timeout: Duration::from_secs(8),
    };
    DiscoveryToken::v3(text.into(), ServerUrl::parse_all(endpoints).unwrap(), options).unwrap()
}

fn list(text: &str) -> InitialCluster {
    InitialCluster::parse(text).unwrap()
}

/// A client, with the time and the outcome of its last call.
struct Script {
    client: DiscoveryClient,
    now: Instant,
    status: Result<DiscoveryStatus, Refusal>,
}

impl Script {
    fn with(token: DiscoveryToken) -> Self {
        let now = Instant::default();
        let rng = Rng::new([0; 32], RngStream::Boot);
        let client = DiscoveryClient::new(token, None, "dir".into(), rng, now);
        let client = client.member(&list(LOCAL), None).unwrap();
        Self { client, now, status: Ok(DiscoveryStatus::Wait) }
    }

    fn new(user: Option<&str>) -> Self {
        Self::with(token("t", "http://s:1", user))
    }

    /// Expects a call of `method`, and responds to it.
    #[track_caller]
    fn expect(&mut self, method: &str, reply: Reply) -> GrpcCall {
        self.now = self.client.deadline().expect("a call is scheduled");
        let (id, call) = self.client.ask(self.now, || CallId(1)).unwrap();
        let call = GrpcCall::from_call(&call).unwrap();
        assert_eq!(call.method, method);
        self.status = self.client.answered(self.now, id, reply);
        call
    }

    /// Responds with the size, and with registrations: key, value and create revision.
    #[track_caller]
    fn listing(&mut self, size: &str, entries: &[(&str, &str, i64)]) -> GrpcCall {
        self.expect(RANGE, range(1, &[("", size, 1)]));
        self.expect(RANGE, range(1, entries))
    }

    /// Continues until the client is about to register, and returns its key.
    fn persist(&mut self) -> String {
        self.listing("2", &[]);
        assert_eq!(self.status, Ok(DiscoveryStatus::Register));
        assert_eq!(self.client.deadline(), None, "no call precedes the record on disk");
        let key = self.client.to_record().unwrap().key.clone();
        self.client.register(self.now);
        key
    }

    fn delay(&self) -> Duration {
        self.client.deadline().unwrap().since(self.now)
    }

    #[track_caller]
    fn assert_refused(&self, message: &str, hint: &str) {
        let refusal = self.status.as_ref().unwrap_err();
        assert!(refusal.message.contains(message), "{refusal:?}");
        assert!(refusal.hints.iter().any(|text| text.contains(hint)), "{refusal:?}");
        assert!(!format!("{refusal:?}").contains("hunter2"));
    }
}

#[expect(clippy::unnecessary_wraps, reason = "it has the type of a field")]
const fn header(cluster_id: u64) -> Option<ResponseHeader> {
    Some(ResponseHeader { cluster_id, member_id: 1, revision: 40, raft_term: 1 })
}

#[expect(clippy::unnecessary_wraps, reason = "it has the type of a call's result")]
fn ok(message: &impl Message) -> Reply {
    Ok(encode_result(Ok(message.encode_to_vec().into())))
}

#[expect(clippy::unnecessary_wraps, reason = "it has the type of a call's result")]
fn status(code: u32, text: &str) -> Reply {
    Ok(encode_result(Err(GrpcFailure::new(code, format!("etcdserver: {text}")))))
}

fn range(cluster: u64, entries: &[(&str, &str, i64)]) -> Reply {
    let kv = |&(key, value, create_revision): &(&str, &str, i64)| KeyValue {
        key: format!("{MEMBERS}/{key}").into(),
        value: Bytes::copy_from_slice(value.as_bytes()),
        create_revision,
        // etcd members overwrite their keys, so only the creation gives the order.
        mod_revision: 40 - create_revision,
        ..KeyValue::default()
    };
    let kvs = entries.iter().map(kv).collect();
    ok(&RangeResponse { header: header(cluster), kvs, ..RangeResponse::default() })
}

fn txn(succeeded: bool) -> Reply {
    ok(&TxnResponse { header: header(1), succeeded, responses: Vec::new() })
}

fn login(token: &str) -> Reply {
    ok(&AuthenticateResponse { header: header(1), token: token.into() })
}

#[test]
fn member_registers_under_the_keys_of_etcd() {
    let mut script = Script::new(None);
    let key = script.persist();
    let create = TxnRequest::decode(script.expect(TXN, txn(true)).message).unwrap();
    let Some(Operation::Put(put)) = &create.success[0].request else { panic!("{create:?}") };
    assert_eq!((&put.key, &put.value), (&format!("{MEMBERS}/{key}").into(), &LOCAL.into()));
    assert_eq!(create.compare[0].key, put.key);
    assert_eq!(create.compare[0].target_union, Some(Operand::CreateRevision(0)));

    let read = RangeRequest::decode(script.listing("2", &[(&key, LOCAL, 5)]).message).unwrap();
    let (prefix, range_end) = (MEMBERS.into(), "/_etcd/registry/t/membert".into());
    assert_eq!(read, RangeRequest { key: prefix, range_end, ..RangeRequest::default() });

    let events = [Event::default()].into();
    let changed = WatchResponse { header: header(1), events, ..WatchResponse::default() };
    let watch = WatchRequest::decode(script.expect(WATCH, ok(&changed)).message).unwrap();
    let Some(WatchRequestUnion::CreateRequest(watch)) = watch.request_union else { panic!() };
    assert_eq!((watch.key, watch.start_revision), (read.key, 41));
    assert_eq!(script.delay(), Duration::ZERO);

    let others = [("0", "late=http://c:1", 9), ("1", "note", 2), ("_2", " b=http://b:1\n", 7)];
    script.listing("+2\n", &[&others[..], &[(&key, LOCAL, 5)]].concat());
    assert_eq!(script.status, Ok(DiscoveryStatus::Complete(list("a=http://a:1,b=http://b:1"))));
}

#[test]
fn key_prefix_is_cleaned_but_the_cluster_token_is_not() {
    let token = token("/a//b/", "http://s:1", None);
    assert_eq!((token.as_str(), &*token.key("x")), ("/a//b/", "/_etcd/registry/a/b/x"));
}

#[test]
fn existing_key_is_accepted_only_after_a_lost_response() {
    for is_lost in [true, false] {
        let mut script = Script::new(None);
        let key = script.persist();
        if is_lost {
            script.expect(TXN, status(14, "request timed out"));
        }
        script.expect(TXN, txn(false));
        script.listing("1", &[(&key, LOCAL, 5)]);
        if is_lost {
            assert_eq!(script.status, Ok(DiscoveryStatus::Complete(list(LOCAL))));
        } else {
            script.assert_refused("member \"a\" has previously registered", "join -replace");
            script.assert_refused("member \"a\" has previously registered", "new discovery token");
        }
        assert_eq!(script.client.record_is_wrong(), !is_lost);
    }
}

#[test]
fn compacted_or_broken_watch_leads_to_a_new_listing() {
    let compacted = WatchResponse {
        header: header(1),
        canceled: true,
        compact_revision: 50,
        ..Default::default()
    };
    let mut script = Script::new(None);
    let key = script.persist();
    script.expect(TXN, txn(true));
    for reply in [ok(&compacted), Err("reset".into()), status(14, "no leader")] {
        script.listing("2", &[(&key, LOCAL, 5)]);
        script.expect(WATCH, reply);
        assert!((RETRY_DELAY..RETRY_DELAY * 2).contains(&script.delay()));
    }
    script.listing("2", &[(&key, LOCAL, 5), ("b", "b=http://b:1", 45)]);
    assert!(matches!(script.status, Ok(DiscoveryStatus::Complete(_))));
}

#[test]
fn all_endpoints_are_tried_before_each_backoff() {
    let mut script = Script::with(token("t", "http://s:1,http://s:2", None));
    let failures = [Err("refused".into()), status(9, "rpc not supported for learner")];
    for seconds in [1, 2, 4, 8, 16, 32, 32] {
        for (reply, server, delay) in [
            (&failures[0], "http://s:1", FAILOVER_DELAY),
            (&failures[1], "http://s:2", Duration::from_secs(seconds)),
        ] {
            assert_eq!(script.expect(RANGE, reply.clone()).server, server);
            assert!((delay..delay * 2).contains(&script.delay()), "{:?}", script.delay());
            let notes = script.client.take_notes();
            assert!(
                matches!(&notes[..], [Note::DiscoveryFailed { service, .. }] if service == server)
            );
        }
    }
}

#[test]
fn endpoints_of_different_clusters_are_refused() {
    let mut script = Script::with(token("t", "http://s:1,http://s:2", None));
    script.expect(RANGE, range(0xa, &[("", "3", 1)]));
    script.expect(RANGE, Err("refused".into()));
    script.expect(RANGE, range(0xb, &[("", "3", 1)]));
    script.assert_refused(
        "different clusters",
        "s:1 is in cluster a, but http://s:2 is in cluster b",
    );
}

#[test]
fn expired_token_is_replaced_and_the_query_repeated() {
    let mut script = Script::new(Some("u"));
    let request = AuthenticateRequest::decode(script.expect(AUTHENTICATE, login("t1")).message);
    assert_eq!(request, Ok(AuthenticateRequest { name: "u".into(), password: "hunter2".into() }));
    script.persist();
    let expired = script.expect(TXN, status(16, "invalid auth token"));
    assert_eq!((expired.token.as_deref(), script.delay()), (Some("t1"), Duration::ZERO));
    assert_eq!(script.expect(AUTHENTICATE, login("t2")).token, None);
    // A service that rejects every token must not be flooded with logins.
    let rejected = script.expect(TXN, status(3, "revision of auth store is old"));
    assert_eq!(rejected.token.as_deref(), Some("t2"));
    assert!(script.delay() >= RETRY_DELAY);
    script.expect(AUTHENTICATE, login("t3"));
    script.expect(TXN, txn(true));
    assert!(!format!("{:?}", script.client).contains("hunter2"));
}

#[test]
fn credentials_are_used_only_while_the_service_has_auth() {
    let mut script = Script::new(Some("u"));
    script.expect(AUTHENTICATE, status(9, "authentication is not enabled"));
    assert_eq!(script.expect(RANGE, range(1, &[("", "3", 1)])).token, None);
    script.expect(RANGE, status(3, "user name is empty"));
    script.expect(AUTHENTICATE, login("t"));
    assert_eq!(script.expect(RANGE, range(1, &[])).token.as_deref(), Some("t"));
}

#[test]
fn permanent_errors_are_refused_with_a_remedy() {
    let put = r"etcdctl --endpoints http://s:1 put '/_etcd/registry/it'\''s/_config/size' 3";
    for (reply, message, hint) in [
        (range(1, &[]), "discovery: size key not found", put),
        (range(1, &[("", "0", 1)]), "discovery: size key is bad", put),
        (range(1, &[("", "-1", 1)]), "discovery: size key is bad", "is \"-1\""),
        (status(3, "user name is empty"), "has refused access", "set -discovery-user"),
        (status(7, "permission denied"), "has refused access", "grant-permission"),
        (status(12, "unknown service"), "bad discovery endpoint", "client URLs"),
        (status(3, "request is too large"), "has refused the request", "http://s:1"),
    ] {
        let mut script = Script::with(token("it's", "http://s:1", None));
        script.expect(RANGE, reply);
        script.assert_refused(message, hint);
    }
    let mut script = Script::new(Some("u"));
    script.expect(AUTHENTICATE, status(3, "authentication failed, invalid user ID or password"));
    script.assert_refused("authentication failed", "no user \"u\"");

    let mut script = Script::new(None);
    script.listing("3", &[("b", "b=nowhere", 2)]);
    script.assert_refused("discovery: invalid peer URL", "/_etcd/registry/t/members/b holds");
}

#[test]
fn malformed_response_is_retried() {
    let page = CallResponse { status: 502, headers: Vec::new(), body: Bytes::new() };
    let without_header = ok(&RangeResponse::default());
    for reply in [Ok(page), Ok(encode_result(Ok("\u{7f}".into()))), without_header] {
        let mut script = Script::new(None);
        script.expect(RANGE, reply);
        assert!(script.delay() >= RETRY_DELAY);
    }
}
