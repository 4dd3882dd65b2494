//! Converts a received request head to hyper's types, so that a proxy can forward it.

use hyper::header::{CONTENT_LENGTH, HOST, HeaderMap, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::http::uri::PathAndQuery;
use hyper::{Method, Request, Uri};
use quorate_core::base::http::framing::BodyFraming;
use quorate_core::base::http::head::{RawHead, escape};

/// The longest path and query that a [`Uri`] can hold.
pub(crate) const MAX_URI_BYTES: usize = u16::MAX as usize - 1;

/// Parses the raw head in `text`. Returns `None` if path and query are too long for a [`Uri`].
pub(super) fn parse_parts(text: &[u8]) -> Option<Parts> {
    let received = RawHead::parse(text).ok()?;
    let (mut parts, ()) = Request::new(()).into_parts();
    parts.method = Method::from_bytes(received.method.as_bytes()).ok()?;
    let target = escape(received.target, is_url_safe);
    // An absolute URL may end with its host.
    let root = if target.is_empty() || target.starts_with('?') { "/" } else { "" };
    parts.uri = PathAndQuery::try_from(format!("{root}{target}")).ok().map(Uri::from)?;
    parts.headers = headers(&received);
    Some(parts)
}

fn headers(received: &RawHead<'_>) -> HeaderMap {
    let mut headers = HeaderMap::with_capacity(received.fields.len());
    let chunked = matches!(received.body, BodyFraming::Chunked(_));
    for (name, value) in &received.fields {
        let name = HeaderName::from_bytes(name.as_bytes());
        let (Ok(name), Ok(value)) = (name, HeaderValue::from_bytes(value)) else { continue };
        // Keep a single Content-Length, and none for a chunked body.
        if name != CONTENT_LENGTH || !(chunked || headers.contains_key(CONTENT_LENGTH)) {
            headers.append(name, value);
        }
    }
    if let Some(Ok(host)) = received.host.map(HeaderValue::from_bytes) {
        headers.insert(HOST, host);
    }
    headers
}

/// Whether every URL parser leaves `byte` unchanged. Escaping the others keeps the URL's meaning.
fn is_url_safe(byte: &u8) -> bool {
    byte.is_ascii_graphic() && !b"\"#<>\\^`{|}".contains(byte)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(target: &str, headers: &str) -> Option<Parts> {
        parse_parts(format!("PUT {target} HTTP/1.1\r\nHost: x\r\n{headers}\r\n").as_bytes())
    }

    #[test]
    fn unusual_target_is_escaped_to_an_equivalent_uri() {
        for (target, uri) in [
            ("/v2/keys/a%20b?value='1'&x=[]", "/v2/keys/a%20b?value='1'&x=[]"),
            (r#"/cfg?value={"port":80}"#, "/cfg?value=%7B%22port%22:80%7D"),
            ("/a#b", "/a%23b"),
            ("/é", "/%C3%A9"),
            ("/a|%zz", "/a%7C%zz"),
            ("http://y", "/"),
            ("http://y?a", "/?a"),
        ] {
            assert_eq!(read(target, "").unwrap().uri.path_and_query().unwrap(), uri);
        }
        assert!(read(&format!("/a?value={}", "x".repeat(100_000)), "").is_none());
    }

    #[test]
    fn forwarded_headers_have_one_host_and_one_length() {
        let headers = |target, headers| read(target, headers).unwrap().headers;
        let read =
            headers("http://y/", "Content-Length: 1\r\nContent-Length: 1\r\nA: 1\r\nA: 2\r\n");
        let all = |name| read.get_all(name).iter().map(|v| v.to_str().unwrap());
        assert_eq!(all("host").collect::<Vec<_>>(), ["y"]);
        assert_eq!(all("content-length").count(), 1);
        assert_eq!(all("a").collect::<Vec<_>>(), ["1", "2"]);
        let chunked = headers("/", "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n");
        assert!(!chunked.contains_key("content-length"));
    }
}
