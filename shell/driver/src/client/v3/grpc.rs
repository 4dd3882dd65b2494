//! Serves the v3 API over gRPC.

use std::pin::pin;
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{HeaderMap, Response};
use quorate_core::api::readiness::{Patience, is_go_away};
use quorate_core::api::usage::RequestOutcome;
use quorate_core::api::v3::caller::{Credentials, strip_bearer};
use quorate_core::api::v3::client_version::ClientApiVersion;
use quorate_core::api::v3::method::Streaming;
use quorate_core::api::v3::pull::MessageFormat;
use quorate_core::api::v3::status::trailers;
use quorate_core::api::v3::{GrpcCode, RpcMethod, Status, cost, frame, gzip};
use quorate_core::base::thresholds::Threshold;
use quorate_core::base::time::Instant;
use quorate_core::proto::health;
use quorate_core::state::v2::auth::V2Credentials;

use super::headers::GrpcHeaders;
use super::requests::GrpcRequests;
use super::unary_body::UnaryBody;
use super::{CallMetadata, Outbox, RequestStream};
use crate::client::auth::common_name;
use crate::client::trace::RequestTrace;
use crate::client::{Audience, ClientPort};
use crate::http::{
    BodyError, BodyStream, ConnectionState, Http2Request, RequestBody, ResponseBody, StreamId,
};
use crate::metrics::CallTracker;
use crate::platform::{ConnectInfo, Platform};

const STATUS_HEADER: HeaderName = HeaderName::from_static("grpc-status");

impl<P: Platform> ClientPort<P> {
    /// Serves a call. Returns `None` if a GOAWAY sends it to another member.
    pub(in crate::client) async fn serve_grpc(
        &self,
        call: Http2Request,
        stream: StreamId,
        caller: &ConnectInfo,
        connection: &ConnectionState,
    ) -> Option<Response<ResponseBody>> {
        let ConnectionState { go_away, ignores_handshake, .. } = connection;
        let may_wait = !self.is_serving();
        if !may_wait && !go_away.begin(stream) {
            return None;
        }
        let (path, body) = (call.uri().path(), call.body().clone());
        let headers = GrpcHeaders::new(call.headers());
        let patience = headers.patience(*ignores_handshake);
        let method = match self.parse_method(path) {
            Ok(method) => method,
            Err(status) => return Some(refusal(&status)),
        };
        let parsed = self.parse_metadata(method, &headers, &body, caller, patience).await;
        let is_health_watch = path == health::WATCH_PATH;
        let (parsed, version) = match ClientApiVersion::parse(headers.client_version()) {
            Ok(version) => (parsed, version),
            Err(status) => (Err(status), ClientApiVersion::default()),
        };
        let is_gzip = headers.announces_gzip();
        // Free the headers now, not when the call completes.
        drop(call);
        let result = match parsed {
            Ok(mut metadata) => {
                metadata.stream = may_wait.then(|| (go_away.clone(), stream));
                let now = self.platform.mono();
                let mut tracker =
                    Some(CallTracker::start(self.shared.metrics.clone(), method, version, now));
                if is_gzip || metadata.is_limited || !cost::can_be_brief(method) {
                    body.detach().await;
                }
                let limit = self.shared.options.v3.limits.message_bytes();
                let requests =
                    GrpcRequests::new(method, body.clone(), limit, self.shared.metrics.clone());
                let requests = requests.with_gzip(is_gzip);
                let is_unary = method.streams() == Streaming::None && !is_health_watch;
                let mut trace = match is_unary {
                    true => self.trace_call(method, &metadata, now),
                    false => RequestTrace::disabled(self),
                };
                let result = if is_unary {
                    let unary =
                        pin!(self.grpc_unary(requests, &body, &metadata, &mut tracker, &mut trace));
                    self.with_deadline(metadata.deadline, unary).await
                } else {
                    let stream =
                        Box::pin(self.grpc_stream(method, requests, &metadata, &mut tracker));
                    self.with_deadline(metadata.deadline, stream).await
                };
                let now = self.platform.mono();
                if let Some(mut tracker) = tracker {
                    tracker.finish(now, &result.as_ref().map(drop).map_err(Status::clone));
                }
                finish_trace(&mut trace, now, result)
            }
            Err(status) => Err(status),
        };
        let status = match result {
            Ok(body) => return Some(response(body)),
            Err(status) => status,
        };
        let is_go_away = |view: &_| is_go_away(&status, method, patience, view);
        if self.shared.published.with_view(is_go_away) == Some(true) {
            go_away.exclude_waiting(&status.message);
            return None;
        }
        (!go_away.excludes(stream)).then(|| refusal(&status.for_client(version)))
    }

    fn parse_method(&self, path: &str) -> Result<RpcMethod, Status> {
        match (self.audience, path) {
            (Audience::Metrics, _) => {
                Err(unimplemented("this port serves only metrics and health"))
            }
            (Audience::Http, _) => {
                Err(unimplemented("this port serves only HTTP: use -listen-client-urls"))
            }
            (_, health::WATCH_PATH) => Ok(RpcMethod::HealthCheck),
            (_, path) => RpcMethod::of_grpc(path),
        }
    }

    /// Parses the metadata of a call, and identifies its client.
    async fn parse_metadata(
        &self,
        method: RpcMethod,
        headers: &GrpcHeaders<'_>,
        body: &RequestBody,
        caller: &ConnectInfo,
        patience: Patience,
    ) -> Result<CallMetadata, Status> {
        let deadline = self.parse_deadline(headers.timeout())?;
        let common_name = common_name(caller).filter(|_| !headers.is_proxied());
        let credentials = Credentials {
            token: headers.token().map(strip_bearer),
            signed: None,
            common_name,
            v2: V2Credentials { authorization: headers.authorization(), common_name },
        };
        let metadata = self
            .call_metadata(method, caller.address, credentials, body.account(), patience, deadline)
            .await?;
        if metadata.is_anonymous {
            body.move_to(&metadata.account)?;
        }
        Ok(CallMetadata { needs_leader: headers.needs_leader(), ..metadata })
    }

