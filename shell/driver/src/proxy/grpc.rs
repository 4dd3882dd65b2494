//! Forwards gRPC calls, with flow control in both directions.
//!
//! Each client connection has its own connection to a member. So a client that stops reading holds
//! up no other, and the member's limits apply to each client as they would without the proxy.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use h2::client::ResponseFuture;
use h2::{Reason, RecvStream, SendStream};
use hyper::header::{CONTENT_LENGTH, HOST, HeaderValue, TE};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Request, Response};
use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::v3::status::trailers;
use quorate_core::api::v3::unapplied::is_unapplied_call;
use quorate_core::api::v3::{RpcMethod, Status, forward};
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Url;
use quorate_core::interface::Routes;
use tokio::sync::Mutex;
use tracing::debug;

use super::replay::Replay;
use super::{Forwarder, forwarded_headers, report_failure, upstream_headers};
use crate::channels::mailbox::Mailbox;
use crate::grpc_client::call::is_unprocessed;
use crate::grpc_client::{ChannelOptions, GrpcChannel};
use crate::http::{BodyError, BodyStream, RequestBody, ResponseBody};
use crate::platform::{ConnectInfo, Endpoint, Platform};

const STATUS_HEADER: &str = "grpc-status";
const MESSAGE_HEADER: &str = "grpc-message";

/// The interval between pings to a member, and how long it may take to acknowledge one. etcd allows
/// a ping every 5 s.
const KEEPALIVE: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(10));

/// How many bytes of a response may wait in the proxy for a client that does not read.
const STREAM_WINDOW: u32 = 256 << 10;

/// Memory charged for the second half of a call, including a short response.
const CALL_BYTES: usize = 8 << 10;

/// Memory charged for the buffers and header tables of a connection to a member.
const CONNECTION_BYTES: usize = 80 << 10;

/// The connection to a member that carries the calls of one client connection.
#[derive(Default)]
pub(crate) struct Upstream(Mutex<Option<MemberConnection>>);

struct MemberConnection {
    url: Url,
    channel: GrpcChannel,
    _reservation: Reservation,
}

/// The request messages of a call.
pub(crate) struct CallBody {
    /// `None` if the proxy has read the request itself.
    source: Option<RequestBody>,
    /// Data that waits for the member's flow control.
    pending: Bytes,
    /// Covers `pending`.
    reservation: Reservation,
    replay: Replay,
}

impl CallBody {
    /// Passes on whatever the client sends.
    pub(crate) fn streamed(body: RequestBody) -> Self {
        let (reservation, replay) = (body.account().charge(0), Replay::new(&body.account()));
        Self { source: Some(body), pending: Bytes::new(), reservation, replay }
    }

    /// Sends only `frame`.
    pub(crate) fn whole(frame: Bytes, reservation: Reservation) -> Self {
        let mut replay = Replay::new(reservation.account());
        replay.record(&frame);
        Self { source: None, pending: frame, reservation, replay }
    }

    /// Starts over for another member. Returns false if the data was not kept.
    fn rewind(&mut self) -> bool {
        let Some(received) = self.replay.received() else { return false };
        self.reservation.charge(received.len());
        self.pending = received;
        true
    }

    /// Sends the data as fast as the member takes it. Resolves at the end of the body.
    fn poll_send(
        &mut self,
        cx: &mut Context<'_>,
        member: &mut SendStream<Bytes>,
    ) -> Poll<Result<(), BodyError>> {
        loop {
            while !self.pending.is_empty() {
                member.reserve_capacity(self.pending.len());
                while member.capacity() == 0 {
                    ready!(member.poll_capacity(cx)).ok_or_else(BodyError::truncated)??;
                }
                let len = member.capacity().min(self.pending.len());
                member.send_data(self.pending.split_to(len), false)?;
            }
            // An empty slice would still keep its buffer alive.
            self.pending = Bytes::new();
            self.reservation.release(usize::MAX);
            let data = match &self.source {
                Some(source) => ready!(source.poll_data(cx)),
                None => None,
            };
            let Some(data) = data else {
                return Poll::Ready(Ok(member.send_data(Bytes::new(), true)?));
            };
            // The member must not take a truncated body for a complete one.
            self.pending = data.inspect_err(|_| {
                member.send_reset(Reason::CANCEL);
                self.replay.discard();
            })?;
            self.replay.record(&self.pending);
            self.reservation.charge(self.pending.len());
        }
    }
}

