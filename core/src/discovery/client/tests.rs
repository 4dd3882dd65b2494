//! Tests of the discovery client, against an in-memory service with injected faults.

mod service;

use std::collections::BTreeSet;

use alloc::borrow::ToOwned as _;
use alloc::string::ToString;
use alloc::vec;

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::base::disk::mock::TestRng;
use crate::base::http::Method;
use crate::base::rng::{Rng, RngStream};
use crate::base::url::Url;
use service::{CallFault, MockService};

const TOKEN: &str = "http://h/v2/keys/t";

fn token() -> DiscoveryToken {
    DiscoveryToken::parse(TOKEN).unwrap()
}

fn new_client(seed: u64) -> DiscoveryClient {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    DiscoveryClient::new(
        token(),
        None,
        "dir".to_owned(),
        Rng::new(bytes, RngStream::Boot),
        Instant::default(),
    )
}

fn member(own: &str, recorded: Option<Registration>) -> DiscoveryClient {
    new_client(1).member(&InitialCluster::parse(own).unwrap(), recorded).unwrap()
}

/// Returns the method, the part of the URL after the token, and the body of the next call.
fn next_call(client: &mut DiscoveryClient) -> (Method, String, String) {
    let now = client.deadline().expect("a call is scheduled");
    let (_, call) = client.ask(now, || CallId(1)).expect("the call is due");
    let body = String::from_utf8(call.body.to_vec()).unwrap();
    (call.method, call.url.strip_prefix(TOKEN).unwrap().to_owned(), body)
}

fn expect_get(client: &mut DiscoveryClient, rest: &str) {
    assert_eq!(next_call(client), (Method::Get, rest.to_owned(), String::new()));
}

fn respond(
    client: &mut DiscoveryClient,
    status: u16,
    body: &str,
) -> Result<DiscoveryStatus, Refusal> {
    let headers = vec![("x-etcd-index".to_owned(), "7".to_owned())];
    let response = CallResponse { status, headers, body: Bytes::copy_from_slice(body.as_bytes()) };
    client.answered(Instant::default(), CallId(1), Ok(response))
}

const SIZE: &str = r#"{"action":"get","node":{"key":"/t/_config/size","value":"2"}}"#;
const EMPTY_DIR: &str = r#"{"action":"get","node":{"key":"/t","dir":true}}"#;
const MISSING: &str = r#"{"errorCode":100,"message":"Key not found","cause":"/t","index":7}"#;
const EXISTS: &str = r#"{"errorCode":105,"message":"Key already exists","cause":"/t/x","index":7}"#;
const CLEARED: &str = r#"{"errorCode":401,"message":"The event in requested index is outdated and cleared","cause":"","index":7}"#;

