//! Replies to requests that are malformed, too large or too slow.
//!
//! Each gives the cause, and the flag that sets the limit if there is one.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;

use crate::base::http::Reply;
use crate::base::http::malformed::HeadError;
use crate::base::http::reply;
pub use crate::compat::api::limits::*;
use crate::config::ClientLimits;

/// Bytes that a request head may have in addition to the longest URL.
const HEAD_OVERHEAD_BYTES: usize = 8192;

/// Bytes that a request head may have. The longest URL always fits.
pub const fn head_bytes(limits: &ClientLimits) -> usize {
    let with_url = limits.url_bytes.saturating_add(HEAD_OVERHEAD_BYTES);
    if limits.head_bytes > with_url { limits.head_bytes } else { with_url }
}

/// The head of a request is malformed. The connection is closed, and the rest is not read.
pub fn malformed(cause: &HeadError) -> Reply {
    let status = cause.status();
    let name = match status {
        417 => "Expectation Failed",
        431 => "Request Header Fields Too Large",
        501 => "Not Implemented",
        505 => "HTTP Version Not Supported",
        _ => "Bad Request",
    };
    let hint = cause.hint().map(|hint| format!("hint: {hint}\n")).unwrap_or_default();
    with_close(reply::text(status, format!("{status} {name}: {cause}\n{hint}")))
}

/// The head of a request has more bytes than `limit`.
pub fn head_too_long(limit: usize) -> Reply {
    let hint = "hint: shorten it, or raise -max-header-bytes; -max-url-bytes limits the URL";
    with_close(reply::text(
        431,
        format!("the request header has more than {limit} bytes\n{hint}\n"),
    ))
}

/// The head of a request has begun, but did not end in time.
pub fn head_timeout() -> Reply {
    let hint = "hint: send it faster, or raise -header-timeout";
    with_close(reply::text(408, format!("the request header did not arrive in time\n{hint}\n")))
}

/// The path and query of a request have more bytes than `limit`.
pub fn url_too_long(limit: usize) -> Reply {
    let hint = "hint: send parameters in the body, or raise -max-url-bytes";
    reply::text(414, format!("the path and query have more than {limit} bytes\n{hint}\n"))
}

/// The path and query of a request are too long to be forwarded.
pub fn url_too_long_to_forward(limit: usize) -> Reply {
    let hint = "hint: send parameters in the body, or connect to a member";
    reply::text(414, format!("a proxy does not forward URLs of more than {limit} bytes\n{hint}\n"))
}

/// The body of a request has more bytes than `limit`. The rest of it is not read.
pub fn body_too_long(limit: usize) -> Reply {
    with_close(reply::text(413, format!("the body has more than {limit} bytes\n")))
}

/// The body of a request did not arrive in time.
pub fn body_timeout() -> Reply {
    let hint = "hint: send it faster, or raise -body-timeout";
    with_close(reply::text(408, format!("the body did not arrive in time\n{hint}\n")))
}

/// The body of a request is shorter than its head says: the client has closed the connection, or
/// its chunks are malformed. The words are etcd's.
pub fn body_truncated() -> Reply {
    with_close(reply::message(400, UNEXPECTED_EOF))
}

/// Go's words for a body that ends early.
pub(super) const UNEXPECTED_EOF: &str = "unexpected EOF";

/// The cause of the error when `limit` watches are open already.
pub fn too_many_watches(limit: usize) -> String {
    format!(
        "etcdserver: too many requests: {limit} watches are open at this member, and -max-watchers \
         allows no more"
    )
}

/// `limit` clients are connected already, and no more are served.
pub fn too_many_connections(limit: usize) -> Reply {
    connections_exhausted(
        limit,
        "close idle connections, or raise -max-client-connections and the limit of open files \
         (LimitNOFILE=)",
    )
}

/// `limit` connections to the peer port are open already. No flag sets this limit.
pub fn too_many_peer_connections(limit: usize) -> Reply {
    connections_exhausted(
        limit,
        "only members should connect to this port; if they need more connections, raise the limit \
         of open files (LimitNOFILE=)",
    )
}

/// The memory for clients is used up, so no more connections are served.
pub fn no_memory_for_connections() -> Reply {
    let hint = "hint: close idle connections, or raise -max-client-memory-bytes";
    with_close(reply::text(503, format!("the memory for clients is in use\n{hint}\n")))
}

fn connections_exhausted(limit: usize, remedy: &str) -> Reply {
    let cause = format!("all {limit} connections are in use, and no more are accepted");
    with_close(reply::text(503, format!("{cause}\nhint: {remedy}\n")))
}

fn with_close(mut reply: Reply) -> Reply {
    reply.headers.push(("Connection", "close".to_owned()));
    reply
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v2::fixture::{header, text};

    #[test]
    fn malformed_head_is_refused_with_cause_and_remedy() {
        let reply = malformed(&HeadError::Blank("/a b".into()));
        assert_eq!((reply.status, header(&reply, "Connection")), (400, Some("close")));
        let expected =
            "400 Bad Request: the URL \"/a b\" contains a space\nhint: write a space as %20\n";
        assert_eq!(text(&reply), expected);
        let reply = malformed(&HeadError::NoHost);
        assert_eq!(text(&reply), "400 Bad Request: missing required Host header\n");
    }

    #[test]
    fn longest_url_fits_within_head_limit() {
        let limits =
            ClientLimits { url_bytes: 100_000, head_bytes: 65_536, ..ClientLimits::default() };
        assert!(head_bytes(&limits) > limits.url_bytes);
        assert_eq!(head_bytes(&ClientLimits { url_bytes: 1000, ..limits }), 65_536);
    }
}
