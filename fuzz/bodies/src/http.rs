//! Requests to the client port, and to the discovery service.

use quorate_core::api::v2::members::change;
use quorate_core::api::v2::{auth, keys};
use quorate_core::api::{Route, discovery_service as service, log_level, route};
use quorate_core::base::http::{Method, RequestHead};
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

/// The first byte selects the method, and the second the type of the body. The rest of the first
/// line is path and query, and what follows is the body.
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
    if let service::ServiceRequest::Answer(reply) =
        with_alloc_limit(input.len(), || service::parse(&head, body))
    {
        assert!((400..500).contains(&reply.status), "{head:?}: {reply:?}");
    }
    match with_alloc_limit(input.len(), || route(&head)) {
        Route::Keys(target) => {
            let parsed = with_alloc_limit(input.len(), || keys::parse(&head, &target, body, None));
            if let Err(reply) = parsed {
                assert!((400..500).contains(&reply.status), "{head:?}: {reply:?}");
            }
        }
        Route::Members(target) => {
            let parsed =
                with_alloc_limit(input.len(), || change::parse(&head, &target, body, None));
            if let Err(reply) = parsed {
                assert!((400..500).contains(&reply.status), "{head:?}: {reply:?}");
            }
        }
        Route::Reply(reply) => assert!((200..500).contains(&reply.status), "{head:?}: {reply:?}"),
        Route::LogLevel => {
            if let Err(reply) = with_alloc_limit(input.len(), || log_level::parse(body)) {
                assert_eq!(reply.status, 400, "{head:?}: {reply:?}");
            }
        }
        Route::Auth(target) => {
            let view = View::new([]);
            let parsed =
                with_alloc_limit(input.len(), || auth::parse(&head, &target, body, &view, [0; 32]));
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
        // The target `v3` has the messages.
        Route::V3(_) => {}
    }
}