/// A call that has been sent to a member. Dropping it cancels the call.
struct SentCall {
    member: Url,
    mailbox: Mailbox,
    requests: SendStream<Bytes>,
    body: CallBody,
    /// Whether the body has been sent, or the member has stopped reading.
    is_sent: bool,
}

impl SentCall {
    fn send_requests(&mut self, cx: &mut Context<'_>) {
        // If sending fails, the response says why.
        self.is_sent = self.is_sent || self.body.poll_send(cx, &mut self.requests).is_ready();
    }

    /// Looks at the headers or trailers that end the call.
    fn observe_status(&self, headers: &HeaderMap) {
        let status = headers.get(STATUS_HEADER);
        if status.is_some_and(|status| forward::blames_member(status.as_bytes())) {
            report_failure(&self.mailbox, &self.member);
        }
    }

    fn interrupted(&self, error: &h2::Error) -> Status {
        // A reset concerns one call, such as that of a slow client.
        if !error.is_reset() {
            report_failure(&self.mailbox, &self.member);
        }
        forward::interrupted(&self.member, &error.to_string())
    }
}

impl<P: Platform> Forwarder<P> {
    /// Forwards a call, and returns the member's response once its head has arrived.
    pub(crate) async fn forward_grpc(
        &self,
        routes: &Routes,
        upstream: &Upstream,
        head: Parts,
        body: CallBody,
        caller: &ConnectInfo,
    ) -> Result<Response<ResponseBody>, Status> {
        let overhead = body.reservation.account().reserve(CALL_BYTES)?;
        let is_watch = head.uri.path() == RpcMethod::Watch.path();
        let request = upstream_request(head, caller);
        let (mut call, response) = self.send_call(routes, upstream, &request, body).await?;
        call.body.replay.discard();
        let (mut head, data) = response.map_err(|it| call.interrupted(&it))?.into_parts();
        head.headers = forwarded_headers(&head.headers);
        if head.headers.contains_key(STATUS_HEADER) {
            call.observe_status(&head.headers);
            return Ok(Response::from_parts(head, ResponseBody::EMPTY));
        }
        let unread = overhead.account().responses().charge(0);
        let body =
            RelayedBody { call, data, trailers: None, unread, is_watch, _overhead: overhead };
        Ok(Response::from_parts(head, ResponseBody::Stream(Box::new(body))))
    }

    /// Sends a call to one member after another, for as long as they refuse it unapplied. Returns the
    /// last attempt, and the head of its response.
    async fn send_call(
        &self,
        routes: &Routes,
        upstream: &Upstream,
        request: &Request<()>,
        body: CallBody,
    ) -> Result<(SentCall, Result<Response<RecvStream>, h2::Error>), Status> {
        let account = body.reservation.account().clone();
        let (member, (mut response, requests)) =
            self.start_call(routes, upstream, request, &account, &[]).await?;
        let mailbox = self.mailbox.clone();
        let mut call = SentCall { member, mailbox, requests, body, is_sent: false };
        let mut refusing = Vec::new();
        loop {
            let responded = poll_fn(|cx| {
                call.send_requests(cx);
                Pin::new(&mut response).poll(cx)
            });
            let result = responded.await;
            let is_refused = result.as_ref().map_or_else(is_unprocessed, |head| {
                head.headers()
                    .get(MESSAGE_HEADER)
                    .is_some_and(|it| is_unapplied_call(it.as_bytes()))
            });
            if !is_refused || !call.body.rewind() {
                return Ok((call, result));
            }
            report_failure(&self.mailbox, &call.member);
            refusing.push(call.member.clone());
            let Ok(next) = self.start_call(routes, upstream, request, &account, &refusing).await
            else {
                return Ok((call, result));
            };
            (call.member, (response, call.requests)) = next;
            call.is_sent = false;
        }
    }

