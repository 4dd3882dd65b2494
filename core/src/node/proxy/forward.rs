//! The proxy's forwarding rules: which headers pass, and which requests may be retried.

use alloc::format;
use alloc::string::{String, ToString as _};
use core::net::IpAddr;

use crate::base::http::Method;

/// The header that lists the client's address and those of earlier proxies.
pub const FORWARDED_FOR: &str = "x-forwarded-for";

/// The hop-by-hop headers (RFC 9110, 7.6.1), and `expect`, which the proxy handles itself.
const HOP_BY_HOP_HEADERS: [&str; 10] = [
    "connection",
    "expect",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// Whether to forward a header, whose name is in lower case. `connection` has the values of the
/// `Connection` header, which names more headers that are not forwarded.
pub fn is_end_to_end<'a>(name: &str, connection: impl IntoIterator<Item = &'a str>) -> bool {
    let named = |value: &str| value.split(',').any(|token| token.trim().eq_ignore_ascii_case(name));
    !HOP_BY_HOP_HEADERS.contains(&name) && !connection.into_iter().any(named)
}

/// Appends the client's address to the `existing` values of [`FORWARDED_FOR`], as etcd does.
pub fn forwarded_for<'a>(existing: impl Iterator<Item = &'a str>, client: IpAddr) -> String {
    existing.fold(String::new(), |all, value| format!("{all}{value}, ")) + &client.to_string()
}

/// Whether a request without a response may be retried on another member. The first member may have
/// executed it, so only reads are retried. A request body can be sent only once.
pub const fn is_retryable(method: Method, has_body: bool) -> bool {
    matches!(method, Method::Get | Method::Head) && !has_body
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hop_by_hop_headers_are_not_forwarded() {
        for (name, connection, passes) in [
            ("content-type", &[][..], true),
            ("x-etcd-index", &["close"], true),
            ("connection", &[], false),
            ("transfer-encoding", &[], false),
            ("x-mine", &["close, X-Mine"], false),
            ("x-mine", &["close", "x-mine"], false),
        ] {
            assert_eq!(is_end_to_end(name, connection.iter().copied()), passes, "{name}");
        }
    }

    #[test]
    fn forwarded_for_appends_client_address() {
        let client = IpAddr::from([10, 0, 0, 9]);
        assert_eq!(forwarded_for([].into_iter(), client), "10.0.0.9");
        let existing = ["10.0.0.1, 10.0.0.2", "10.0.0.3"].into_iter();
        assert_eq!(forwarded_for(existing, client), "10.0.0.1, 10.0.0.2, 10.0.0.3, 10.0.0.9");
    }

    #[test]
    fn only_reads_without_body_are_retried() {
        assert!(is_retryable(Method::Get, false));
        assert!(!is_retryable(Method::Get, true));
        assert!(!is_retryable(Method::Put, false));
        assert!(!is_retryable(Method::Delete, false));
    }
}
