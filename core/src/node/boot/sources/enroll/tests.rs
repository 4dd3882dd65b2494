//! Tests `quorate join` against scripted responses of the members API.

use bytes::Bytes;
use prost::Message as _;

use super::*;
use crate::base::disk::DiskOps;
use crate::base::dns::{DnsQuery, DnsRecords};
use crate::interface::Output;
use crate::proto::auth::{AuthenticateRequest, AuthenticateResponse};
use crate::proto::call::{self, GrpcCall, GrpcFailure};
use crate::proto::cluster::{Member, MemberAddRequest, MembersResponse};

const MEMBERS: &str = r#"{"members":[{"id":"a","name":"infra0","peerURLs":["http://h0:2380"],
    "clientURLs":["http://h0:2379"]}]}"#;

/// An enrollment whose requests the test responds to one by one.
struct Harness {
    enroll: Enrollment,
    out: Vec<Output>,
    calls: u64,
    /// The version that each endpoint reports.
    version: &'static str,
}

impl Harness {
    fn new(endpoints: &str) -> Self {
        Self::begin(endpoints, false)
    }

    fn begin(endpoints: &str, replaces: bool) -> Self {
        expect_pending(Self::asking_version(endpoints, replaces, "3.4.23").report_version())
    }

    fn asking_version(endpoints: &str, replaces: bool, version: &'static str) -> Self {
        let mut ops = DiskOps::default();
        let mut calls = 0;
        let mut out = Vec::new();
        let mut fx = Effects::new(&mut ops, &mut calls, &mut out);
        let urls = Url::parse_list("http://h1:2380").unwrap();
        let endpoints = Url::parse_list(endpoints).unwrap();
        let enroll = Enrollment::begin("infra1", urls, endpoints, replaces, &mut fx).unwrap();
        Self { enroll, out, calls, version }
    }

