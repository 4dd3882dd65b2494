//! gRPC.

use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::http::request::Parts as Head;
use hyper::{HeaderMap, Response};
use quorate_core::api::v3::caller::{Credentials, strip_bearer};
use quorate_core::api::v3::chunks::{FramedResponse as Written, framed};
use quorate_core::api::v3::frame::CONTENT_TYPE as GRPC;
use quorate_core::api::v3::method::Streaming;
use quorate_core::api::v3::status::trailers;
use quorate_core::api::v3::{GrpcCode, RpcMethod, Status, timeout};
use quorate_core::proto::health::WATCH_PATH as HEALTH_WATCH;
use quorate_core::state::v2::auth::V2Credentials;

use super::large_response::{LargeResponse, yield_now};
use super::requests::GrpcRequests;
use super::{CallMetadata, Outbox, RequestStream, UnaryResponse};
use crate::client::port::{Audience, ClientPort};
use crate::http::{BodyError, BodyStream, Http2Request, RequestBody, ResponseBody};
use crate::metrics::CallTracker;
use crate::platform::{ConnectInfo, Platform};

/// Answers that are known together are sent together, up to about this many bytes.
const MAX_BATCH_BYTES: usize = 64 * 1024;

/// The header by which a client says that it wants an error if there is no leader.
const REQUIRE_LEADER_HEADER: &str = "hasleader";

/// The header with the token of a login. Without it, the token can be in `authorization`.
const TOKEN_HEADER: &str = "token";

impl<P: Platform> ClientPort<P> {
    /// Answers a call.
    pub(in crate::client) async fn handle_grpc(
        &self,
        call: Http2Request,
        caller: &ConnectInfo,
        audience: Audience,
    ) -> Response<ResponseBody> {
        let (head, body) = call.into_parts();
        let parsed = self.parse_call(&head, &body, caller, audience).await;
        let is_health_watch = head.uri.path() == HEALTH_WATCH;
        // It would be kept until the answer is known.
        drop(head);
        let result = match parsed {
            Ok((method, metadata)) => {
                let now = self.platform.mono();
                let mut tracker =
                    Some(CallTracker::start(self.shared.metrics.clone(), method, now));
                let limit = self.shared.options.v3.limits.message_bytes();
                let requests = GrpcRequests::new(method, body, limit, self.shared.metrics.clone());
                let responding = async {
                    if method.streams() == Streaming::None && !is_health_watch {
                        self.grpc_unary(requests, &metadata, &mut tracker).await
                    } else {
                        Box::pin(self.grpc_stream(method, requests, &metadata, &mut tracker)).await
                    }
                };
                let result = self.with_deadline(metadata.deadline, responding).await;
                if let Some(mut tracker) = tracker {
                    let outcome = result.as_ref().map(drop).map_err(Status::clone);
                    tracker.finish(self.platform.mono(), &outcome);
                }
                result
            }
            Err(status) => Err(status),
        };
        let mut response = Response::new(ResponseBody::EMPTY);
        match result {
            Ok(body) => *response.body_mut() = body,
            // Without a body, the trailers are sent as headers.
            Err(status) => {
                *response.headers_mut() = status_trailers(&Err(status));
                // gRPC wants this with the refusal of a compressed message.
                let identity = HeaderValue::from_static("identity");
                response.headers_mut().insert("grpc-accept-encoding", identity);
            }
        }
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(GRPC));
        response
    }

    /// The method that is called, and what the client says besides.
    async fn parse_call(
        &self,
        head: &Head,
        body: &RequestBody,
        caller: &ConnectInfo,
        audience: Audience,
    ) -> Result<(RpcMethod, CallMetadata), Status> {
        if audience == Audience::Metrics {
            return Err(unimplemented("this port serves only metrics and health"));
        }
        if self.shared.published.routes().is_some() {
            return Err(unimplemented("a proxy does not forward gRPC: connect to a member"));
        }
        let method = match head.uri.path() {
            HEALTH_WATCH => RpcMethod::HealthCheck,
            path => RpcMethod::of_grpc(path)?,
        };
        let deadline = self.parse_deadline(head.headers.get(timeout::HEADER).map(header_str))?;
        let needs_leader =
            head.headers.get(REQUIRE_LEADER_HEADER).is_some_and(|value| value == "true");
        let certificate = caller.certificate.as_ref();
        let common_name = certificate.and_then(|cert| cert.common_name.as_deref());
        let authorization = head.headers.get(AUTHORIZATION).map(header_str);
        let credentials = Credentials {
            token: head
                .headers
                .get(TOKEN_HEADER)
                .map(header_str)
                .or(authorization)
                .map(strip_bearer),
            signed: None,
            common_name,
            v2: V2Credentials { authorization, common_name },
        };
        let metadata =
            self.call_metadata(method, caller.address, credentials, body.account()).await?;
        if metadata.is_anonymous {
            body.make_anonymous()?;
        }
        Ok((method, CallMetadata { needs_leader, deadline, ..metadata }))
    }

    async fn grpc_stream(
        &self,
        method: RpcMethod,
        requests: GrpcRequests,
        metadata: &CallMetadata,
        tracker: &mut Option<CallTracker>,
    ) -> Result<ResponseBody, Status> {
        let responses = self.start_stream(method, RequestStream::Grpc(requests), metadata).await?;
        // From now on, the body knows how the call goes on.
        let (tracker, platform) = (tracker.take(), self.platform.clone());
        Ok(ResponseBody::Stream(Box::new(GrpcStreamBody {
            responses,
            outcome: None,
            tracker,
            platform,
        })))
    }

    async fn grpc_unary(
        &self,
        requests: GrpcRequests,
        metadata: &CallMetadata,
        tracker: &mut Option<CallTracker>,
    ) -> Result<ResponseBody, Status> {
        let (request, _request_memory) = self.receive_request(requests.read_unary()).await?;
        let mut sent = |len| tracker.iter_mut().for_each(|tracker| tracker.record_sent(1, len));
        let response = match self.unary(request, metadata).await? {
            UnaryResponse::Complete(response) => response,
            UnaryResponse::Listing(mut listing) => {
                while listing.measure() {
                    yield_now().await;
                }
                let history = listing.pinned();
                let (len, chunks) = listing.framed()?;
                sent(len);
                let body =
                    LargeResponse::from_store(chunks, self, history, metadata.account.responses());
                return Ok(ResponseBody::Stream(Box::new(body.with_trailers(ok_trailers()))));
            }
        };
        let reservation = self.reserve_encoding(&response, metadata).await?;
        let framed = framed(response)?;
        sent(framed.len());
        Ok(match framed {
            Written::Whole(message) => ResponseBody::Full(message, Some(ok_trailers())),
            Written::Pieces(chunks) => {
                let body = LargeResponse::<P, _>::from_memory(chunks, reservation);
                ResponseBody::Stream(Box::new(body.with_trailers(ok_trailers())))
            }
        })
    }
}

