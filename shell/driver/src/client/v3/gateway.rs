//! The JSON gateway.

use std::future::poll_fn;
use std::mem;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use quorate_core::api::v3::caller::{Credentials, strip_bearer};
use quorate_core::api::v3::gateway::{
    body_limit, error_line, line, refusal, reply, requests, stream,
};
use quorate_core::api::v3::method::Streaming;
use quorate_core::api::v3::{GrpcCode, RpcMethod, RpcRequest, Status, check, cost, timeout};
use quorate_core::base::http::{Reply, RequestHead, websocket};
use quorate_core::state::v2::auth::V2Credentials;

use super::large_response::LargeResponse;
use super::{CallMetadata, Outbox, RequestStream, UnaryResponse};
use crate::client::port::{ClientPort, ReadBodyError};
use crate::http::{BodyError, BodyStream, Incoming, ServerResponse, StreamedBody};
use crate::platform::{ConnectInfo, Platform};

/// The headers that the gateway of etcd passes on as gRPC metadata.
const TOKEN_HEADER: &str = "grpc-metadata-token";
const REQUIRE_LEADER_HEADER: &str = "grpc-metadata-hasleader";

impl<P: Platform> ClientPort<P> {
    /// Answers a request at the gateway. Returns nothing if the client is gone.
    pub(in crate::client) async fn handle_gateway(
        &self,
        method: RpcMethod,
        head: &RequestHead,
        caller: &ConnectInfo,
        body: &mut Incoming<'_>,
    ) -> Option<ServerResponse> {
        let metadata = self.http_metadata(method, head, caller, body).await;
        if websocket::is_upgrade(head) {
            let upgraded = match metadata {
                _ if !body.can_upgrade() => Err(upgrade_refusal()),
                Ok(metadata) => self.upgrade_websocket(method, head, metadata),
                Err(status) => Err(refusal(&status)),
            };
            return Some(upgraded.unwrap_or_else(ServerResponse::from));
        }
        let text = match self.read_json(body).await {
            Ok(text) => text,
            Err(reply) => return Some(reply.into()),
        };
        if method.streams() != Streaming::None {
            return match metadata {
                Ok(metadata) => self.json_stream(method, text, &metadata, body).await,
                Err(status) => Some(stream_error_reply(&status).into()),
            };
        }
        let responding = async {
            let request = RpcRequest::from_json(method, &text)?;
            drop(text);
            check::size(&request, &self.shared.options.v3.limits)?;
            let metadata = metadata?;
            self.with_deadline(metadata.deadline, self.json_unary(request, &metadata)).await
        };
        let result = if method.waits() {
            tokio::select! {
                biased;
                result = responding => result,
                () = body.closed() => return None,
            }
        } else {
            responding.await
        };
        Some(result.unwrap_or_else(|status| refusal(&status).into()))
    }

    /// Identifies the client of an HTTP request. Unless it is a user, its body goes into the share of clients
    /// without a login.
    async fn http_metadata(
        &self,
        method: RpcMethod,
        head: &RequestHead,
        caller: &ConnectInfo,
        body: &mut Incoming<'_>,
    ) -> Result<CallMetadata, Status> {
        let authorization = head.header("authorization");
        let certificate = caller.certificate.as_ref();
        let common_name = certificate.and_then(|cert| cert.common_name.as_deref());
        let credentials = Credentials {
            token: head
                .header(TOKEN_HEADER)
                .or(authorization)
                .map(strip_bearer)
                .or_else(|| websocket::bearer_token(head)),
            signed: None,
            // As in etcd, the certificates of clients name no user of the v3 API here.
            common_name: None,
            v2: V2Credentials { authorization, common_name },
        };
        let account = body.reservation.account().clone();
        let metadata = self.call_metadata(method, caller.address, credentials, account).await;
        if metadata.as_ref().map_or(true, |metadata| metadata.is_anonymous) {
            body.make_anonymous()?;
        }
        let needs_leader = head.header(REQUIRE_LEADER_HEADER) == Some("true");
        Ok(CallMetadata {
            needs_leader,
            deadline: self.parse_deadline(head.header(timeout::HEADER))?,
            ..metadata?
        })
    }

