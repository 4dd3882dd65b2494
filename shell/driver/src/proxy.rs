//! Proxy mode: forwards client requests to the members of a cluster.
//!
//! [`quorate_core::node::proxy`] decides which members are tried, and whether a request may be
//! retried on another one. [`quorate_core::api::v3::forward`] adds the rules of the v3 API. This
//! module streams the bodies in both directions.

mod grpc;
mod lines;
mod pipe;
mod replay;
mod spares;
mod tunnel;

use bytes::Bytes;
use hyper::body::Body as _;
use hyper::header::{
    CONNECTION, CONTENT_LENGTH, HOST, HeaderMap, HeaderValue, RETRY_AFTER, UPGRADE,
};
use hyper::http::request::Parts;
use hyper::http::response;
use hyper::{Request, StatusCode};
use quorate_core::api::budget::Account;
use quorate_core::api::limits;
use quorate_core::api::not_serving::is_unapplied_reply;
use quorate_core::api::v2::keys;
use quorate_core::api::v3::forward::{HttpPlan, PROXY_HEADER};
use quorate_core::base::http::Reply;
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Url;
use quorate_core::config::ProxyConfig;
use quorate_core::interface::{Input, RouteDecision, Routes};
use quorate_core::node::proxy::{FORWARDED_FOR, forwarded_for, is_end_to_end, is_retryable};
use tracing::debug;

use crate::channels::mailbox::Mailbox;
use crate::http::{
    self, BodyStream, ClientBody, ClientConnection, MAX_HALF_CLOSE_DELAY, MAX_URI_BYTES,
    ServerResponse, StreamedBody, TimeoutBody, authority,
};
use crate::platform::{ConnectInfo, Endpoint, Platform};
use crate::shutdown::TaskGroup;
pub(crate) use grpc::{CallBody, Upstream};
use lines::LineBody;
use pipe::{ForwardError, ProxyBody, forward_body};
use replay::Replay;
use spares::SpareConnections;
use tunnel::Tunnel;

#[derive(Clone)]
pub(crate) struct Forwarder<P: Platform> {
    platform: P,
    tasks: TaskGroup,
    mailbox: Mailbox,
    spares: SpareConnections<P>,
}

/// A request as it is sent to each member that is tried.
struct Outgoing<'a> {
    plan: &'a HttpPlan,
    timeouts: ProxyConfig,
    head: Parts,
    /// Replaces the client's body, which has been read.
    checked_body: Option<Bytes>,
    has_body: bool,
}

/// The result of trying one member.
enum AttemptResult {
    Responded(ServerResponse),
    /// The member does not serve, and has refused the request unapplied.
    Refused(ServerResponse),
    /// The connection failed, so nothing was sent.
    NotSent,
    /// The connection broke or the response timed out. The request body is consumed.
    Lost,
    /// The client aborted its request, so the member is not at fault.
    Truncated,
    /// The client has given up waiting for the member, which may hang.
    Abandoned,
}

impl<P: Platform> Forwarder<P> {
    pub(crate) fn new(platform: P, tasks: TaskGroup, mailbox: Mailbox) -> Self {
        let spares = SpareConnections::new(platform.clone(), tasks.clone());
        Self { platform, tasks, mailbox, spares }
    }

    /// Forwards a client's request, and returns a member's response. `head` is `None` if it is too
    /// long to forward. `checked_body` replaces the body if the proxy has read that.
    pub(crate) async fn forward(
        &self,
        routes: &Routes,
        plan: &HttpPlan,
        mut request: http::ServerRequest<'_>,
        head: Option<Parts>,
        checked_body: Option<Bytes>,
        caller: &ConnectInfo,
    ) -> ServerResponse {
        let urls = match &plan.decision {
            RouteDecision::Answer(reply) => return reply.clone().into(),
            RouteDecision::Forward(urls) => urls,
        };
        let Some(mut head) = head else {
            return limits::url_too_long_to_forward(MAX_URI_BYTES).into();
        };
        head.headers = upstream_headers(&head.headers, caller);
        if let Some(body) = &checked_body {
            head.headers.insert(CONTENT_LENGTH, body.len().into());
        }
        let has_body = !request.body.is_end_stream();
        let outgoing = Outgoing { plan, timeouts: routes.proxying, head, checked_body, has_body };
        let mut replay = Replay::new(request.body.reservation.account());
        let mut refusal = None;
        let can_retry = is_retryable(request.head.method, has_body);
        let mut attempts = 0;
        let mut sent = false;
        for url in urls {
            if sent && !can_retry || replay.received().is_none() {
                break;
            }
            attempts += 1;
            match self.attempt(url, &outgoing, &mut request, &mut replay).await {
                AttemptResult::Responded(response) => return response,
                AttemptResult::Truncated => return limits::body_truncated().into(),
                AttemptResult::Abandoned => {
                    report_failure(&self.mailbox, url);
                    return routes.bad_gateway(attempts).into();
                }
                AttemptResult::Refused(response) => refusal = Some(response),
                AttemptResult::NotSent => {}
                AttemptResult::Lost => sent = true,
            }
            report_failure(&self.mailbox, url);
        }
        // A refusal would tell the client that a lost request has had no effect.
        refusal.filter(|_| !sent).unwrap_or_else(|| routes.bad_gateway(attempts).into())
    }