/// The text of a header. No token has other characters than those of ASCII.
fn header_str(value: &HeaderValue) -> &str {
    value.to_str().unwrap_or_default()
}

fn unimplemented(message: &'static str) -> Status {
    Status::new(GrpcCode::Unimplemented, message)
}

/// The trailers of a call that has succeeded.
fn ok_trailers() -> HeaderMap {
    let mut trailers = HeaderMap::with_capacity(1);
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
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

/// Answers as the body of a response.
struct GrpcStreamBody<P: Platform> {
    responses: Outbox<P>,
    /// How the call has ended.
    outcome: Option<Result<(), Status>>,
    tracker: Option<CallTracker>,
    platform: P,
}

impl<P: Platform> BodyStream for GrpcStreamBody<P> {
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        let (mut out, mut messages) = (BytesMut::new(), 0);
        let mut batch = self.responses.new_batch();
        while self.outcome.is_none() && out.len() < MAX_BATCH_BYTES {
            self.outcome = match self.responses.poll_next(cx, &mut batch) {
                Poll::Ready(Some(Ok(response))) => {
                    messages += 1;
                    response.write_frame(&mut out).err().map(Err)
                }
                Poll::Ready(Some(Err(status))) => Some(Err(status)),
                Poll::Ready(None) => Some(Ok(())),
                Poll::Pending if out.is_empty() => return Poll::Pending,
                Poll::Pending => break,
            };
        }
        if let Some(tracker) = &mut self.tracker {
            tracker.record_sent(messages, out.len());
            if let Some(outcome) = &self.outcome {
                tracker.finish(self.platform.mono(), outcome);
            }
        }
        Poll::Ready((!out.is_empty()).then(|| Ok(out.freeze())))
    }

    fn check_budget(&mut self) -> Result<(), BodyError> {
        self.responses.check_budget()
    }

    fn trailers(&mut self) -> Option<HeaderMap> {
        self.outcome.as_ref().map(status_trailers)
    }
}