fn directory(entries: &[(&str, &str)]) -> String {
    let nodes: Vec<String> = entries
        .iter()
        .zip(1..)
        .map(|((key, value), at)| {
            format!(r#"{{"key":"/t/{key}","value":"{value}","createdIndex":{at}}}"#)
        })
        .collect();
    format!(r#"{{"action":"get","node":{{"key":"/t","dir":true,"nodes":[{}]}}}}"#, nodes.join(","))
}

/// The ID of a member at http://a:1 under the token.
fn key_of_a() -> String {
    Registration::new(&token(), &InitialCluster::parse("a=http://a:1").unwrap()).key
}

/// A member that is about to register.
fn about_to_register() -> DiscoveryClient {
    let mut client = member("a=http://a:1", None);
    expect_get(&mut client, "/_config/size?quorum=true");
    assert_eq!(respond(&mut client, 200, SIZE), Ok(DiscoveryStatus::Wait));
    expect_get(&mut client, "?quorum=true&recursive=false&sorted=true");
    assert_eq!(respond(&mut client, 200, EMPTY_DIR), Ok(DiscoveryStatus::Register));
    assert_eq!(client.deadline(), None, "no call is made before the registration is persisted");
    assert_eq!(client.to_record().map(|r| r.value.as_str()), Some("a=http://a:1"));
    client.register(Instant::default());
    assert_eq!(client.to_record(), None);
    client
}

fn poll_listing(client: &mut DiscoveryClient, listing: &str) -> Result<DiscoveryStatus, Refusal> {
    expect_get(client, "/_config/size?quorum=true");
    assert_eq!(respond(client, 200, SIZE), Ok(DiscoveryStatus::Wait));
    expect_get(client, "?quorum=true&recursive=false&sorted=true");
    respond(client, 200, listing)
}

#[test]
fn requests_match_etcd() {
    let mut client = about_to_register();
    let key = key_of_a();
    let create =
        (Method::Put, format!("/{key}?prevExist=false"), "value=a%3Dhttp%3A%2F%2Fa%3A1".to_owned());
    assert_eq!(next_call(&mut client), create);
    let created = format!(r#"{{"action":"create","node":{{"key":"/t/{key}","createdIndex":7}}}}"#);
    assert_eq!(respond(&mut client, 201, &created), Ok(DiscoveryStatus::Wait));
    let one = directory(&[(&key, "a=http://a:1")]);
    assert_eq!(poll_listing(&mut client, &one), Ok(DiscoveryStatus::Wait));
    expect_get(&mut client, "?recursive=true&wait=true&waitIndex=8");
    assert_eq!(respond(&mut client, 200, &created), Ok(DiscoveryStatus::Wait));
    let both = directory(&[(&key, "a=http://a:1"), ("1", "b=http://b:1")]);
    let list = InitialCluster::parse("a=http://a:1,b=http://b:1").unwrap();
    assert_eq!(poll_listing(&mut client, &both), Ok(DiscoveryStatus::Complete(list)));
    assert_eq!(client.deadline(), None);
    let discovered = |registered: &[&str], missing| Note::Discovered {
        registered: registered.iter().map(ToString::to_string).collect(),
        missing,
    };
    let [a, b] = ["a=http://a:1", "b=http://b:1"];
    assert_eq!(
        client.take_notes(),
        [discovered(&[], 2), discovered(&[a], 1), discovered(&[a, b], 0)]
    );
}

#[test]
fn existing_key_is_a_conflict_unless_a_response_was_lost() {
    let one = directory(&[(&key_of_a(), "a=http://a:1")]);
    // Nothing was sent before, so the key is another member's.
    let mut client = about_to_register();
    next_call(&mut client);
    assert_eq!(respond(&mut client, 412, EXISTS), Ok(DiscoveryStatus::Wait));
    let Err(refusal) = poll_listing(&mut client, &one) else { panic!("expected a refusal") };
    assert!(refusal.message.contains("has previously registered"), "{refusal:?}");
    assert!(client.record_is_wrong());
    // The response to the first attempt is lost.
    let mut client = about_to_register();
    next_call(&mut client);
    let lost = client.answered(Instant::default(), CallId(1), Err("reset".into()));
    assert_eq!(lost, Ok(DiscoveryStatus::Wait));
    assert_eq!(next_call(&mut client).0, Method::Put);
    assert_eq!(respond(&mut client, 412, EXISTS), Ok(DiscoveryStatus::Wait));
    assert_eq!(poll_listing(&mut client, &one), Ok(DiscoveryStatus::Wait));
    expect_get(&mut client, "?recursive=true&wait=true&waitIndex=8");
    assert!(!client.record_is_wrong());
}

#[test]
fn restarted_member_resumes_from_its_recorded_registration() {
    let own = InitialCluster::parse("a=http://a:1").unwrap();
    let record = Registration::new(&token(), &own);
    let one = directory(&[(&key_of_a(), "a=http://a:1")]);
    let mut client = member("a=http://a:1", Some(record.clone()));
    assert_eq!(poll_listing(&mut client, &one), Ok(DiscoveryStatus::Register));
    assert_eq!(client.to_record(), None, "the registration is already persisted");
    client.register(Instant::default());
    next_call(&mut client);
    assert_eq!(respond(&mut client, 412, EXISTS), Ok(DiscoveryStatus::Wait));
    assert_eq!(poll_listing(&mut client, &one), Ok(DiscoveryStatus::Wait));
    // The other member has registered before this one is started again.
    let both = directory(&[(&key_of_a(), "a=http://a:1"), ("1", "b=http://b:1")]);
    let mut client = member("a=http://a:1", Some(record));
    assert!(matches!(poll_listing(&mut client, &both), Ok(DiscoveryStatus::Complete(_))));
    // Without the record, the client assumes that the key is another member's.
    let mut client = member("a=http://a:1", None);
    assert!(poll_listing(&mut client, &one).is_err());
}

#[test]
fn failures_are_reported_and_retried_with_backoff() {
    // A proxy retries every second, because its clients wait for it.
    let member = member("a=http://a:1", None);
    let proxy = new_client(1);
    for (mut client, min_delays_secs) in [(member, [1, 2, 4, 8, 16, 32, 32, 32]), (proxy, [1; 8])] {
        for min_secs in min_delays_secs {
            let now = client.deadline().unwrap();
            let call = client.ask(now, || CallId(1)).unwrap().0;
            let status = client.answered(now, call, Err("connection refused".into()));
            assert_eq!(status, Ok(DiscoveryStatus::Wait));
            let pause = client.deadline().unwrap().since(now).as_millis();
            assert!((min_secs * 1000..=min_secs * 1500).contains(&pause), "{pause} {min_secs}");
            let [Note::DiscoveryFailed { service, cause, .. }] = &client.take_notes()[..] else {
                panic!("expected a DiscoveryFailed event");
            };
            assert_eq!((service.as_str(), cause.as_str()), ("http://h", "connection refused"));
        }
    }
    let mut client = new_client(1);
    let mut now = Instant::default();
    // A successful listing resets the backoff.
    let mut delay_after = |client: &mut DiscoveryClient, result: Result<&str, &str>| {
        now = client.deadline().unwrap();
        let call = client.ask(now, || CallId(1)).unwrap().0;
        let response = |body: &str| CallResponse {
            status: 200,
            headers: Vec::new(),
            body: Bytes::copy_from_slice(body.as_bytes()),
        };
        client.answered(now, call, result.map(response).map_err(Into::into)).unwrap();
        client.deadline().unwrap().since(now)
    };
    assert_eq!(delay_after(&mut client, Ok(SIZE)), Duration::ZERO);
    assert_eq!(delay_after(&mut client, Ok(EMPTY_DIR)), Duration::ZERO);
    client.take_notes();
    assert!(delay_after(&mut client, Err("closed")) >= RETRY_DELAY);
    assert_eq!(client.take_notes(), [], "a closed watch is not reported");
    assert!(delay_after(&mut client, Err("closed")) < RETRY_DELAY * 2);
    assert_eq!(client.take_notes().len(), 1, "a failed read is reported");
    // Every other call fails, so the size and the listing never arrive in a row.
    let mut client = self::member("a=http://a:1", None);
    delay_after(&mut client, Err("closed"));
    delay_after(&mut client, Ok(SIZE));
    assert!(delay_after(&mut client, Err("closed")) < RETRY_DELAY * 2, "the backoff starts over");
    assert!(matches!(client.step, NextCall::List { .. }), "the size is not read again");
}

#[test]
fn permanent_errors_are_not_retried() {
    for (status, body, message) in [
        (
            404,
            MISSING,
            "the cluster doesn't have a size configuration value in http://h/v2/keys/t/_config",
        ),
        (404, "404 page not found\n", "discovery: bad discovery endpoint"),
        (200, "<html>", "discovery: bad discovery endpoint"),
        (403, "{}", "discovery: the service http://h has refused access: unexpected status 403"),
        (
            400,
            r#"{"errorCode":209,"message":"Invalid field"}"#,
            "discovery: the service has refused the request: error 209: Invalid field ()",
        ),
    ] {
        let mut client = new_client(1);
        next_call(&mut client);
        let Err(refusal) = respond(&mut client, status, body) else { panic!("{body}") };
        assert_eq!(refusal.message, message);
        assert!(!refusal.hints.is_empty());
        assert_eq!(client.deadline(), None);
    }
    for size in ["0", "-1", "abc", "", "3.5", " 3", "+3", "99999999999999999999999"] {
        let mut client = new_client(1);
        next_call(&mut client);
        let body = format!(r#"{{"node":{{"key":"/t/_config/size","value":"{size}"}}}}"#);
        let Err(refusal) = respond(&mut client, 200, &body) else { panic!("{size}") };
        assert_eq!(refusal.message, "discovery: size key is bad");
    }
}

#[test]
fn invalid_responses_are_retried_once_the_service_is_verified() {
    let mut client = new_client(1);
    assert_eq!(poll_listing(&mut client, EMPTY_DIR), Ok(DiscoveryStatus::Wait));
    next_call(&mut client);
    assert_eq!(respond(&mut client, 200, "<html>"), Ok(DiscoveryStatus::Wait));
    assert_eq!(poll_listing(&mut client, EMPTY_DIR), Ok(DiscoveryStatus::Wait));
    // If the watch index is compacted, the client lists again. A missing token is then fatal.
    next_call(&mut client);
    assert_eq!(respond(&mut client, 400, CLEARED), Ok(DiscoveryStatus::Wait));
    next_call(&mut client);
    assert!(respond(&mut client, 404, MISSING).is_err());
}

#[test]
fn redirects_are_followed_without_leaking_credentials() {
    let token = DiscoveryToken::parse("http://u:p@h/t").unwrap();
    let rng = Rng::new([0; 32], RngStream::Boot);
    let mut client = DiscoveryClient::new(token, None, String::new(), rng, Instant::default());
    let mut step = |to: Option<&str>| {
        let (call, request) = client.ask(Instant::default(), || CallId(1))?;
        let headers = to.map(|to| ("location".to_owned(), to.to_owned()));
        let response = CallResponse {
            status: 307,
            headers: headers.into_iter().collect(),
            body: Bytes::new(),
        };
        let _ = client.answered(Instant::default(), call, Ok(response));
        Some((request.url, request.headers.len()))
    };
    for (to, url, headers) in [
        ("/x", "http://h/t/_config/size?quorum=true", 1),
        ("http://other/y", "http://h/x", 1),
        ("/z", "http://other/y", 0),
        ("http://h/t", "http://other/z", 0),
    ] {
        assert_eq!(step(Some(to)), Some((url.to_owned(), headers)));
    }
    let rounds = (0..20).map_while(|_| step(Some("/t"))).count();
    assert_eq!(rounds, 7, "at most ten redirects are followed");
}

#[test]
fn names_with_separators_are_refused() {
    for name in ["a,b", "a=b"] {
        let own = InitialCluster::alone(name, &[Url::parse("http://a:1").unwrap()]);
        assert!(new_client(1).member(&own, None).is_err(), "{name}");
    }
}

proptest! {
    /// Members register while the service fails and they are killed. All end up with the same list.
    #[test]
    #[ignore = "slow"]
    fn one_token_forms_one_cluster(seed in 1u64.., size in 1usize..4, more in 0usize..3) {
        let mut rng = TestRng(seed);
        let mut service = MockService::new(size);
        let names: Vec<String> = (0..size + more).map(|n| format!("m{n}=http://m{n}:1")).collect();
        let mut records: Vec<Option<Registration>> = vec![None; names.len()];
        let mut clients: Vec<DiscoveryClient> = names.iter().map(|own| member(own, None)).collect();
        let mut results: Vec<Option<Result<DiscoveryStatus, Refusal>>> = vec![None; names.len()];
        let mut now = Instant::default();
        for round in 0.. {
            prop_assert!(round < 20_000, "discovery makes no progress: {:?}", results);
            if results.iter().all(Option::is_some) {
                break;
            }
            let faults = if round < 500 { 4 } else { 0 };
            let n = rng.below(names.len());
            if results[n].is_some() {
                continue;
            }
            // Killed and started again.
            if rng.below(40) < faults {
                clients[n] = member(&names[n], records[n].clone());
            }
            now = now + Duration::from_millis(200);
            let fault = if rng.below(20) < faults { CallFault::random(&mut rng) } else { CallFault::None };
            let Some((call, request)) = clients[n].ask(now, || CallId(1)) else { continue };
            let result = service.handle(&request, fault);
            match clients[n].answered(now, call, result) {
                Ok(DiscoveryStatus::Wait) => {}
                Ok(DiscoveryStatus::Register) => {
                    if let Some(registration) = clients[n].to_record() {
                        records[n] = Some(registration.clone());
                    }
                    // Killed between the record and the registration.
                    if rng.below(10) < faults {
                        clients[n] = member(&names[n], records[n].clone());
                    } else {
                        clients[n].register(now);
                    }
                }
                result => results[n] = Some(result),
            }
        }
        let lists: BTreeSet<String> = results.iter().flatten().map(|result| match result {
            Ok(DiscoveryStatus::Complete(list) | DiscoveryStatus::Full(list, _)) => list.to_string(),
            other => panic!("{other:?}"),
        }).collect();
        prop_assert_eq!(lists.len(), 1, "{:?}", results);
        let member_count = results.iter().flatten().filter(|result| matches!(result, Ok(DiscoveryStatus::Complete(_)))).count();
        prop_assert_eq!(member_count, size);
    }
}
