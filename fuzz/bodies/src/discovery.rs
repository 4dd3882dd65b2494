//! Fuzzes the discovery client with a token and the responses of its service.

use bytes::Bytes;
use quorate_core::base::http::call_error::CallError;
use quorate_core::base::http::{Call, CallResponse};
use quorate_core::base::id::CallId;
use quorate_core::base::rng::{Rng, RngStream};
use quorate_core::base::server_url::ServerUrl;
use quorate_core::base::time::Instant;
use quorate_core::config::{Config, MemberSource, Settings};
use quorate_core::discovery::{DiscoveryClient, DiscoveryStatus, DiscoveryToken};
use quorate_core::proto::call::{GrpcFailure, encode_result};
use quorate_core::state::cluster::list::InitialCluster;

use crate::assert_explained;
use crate::memory::with_alloc_limit;

/// The first line is the token URL, and the second is this member's `name=URL`. Each further line
/// is a response: status, header value and body, separated by spaces. A line without a status makes
/// the call fail. An input that begins with the byte 3 is for v3 discovery instead.
pub fn run(input: &[u8]) {
    if let [3, responses @ ..] = input {
        return run_v3(responses);
    }
    let text = String::from_utf8_lossy(input);
    let mut lines = text.lines();
    let url = lines.next().unwrap_or_default();
    let self_entry = lines.next().unwrap_or_default();
    let Ok(token) = with_alloc_limit(url.len(), || DiscoveryToken::parse(url)) else { return };
    assert_eq!(DiscoveryToken::parse(token.as_str()).as_ref(), Ok(&token), "must round-trip");
    let printed = DiscoveryToken::parse(&token.to_string());
    let is_redacted = printed.is_ok_and(|printed| printed.server().credentials.is_none());
    assert!(is_redacted, "{token} must not show credentials");
    let responses = lines.map(|line| parse_response(line).ok_or_else(|| line.into()));
    run_client(token, self_entry, input.len(), responses);
}

/// Each response is a gRPC status code, a length, and that many bytes of its message. The code 255
/// makes the call fail.
fn run_v3(mut input: &[u8]) {
    let settings = Settings::new()
        .flag("discovery-token", "t")
        .flag("discovery-endpoints", "s:1,s:2")
        .flag("discovery-user", "u:p");
    let bootstrap = Config::validate(settings, [0; 32]).and_then(|config| config.bootstrap());
    let Ok(MemberSource::Discovery(discovery)) = bootstrap.map(|bootstrap| bootstrap.members)
    else {
        panic!("the flags select v3 discovery");
    };
    let input_len = input.len();
    let responses = std::iter::from_fn(|| {
        let (&[code, len], rest) = input.split_first_chunk()?;
        let (message, rest) = rest.split_at(rest.len().min(len.into()));
        input = rest;
        let text = String::from_utf8_lossy(message).into_owned();
        Some(match code {
            0 => Ok(encode_result(Ok(Bytes::copy_from_slice(message)))),
            255 => Err(text.into()),
            _ => Ok(encode_result(Err(GrpcFailure::new(code.into(), text)))),
        })
    });
    run_client(discovery.token, "a=http://a:1", input_len, responses);
}

fn run_client(
    token: DiscoveryToken,
    self_entry: &str,
    input_len: usize,
    responses: impl Iterator<Item = Result<CallResponse, CallError>>,
) {
    let rng = Rng::new([0; 32], RngStream::Boot);
    let client = DiscoveryClient::new(token, None, "data".into(), rng, Instant::default());
    let list = InitialCluster::parse(self_entry);
    match list.and_then(|list| client.member(&list, None)) {
        Ok(client) => with_alloc_limit(input_len, || drive_client(client, self_entry, responses)),
        Err(refusal) => assert_explained(&refusal),
    }
}

/// Feeds responses to the client until discovery finishes.
fn drive_client(
    mut client: DiscoveryClient,
    self_entry: &str,
    responses: impl Iterator<Item = Result<CallResponse, CallError>>,
) {
    let mut last = None;
    for (response, id) in responses.zip(1..) {
        let now = client.deadline().expect("an unfinished client has a deadline");
        assert!(last <= Some(now), "deadlines must not go back");
        last = Some(now);
        let request = client.ask(now, || CallId(id)).expect("a request is due at the deadline");
        assert_credentials_scoped(&client, &request.1);
        assert_eq!(client.ask(now, || CallId(0)), None, "one call at a time");
        let verdict = client.answered(now, CallId(id), response);
        let notes = client.take_notes();
        assert!(notes.len() <= 2, "{notes:?}");
        match verdict {
            Ok(DiscoveryStatus::Wait) => continue,
            Ok(DiscoveryStatus::Register) => {
                assert!(client.to_record().is_some(), "the registration is persisted first");
                client.register(now);
                continue;
            }
            Ok(DiscoveryStatus::Complete(list)) => {
                let self_entry = InitialCluster::parse(self_entry).expect("parsed before");
                let (name, urls) = self_entry.iter().next().expect("one member");
                assert_eq!(list.urls(name), Some(urls), "the list must contain this member");
            }
            Ok(DiscoveryStatus::Full(_, refusal)) | Err(refusal) => assert_explained(&refusal),
        }
        assert_eq!(client.deadline(), None, "a finished client has no deadline");
        return;
    }
}

fn assert_credentials_scoped(client: &DiscoveryClient, call: &Call) {
    let server = client.token().server();
    let is_token_server = ServerUrl::parse(&call.url).is_ok_and(|(other, _)| {
        (other.scheme, &other.host, other.port) == (server.scheme, &server.host, server.port)
    });
    let has_credentials = call.headers.iter().any(|(name, _)| name == "Authorization");
    assert_eq!(has_credentials, is_token_server && server.credentials.is_some(), "{call:?}");
}

fn parse_response(line: &str) -> Option<CallResponse> {
    let (status, rest) = line.split_once(' ')?;
    let (value, body) = rest.split_once(' ').unwrap_or((rest, ""));
    let status: u16 = status.parse().ok().filter(|status| (100..600).contains(status))?;
    let name = if status / 100 == 3 { "location" } else { "x-etcd-index" };
    let headers = vec![(name.into(), value.into())];
    Some(CallResponse { status, headers, body: Bytes::copy_from_slice(body.as_bytes()) })
}