    /// Tries one member, over a spare connection or else a new one.
    async fn attempt(
        &self,
        url: &Url,
        outgoing: &Outgoing<'_>,
        request: &mut http::ServerRequest<'_>,
        replay: &mut Replay,
    ) -> AttemptResult {
        let member = Endpoint::of(url, TlsRole::Peer);
        if let Some(spare) = self.spares.take(&member) {
            match self.exchange(spare, member.clone(), outgoing, request, replay).await {
                AttemptResult::NotSent if replay.received().is_some() => {}
                result => return result,
            }
        }
        let timeout = outgoing.timeouts.dial_timeout;
        match ClientConnection::open(&self.platform, &self.tasks, &member, timeout).await {
            Ok(connection) => self.exchange(connection, member, outgoing, request, replay).await,
            Err(cause) => {
                debug!(event = "upstream_unreachable", %url, %cause, "cannot connect to a member");
                AttemptResult::NotSent
            }
        }
    }

    /// Sends the request over `connection`, and waits for the head of the response.
    async fn exchange(
        &self,
        mut connection: ClientConnection,
        member: Endpoint,
        outgoing: &Outgoing<'_>,
        request: &mut http::ServerRequest<'_>,
        replay: &mut Replay,
    ) -> AttemptResult {
        let timeouts = outgoing.timeouts;
        let Ok(host) = HeaderValue::try_from(authority(&member.host, member.port)) else {
            return AttemptResult::NotSent;
        };
        let (sender, body) = if let Some(body) = &outgoing.checked_body {
            (None, ClientBody::Full(body.clone()))
        } else if !outgoing.has_body {
            (None, ClientBody::empty())
        } else {
            let (sender, body) = ClientBody::channel();
            (Some(sender), body)
        };
        let mut upstream = upstream_request(outgoing, body);
        upstream.headers_mut().insert(HOST, host);
        let mut is_sent = sender.is_none();
        let forwarding = async {
            if let Some(sender) = &sender {
                let platform = &self.platform;
                match forward_body(
                    platform,
                    &mut request.body,
                    replay,
                    sender,
                    timeouts.write_timeout,
                )
                .await
                {
                    Ok(()) => is_sent = true,
                    // If the member stops reading, its response explains why.
                    Err(ForwardError::MemberClosed) => {}
                    Err(stopped) => return stopped,
                }
            }
            if request.body.is_end_stream() {
                let sent_at = self.platform.mono();
                request.body.closed().await;
                if outgoing.plan.waits {
                    return ForwardError::ClientAborted;
                }
                // The member must see the hang-up too, or it would repeat a write at the next leader.
                if self.platform.mono().since(sent_at) > MAX_HALF_CLOSE_DELAY {
                    return ForwardError::ClientGaveUp;
                }
            }
            std::future::pending().await
        };
        let timeout = async {
            match timeouts.read_timeout {
                Some(duration) => self.platform.sleep(duration).await,
                None => std::future::pending().await,
            }
        };
        let result = tokio::select! {
            biased;
            result = connection.try_send(upstream) => match result {
                Some(result) => result.map_err(String::from),
                None => return AttemptResult::NotSent,
            },
            stopped = forwarding => match stopped {
                ForwardError::ClientAborted => return AttemptResult::Truncated,
                ForwardError::ClientGaveUp => return AttemptResult::Abandoned,
                _ => Err("timed out sending the upstream request".to_owned()),
            },
            () = timeout => Err("upstream request timed out".to_owned()),
        };
        match result {
            Ok(response) if response.status() == StatusCode::SWITCHING_PROTOCOLS => {
                let headers = forwarded_headers(response.headers());
                match connection.upgrade::<P>(response).await {
                    Ok((stream, received)) if outgoing.plan.is_upgrade => AttemptResult::Responded(
                        relay_upgrade(&headers, Tunnel::new(stream, received)),
                    ),
                    _ => AttemptResult::Lost,
                }
            }
            Ok(response) => {
                let (head, body) = response.into_parts();
                let body = TimeoutBody::new(body, self.platform.clone(), timeouts.read_timeout);
                let long_poll = outgoing.plan.waits || keys::is_watch(&request.head);
                let account = request.body.reservation.account();
                let reuse = is_sent.then(|| (self.spares.clone(), member));
                let body = ProxyBody::new(body, connection, reuse, sender, &account.responses());
                let lines = outgoing.plan.has_json_lines.then(|| account.responses());
                let response = relay_response(&head, body, long_poll, lines);
                if is_unapplied_reply(head.status.as_u16(), head.headers.contains_key(RETRY_AFTER))
                {
                    AttemptResult::Refused(response)
                } else {
                    AttemptResult::Responded(response)
                }
            }
            Err(cause) => {
                let Endpoint { host, port, .. } = member;
                debug!(event = "upstream_failed", host, port, cause, "request to a member failed");
                AttemptResult::Lost
            }
        }
    }
}