    async fn grpc_stream(
        &self,
        method: RpcMethod,
        requests: GrpcRequests,
        metadata: &CallMetadata,
        tracker: &mut Option<CallTracker>,
    ) -> Result<ResponseBody, Status> {
        let responses = self.start_stream(method, RequestStream::Grpc(requests), metadata).await?;
        let body =
            GrpcStreamBody { responses: responses.tracked_by(tracker.take()), outcome: None };
        Ok(ResponseBody::Stream(Box::new(body)))
    }

    async fn grpc_unary(
        &self,
        requests: GrpcRequests,
        body: &RequestBody,
        metadata: &CallMetadata,
        tracker: &mut Option<CallTracker>,
        trace: &mut RequestTrace<'_, P>,
    ) -> Result<ResponseBody, Status> {
        let thresholds = &self.shared.thresholds;
        let (request, [request_memory, _message_memory]) =
            self.receive_request(pin!(requests.read_unary(thresholds, trace))).await?;
        if !cost::is_brief(&request) {
            body.detach().await;
        }
        let record_sent = |len| {
            if let Some(tracker) = &*tracker {
                tracker.record_sent(1, len);
            }
        };
        let method = request.method();
        let response = self.traced_unary(request, metadata, trace).await?;
        let body = self.unary_body(response, MessageFormat::Grpc, metadata, trace).await;
        Ok(match body.map_err(|status| status.for_method(method))? {
            UnaryBody::Whole(message) => {
                record_sent(message.len());
                ResponseBody::Full(message, Some(ok_trailers()))
            }
            UnaryBody::Pulled(mut body) => {
                record_sent(body.pull.unsent().unwrap_or(0));
                body.keep_request(request_memory);
                body.trailers = Some(ok_trailers());
                ResponseBody::Stream(body)
            }
        })
    }
}

/// Finishes the trace of a call, or passes it on to a body that is still to be sent.
fn finish_trace<P: Platform>(
    trace: &mut RequestTrace<'_, P>,
    now: Instant,
    result: Result<ResponseBody, Status>,
) -> Result<ResponseBody, Status> {
    match result {
        Ok(ResponseBody::Stream(body)) => return Ok(ResponseBody::Stream(trace.follow(now, body))),
        Ok(ResponseBody::Full(ref body, _)) => {
            trace.finish(now, RequestOutcome::Success, body.len());
        }
        Err(ref status) => trace.finish(now, RequestOutcome::Failed(status.code), 0),
    }
    result
}

fn response(body: ResponseBody) -> Response<ResponseBody> {
    let mut response = Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(frame::CONTENT_TYPE));
    response
}

/// Builds the response to a call that succeeds with one framed message.
pub(super) fn success(message: Bytes) -> Response<ResponseBody> {
    response(ResponseBody::Full(message, Some(ok_trailers())))
}

/// Builds the response to a call that fails at once. Without a body, the trailers are headers.
pub(super) fn refusal(status: &Status) -> Response<ResponseBody> {
    let mut response = response(ResponseBody::EMPTY);
    let headers = response.headers_mut();
    headers.extend(status_trailers(&Err(status.clone())));
    // gRPC requires this header when a compressed message is refused.
    headers.insert("grpc-accept-encoding", HeaderValue::from_static(gzip::ENCODING));
    response
}

fn unimplemented(message: &'static str) -> Status {
    Status::new(GrpcCode::Unimplemented, message)
}

fn ok_trailers() -> HeaderMap {
    let mut trailers = HeaderMap::with_capacity(1);
    trailers.insert(STATUS_HEADER, HeaderValue::from_static("0"));
    trailers
}

fn status_trailers(outcome: &Result<(), Status>) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for (name, value) in trailers(outcome) {
        if let Ok(value) = HeaderValue::try_from(value) {
            headers.insert(HeaderName::from_static(name), value);
        }
    }
    headers
}

/// The response body of a streaming call.
struct GrpcStreamBody<P: Platform> {
    responses: Outbox<P>,
    /// Set once the call has finished.
    outcome: Option<Result<(), Status>>,
}

impl<P: Platform> BodyStream for GrpcStreamBody<P> {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        room: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>> {
        let mut out = BytesMut::new();
        while self.outcome.is_none()
            && out.len() < room
            && !self.responses.thresholds().is_reached(Threshold::StreamBatchBytes, out.len())
        {
            self.outcome = match self.responses.poll_into(cx, room - out.len(), &mut out) {
                Poll::Ready(Ok(true)) if !out.is_empty() && self.responses.is_caught_up() => break,
                Poll::Ready(Ok(true)) => None,
                Poll::Ready(end) => Some(end.map(drop)),
                Poll::Pending if out.is_empty() => return Poll::Pending,
                Poll::Pending => break,
            };
        }
        // Trailers cannot follow half a message. Clients resume a watch after the reset.
        if self.outcome.is_some() && self.responses.unsent() > 0 {
            return Poll::Ready(Some(Err(BodyError::truncated())));
        }
        Poll::Ready((!out.is_empty()).then(|| Ok(out.freeze())))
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

    fn trailers(&mut self) -> Option<HeaderMap> {
        self.outcome.as_ref().map(status_trailers)
    }
}
