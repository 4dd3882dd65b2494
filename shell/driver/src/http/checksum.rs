//! Applies the checksums between members to HTTP messages. `core/src/peer/checksum.rs` has the rules.

use hyper::header::{HOST, HeaderValue};
use hyper::{HeaderMap, Request, Response};
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::peer::checksum::{
    BodyCheck, CHECKSUM_HEADER, ChecksumMismatch, SEALED_HEADER, StartLine, seal, verify_head,
};
use tracing::warn;

fn pairs(headers: &HeaderMap) -> impl Iterator<Item = (&str, &[u8])> {
    headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()))
}

/// Adds the checksum to a request with this `body`.
pub(crate) fn seal_request<B>(request: &mut Request<B>, body: &[u8]) {
    request.headers_mut().insert(SEALED_HEADER, HeaderValue::from_static("1"));
    let start = StartLine::Request(request.uri().path(), request.uri().query().unwrap_or(""));
    let value = HeaderValue::try_from(seal(start, pairs(request.headers()), body));
    let others = std::mem::take(request.headers_mut());
    let headers = request.headers_mut();
    headers.extend(others.get(HOST).map(|host| (HOST, host.clone())));
    headers.insert(CHECKSUM_HEADER, value.expect("hex digits are valid in a header"));
    headers.extend(others);
}

/// Adds the checksum to a response.
pub(crate) fn seal_reply(reply: &mut Reply) {
    let headers = reply.headers.iter().map(|(name, value)| (*name, value.as_bytes()));
    let value = seal(StartLine::Response(reply.status), headers, &reply.body);
    reply.headers.insert(0, (CHECKSUM_HEADER, value));
}

/// Verifies the head of a request. Returns the check of its body, unless it has no checksum.
pub(crate) fn verify_request(head: &RequestHead) -> Result<Option<BodyCheck>, ChecksumMismatch> {
    let headers = head.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
    verify_head(StartLine::Request(&head.path, &head.query), headers)
}

/// Like [`verify_request`], for a response.
pub(crate) fn verify_response<B>(
    response: &Response<B>,
) -> Result<Option<BodyCheck>, ChecksumMismatch> {
    verify_head(StartLine::Response(response.status().as_u16()), pairs(response.headers()))
}

/// Logs that data from `sender` has changed, and returns the cause for the caller.
pub(crate) fn report_mismatch(sender: impl std::fmt::Display) -> String {
    warn!(event = "peer_checksum_mismatch", "dropped data from {sender}: {ChecksumMismatch}");
    ChecksumMismatch.to_string()
}
