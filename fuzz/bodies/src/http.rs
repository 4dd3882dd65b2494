//! Fuzzes the HTTP request parsers of the client port and of the discovery service, and the peer
//! port's parser of lease renewals.

use quorate_core::api::discovery_service::{self, ServiceRequest};
use quorate_core::api::peer::leases;
use quorate_core::api::v2::members::change;
use quorate_core::api::v2::{auth, keys};
use quorate_core::api::{Route, log_level, route};
use quorate_core::base::http::{Method, Reply, RequestHead};
use quorate_core::interface::View;

use crate::memory::with_alloc_limit;

const METHODS: [Method; 7] = [
    Method::Get,
    Method::Head,
    Method::Put,
    Method::Post,
    Method::Delete,
    Method::Options,
    Method::Other,
];

const CONTENT_TYPES: [&str; 4] = [
    "application/x-www-form-urlencoded",
    "application/x-www-form-urlencoded; charset=utf-8",
    "application/json",
    "multipart/form-data; boundary=x",
];

/// The first byte selects the method, and the second the Content-Type. The rest of the first line
/// is the path and query, and the remaining lines are the body.
pub fn run(input: &[u8]) {
    let [method, kind, rest @ ..] = input else { return };
    let end = rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len());
    let (line, body) = rest.split_at(end);
    let body = body.strip_prefix(b"\n").unwrap_or(body);
    let line = String::from_utf8_lossy(line);
    let (path, query) = line.split_once('?').unwrap_or((&line, ""));
    let head = RequestHead {
        method: METHODS[usize::from(*method) % METHODS.len()],
        path: path.to_owned(),
        query: query.to_owned(),
        headers: CONTENT_TYPES
            .get(usize::from(*kind) % (CONTENT_TYPES.len() + 1))
            .map(|kind| ("content-type".to_owned(), (*kind).to_owned()))
            .into_iter()
            .collect(),
    };
    let len = input.len();
    let assert_4xx = |refusal: Option<Reply>| {
        assert!(
            refusal.iter().all(|reply| (400..500).contains(&reply.status)),
            "{head:?}: {refusal:?}"
        );
    };
    if let ServiceRequest::Answer(reply) =
        with_alloc_limit(len, || discovery_service::parse(&head, body))
    {
        assert_4xx(Some(reply));
    }
    assert_4xx(with_alloc_limit(len, || leases::read_batch(&head, body)).err());
    match with_alloc_limit(len, || route(&head)) {
        Route::Keys(target) => {
            assert_4xx(with_alloc_limit(len, || keys::parse(&head, &target, body, None)).err());
        }
        Route::Members(target) => {
            assert_4xx(with_alloc_limit(len, || change::parse(&head, &target, body, None)).err());
        }
        Route::Reply(reply) => assert!((200..500).contains(&reply.status), "{head:?}: {reply:?}"),
        Route::LogLevel => {
            if let Err(reply) = with_alloc_limit(len, || log_level::parse(body)) {
                assert_eq!(reply.status, 400, "{head:?}: {reply:?}");
            }
        }
        Route::Auth(target) => {
            let view = View::new([]);
            let parsed =
                with_alloc_limit(len, || auth::parse(&head, &target, body, &view, [0; 32]));
            if let auth::AuthAction::Read(reply) = parsed {
                assert!((200..=500).contains(&reply.status), "{head:?}: {reply:?}");
            }
        }
        Route::Resource(_)
        | Route::Stats(_)
        | Route::Variables
        | Route::Metrics
        | Route::Progress
        | Route::Page(_)
        | Route::Backup => {}
        // The fuzz target `v3` covers these messages.
        Route::V3(_) => {}
    }
}
