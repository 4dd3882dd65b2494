//! Forwards requests to members instead of answering them.
//!
//! [`quorate_core::node::proxy`] decides which members are tried, and whether a request may go to another
//! one. This module forwards the bodies as they come.

mod pipe;

use std::sync::Arc;

use bytes::Bytes;
use hyper::body::{Body as _, Incoming};
use hyper::header::{CONNECTION, CONTENT_LENGTH, HOST, HeaderMap, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Request, Response};
use quorate_core::api::limits;
use quorate_core::api::v2::keys;
use quorate_core::base::http::Reply;
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Url;
use quorate_core::interface::{Input, RouteDecision, Routes};
use quorate_core::node::proxy::{FORWARDED_FOR, forwarded_for, is_end_to_end, is_retryable};
use tracing::debug;

use crate::http::{
    self, BodySender, ClientBody, ClientConnection, MAX_URI_BYTES, ServerResponse, StreamedBody,
    authority,
};
use crate::mailbox::Mailbox;
use crate::platform::{ConnectInfo, Endpoint, Platform};
use crate::shutdown::TaskGroup;
use pipe::{ForwardError, ProxyBody, forward_body};

/// Forwards requests.
#[derive(Clone)]
pub(crate) struct Forwarder<P: Platform> {
    pub(crate) platform: P,
    pub(crate) tasks: TaskGroup,
    pub(crate) mailbox: Mailbox,
}

/// The result of trying one member.
enum AttemptResult {
    Responded(ServerResponse),
    /// The connection failed, so nothing was sent.
    NotSent,
    /// The connection broke off, or the answer took too long. The body is used up.
    Lost,
    /// The client has cut off its request, so no member is to blame.
    Truncated,
}

impl<P: Platform> Forwarder<P> {
    /// Forwards a client's request, and returns the answer of a member.
    pub(crate) async fn forward(
        &self,
        routes: &Arc<Routes>,
        mut request: http::ServerRequest<'_>,
        caller: &ConnectInfo,
    ) -> ServerResponse {
        let urls = match routes.decide(&request.head) {
            RouteDecision::Answer(reply) => return reply.into(),
            RouteDecision::Forward(urls) => urls,
        };
        let Some(mut parts) = request.body.forwarded_head() else {
            return limits::url_too_long_to_forward(MAX_URI_BYTES).into();
        };
        add_forwarded_for(&mut parts.headers, caller);
        let has_body = !request.body.is_end_stream();
        let can_retry = is_retryable(request.head.method, has_body);
        let (mut attempts, mut sent) = (0, false);
        for url in &urls {
            if sent && !can_retry {
                break;
            }
            attempts += 1;
            match self.attempt(routes, url, &parts, &mut request).await {
                AttemptResult::Responded(response) => return response,
                AttemptResult::Truncated => return limits::body_truncated().into(),
                AttemptResult::NotSent => {}
                AttemptResult::Lost => sent = true,
            }
            let _ = self.mailbox.control.send(Input::EndpointFailed { endpoint: url.clone() });
        }
        routes.bad_gateway(attempts).into()
    }

    async fn attempt(
        &self,
        routes: &Routes,
        url: &Url,
        parts: &Parts,
        request: &mut http::ServerRequest<'_>,
    ) -> AttemptResult {
        let limits = routes.proxying;
        let endpoint = Endpoint::of(url, TlsRole::Peer);
        let host = HeaderValue::try_from(authority(url.host(), url.port()));
        let connected =
            ClientConnection::open(&self.platform, &self.tasks, &endpoint, limits.dial_timeout)
                .await;
        let (Ok(mut connection), Ok(host)) = (connected, host) else {
            debug!(%url, "cannot connect to a member");
            return AttemptResult::NotSent;
        };
        let (sender, body) = if request.body.is_end_stream() {
            (None, ClientBody::empty())
        } else {
            let (sender, body) = ClientBody::channel();
            (Some(sender), body)
        };
        let mut upstream = upstream_request(parts, body);
        upstream.headers_mut().insert(HOST, host);
        let forwarding = async {
            if let Some(sender) = &sender {
                let platform = &self.platform;
                match forward_body(platform, &mut request.body, sender, limits.write_timeout).await
                {
                    // The answer tells why the member wants no more.
                    Ok(()) | Err(ForwardError::MemberClosed) => {}
                    Err(stopped) => return stopped,
                }
            }
            std::future::pending().await
        };
        let timeout = async {
            match limits.read_timeout {
                Some(duration) => self.platform.sleep(duration).await,
                None => std::future::pending().await,
            }
        };
        let result = tokio::select! {
            biased;
            result = connection.send(upstream) => result,
            stopped = forwarding => match stopped {
                ForwardError::ClientAborted => return AttemptResult::Truncated,
                _ => Err("the request could not be sent in time".to_owned()),
            },
            () = timeout => Err("no answer came in time".to_owned()),
        };
        match result {
            Ok(response) => {
                let long_poll = keys::is_watch(&request.head);
                AttemptResult::Responded(
                    self.relay_response(routes, response, connection, sender, long_poll),
                )
            }
            Err(cause) => {
                debug!(%url, cause, "a member gave no answer");
                AttemptResult::Lost
            }
        }
    }

    fn relay_response(
        &self,
        routes: &Routes,
        response: Response<Incoming>,
        connection: ClientConnection,
        sender: Option<BodySender>,
        long_poll: bool,
    ) -> ServerResponse {
        let (parts, body) = response.into_parts();
        let mut headers = forwarded_headers(&parts.headers);
        let declared = headers.remove(CONTENT_LENGTH);
        let declared = declared.and_then(|length| length.to_str().ok()?.parse().ok());
        let length = body.size_hint().exact().filter(|length| *length > 0).or(declared);
        let proxied_headers = headers
            .iter()
            .map(|(name, value)| (name.as_str().to_owned(), value.as_bytes().to_owned()));
        let timeout = routes.proxying.read_timeout;
        let pipe = ProxyBody::new(self.platform.clone(), body, timeout, connection, sender);
        ServerResponse {
            v2_keys: None,
            reply: Reply { status: parts.status.as_u16(), headers: Vec::new(), body: Bytes::new() },
            proxied_headers: proxied_headers.collect(),
            streamed: Some(StreamedBody { chunks: Box::new(pipe), length, long_poll }),
        }
    }
}

fn upstream_request(parts: &Parts, body: ClientBody) -> Request<ClientBody> {
    let mut request = Request::new(body);
    *request.method_mut() = parts.method.clone();
    *request.uri_mut() = parts.uri.clone();
    *request.headers_mut() = forwarded_headers(&parts.headers);
    request.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    request
}

fn add_forwarded_for(headers: &mut HeaderMap, caller: &ConnectInfo) {
    let Some(client) = caller.address else { return };
    let previous = headers.get_all(FORWARDED_FOR).iter().filter_map(|value| value.to_str().ok());
    if let Ok(value) = HeaderValue::try_from(forwarded_for(previous, client)) {
        headers.insert(FORWARDED_FOR, value);
    }
}

/// The headers that are forwarded.
fn forwarded_headers(headers: &HeaderMap) -> HeaderMap {
    let connection = || headers.get_all(CONNECTION).iter().filter_map(|value| value.to_str().ok());
    let mut forwarded = HeaderMap::with_capacity(headers.len());
    for (name, value) in headers {
        if is_end_to_end(name.as_str(), connection()) {
            forwarded.append(name, value.clone());
        }
    }
    forwarded
}