    fn report_version(self) -> Result<Result<Self, String>, Refusal> {
        if !matches!(self.enroll.step, EnrollStep::AskingVersion) {
            return Ok(Ok(self));
        }
        let body = format!(r#"{{"etcdserver":"{}"}}"#, self.version);
        self.respond(200, &body)
    }

    /// The last request, which must be a gRPC call of `method`.
    fn last_rpc(&mut self, method: &str) -> GrpcCall {
        let Some(Output::Http { request, .. }) = self.out.pop() else { panic!("no request") };
        let rpc = GrpcCall::from_call(&request).unwrap();
        assert_eq!((&*rpc.server, rpc.method), ("http://h0:2379", method));
        rpc
    }

    fn respond_rpc(
        self,
        result: Result<Vec<u8>, (u32, &str)>,
    ) -> Result<Result<Self, String>, Refusal> {
        let result = result.map(Bytes::from).map_err(|(code, text)| GrpcFailure::new(code, text));
        self.handle(Ok(call::encode_result(result)))
    }

    /// The method and URL of the last request.
    fn last_request(&mut self) -> String {
        let Some(Output::Http { request, .. }) = self.out.pop() else { panic!("no request") };
        format!("{} {}", request.method.name(), request.url)
    }

    /// Responds to the pending request; status 0 is a connection error. The inner `Err` is the
    /// final member list.
    fn respond(self, status: u16, body: &str) -> Result<Result<Self, String>, Refusal> {
        let body = Bytes::copy_from_slice(body.as_bytes());
        self.handle(match status {
            0 => Err("connection refused".into()),
            _ => Ok(CallResponse { status, headers: Vec::new(), body }),
        })
    }

    fn handle(
        mut self,
        result: Result<CallResponse, CallError>,
    ) -> Result<Result<Self, String>, Refusal> {
        let mut ops = DiskOps::default();
        let mut fx = Effects::new(&mut ops, &mut self.calls, &mut self.out);
        let list =
            self.enroll.handle_response(Instant::default(), self.enroll.call, result, &mut fx);
        match list.map_err(Failure::into_refusal)? {
            None => {
                self.enroll.wake(self.enroll.deadline().unwrap_or_default(), &mut fx);
                self.report_version()
            }
            Some(list) => Ok(Err(format!("{list}"))),
        }
    }
}

fn expect_pending(outcome: Result<Result<Harness, String>, Refusal>) -> Harness {
    outcome.unwrap().unwrap_or_else(|list| panic!("finished early: {list}"))
}

#[test]
fn member_is_added_through_any_endpoint() {
    let mut harness = Harness::new("http://h0:2379,http://h9:2379");
    assert_eq!(harness.last_request(), "GET http://h0:2379/v2/members");
    let mut harness = expect_pending(harness.respond(0, ""));
    assert_eq!(harness.last_request(), "GET http://h9:2379/v2/members");
    let mut harness = expect_pending(harness.respond(200, MEMBERS));
    assert_eq!(harness.last_request(), "POST http://h9:2379/v2/members");
    let list = harness.respond(201, "{}").unwrap().err();
    assert_eq!(list.as_deref(), Some("a=http://h0:2380,infra1=http://h1:2380"));
}

#[test]
fn members_are_listed_again_after_lost_response() {
    let harness = expect_pending(Harness::new("http://h0:2379").respond(200, MEMBERS));
    let mut harness = expect_pending(harness.respond(0, ""));
    assert_eq!(harness.last_request(), "GET http://h0:2379/v2/members");
    let updated =
        MEMBERS.replace("]}]}", r#"]},{"id":"b","name":"","peerURLs":["http://h1:2380"]}]}"#);
    let list = harness.respond(200, &updated).unwrap().err();
    assert_eq!(list.as_deref(), Some("a=http://h0:2380,infra1=http://h1:2380"));
}

#[test]
fn refusals_have_cause_and_hint() {
    let refused = |outcome: Result<Result<Harness, String>, Refusal>| {
        let refusal = outcome.err().unwrap_or_else(|| panic!("expected a refusal"));
        assert!(!refusal.hints.is_empty(), "{refusal:?}");
        refusal.message
    };
    let start = || Harness::new("http://h0:2379");
    assert!(refused(start().respond(0, "")).contains("usable response"));
    assert!(refused(start().respond(200, "nonsense")).contains("usable response"));
    let taken = MEMBERS.replace("infra0", "infra1");
    assert_eq!(refused(start().respond(200, &taken)), "the name infra1 is taken");
    let local = MEMBERS.replace("h0:2380", "h1:2380");
    let local = refused(start().respond(200, &local));
    assert_eq!(local, "member a has already been bootstrapped");
    let adding = || expect_pending(start().respond(200, MEMBERS));
    assert!(refused(adding().respond(409, "peerURL exists")).contains("peerURL exists"));
    assert!(refused(adding().respond(401, "Insufficient credentials")).contains("credentials"));
}

#[test]
fn attempts_per_endpoint_are_bounded() {
    let mut harness = expect_pending(Harness::new("http://h0:2379").respond(200, MEMBERS));
    for _ in 1..MAX_ATTEMPTS {
        harness =
            expect_pending(expect_pending(harness.respond(500, "no leader")).respond(200, MEMBERS));
    }
    let refusal = harness.respond(500, "no leader").err().unwrap();
    assert!(refusal.hints[0].contains("no leader"), "{refusal:?}");
}

#[test]
fn attempts_are_reset_for_next_endpoint() {
    let mut harness =
        expect_pending(Harness::new("http://h0:2379,http://h9:2379").respond(200, MEMBERS));
    for _ in 1..MAX_ATTEMPTS {
        harness =
            expect_pending(expect_pending(harness.respond(500, "no leader")).respond(200, MEMBERS));
    }
    harness =
        expect_pending(expect_pending(harness.respond(500, "no leader")).respond(200, MEMBERS));
    harness = expect_pending(harness.respond(500, "no leader"));
    assert_eq!(harness.last_request(), "GET http://h9:2379/v2/members", "first attempt on h9");
}

#[test]
fn replace_removes_old_member_before_adding() {
    let lost =
        MEMBERS.replace("]}]}", r#"]},{"id":"b","name":"infra1","peerURLs":["http://h1:2380"]}]}"#);
    let start = || Harness::begin("http://h0:2379", true).respond(200, &lost);
    let mut harness = expect_pending(start());
    assert_eq!(harness.last_request(), "GET http://h1:2380/members", "probes the old member");
    let refusal = harness.respond(200, "[]").err().unwrap();
    assert_eq!(refusal.message, "member b is running: it responds at http://h1:2380");
    let refusal = expect_pending(start()).respond(503, "starting").err().unwrap();
    assert!(refusal.message.starts_with("member b is running"), "{refusal:?}");

    let mut harness = expect_pending(expect_pending(start()).respond(0, ""));
    assert_eq!(harness.last_request(), "DELETE http://h0:2379/v2/members/b");
    let mut harness = expect_pending(harness.respond(204, ""));
    assert_eq!(harness.last_request(), "GET http://h0:2379/v2/members");
    let mut harness = expect_pending(harness.respond(200, MEMBERS));
    assert_eq!(harness.last_request(), "POST http://h0:2379/v2/members");
    let list = harness.respond(201, "{}").unwrap().err();
    assert_eq!(list.as_deref(), Some("a=http://h0:2380,infra1=http://h1:2380"));
}

/// Lists `infra0` and these further members to an enrollment with `-replace`.
fn replace_among(others: &str) -> Result<Result<Harness, String>, Refusal> {
    let list = MEMBERS.replace("]}]}", &format!("]}},{others}]}}"));
    Harness::begin("http://h0:2379", true).respond(200, &list)
}

#[test]
fn replace_matches_the_name_unless_that_member_runs() {
    let probing = || {
        let old = r#"{"id":"b","name":"infra1","peerURLs":["http://x:1","http://y:1"]}"#;
        let mut harness = expect_pending(replace_among(old));
        assert_eq!(harness.last_request(), "GET http://x:1/members");
        let mut harness = expect_pending(harness.respond(0, ""));
        assert_eq!(harness.last_request(), "GET http://y:1/members");
        harness
    };
    let with_link = |incoming: bool| {
        let links = serde_json::json!({"b": {"incoming": incoming, "outgoing": false}});
        let vars = serde_json::json!({"quorate.health": {"links": links}});
        expect_pending(probing().respond(0, "")).respond(200, &vars.to_string())
    };
    for outcome in [probing().respond(200, "[]"), with_link(true)] {
        assert!(outcome.err().unwrap().message.starts_with("member b is running"));
    }
    let mut harness = expect_pending(with_link(false));
    assert_eq!(harness.last_request(), "DELETE http://h0:2379/v2/members/b");
    // The removal takes effect, although its response is lost.
    let mut harness = expect_pending(expect_pending(harness.respond(0, "")).respond(200, MEMBERS));
    assert_eq!(harness.last_request(), "POST http://h0:2379/v2/members");
    let refusal = harness.respond(400, "too many learners").err().unwrap();
    assert!(refusal.hints[0].ends_with("without -replace"), "{refusal:?}");
}

#[test]
fn replace_needs_exactly_one_match() {
    let refusal = Harness::begin("http://h0:2379", true).respond(200, MEMBERS).err().unwrap();
    assert_eq!(refusal.message, "-replace matches no member");
    assert!(refusal.hints[2].ends_with("omit -replace"), "{refusal:?}");
    let two = r#"{"id":"b","name":"infra1","peerURLs":["http://h2:2380"]},
        {"id":"c","name":"infra2","peerURLs":["http://h1:2380"]}"#;
    assert_eq!(replace_among(two).err().unwrap().message, "-replace matches more than one member");
    let added = replace_among(r#"{"id":"b","peerURLs":["http://h1:2380"]}"#).unwrap().err();
    assert_eq!(added.as_deref(), Some("a=http://h0:2380,infra1=http://h1:2380"));
}

#[test]
fn shared_name_identifies_only_the_member_at_the_same_address() {
    let list = r#"{"members":[{"id":"a","name":"infra1","peerURLs":["http://x:2380"]},
        {"id":"b","name":"infra1","peerURLs":["http://y:2380"]}]}"#;
    let enroll = |replaces, local_hosts: &[&str]| {
        let mut harness =
            expect_pending(Harness::begin("http://h0:2379", replaces).respond(200, list));
        for output in core::mem::take(&mut harness.out) {
            let Output::Dns { call, query: DnsQuery::Addresses(host) } = output else { continue };
            let address = [10, 0, 1, u8::from(local_hosts.contains(&&*host))].into();
            let mut ops = DiskOps::default();
            let mut fx = Effects::new(&mut ops, &mut harness.calls, &mut harness.out);
            harness.enroll.handle_dns(call, Ok(DnsRecords::Addresses([address].into())), &mut fx);
        }
        match harness.respond(200, list) {
            Err(refusal) => refusal.message,
            outcome => expect_pending(outcome).last_request(),
        }
    };
    assert_eq!(enroll(true, &["h1", "y"]), "GET http://y:2380/members");
    assert_eq!(enroll(false, &["h1", "y"]), "the name infra1 is taken");
    assert_eq!(enroll(true, &["h1"]), "-replace matches no member");
    assert_eq!(enroll(false, &["h1"]), "POST http://h0:2379/v2/members");
}

#[test]
fn permanent_learner_is_replaced_by_a_learner() {
    let lost =
        MEMBERS.replace("]}]}", r#"]},{"id":"b","name":"infra1","peerURLs":["http://h1:2380"]}]}"#);
    let start = |learners: &str| {
        let headers = [("x-quorate-permanent-learners".into(), learners.into())].into();
        let list = CallResponse { status: 200, headers, body: lost.clone().into() };
        expect_pending(Harness::begin("http://h0:2379", true).handle(Ok(list)))
    };
    assert_eq!(start("bb").last_request(), "GET http://h1:2380/members", "b is a voter");

    let mut harness = start("bb,b");
    harness.last_rpc(call::MEMBER_LIST);
    let mut list = MembersResponse::decode(&*v3_members()).unwrap();
    let peer_ur_ls = ["http://h1:2380".into()].into();
    list.members.push(Member { id: 0xb, name: "infra1".into(), peer_ur_ls, ..Member::default() });
    let harness = expect_pending(harness.respond_rpc(Ok(list.encode_to_vec())));
    let mut harness = expect_pending(harness.respond(0, ""));
    harness.last_rpc(call::MEMBER_REMOVE);
    let harness = expect_pending(harness.respond_rpc(Ok(Vec::new())));
    let mut harness = expect_pending(harness.respond_rpc(Ok(v3_members())));
    assert!(
        MemberAddRequest::decode(harness.last_rpc(call::MEMBER_ADD).message).unwrap().is_learner
    );
}

#[test]
fn replace_fails_if_removal_is_refused_or_keeps_failing() {
    let lost = MEMBERS.replace("infra0", "infra1").replace("h0:2380", "h1:2380");
    let removing = || {
        let harness = expect_pending(Harness::begin("http://h0:2379", true).respond(200, &lost));
        expect_pending(harness.respond(0, ""))
    };
    let refusal = removing().respond(403, "not enough started members").err().unwrap();
    assert!(refusal.message.contains("refused to remove member a"), "{refusal:?}");
    // After a lost response the members are listed again, but not forever.
    let mut harness = removing();
    for _ in 1..MAX_ATTEMPTS {
        harness = expect_pending(
            expect_pending(expect_pending(harness.respond(0, "")).respond(200, &lost))
                .respond(0, ""),
        );
    }
    assert!(harness.respond(500, "no leader").is_err());
}

fn v3_members() -> Vec<u8> {
    let peer_ur_ls = ["http://h0:2380".into()].into();
    let member = Member { id: 0xa, name: "infra0".into(), peer_ur_ls, ..Member::default() };
    MembersResponse { header: None, members: [member].into() }.encode_to_vec()
}

#[test]
fn member_adds_itself_to_etcd_3_5_as_a_learner_after_a_login() {
    let start = Harness::asking_version("http://root:p%3A%40@h0:2379", false, "3.5.30");
    let mut harness = expect_pending(start.report_version());
    for result in [Err((14, "etcdserver: unhealthy cluster")), Ok(Vec::new())] {
        let login =
            AuthenticateRequest::decode(harness.last_rpc(call::AUTHENTICATE).message).unwrap();
        assert_eq!((&*login.name, &*login.password), ("root", "p:@"));
        let token = AuthenticateResponse { token: "t.1".into(), ..AuthenticateResponse::default() };
        harness = expect_pending(harness.respond_rpc(Ok(token.encode_to_vec())));
        harness.last_rpc(call::MEMBER_LIST);
        harness = expect_pending(harness.respond_rpc(Ok(v3_members())));
        let add = harness.last_rpc(call::MEMBER_ADD);
        assert_eq!(add.token.as_deref(), Some("t.1"));
        assert!(MemberAddRequest::decode(add.message).unwrap().is_learner);
        match harness.respond_rpc(result).unwrap() {
            Ok(pending) => harness = pending,
            Err(list) => return assert_eq!(list, "a=http://h0:2380,infra1=http://h1:2380"),
        }
    }
    panic!("the member was not added");
}

#[test]
fn v3_api_is_used_with_etcd_3_6_and_a_migrating_member_but_not_with_3_7() {
    let start =
        |version| Harness::asking_version("http://h0:2379", false, version).report_version();
    let headers = [("x-quorate-migrating".into(), "true".into())].into();
    let migrating = CallResponse { status: 200, headers, body: MEMBERS.into() };
    expect_pending(expect_pending(start("3.6.6")).handle(Ok(migrating)))
        .last_rpc(call::MEMBER_LIST);
    let mut harness = expect_pending(expect_pending(start("3.6.6")).respond(404, ""));
    harness.last_rpc(call::MEMBER_LIST);
    let refusal = harness.respond_rpc(Err((3, "etcdserver: user name is empty"))).err().unwrap();
    assert!(refusal.hints[0].contains("-user"), "{refusal:?}");
    let refusal = start("3.8.1").err().unwrap();
    assert!(refusal.message.contains("runs etcd 3.8.1"), "{refusal:?}");
}

#[test]
fn stale_token_causes_a_bounded_number_of_logins() {
    let log_in = |mut harness: Harness| {
        harness.last_rpc(call::AUTHENTICATE);
        let token = AuthenticateResponse { token: "t.1".into(), ..AuthenticateResponse::default() };
        expect_pending(harness.respond_rpc(Ok(token.encode_to_vec())))
    };
    let stale = (16, "etcdserver: invalid auth token");
    let start = Harness::asking_version("http://root:p@h0:2379", false, "3.5.30");
    let listing = log_in(expect_pending(start.report_version()));
    let mut harness = expect_pending(listing.respond_rpc(Ok(v3_members())));
    harness.last_rpc(call::MEMBER_ADD);
    for _ in 0..MAX_ATTEMPTS {
        harness = log_in(expect_pending(harness.respond_rpc(Err(stale))));
    }
    let refusal = harness.respond_rpc(Err(stale)).err().unwrap();
    assert!(refusal.hints[0].ends_with("invalid auth token"), "{refusal:?}");
}