    /// Sends the head of a call to the first member that takes it, except the `refusing` ones.
    async fn start_call(
        &self,
        routes: &Routes,
        upstream: &Upstream,
        request: &Request<()>,
        account: &Account,
        refusing: &[Url],
    ) -> Result<(Url, (ResponseFuture, SendStream<Bytes>)), Status> {
        // Concurrent calls wait here, and then share the new connection.
        let mut current = upstream.0.lock().await;
        let urls = forward::grpc_endpoints(routes, current.as_ref().map(|it| &it.url))?;
        for url in urls.iter().filter(|url| !refusing.contains(url)) {
            // The member may have closed this connection because it was idle.
            if let Some(connection) = current.as_ref().filter(|it| it.url == *url)
                && let Ok(started) = connection.channel.request(request.clone()).await
            {
                return Ok((url.clone(), started));
            }
            let _reservation = account.reserve(CONNECTION_BYTES)?;
            if let Some(channel) = self.connect(routes, url).await
                && let Ok(started) = channel.request(request.clone()).await
            {
                *current = Some(MemberConnection { url: url.clone(), channel, _reservation });
                return Ok((url.clone(), started));
            }
            report_failure(&self.mailbox, url);
        }
        Err(forward::unreachable(routes, urls.len()))
    }

    async fn connect(&self, routes: &Routes, url: &Url) -> Option<GrpcChannel> {
        let options = ChannelOptions {
            keepalive: Some(KEEPALIVE),
            confirms: true,
            stream_window: STREAM_WINDOW,
            ..ChannelOptions::new(routes.proxying.dial_timeout)
        };
        let to = Endpoint::of(url, TlsRole::Peer);
        let connected = GrpcChannel::connect(&self.platform, &to, &options).await;
        if let Err(cause) = &connected {
            debug!(event = "upstream_unreachable", %url, %cause, "cannot connect to a member");
        }
        connected.ok()
    }
}

fn upstream_request(mut head: Parts, caller: &ConnectInfo) -> Request<()> {
    let mut headers = upstream_headers(&head.headers, caller);
    headers.remove(HOST);
    headers.remove(CONTENT_LENGTH);
    headers.insert(TE, HeaderValue::from_static("trailers"));
    head.headers = headers;
    Request::from_parts(head, ())
}

/// The body of a member's response. Reading it also sends the rest of the request.
struct RelayedBody {
    call: SentCall,
    data: RecvStream,
    trailers: Option<HeaderMap>,
    /// Covers the data that waits in `data` while the client does not read.
    unread: Reservation,
    is_watch: bool,
    _overhead: Reservation,
}

impl RelayedBody {
    fn poll_data(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, h2::Error>> {
        if let Some(chunk) = ready!(self.data.poll_data(cx)).transpose()? {
            // The next chunk is requested only when the client has taken this one.
            self.data.flow_control().release_capacity(chunk.len())?;
            self.unread.release(chunk.len());
            return Poll::Ready(Ok(Some(chunk)));
        }
        self.trailers = ready!(self.data.poll_trailers(cx))?;
        self.trailers.iter().for_each(|trailers| self.call.observe_status(trailers));
        Poll::Ready(Ok(None))
    }
}

impl BodyStream for RelayedBody {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        _room: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>> {
        self.call.send_requests(cx);
        let chunk = ready!(self.poll_data(cx)).unwrap_or_else(|error| {
            let status = trailers(&Err(self.call.interrupted(&error))).into_iter();
            let fields =
                status.filter_map(|(name, value)| Some((name.parse().ok()?, value.parse().ok()?)));
            self.trailers = Some(fields.collect());
            None
        });
        Poll::Ready(chunk.map(Ok))
    }

    /// The member decides how long a watch may stall. The proxy holds one window of it.
    fn may_stall(&self) -> bool {
        self.is_watch
    }

    fn check_budget(&mut self) -> Result<(), BodyError> {
        Ok(self.unread.resize(self.data.flow_control().used_capacity())?)
    }

    fn trailers(&mut self) -> Option<HeaderMap> {
        self.trailers.take()
    }
}
