use bytes::Bytes;
use quorate_core::base::http::{Call, CallResponse, Method};
use quorate_core::base::time::Duration;
use serde_json::Value;

use super::{Discovery, DiscoveryFault, Handled};

fn call(method: Method, rest: &str, body: &str) -> Call {
    Call {
        method,
        url: format!("http://discovery:2379/token{rest}"),
        headers: Vec::new(),
        body: Bytes::copy_from_slice(body.as_bytes()),
        timeout: Duration::from_millis(1000),
        role: quorate_core::base::tls::TlsRole::Public,
        via: None,
    }
}

fn get(rest: &str) -> Call {
    call(Method::Get, rest, "")
}

fn put(member: &str) -> Call {
    let body = format!("value={member}%3Dhttp%3A%2F%2F{member}%3A2380");
    call(Method::Put, &format!("/{member}?prevExist=false"), &body)
}

fn ready(served: Handled) -> CallResponse {
    match served {
        Handled::Ready(response, 0) => response,
        other => panic!("expected an immediate response: {other:?}"),
    }
}

fn json(response: &CallResponse) -> Value {
    serde_json::from_slice(&response.body).expect("JSON")
}

/// The values that the service lists.
fn listed(service: &mut Discovery) -> Vec<String> {
    let body = json(&ready(service.serve(&get(""))));
    let nodes = body["node"]["nodes"].as_array().cloned().unwrap_or_default();
    nodes.iter().map(|node| node["value"].as_str().unwrap_or_default().to_owned()).collect()
}

#[test]
fn healthy_service_returns_size_and_registrations() {
    let mut service = Discovery::new("/token", Some("2"));
    let size = json(&ready(service.serve(&get("/_config/size"))));
    assert_eq!(size["node"]["value"], "2");
    assert_eq!(listed(&mut service), [""; 0]);
    for member in ["b", "a"] {
        let created = ready(service.serve(&put(member)));
        assert_eq!(created.status, 201);
        assert_eq!(json(&created)["action"], "create");
    }
    assert_eq!(listed(&mut service), ["a=http://a:2380", "b=http://b:2380"]);
    let one = json(&ready(service.serve(&get("/b"))));
    assert_eq!(
        (one["node"]["createdIndex"].as_u64(), &one["node"]["key"]),
        (Some(2), &Value::from("/token/b"))
    );
}

#[test]
fn duplicate_registration_is_refused() {
    let mut service = Discovery::new("/token", Some("2"));
    ready(service.serve(&put("a")));
    let again = ready(service.serve(&put("a")));
    assert_eq!((again.status, json(&again)["errorCode"].as_u64()), (412, Some(105)));
}

#[test]
fn long_poll_completes_on_next_registration() {
    let mut service = Discovery::new("/token", Some("2"));
    ready(service.serve(&put("a")));
    let wait = "?wait=true&recursive=true&waitIndex=3";
    let Handled::Pending(number) = service.serve(&get(wait)) else { panic!("nothing to see yet") };
    assert_eq!(service.take_ready(), []);
    ready(service.serve(&put("b")));
    let completed = service.take_ready();
    assert_eq!(completed.len(), 1);
    assert_eq!(
        (completed[0].0, &json(&completed[0].1)["node"]["key"]),
        (number, &Value::from("/token/b"))
    );
    assert_eq!(service.take_ready(), []);
    let late = json(&ready(service.serve(&get(wait))));
    assert_eq!(late["node"]["key"], "/token/b");
}

#[test]
fn missing_key_returns_v2_error() {
    let mut service = Discovery::new("/token", None);
    for rest in ["/_config/size", "/nobody", "s/_config/size"] {
        let missing = ready(service.serve(&get(rest)));
        assert_eq!((missing.status, json(&missing)["errorCode"].as_u64()), (404, Some(100)));
    }
    assert_eq!(ready(service.serve(&call(Method::Delete, "/a", ""))).status, 405);
}

#[test]
fn full_service_lists_more_members_than_its_size() {
    let mut service = Discovery::new("/token", Some("1"));
    for member in ["a", "b"] {
        ready(service.serve(&put(member)));
    }
    assert_eq!(listed(&mut service).len(), 2);
}

#[test]
fn slow_service_delays_and_unavailable_service_stores_nothing() {
    let mut service = Discovery::new("/token", Some("1"));
    service.set_fault(Some(DiscoveryFault::Slow(700)));
    assert!(
        matches!(service.serve(&put("a")), Handled::Ready(response, 700) if response.status == 201)
    );
    service.set_fault(Some(DiscoveryFault::Unavailable));
    assert_eq!(ready(service.serve(&put("b"))).status, 503);
    service.set_fault(None);
    assert_eq!(listed(&mut service), ["a=http://a:2380"]);
}

#[test]
fn lost_response_is_stored_and_forgotten_write_is_not() {
    let mut service = Discovery::new("/token", Some("1"));
    service.set_fault(Some(DiscoveryFault::LosesAnswers));
    assert_eq!(service.serve(&put("a")), Handled::Lost);
    service.set_fault(Some(DiscoveryFault::Forgets));
    assert_eq!(ready(service.serve(&put("b"))).status, 201);
    service.set_fault(None);
    assert_eq!(listed(&mut service), ["a=http://a:2380"]);
}

#[test]
fn duplicating_service_lists_each_member_twice() {
    let mut service = Discovery::new("/token", Some("1"));
    ready(service.serve(&put("a")));
    service.set_fault(Some(DiscoveryFault::Duplicates));
    assert_eq!(listed(&mut service).len(), 2);
}
