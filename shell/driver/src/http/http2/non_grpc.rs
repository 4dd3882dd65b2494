//! Serves HTTP/2 requests that are not gRPC.
//!
//! The head is converted to HTTP/1 syntax and parsed again, so both protocols have the same rules.

use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::header::{CONTENT_LENGTH, DATE, HOST, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Response, StatusCode};
use quorate_core::api::budget::{Account, BudgetExhausted};
use quorate_core::api::limits;
use quorate_core::base::http::head::RawHead;
use quorate_core::base::time::WallTime;

use super::{Http2Request, RequestBody, ResponseBody};
use crate::http::BodyError;
use crate::http::incoming::{Incoming, RequestSource, ServerRequest};
use crate::http::response::{ServerResponse, date, write_raw_header};
use crate::http::{Server, Service};
use crate::platform::{ConnectInfo, Platform};

/// Headers that HTTP/2 forbids (RFC 9113, 8.2.2).
const HOP_BY_HOP: [&str; 6] =
    ["connection", "keep-alive", "proxy-connection", "te", "transfer-encoding", "upgrade"];

struct Http2Source {
    /// The request head in HTTP/1 syntax.
    head: Vec<u8>,
    body: RequestBody,
    /// The unread part of the announced Content-Length. h2 enforces it.
    remaining: Option<u64>,
}

impl RequestSource for Http2Source {
    fn head(&self) -> &[u8] {
        &self.head
    }

    fn remaining(&self) -> Option<u64> {
        if self.body.is_end_stream() { Some(0) } else { self.remaining }
    }

    fn move_to(&mut self, account: &Account) -> Result<(), BudgetExhausted> {
        self.body.move_to(account)
    }

    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        let chunk = ready!(self.body.poll_data(cx));
        if let (Some(Ok(data)), Some(remaining)) = (&chunk, &mut self.remaining) {
            *remaining = remaining.saturating_sub(data.len() as u64);
        }
        Poll::Ready(chunk)
    }

    /// Never resolves: the handler is dropped instead when the client resets the stream.
    fn poll_closed(&mut self, _: &mut Context<'_>) -> Poll<()> {
        Poll::Pending
    }
}

/// Handles a request as if it had arrived over HTTP/1.
pub(super) async fn handle<P: Platform, S: Service>(
    server: &Server<P, S>,
    request: Http2Request,
    caller: &ConnectInfo,
) -> Response<ResponseBody> {
    let omit_body = request.method() == Method::HEAD;
    let (parts, body) = request.into_parts();
    let text = to_http1_head(&parts, !body.is_end_stream());
    let remaining =
        parts.headers.get(CONTENT_LENGTH).and_then(|len| len.to_str().ok()?.parse().ok());
    drop(parts);
    let reply = match RawHead::parse(&text).map(|received| received.head()) {
        Ok(head) => {
            let reservation = body.account().charge(0);
            let mut source = Http2Source { head: text, body, remaining };
            let request = ServerRequest { head, body: Incoming::new(&mut source, reservation) };
            server.service.handle(request, caller).await
        }
        Err(cause) => Some(limits::malformed(&cause).into()),
    };
    match reply {
        Some(reply) => into_response(reply, omit_body, server.platform.wall()),
        // The client is gone.
        None => Response::new(ResponseBody::EMPTY),
    }
}

fn to_http1_head(parts: &Parts, has_body: bool) -> Vec<u8> {
    let target = parts.uri.path_and_query().map_or("/", |target| target.as_str());
    let mut text = format!("{} {target} HTTP/1.1\r\n", parts.method).into_bytes();
    let authority = parts.uri.authority();
    if let Some(host) = authority {
        write_raw_header("host", host.as_str(), &mut text);
    }
    for (name, value) in &parts.headers {
        if name != HOST || authority.is_none() {
            write_raw_header(name.as_str(), value, &mut text);
        }
    }
    if has_body && !parts.headers.contains_key(CONTENT_LENGTH) {
        write_raw_header("transfer-encoding", "chunked", &mut text);
    }
    text.extend_from_slice(b"\r\n");
    text
}

fn into_response(source: ServerResponse, omit_body: bool, now: WallTime) -> Response<ResponseBody> {
    let forbids_body = source.forbids_body();
    let length = source.length();
    let ServerResponse { mut reply, v2_keys, proxied_headers, streamed } = source;
    if let Some((headers, body)) = v2_keys {
        headers.each(|name, value| reply.headers.push((name, value.to_owned())));
        reply.body = body.into();
    }
    let body = match streamed {
        _ if forbids_body || omit_body => ResponseBody::EMPTY,
        Some(streamed) => ResponseBody::Stream(streamed.chunks),
        None => ResponseBody::Full(reply.body, None),
    };
    let mut response = Response::new(body);
    *response.status_mut() =
        StatusCode::from_u16(reply.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let headers = response.headers_mut();
    let local = reply.headers.iter().map(|(name, value)| (*name, value.as_bytes()));
    let proxied = proxied_headers.iter().map(|(name, value)| (name.as_str(), value.as_slice()));
    for (name, value) in local.chain(proxied) {
        // Invalid headers are omitted, as over HTTP/1.
        let name = HeaderName::from_bytes(name.as_bytes());
        let (Ok(name), Ok(value)) = (name, HeaderValue::from_bytes(value)) else { continue };
        if !HOP_BY_HOP.contains(&name.as_str()) {
            headers.append(name, value);
        }
    }
    if let Some(length) = length.filter(|_| !forbids_body) {
        headers.insert(CONTENT_LENGTH, length.into());
    }
    if !headers.contains_key(DATE)
        && let Ok(date) = HeaderValue::try_from(date(now))
    {
        headers.insert(DATE, date);
    }
    response
}
