//! The URL of a discovery token, and the answers of its service.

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

/// The first line is the URL, and the second is what this member registers. Each further line is
/// the result of a call: the status, a blank, a header's value, a blank, the body. A line without a
/// status is a failed call.
pub fn run(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let mut lines = text.lines();
    let (url, self_entry) = (lines.next().unwrap_or_default(), lines.next().unwrap_or_default());
    let Ok(token) = with_alloc_limit(url.len(), || DiscoveryToken::parse(url)) else { return };
    assert_eq!(
        DiscoveryToken::parse(token.as_str()).as_ref(),
        Ok(&token),
        "what is printed reads the same"
    );
    let printed = DiscoveryToken::parse(&token.to_string());
    let is_redacted = printed.is_ok_and(|printed| printed.server().credentials.is_none());
    assert!(is_redacted, "{token} shows no credentials");
    let rng = Rng::new([0; 32], RngStream::Boot);
    let client = DiscoveryClient::new(token, None, "data".into(), rng, Instant::default());
    let client = match InitialCluster::parse(self_entry) {
        Ok(list) => client.member(&list, None),
        Err(refusal) => return assert_explained(&refusal),
    };
    match client {
        Ok(client) => with_alloc_limit(input.len(), || drive_client(client, self_entry, lines)),
        Err(refusal) => assert_explained(&refusal),
    }
}

/// Gives the client one answer after the other, until it has what it needs.
fn drive_client<'a>(
    mut client: DiscoveryClient,
    self_entry: &str,
    lines: impl Iterator<Item = &'a str>,
) {
    let mut last = None;
    for (line, id) in lines.zip(1..) {
        let now = client.deadline().expect("who waits for nothing has come to an end");
        assert!(last <= Some(now), "time goes on");
        last = Some(now);
        let request = client.ask(now, || CallId(id)).expect("what is due is asked");
        assert_credentials_scoped(&client, &request.1);
        assert_eq!(client.ask(now, || CallId(0)), None, "one call at a time");
        let verdict =
            client.answered(now, CallId(id), parse_response(line).ok_or_else(|| line.into()));
        let notes = client.take_notes();
        assert!(notes.len() <= 2, "{notes:?}");
        match verdict {
            Ok(DiscoveryStatus::Wait) => continue,
            Ok(DiscoveryStatus::Register) => {
                assert!(client.to_record().is_some(), "it is recorded first");
                client.register(now);
                continue;
            }
            Ok(DiscoveryStatus::Complete(list)) => {
                let self_entry = InitialCluster::parse(self_entry).expect("it was read before");
                let (name, urls) = self_entry.iter().next().expect("it has a member");
                assert_eq!(list.urls(name), Some(urls), "who goes on is one of them");
            }
            Ok(DiscoveryStatus::Full(_, refusal)) | Err(refusal) => assert_explained(&refusal),
        }
        assert_eq!(client.deadline(), None, "this is the end");
        return;
    }
}

fn assert_credentials_scoped(client: &DiscoveryClient, call: &Call) {
    let place = client.token().server();
    let same = ServerUrl::parse(&call.url).is_ok_and(|(other, _)| {
        (other.scheme, &other.host, other.port) == (place.scheme, &place.host, place.port)
    });
    let has_credentials = call.headers.iter().any(|(name, _)| name == "Authorization");
    assert_eq!(has_credentials, same && place.credentials.is_some(), "{call:?}");
}

fn parse_response(line: &str) -> Option<CallResponse> {
    let (status, rest) = line.split_once(' ')?;
    let (value, body) = rest.split_once(' ').unwrap_or((rest, ""));
    let status: u16 = status.parse().ok().filter(|status| (100..600).contains(status))?;
    let name = if status / 100 == 3 { "location" } else { "x-etcd-index" };
    let headers = vec![(name.into(), value.into())];
    Some(CallResponse { status, headers, body: Bytes::copy_from_slice(body.as_bytes()) })
}
