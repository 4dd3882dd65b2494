//! Requests that are not gRPC.
//!
//! The head is written in the words of HTTP/1 and parsed as if it had come so. Thus both protocols
//! have the same rules.

use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::header::{CONTENT_LENGTH, DATE, HOST, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Response, StatusCode};
use quorate_core::api::budget::Exhausted;
use quorate_core::api::limits;
use quorate_core::base::http::received::Received;
use quorate_core::base::time::Wall;

use super::{Call, Outgoing, RequestBody};
use crate::http::Broken;
use crate::http::answer::{Answer, date};
use crate::http::incoming::{Incoming, Request, Source};
use crate::http::serve::{Place, Service};
use crate::platform::{Caller, Platform};

/// Headers that HTTP/2 forbids (RFC 9113, 8.2.2).
const HOP_BY_HOP: [&str; 6] =
    ["connection", "keep-alive", "proxy-connection", "te", "transfer-encoding", "upgrade"];

/// A request that has come over HTTP/2.
struct Arrived {
    /// Its head, in the words of HTTP/1.
    head: Vec<u8>,
    body: RequestBody,
    /// What is left of the length that the client has announced. h2 enforces it.
    left: Option<u64>,
}

impl Source for Arrived {
    fn head(&self) -> &[u8] {
        &self.head
    }

    fn left(&self) -> Option<u64> {
        if self.body.is_over() { Some(0) } else { self.left }
    }

    fn make_anonymous(&mut self) -> Result<(), Exhausted> {
        self.body.make_anonymous()
    }

    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Broken>>> {
        let part = ready!(self.body.poll_data(cx));
        if let (Some(Ok(data)), Some(left)) = (&part, &mut self.left) {
            *left = left.saturating_sub(data.len() as u64);
        }
        Poll::Ready(part)
    }

    /// The call is dropped when the client gives it up.
    fn poll_closed(&mut self, _: &mut Context<'_>) -> Poll<()> {
        Poll::Pending
    }
}

/// Answers a request as over HTTP/1.
pub(super) async fn answer<P: Platform, S: Service>(
    place: &Place<P, S>,
    request: Call,
    caller: &Caller,
) -> Response<Outgoing> {
    let without_body = request.method() == Method::HEAD;
    let (parts, body) = request.into_parts();
    let text = in_http1(&parts, !body.is_over());
    let left = parts.headers.get(CONTENT_LENGTH).and_then(|len| len.to_str().ok()?.parse().ok());
    drop(parts);
    let answer = match Received::parse(&text).map(|received| received.head()) {
        Ok(head) => {
            let reservation = body.account().charge(0);
            let mut arrived = Arrived { head: text, body, left };
            let request = Request { head, body: Incoming::new(&mut arrived, reservation) };
            place.service.answer(request, caller).await
        }
        Err(cause) => Some(limits::malformed(&cause).into()),
    };
    match answer {
        Some(answer) => response(answer, without_body, place.platform.wall()),
        // Nobody reads it.
        None => Response::new(Outgoing::EMPTY),
    }
}

fn in_http1(parts: &Parts, has_body: bool) -> Vec<u8> {
    let target = parts.uri.path_and_query().map_or("/", |target| target.as_str());
    let mut text = format!("{} {target} HTTP/1.1\r\n", parts.method).into_bytes();
    let mut field = |name: &str, value: &[u8]| {
        text.extend_from_slice(name.as_bytes());
        text.extend_from_slice(b": ");
        text.extend_from_slice(value);
        text.extend_from_slice(b"\r\n");
    };
    let authority = parts.uri.authority();
    if let Some(host) = authority {
        field("host", host.as_str().as_bytes());
    }
    for (name, value) in &parts.headers {
        if name != HOST || authority.is_none() {
            field(name.as_str(), value.as_bytes());
        }
    }
    if has_body && !parts.headers.contains_key(CONTENT_LENGTH) {
        field("transfer-encoding", b"chunked");
    }
    text.extend_from_slice(b"\r\n");
    text
}

fn response(answer: Answer, without_body: bool, now: Wall) -> Response<Outgoing> {
    let (is_bare, length) = (answer.is_bare(), answer.length());
    let Answer { mut reply, about_keys, passed_on, streamed } = answer;
    if let Some((marks, body)) = about_keys {
        marks.each(|name, value| reply.headers.push((name, value.to_owned())));
        reply.body = body.into();
    }
    let body = match streamed {
        _ if is_bare || without_body => Outgoing::EMPTY,
        Some(streamed) => Outgoing::Parts(streamed.parts),
        None => Outgoing::Whole(reply.body, None),
    };
    let mut response = Response::new(body);
    *response.status_mut() =
        StatusCode::from_u16(reply.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let headers = response.headers_mut();
    let own = reply.headers.iter().map(|(name, value)| (*name, value.as_bytes()));
    let others = passed_on.iter().map(|(name, value)| (name.as_str(), value.as_slice()));
    for (name, value) in own.chain(others) {
        // What HTTP cannot carry is left out, as over HTTP/1.
        let name = HeaderName::from_bytes(name.as_bytes());
        let (Ok(name), Ok(value)) = (name, HeaderValue::from_bytes(value)) else { continue };
        if !HOP_BY_HOP.contains(&name.as_str()) {
            headers.append(name, value);
        }
    }
    if let Some(length) = length.filter(|_| !is_bare) {
        headers.insert(CONTENT_LENGTH, length.into());
    }
    if !headers.contains_key(DATE)
        && let Ok(date) = HeaderValue::try_from(date(now))
    {
        headers.insert(DATE, date);
    }
    response
}
