//! Replies to requests that are malformed, too large or too slow.
//!
//! Each gives the cause, and the flag that sets the limit if there is one.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;

use crate::base::http::Reply;
use crate::base::http::malformed::Malformed;
use crate::base::reply;
use crate::config::Limits;

/// Bytes that a request head may have in addition to the longest URL.
const BESIDES_URL: usize = 8192;

/// Bytes that a request head may have. The longest URL always fits.
pub const fn head_bytes(limits: &Limits) -> usize {
    let with_url = limits.url_bytes.saturating_add(BESIDES_URL);
    if limits.head_bytes > with_url { limits.head_bytes } else { with_url }
}

/// The head of a request is malformed. The connection is closed, and the rest is not read.
pub fn malformed(cause: &Malformed) -> Reply {
    let status = cause.status();
    let name = match status {
        417 => "Expectation Failed",
        431 => "Request Header Fields Too Large",
        501 => "Not Implemented",
        505 => "HTTP Version Not Supported",
        _ => "Bad Request",
    };
    let hint = cause.hint().map(|hint| format!("hint: {hint}\n")).unwrap_or_default();
    closing(reply::text(status, format!("{status} {name}: {cause}\n{hint}")))
}

/// The head of a request has more bytes than `limit`.
pub fn head_too_long(limit: usize) -> Reply {
    let hint = "hint: shorten it, or raise -max-header-bytes; -max-url-bytes limits the URL";
    closing(reply::text(431, format!("the request header has more than {limit} bytes\n{hint}\n")))
}

/// The head of a request has begun, but did not end in time.
pub fn head_is_late() -> Reply {
    let hint = "hint: send it faster, or raise -header-timeout";
    closing(reply::text(408, format!("the request header did not arrive in time\n{hint}\n")))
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
    closing(reply::text(413, format!("the body has more than {limit} bytes\n")))
}

/// The body of a request did not arrive in time.
pub fn body_is_late() -> Reply {
    let hint = "hint: send it faster, or raise -body-timeout";
    closing(reply::text(408, format!("the body did not arrive in time\n{hint}\n")))
}

/// The body of a request is shorter than its head says: the client has closed the connection, or
/// its chunks are malformed. The words are etcd's.
pub fn body_is_cut_off() -> Reply {
    closing(reply::message(400, CUT_OFF))
}

/// Go's words for a body that ends early.
pub(super) const CUT_OFF: &str = "unexpected EOF";

/// The cause of the error when `limit` watches are open already.
pub fn too_many_watches(limit: usize) -> String {
    format!(
        "etcdserver: too many requests: {limit} watches are open at this member, and -max-watchers \
         allows no more"
    )
}

/// `limit` clients are connected already, and no more are served.
pub fn too_many_connections(limit: usize) -> Reply {
    all_in_use(
        limit,
        "close idle connections, or raise -max-client-connections and the limit of open files \
         (LimitNOFILE=)",
    )
}

/// `limit` connections to the peer port are open already. No flag sets this limit.
pub fn too_many_peer_connections(limit: usize) -> Reply {
    all_in_use(
        limit,
        "only members should connect to this port; if they need more connections, raise the limit \
         of open files (LimitNOFILE=)",
    )
}

/// The memory for clients is used up, so no more connections are served.
pub fn no_memory_for_connections() -> Reply {
    let hint = "hint: close idle connections, or raise -max-client-memory-bytes";
    closing(reply::text(503, format!("the memory for clients is in use\n{hint}\n")))
}

fn all_in_use(limit: usize, remedy: &str) -> Reply {
    let cause = format!("all {limit} connections are in use, and no more are accepted");
    closing(reply::text(503, format!("{cause}\nhint: {remedy}\n")))
}

fn closing(mut reply: Reply) -> Reply {
    reply.headers.push(("Connection", "close".to_owned()));
    reply
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v2::fixture::{header, text};

    #[test]
    fn a_malformed_head_is_refused_with_cause_and_remedy() {
        let reply = malformed(&Malformed::Blank("/a b".into()));
        assert_eq!((reply.status, header(&reply, "Connection")), (400, Some("close")));
        let told =
            "400 Bad Request: the URL \"/a b\" contains a space\nhint: write a space as %20\n";
        assert_eq!(text(&reply), told);
        let reply = malformed(&Malformed::NoHost);
        assert_eq!(text(&reply), "400 Bad Request: missing required Host header\n");
    }

    #[test]
    fn the_longest_url_fits_into_a_head() {
        let limits = Limits { url_bytes: 100_000, head_bytes: 65_536, ..Limits::default() };
        assert!(head_bytes(&limits) > limits.url_bytes);
        assert_eq!(head_bytes(&Limits { url_bytes: 1000, ..limits }), 65_536);
    }
}
