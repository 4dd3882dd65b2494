//! Replies that several routes of the peer port share.

use bytes::Bytes;
use quorate_core::base::http::Reply;

/// Returns Go's response for an unknown path. It is also sent while this member is starting.
pub(super) fn not_found() -> Reply {
    let headers = vec![("Content-Type", "text/plain; charset=utf-8".to_owned())];
    Reply { status: 404, headers, body: Bytes::from_static(b"404 page not found\n") }
}
