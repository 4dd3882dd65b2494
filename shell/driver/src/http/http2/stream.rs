//! Serves one HTTP/2 stream: a request and its response.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{HeaderMap, Request, Response, StatusCode};
use quorate_core::api::budget::{Account, BudgetExhausted};
use quorate_core::api::v3::frame;
use quorate_core::api::v3::status::trailers;
use tracing::debug;

use super::outgoing::{Backlog, BufferMemory, ReservedChunk};
use super::tasks::StreamFuture;
use super::{Http2Request, RequestBody, ResponseBody, non_grpc};
use crate::http::stall::StallTimer;
use crate::http::{BodyError, BodyStream, ConnectionState, Server, Service};
use crate::platform::{ConnectInfo, Platform};

/// Memory charged for a stream, its task and the state of its call.
const STREAM_BYTES: usize = 6 << 10;

/// Memory overhead of a header, besides its name and value.
const HEADER_BYTES: usize = 96;

/// Memory that h2 needs to queue a buffer.
const QUEUED_BYTES: usize = 512;

/// A chunk of up to this size is built without asking flow control. An idle stream must not reserve
/// a part of the connection's window, and most messages are shorter.
const FIRST_CHUNK_BYTES: usize = 16 << 10;

/// The smallest chunk that flow control can ask for.
const MIN_CHUNK_BYTES: usize = 1 << 10;

/// Returns the future that serves a stream, and the body of its request. Refuses the stream if the
/// client's budget is exhausted.
pub(super) fn admit<P: Platform, S: Service>(
    client: &super::SharedConnection<P, S>,
    account: &Account,
    request: Request<RecvStream>,
    mut respond: SendResponse<ReservedChunk>,
) -> Option<(StreamFuture, RequestBody)> {
    let headers = request.headers().iter();
    let headers = headers.map(|(name, value)| HEADER_BYTES + name.as_str().len() + value.len());
    let target = request.uri().path_and_query().map_or(0, |target| target.as_str().len());
    let is_grpc = is_grpc(request.headers());
    // A request that is not gRPC has two more copies of its head: HTTP/1 text, and parsed.
    let copies = if is_grpc { 1 } else { 3 };
    let bytes = STREAM_BYTES + copies * (target + headers.sum::<usize>());
    let reservation = match account.reserve(bytes) {
        Ok(reservation) => reservation,
        Err(exhausted) => {
            drop(respond.send_response(refusal(is_grpc, exhausted), true));
            return None;
        }
    };
    let call = Box::new(request.map(|stream| RequestBody::new(stream, reservation)));
    let body = call.body().clone();
    if !is_grpc {
        body.mark_detached();
    }
    let client = Arc::clone(client);
    let future = Box::pin(async move {
        let (server, caller, state) = &*client;
        if let Err(cause) = serve(server, caller, state, call, is_grpc, respond).await {
            debug!(
                event = "stream_ended",
                port = server.admission.limits.name,
                %cause,
                "stream ended"
            );
        }
    });
    Some((future, body))
}

pub(super) fn is_grpc(headers: &HeaderMap) -> bool {
    let content_type = headers.get(CONTENT_TYPE);
    content_type.is_some_and(|kind| kind.as_bytes().starts_with(frame::CONTENT_TYPE.as_bytes()))
}

fn refusal(is_grpc: bool, exhausted: BudgetExhausted) -> Response<()> {
    let mut response = Response::new(());
    if !is_grpc {
        *response.status_mut() = StatusCode::TOO_MANY_REQUESTS;
        return response;
    }
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(frame::CONTENT_TYPE));
    for (name, value) in trailers(&Err(exhausted.into())) {
        headers.extend(value.try_into().ok().map(|value| (HeaderName::from_static(name), value)));
    }
    response
}

async fn serve<P: Platform, S: Service>(
    server: &Server<P, S>,
    caller: &ConnectInfo,
    state: &ConnectionState,
    call: Http2Request,
    is_grpc: bool,
    mut respond: SendResponse<ReservedChunk>,
) -> Result<(), BodyError> {
    let request = call.body().clone();
    let id = respond.stream_id().as_u32();
    let response = {
        let mut responding = pin!(async {
            if is_grpc {
                if let Some(response) = server.service.handle_grpc(call, id, caller, state).await {
                    return Some(response);
                }
            } else if state.go_away.begin(id) {
                return Some(Box::pin(non_grpc::handle(server, call, caller)).await);
            }
            state.go_away.written().await;
            None
        });
        poll_fn(|cx| {
            if let Poll::Ready(response) = responding.as_mut().poll(cx) {
                return Poll::Ready(Ok::<_, BodyError>(response));
            }
            // gRPC clients report this reason as `ResourceExhausted`.
            request
                .fill_buffer(cx)
                .inspect_err(|_| respond.send_reset(Reason::ENHANCE_YOUR_CALM))?;
            respond.poll_reset(cx).map(reset_error)
        })
        .await?
    };
    let Some(response) = response else {
        respond.send_reset(Reason::REFUSED_STREAM);
        return Ok(());
    };
    let (head, body) = response.into_parts();
    let is_empty = matches!(&body, ResponseBody::Full(data, None) if data.is_empty());
    let stream = respond.send_response(Response::from_parts(head, ()), is_empty)?;
    if is_empty {
        return Ok(());
    }
    let mut sender = ResponseSender {
        platform: &server.platform,
        stream,
        account: request.account().responses(),
        request,
        backlog: None,
        stall: StallTimer::new(server.admission.limits.send_timeout()),
    };
    // etcd's clients resume a watch after INTERNAL_ERROR, but abandon it after most other resets.
    sender.send_body(body).await.inspect_err(|_| sender.stream.send_reset(Reason::INTERNAL_ERROR))
}

