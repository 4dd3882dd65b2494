//! The JSON gateway, which serves the v3 API over plain HTTP like etcd's grpc-gateway.

use std::future::poll_fn;
use std::mem;
use std::pin::pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use quorate_core::api::readiness::Patience;
use quorate_core::api::usage::RequestOutcome;
use quorate_core::api::v3::caller::{Credentials, strip_bearer};
use quorate_core::api::v3::client_version::ClientApiVersion;
use quorate_core::api::v3::gateway::{body_limit, error_line, refusal, requests, stream};
use quorate_core::api::v3::method::Streaming;
use quorate_core::api::v3::pull::MessageFormat;
use quorate_core::api::v3::unapplied::mark_unapplied;
use quorate_core::api::v3::{GrpcCode, RpcMethod, RpcRequest, Status, check, cost, timeout};
use quorate_core::base::http::{Reply, RequestHead, websocket};
use quorate_core::state::v2::auth::V2Credentials;

use super::gateway_limit::StreamPermit;
use super::unary_body::UnaryBody;
use super::{CallMetadata, Outbox, RequestStream};
use crate::client::auth::common_name;
use crate::client::trace::RequestTrace;
use crate::client::{ClientPort, ReadBodyError};
use crate::http::{BodyError, BodyStream, Incoming, ServerResponse, StreamedBody};
use crate::metrics::CallTracker;
use crate::platform::{ConnectInfo, Platform};

/// A client may close its sending side after the request. So that ends only a read that takes longer.
const HALF_CLOSE_GRACE: Duration = Duration::from_secs(1);

/// The headers that etcd's gateway forwards as gRPC metadata.
const TOKEN_HEADER: &str = "grpc-metadata-token";
const REQUIRE_LEADER_HEADER: &str = "grpc-metadata-hasleader";

/// Whether a unary call may change keys, leases, users or members.
const fn may_write(method: RpcMethod) -> bool {
    use RpcMethod as M;
    let reads_data = matches!(method, M::Range | M::LeaseTimeToLive | M::LeaseLeases | M::Leader);
    let reads_auth =
        matches!(method, M::AuthStatus | M::UserGet | M::UserList | M::RoleGet | M::RoleList);
    let inspects =
        matches!(method, M::MemberList | M::Status | M::Hash | M::HashKv | M::Defragment);
    !(reads_data || reads_auth || inspects)
}

impl<P: Platform> ClientPort<P> {
    /// Handles a gateway request. Returns `None` if the client has disconnected.
    pub(in crate::client) async fn handle_gateway(
        &self,
        method: RpcMethod,
        head: &RequestHead,
        caller: &ConnectInfo,
        body: &mut Incoming<'_>,
    ) -> Option<ServerResponse> {
        let metadata =
            self.http_metadata(method, Patience::of_http(head), head, caller, body).await;
        if websocket::is_upgrade(head) {
            let upgraded = match metadata {
                _ if !body.can_upgrade() => Err(upgrade_refusal()),
                Ok(metadata) => match self.wait_for_stream(&metadata, body).await? {
                    Ok(permit) => self.upgrade_websocket(method, head, metadata, permit),
                    Err(status) => Err(refusal(&status)),
                },
                Err(status) => Err(refusal(&status)),
            };
            return Some(upgraded.unwrap_or_else(ServerResponse::from));
        }
        let mut trace = match &metadata {
            Ok(metadata) if method.streams() == Streaming::None => {
                self.trace_call(method, metadata, self.platform.mono())
            }
            _ => RequestTrace::disabled(self),
        };
        let text = match self.read_json(body).await {
            Ok(text) => text,
            Err(reply) => {
                trace.finish(self.platform.mono(), RequestOutcome::Status(reply.status), 0);
                return Some(reply.into());
            }
        };
        if method.streams() != Streaming::None {
            return match metadata {
                Ok(metadata) => self.json_stream(method, text, &metadata, body).await,
                Err(status) => Some(stream_error_reply(&status).into()),
            };
        }
        let mut tracker = self.track_json_call(method);
        self.shared.metrics.registry.grpc.record_received(method, text.len());
        let permit = match &metadata {
            Ok(metadata) => self.wait_for_stream(metadata, body).await?.map(Some),
            Err(_) => Ok(None),
        };
        let responding = async {
            let _permit = permit?;
            let request = RpcRequest::from_json(method, &text)?;
            drop(text);
            check::size(&request, &self.shared.options.v3.limits)?;
            let metadata = metadata?;
            let unary = pin!(self.json_unary(request, &metadata, body, &mut trace));
            self.with_deadline(metadata.deadline, unary).await
        };
        let result = responding.await.transpose()?;
        let now = self.platform.mono();
        tracker.finish(now, &result.as_ref().map(drop).map_err(Status::clone));
        Some(match result {
            Ok(mut response) => {
                let streamed_len = response.streamed.as_ref().and_then(|body| body.length);
                tracker.record_sent(
                    1,
                    streamed_len.map_or_else(|| response.body_len(), |len| len as usize),
                );
                response.streamed = response
                    .streamed
                    .map(|body| StreamedBody { chunks: trace.follow(now, body.chunks), ..body });
                trace.finish(now, RequestOutcome::Success, response.body_len());
                response
            }
            Err(status) => {
                trace.finish(now, RequestOutcome::Failed(status.code), 0);
                refusal(&status).into()
            }
        })
    }

