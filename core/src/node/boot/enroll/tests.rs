//! Tests `quorate join` against scripted responses of the members API.

use super::*;
use crate::base::disk::DiskOps;
use crate::interface::Output;

const MEMBERS: &str = r#"{"members":[{"id":"a","name":"infra0","peerURLs":["http://h0:2380"],
    "clientURLs":["http://h0:2379"]}]}"#;

/// An enrollment whose requests the test responds to one by one.
struct Harness {
    enroll: Enrollment,
    out: Vec<Output>,
    calls: u64,
}

impl Harness {
    fn new(endpoints: &str) -> Self {
        Self::begin(endpoints, false)
    }

    fn begin(endpoints: &str, replaces: bool) -> Self {
        let mut ops = DiskOps::default();
        let mut calls = 0;
        let mut out = Vec::new();
        let mut fx = Effects::new(&mut ops, &mut calls, &mut out);
        let urls = Url::parse_list("http://h1:2380").unwrap();
        let endpoints = Url::parse_list(endpoints).unwrap();
        let enroll = Enrollment::begin("infra1", urls, endpoints, replaces, &mut fx).unwrap();
        Self { enroll, out, calls }
    }

    /// The method and URL of the last request.
    fn last_request(&mut self) -> String {
        let Some(Output::Http { request, .. }) = self.out.pop() else { panic!("no request") };
        format!("{} {}", request.method.name(), request.url)
    }

    /// Responds to the pending request; status 0 is a connection error. The inner `Err` is the
    /// final member list.
    fn respond(mut self, status: u16, body: &str) -> Result<Result<Self, String>, Refusal> {
        let headers = Vec::new();
        let body = Bytes::copy_from_slice(body.as_bytes());
        let mut ops = DiskOps::default();
        let call = self.enroll.call;
        let mut fx = Effects::new(&mut ops, &mut self.calls, &mut self.out);
        let result = if status == 0 {
            Err("connection refused".into())
        } else {
            Ok(CallResponse { status, headers, body })
        };
        match self.enroll.handle_response(call, result, &mut fx)? {
            None => Ok(Ok(self)),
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
    assert!(refused(start().respond(0, "")).contains("usable answer"));
    assert!(refused(start().respond(200, "nonsense")).contains("usable answer"));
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
    assert_eq!(refusal.message, "member b is running: it answers at http://h1:2380");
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