    /// The same for a request of the v2 API, before its body is read.
    pub(in crate::client) async fn limit_anonymous(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        body: &mut Incoming<'_>,
    ) {
        // The v2 API checks the credentials itself, and has its own errors.
        drop(self.http_metadata(RpcMethod::Put, head, caller, body).await);
    }

    /// Reads the body, and reserves the memory for decoding it.
    async fn read_json(&self, body: &mut Incoming<'_>) -> Result<Bytes, Reply> {
        let limit = self.shared.options.v3.limits.message_bytes();
        let text =
            self.try_read_body(body, body_limit(limit)).await.map_err(|error| match error {
                ReadBodyError::TooLong(read) => {
                    refusal(&Status::message_too_large(read + 1, limit))
                }
                ReadBodyError::NoMemory(exhausted) => refusal(&exhausted.into()),
                ReadBodyError::TimedOut | ReadBodyError::Truncated => error.into(),
            })?;
        let reserved = body.reservation.grow(cost::decoding_json(&text));
        reserved.map(|()| text).map_err(|exhausted| refusal(&exhausted.into()))
    }

    async fn json_unary(
        &self,
        request: RpcRequest,
        metadata: &CallMetadata,
    ) -> Result<ServerResponse, Status> {
        Ok(match self.unary(request, metadata).await? {
            UnaryResponse::Complete(response) => {
                let _reservation = self.reserve_encoding(&response, metadata).await?;
                reply(&response).into()
            }
            UnaryResponse::Listing(listing) => {
                let (history, account) = (listing.pinned(), metadata.account.responses());
                let chunks =
                    Box::new(LargeResponse::from_store(listing.json(), self, history, account));
                ServerResponse {
                    streamed: Some(StreamedBody { chunks, length: None, long_poll: false }),
                    ..stream().into()
                }
            }
        })
    }

    /// Answers with a line for each message. The head is sent with the first one, so it can still
    /// say that the call has failed.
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
        let _reservation = mem::replace(&mut body.reservation, metadata.account.charge(0));
        let requests = RequestStream::Buffered { requests, _reservation };
        let responses = match self
            .with_deadline(metadata.deadline, self.start_stream(method, requests, metadata))
            .await
        {
            Ok(responses) => responses,
            Err(status) => return Some(stream_error_reply(&status).into()),
        };
        let mut lines = JsonLines { first: None, responses, ended: false };
        let first = tokio::select! {
            biased;
            first = poll_fn(|cx| lines.poll_line(cx)) => first,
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

fn upgrade_refusal() -> Reply {
    let text = "a WebSocket needs HTTP/1.1 and a request without a body";
    refusal(&Status::new(GrpcCode::InvalidArgument, text))
}

/// The reply to a stream that has failed before its first message.
fn stream_error_reply(status: &Status) -> Reply {
    Reply { status: status.code.http(), body: error_line(status), ..stream() }
}

/// The lines of an answer, each of which is sent at once.
struct JsonLines<P: Platform> {
    first: Option<Bytes>,
    responses: Outbox<P>,
    ended: bool,
}

impl<P: Platform> JsonLines<P> {
    fn poll_line(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Status>>> {
        let mut batch = self.responses.new_batch();
        self.responses.poll_next(cx, &mut batch).map_ok(|response| line(&response))
    }
}

impl<P: Platform> BodyStream for JsonLines<P> {
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        if let Some(first) = self.first.take() {
            return Poll::Ready(Some(Ok(first)));
        }
        if self.ended {
            return Poll::Ready(None);
        }
        Poll::Ready(ready!(self.poll_line(cx)).map(|line| {
            self.ended = line.is_err();
            Ok(line.unwrap_or_else(|status| error_line(&status)))
        }))
    }

    fn check_budget(&mut self) -> Result<(), BodyError> {
        self.responses.check_budget()
    }
}