    fn track_json_call(&self, method: RpcMethod) -> CallTracker {
        let metrics = self.shared.metrics.clone();
        CallTracker::start(metrics, method, ClientApiVersion::default(), self.platform.mono())
    }

    /// Starts a streaming call of the gateway or of a WebSocket, with its deadline and its metrics.
    pub(super) async fn start_json_stream(
        &self,
        method: RpcMethod,
        requests: RequestStream,
        metadata: &CallMetadata,
    ) -> Result<Outbox<P>, Status> {
        let mut tracker = self.track_json_call(method);
        let starting = pin!(self.start_stream(method, requests, metadata));
        let started = self.with_deadline(metadata.deadline, starting).await;
        if let Err(status) = &started {
            tracker.finish(self.platform.mono(), &Err(status.clone()));
        }
        Ok(started?.tracked_by(Some(tracker)))
    }

    /// Waits until `-max-concurrent-streams` admits a call, or its deadline passes. Returns `None` if
    /// the client has disconnected.
    async fn wait_for_stream(
        &self,
        metadata: &CallMetadata,
        body: &mut Incoming<'_>,
    ) -> Option<Result<StreamPermit, Status>> {
        let acquiring = pin!(async { Ok(self.gateway_limit.acquire(metadata.is_anonymous).await) });
        tokio::select! {
            biased;
            permit = self.with_deadline(metadata.deadline, acquiring) => Some(permit),
            () = body.closed() => None,
        }
    }

    /// Identifies the client of an HTTP request. Unless the client is authenticated, its body is
    /// charged to the budget share of anonymous clients.
    async fn http_metadata(
        &self,
        method: RpcMethod,
        patience: Patience,
        head: &RequestHead,
        caller: &ConnectInfo,
        body: &mut Incoming<'_>,
    ) -> Result<CallMetadata, Status> {
        let authorization = head.header("authorization");
        let credentials = Credentials {
            token: head
                .header(TOKEN_HEADER)
                .or(authorization)
                .map(strip_bearer)
                .or_else(|| websocket::bearer_token(head)),
            signed: None,
            // As in etcd, a client certificate does not identify a v3 user at the gateway.
            common_name: None,
            v2: V2Credentials {
                authorization,
                common_name: head.certified_user(common_name(caller)),
            },
        };
        let account = body.reservation.account().clone();
        let metadata = match self.parse_deadline(head.header(timeout::HEADER)) {
            Ok(end) => {
                self.call_metadata(method, caller.address, credentials, account, patience, end)
                    .await
            }
            Err(status) => Err(status),
        };
        match &metadata {
            Ok(metadata) if metadata.is_anonymous => body.move_to(&metadata.account)?,
            Ok(_) => {}
            Err(_) => body.move_to(&body.reservation.account().anonymous())?,
        }
        Ok(CallMetadata {
            needs_leader: head.header(REQUIRE_LEADER_HEADER) == Some("true"),
            ..metadata?
        })
    }

    /// Charges the unread body of a v2 request to the anonymous share, unless it is authenticated.
    pub(in crate::client) async fn limit_anonymous(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        body: &mut Incoming<'_>,
    ) {
        // Only the accounting is needed: the v2 API checks credentials itself, with its own errors.
        // It also waits for a start itself.
        drop(self.http_metadata(RpcMethod::Put, Patience::UntilRefusal, head, caller, body).await);
    }

    /// Reads the body, and reserves the memory for decoding it.
    pub(super) async fn read_json(&self, body: &mut Incoming<'_>) -> Result<Bytes, Reply> {
        let limit = self.shared.options.v3.limits.message_bytes();
        let text = self.read_body(body, body_limit(limit)).await.map_err(|error| match error {
            ReadBodyError::TooLong(read) => refusal(&Status::message_too_large(read + 1, limit)),
            ReadBodyError::NoMemory(exhausted) => refusal(&exhausted.into()),
            ReadBodyError::TimedOut | ReadBodyError::Truncated => error.into(),
        })?;
        let reserved = body.reservation.grow(cost::decoding_json(&text));
        reserved.map(|()| text).map_err(|exhausted| refusal(&exhausted.into()))
    }