/// Returns the error for a stream that the client has reset, or whose connection has closed.
fn reset_error<T>(reset: Result<Reason, h2::Error>) -> Result<T, BodyError> {
    Err(reset.map_or_else(BodyError::from, |reason| h2::Error::from(reason).into()))
}

/// Sends a response body, no faster than the client reads it.
struct ResponseSender<'a, P: Platform> {
    platform: &'a P,
    stream: SendStream<ReservedChunk>,
    account: Account,
    request: RequestBody,
    /// Set for a streamed body.
    backlog: Option<Arc<Backlog>>,
    stall: StallTimer<P>,
}

impl<P: Platform> ResponseSender<'_, P> {
    async fn send_body(&mut self, body: ResponseBody) -> Result<(), BodyError> {
        let trailers = match body {
            ResponseBody::Full(data, trailers) => {
                self.send(data, None).await?;
                trailers
            }
            ResponseBody::Stream(mut chunks) => {
                self.send_chunks(&mut *chunks).await?;
                chunks.trailers()
            }
        };
        match trailers {
            Some(trailers) => self.stream.send_trailers(trailers)?,
            None => {
                let end = ReservedChunk { data: Bytes::new(), _memory: None };
                self.stream.send_data(end, true)?;
            }
        }
        Ok(())
    }

    /// Asks for each chunk only when the socket has room, and sizes it by the window.
    async fn send_chunks(
        &mut self,
        chunks: &mut (dyn BodyStream + 'static),
    ) -> Result<(), BodyError> {
        let backlog = Arc::clone(self.backlog.insert(Arc::default()));
        let mut expects_more = false;
        loop {
            poll_fn(|cx| match backlog.poll_below(cx, self.account.allowance()) {
                true => Poll::Ready(Ok(())),
                false => self.poll_stalled(cx, Some(&mut *chunks)),
            })
            .await?;
            let mut window = None;
            if expects_more {
                self.stream.reserve_capacity(self.account.allowance());
                // The body may have ended, and trailers need no window.
                window = Some(self.stream.capacity());
            }
            self.stall.record_progress();
            let Some(data) = poll_fn(|cx| self.poll_chunk(cx, chunks, window.take())).await? else {
                return Ok(());
            };
            expects_more = data.len() >= FIRST_CHUNK_BYTES;
            self.send(data, Some(&mut *chunks)).await?;
        }
    }

    /// `window` is the capacity that is reserved for the chunk.
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        chunks: &mut dyn BodyStream,
        window: Option<usize>,
    ) -> Poll<Result<Option<Bytes>, BodyError>> {
        let room = window.unwrap_or(FIRST_CHUNK_BYTES).max(MIN_CHUNK_BYTES);
        if let Poll::Ready(chunk) = chunks.poll_chunk(cx, room.min(self.account.allowance())) {
            return Poll::Ready(chunk.transpose());
        }
        if window.is_some() {
            self.stream.reserve_capacity(0);
        }
        self.poll_client(cx)
    }

    /// Buffers the client's input and watches for a reset. Resolves only with an error.
    fn poll_client<T>(&mut self, cx: &mut Context<'_>) -> Poll<Result<T, BodyError>> {
        self.request.fill_buffer(cx)?;
        self.stream.poll_reset(cx).map(reset_error)
    }

    /// Hands `data` to h2 as flow control allows, so h2 holds only data that waits for the socket.
    async fn send(
        &mut self,
        mut data: Bytes,
        mut chunks: Option<&mut (dyn BodyStream + 'static)>,
    ) -> Result<(), BodyError> {
        let is_shared = chunks.as_ref().is_some_and(|chunks| chunks.is_shared());
        let unshared_bytes = if is_shared { 0 } else { data.len() };
        let reservation = self.account.charge(QUEUED_BYTES + unshared_bytes);
        let mut memory = Some(BufferMemory::new(reservation, self.backlog.clone()));
        while !data.is_empty() {
            self.stream.reserve_capacity(data.len());
            let capacity = poll_fn(|cx| self.poll_capacity(cx, chunks.as_deref_mut())).await?;
            self.stall.record_progress();
            let chunk = data.split_to(capacity.min(data.len()));
            let _memory = memory.take_if(|_| data.is_empty());
            self.stream.send_data(ReservedChunk { data: chunk, _memory }, false)?;
        }
        Ok(())
    }

    fn poll_capacity(
        &mut self,
        cx: &mut Context<'_>,
        chunks: Option<&mut (dyn BodyStream + 'static)>,
    ) -> Poll<Result<usize, BodyError>> {
        let capacity = self.stream.capacity();
        if capacity > 0 {
            return Poll::Ready(Ok(capacity));
        }
        if let Poll::Ready(capacity) = self.stream.poll_capacity(cx) {
            return Poll::Ready(Ok(capacity.ok_or_else(BodyError::truncated)??));
        }
        self.poll_stalled(cx, chunks)
    }

    /// Polled while the client is not reading. Resolves only with an error.
    fn poll_stalled<T>(
        &mut self,
        cx: &mut Context<'_>,
        chunks: Option<&mut (dyn BodyStream + 'static)>,
    ) -> Poll<Result<T, BodyError>> {
        if let Poll::Ready(ended) = self.poll_client(cx) {
            return Poll::Ready(ended);
        }
        Poll::Ready(Err(ready!(self.stall.poll(self.platform, cx, chunks))))
    }
}
