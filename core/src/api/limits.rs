//! Replies to malformed, oversized or slow requests. Each names the cause and any flag to raise.

use alloc::format;
use alloc::string::String;

use crate::base::http::malformed::HeadError;
use crate::base::http::{Reply, reply};
use crate::config::ClientLimits;

/// The allowance for headers in addition to the longest URL.
const HEAD_OVERHEAD_BYTES: usize = 8192;

/// Returns the maximum size of a request head. The longest allowed URL always fits.
pub const fn head_bytes(limits: &ClientLimits) -> usize {
    let with_url = limits.url_bytes.saturating_add(HEAD_OVERHEAD_BYTES);
    if limits.head_bytes > with_url { limits.head_bytes } else { with_url }
}

/// The reply to a malformed request head. The connection is closed without reading further.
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

/// The reply to a request head of more than `limit` bytes.
pub fn head_too_long(limit: usize) -> Reply {
    let hint = "shorten it, or raise -max-header-bytes; -max-url-bytes limits the URL";
    with_close(hinted(431, &format!("the request header has more than {limit} bytes"), hint))
}

/// The reply to a request head that was not completed in time.
pub fn head_timeout() -> Reply {
    let hint = "send it faster, or raise -header-timeout";
    with_close(hinted(408, "timed out reading the request header", hint))
}

/// The reply to a path and query of more than `limit` bytes.
pub fn url_too_long(limit: usize) -> Reply {
    let hint = "send parameters in the body, or raise -max-url-bytes";
    hinted(414, &format!("the path and query have more than {limit} bytes"), hint)
}

/// A proxy's reply to a path and query that are too long to forward.
pub fn url_too_long_to_forward(limit: usize) -> Reply {
    let hint = "send parameters in the body, or connect to a member";
    hinted(414, &format!("a proxy does not forward URLs of more than {limit} bytes"), hint)
}

/// The reply to a body of more than `limit` bytes. The rest of the body is not read.
pub fn body_too_long(limit: usize) -> Reply {
    with_close(reply::text(413, format!("the body has more than {limit} bytes\n")))
}

/// The reply to a body that did not arrive in time.
pub fn body_timeout() -> Reply {
    let hint = "send it faster, or raise -body-timeout";
    with_close(hinted(408, "timed out reading the request body", hint))
}

/// etcd's reply to a body that ends early, due to a closed connection or malformed chunks.
pub fn body_truncated() -> Reply {
    with_close(reply::message(400, UNEXPECTED_EOF))
}

/// Go's message for a body that ends early.
pub(super) const UNEXPECTED_EOF: &str = "unexpected EOF";

/// The error message when `limit` watches are already open.
pub fn too_many_watches(limit: usize) -> String {
    format!(
        "etcdserver: too many requests: {limit} watches are open at this member, and -max-watchers \
         allows no more"
    )
}

/// The reply to a new client connection when `limit` are already open.
pub fn too_many_connections(limit: usize) -> Reply {
    let hint = "close idle connections, or raise -max-client-connections and the file descriptor \
        limit (LimitNOFILE=)";
    connections_exhausted(limit, hint)
}

/// The reply to a new peer connection when `limit` are already open. No flag sets this limit.
pub fn too_many_peer_connections(limit: usize) -> Reply {
    let hint = "only members should connect to this port; if they need more connections, raise the \
        file descriptor limit (LimitNOFILE=)";
    connections_exhausted(limit, hint)
}

/// The reply to a new connection when the client memory budget is exhausted.
pub fn no_memory_for_connections() -> Reply {
    let hint = "close idle connections, or raise -max-client-memory-bytes";
    with_close(hinted(503, "the client memory budget is exhausted", hint))
}

fn connections_exhausted(limit: usize, hint: &str) -> Reply {
    let cause = format!("all {limit} connections are in use, and no more are accepted");
    with_close(hinted(503, &cause, hint))
}

fn hinted(status: u16, cause: &str, hint: &str) -> Reply {
    reply::text(status, format!("{cause}\nhint: {hint}\n"))
}

pub(super) fn with_close(mut reply: Reply) -> Reply {
    reply.headers.push(("Connection", "close".into()));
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
