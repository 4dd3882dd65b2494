//! Fuzzes the discovery client with a token URL and the responses of its service.

use bytes::Bytes;
use quorate_core::base::http::{Call, CallResponse};
use quorate_core::base::id::CallId;
use quorate_core::base::rng::{Rng, RngStream};
use quorate_core::base::server_url::ServerUrl;
use quorate_core::base::time::Instant;
use quorate_core::discovery::{DiscoveryClient, DiscoveryStatus, DiscoveryToken};
use quorate_core::state::cluster::list::InitialCluster;

use crate::assert_explained;
use crate::memory::with_alloc_limit;

/// The first line is the token URL, and the second is this member's `name=URL`. Each further line
/// is a response: status, header value and body, separated by spaces. A line without a status makes
/// the call fail.
pub fn run(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let mut lines = text.lines();
    let url = lines.next().unwrap_or_default();
    let self_entry = lines.next().unwrap_or_default();
    let Ok(token) = with_alloc_limit(url.len(), || DiscoveryToken::parse(url)) else { return };
    assert_eq!(DiscoveryToken::parse(token.as_str()).as_ref(), Ok(&token), "must round-trip");
    let printed = DiscoveryToken::parse(&token.to_string());
    let is_redacted = printed.is_ok_and(|printed| printed.server().credentials.is_none());
    assert!(is_redacted, "{token} must not show credentials");
    let rng = Rng::new([0; 32], RngStream::Boot);
    let client = DiscoveryClient::new(token, None, "data".into(), rng, Instant::default());
    let list = InitialCluster::parse(self_entry);
    match list.and_then(|list| client.member(&list, None)) {
        Ok(client) => with_alloc_limit(input.len(), || drive_client(client, self_entry, lines)),
        Err(refusal) => assert_explained(&refusal),
    }
}

/// Feeds responses to the client until discovery finishes.
fn drive_client<'a>(
    mut client: DiscoveryClient,
    self_entry: &str,
    lines: impl Iterator<Item = &'a str>,
) {
    let mut last = None;
    for (line, id) in lines.zip(1..) {
        let now = client.deadline().expect("an unfinished client has a deadline");
        assert!(last <= Some(now), "deadlines must not go back");
        last = Some(now);
        let request = client.ask(now, || CallId(id)).expect("a request is due at the deadline");
        assert_credentials_scoped(&client, &request.1);
        assert_eq!(client.ask(now, || CallId(0)), None, "one call at a time");
        let verdict =
            client.answered(now, CallId(id), parse_response(line).ok_or_else(|| line.into()));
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