    /// Returns `None` if the client has disconnected.
    async fn json_unary(
        &self,
        request: RpcRequest,
        metadata: &CallMetadata,
        body: &mut Incoming<'_>,
        trace: &mut RequestTrace<'_, P>,
    ) -> Result<Option<ServerResponse>, Status> {
        trace.stamp(|record, now| record.received = Some(now));
        let method = request.method();
        if may_write(method) && self.has_left(body) {
            return Ok(None);
        }
        let gone =
            async { if method.waits() { body.closed().await } else { self.hung_up(body).await } };
        let response = tokio::select! {
            biased;
            response = self.traced_unary(request, metadata, trace) => response?,
            () = gone, if may_write(method) => return Ok(None),
        };
        let is_write =
            matches!(&response, super::unary::UnaryResponse::Sliced(read) if read.is_write());
        let abandoned = async {
            self.platform.sleep(HALF_CLOSE_GRACE).await;
            body.closed().await;
        };
        let response = tokio::select! {
            biased;
            response = self.unary_body(response, MessageFormat::Json, metadata, trace) => response,
            () = abandoned, if !is_write => return Ok(None),
        };
        Ok(Some(match response.map_err(|status| status.for_method(method))? {
            UnaryBody::Whole(json) => Reply { body: json, ..stream() }.into(),
            UnaryBody::Pulled(mut chunks) => {
                chunks.keep_request(Some(mem::replace(
                    &mut body.reservation,
                    metadata.account.charge(0),
                )));
                let length = chunks.pull.unsent().map(|len| len as u64);
                let streamed = Some(StreamedBody { chunks, length, long_poll: false });
                ServerResponse { streamed, ..stream().into() }
            }
        }))
    }

    /// Responds with one JSON line per message. The head is held back until the first message, so
    /// its status can still report a failed call.
    async fn json_stream(
        &self,
        method: RpcMethod,
        text: Bytes,
        metadata: &CallMetadata,
        body: &mut Incoming<'_>,
    ) -> Option<ServerResponse> {
        let limit = self.shared.options.v3.limits.message_bytes();
        let requests = match requests(method, text, limit) {
            Ok(requests) => requests.into_iter(),
            Err(status) => return Some(refusal(&status).into()),
        };
        let permit = match self.wait_for_stream(metadata, body).await? {
            Ok(permit) => permit,
            Err(status) => return Some(stream_error_reply(&status).into()),
        };
        for request in requests.as_slice() {
            self.shared.metrics.registry.grpc.record_received(method, request.encoded_len());
        }
        let reservation = mem::replace(&mut body.reservation, metadata.account.charge(0));
        let requests =
            RequestStream::Buffered { requests, _reservations: (reservation, body.prepaid.take()) };
        let responses = match self.start_json_stream(method, requests, metadata).await {
            Ok(responses) => responses,
            Err(status) => return Some(stream_error_reply(&status).into()),
        };
        let mut lines = JsonLines { first: None, responses, ended: false, _permit: permit };
        let first = tokio::select! {
            biased;
            first = poll_fn(|cx| lines.poll_line(cx, metadata.account.allowance())) => first,
            () = body.closed() => return None,
        };
        Some(match first {
            None => stream().into(),
            Some(Err(status)) => stream_error_reply(&status).into(),
            Some(Ok(first)) => {
                ServerResponse::long_poll(stream(), JsonLines { first: Some(first), ..lines })
            }
        })
    }
}

pub(super) fn upgrade_refusal() -> Reply {
    let text = "a WebSocket needs HTTP/1.1 and a request without a body";
    refusal(&Status::new(GrpcCode::InvalidArgument, text))
}

/// Returns the response for a stream that failed before its first message.
fn stream_error_reply(status: &Status) -> Reply {
    let reply = Reply { status: status.http_status(), body: error_line(status), ..stream() };
    mark_unapplied(status, reply)
}

/// A streamed response body with one JSON line per chunk, because some clients parse chunk by chunk.
struct JsonLines<P: Platform> {
    first: Option<Bytes>,
    responses: Outbox<P>,
    ended: bool,
    _permit: StreamPermit,
}

impl<P: Platform> JsonLines<P> {
    /// Returns a line, or a part of one.
    fn poll_line(
        &mut self,
        cx: &mut Context<'_>,
        room: usize,
    ) -> Poll<Option<Result<Bytes, Status>>> {
        let mut chunk = BytesMut::new();
        let has_chunk = ready!(self.responses.poll_into(cx, room, &mut chunk))?;
        Poll::Ready(has_chunk.then(|| Ok(chunk.freeze())))
    }
}

impl<P: Platform> BodyStream for JsonLines<P> {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        room: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>> {
        if let Some(first) = self.first.take() {
            return Poll::Ready(Some(Ok(first)));
        }
        if self.ended {
            return Poll::Ready(None);
        }
        Poll::Ready(ready!(self.poll_line(cx, room)).map(|line| {
            self.ended = line.is_err();
            if self.ended && self.responses.unsent() > 0 {
                return Err(BodyError::truncated());
            }
            Ok(line.unwrap_or_else(|status| error_line(&status)))
        }))
    }

    fn chunk_rest(&self) -> usize {
        self.responses.unsent()
    }

    fn poll_stalled(&mut self, cx: &mut Context<'_>) {
        self.responses.poll_stalled(cx);
    }

    fn may_stall(&self) -> bool {
        self.responses.may_stall()
    }

    fn check_budget(&mut self) -> Result<(), BodyError> {
        self.responses.check_budget()
    }
}