/// `lines` is set if each line must be one chunk, and pays for the incomplete one.
fn relay_response<P: Platform>(
    head: &response::Parts,
    body: ProxyBody<P>,
    long_poll: bool,
    lines: Option<Account>,
) -> ServerResponse {
    let mut headers = forwarded_headers(&head.headers);
    let declared = headers.remove(CONTENT_LENGTH);
    let declared = declared.and_then(|length| length.to_str().ok()?.parse().ok());
    let length = body.body.size_hint().exact().filter(|length| *length > 0).or(declared);
    let chunks: Box<dyn BodyStream> = match lines {
        Some(account) => Box::new(LineBody::new(body, &account)),
        None => Box::new(body),
    };
    ServerResponse {
        v2_keys: None,
        reply: Reply { status: head.status.as_u16(), headers: Vec::new(), body: Bytes::new() },
        proxied_headers: header_list(&headers),
        streamed: Some(StreamedBody { chunks, length, long_poll }),
    }
}

fn relay_upgrade(headers: &HeaderMap, tunnel: impl BodyStream + 'static) -> ServerResponse {
    let upgrade = vec![("Upgrade", "websocket".into()), ("Connection", "Upgrade".into())];
    let head = Reply { status: 101, headers: upgrade, body: Bytes::new() };
    ServerResponse {
        proxied_headers: header_list(headers),
        ..ServerResponse::streaming(head, tunnel)
    }
}

fn header_list(headers: &HeaderMap) -> Vec<(String, Vec<u8>)> {
    headers.iter().map(|(name, value)| (name.as_str().into(), value.as_bytes().into())).collect()
}

/// Tells the node to avoid a member for a while.
fn report_failure(mailbox: &Mailbox, member: &Url) {
    let _ = mailbox.control.send(Input::EndpointFailed { endpoint: member.clone() });
}

fn upstream_request(outgoing: &Outgoing<'_>, body: ClientBody) -> Request<ClientBody> {
    let parts = &outgoing.head;
    let mut request = Request::new(body);
    *request.method_mut() = parts.method.clone();
    *request.uri_mut() = parts.uri.clone();
    *request.headers_mut() = parts.headers.clone();
    let headers = request.headers_mut();
    if outgoing.plan.is_upgrade {
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
    }
    request
}

/// Returns the headers that a member gets. The proxy adds its own last, so that the client's
/// `Connection` header cannot remove them.
fn upstream_headers(headers: &HeaderMap, caller: &ConnectInfo) -> HeaderMap {
    let mut headers = forwarded_headers(headers);
    headers.insert(PROXY_HEADER, HeaderValue::from_static("*/*"));
    add_forwarded_for(&mut headers, caller);
    headers
}

fn add_forwarded_for(headers: &mut HeaderMap, caller: &ConnectInfo) {
    let Some(client) = caller.address else { return };
    let previous = headers.get_all(FORWARDED_FOR).iter().filter_map(|value| value.to_str().ok());
    if let Ok(value) = HeaderValue::try_from(forwarded_for(previous, client)) {
        headers.insert(FORWARDED_FOR, value);
    }
}

/// Returns the end-to-end headers.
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
