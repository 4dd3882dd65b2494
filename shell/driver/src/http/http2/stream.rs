//! Serves one stream: a request and its response.

use std::future::{Future as _, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{HeaderMap, Request, Response, StatusCode};
use quorate_core::api::budget::{Account, Exhausted};
use quorate_core::api::v3::frame::CONTENT_TYPE as GRPC;
use quorate_core::api::v3::status::trailers;
use tracing::debug;

use super::outgoing::Chunk;
use super::{Call, Outgoing, RequestBody, plain};
use crate::http::serve::{Place, Service};
use crate::http::stall::Stall;
use crate::http::{Broken, Parts};
use crate::platform::{Caller, Platform};

/// Bytes of a stream with its task, and of the state that a call keeps.
const STREAM_BYTES: usize = 6 << 10;

/// Bytes of a header besides its text.
const HEADER_BYTES: usize = 96;

/// Bytes that h2 needs to queue a buffer.
const QUEUED_BYTES: usize = 512;

/// Starts the task of a stream, or refuses it if the client's budget is used up. The task ends soon after the
/// connection.
pub(super) fn start<P: Platform, S: Service>(
    client: &Arc<(Arc<Place<P, S>>, Caller)>,
    account: &Account,
    request: Request<RecvStream>,
    mut respond: SendResponse<Chunk>,
) {
    let headers = request.headers().iter();
    let headers = headers.map(|(name, value)| HEADER_BYTES + name.as_str().len() + value.len());
    let target = request.uri().path_and_query().map_or(0, |target| target.as_str().len());
    // Requests that are not gRPC have their head twice more: as text, and parsed.
    let copies = if is_grpc(request.headers()) { 1 } else { 3 };
    match account.reserve(STREAM_BYTES + copies * (target + headers.sum::<usize>())) {
        Ok(reservation) => {
            let call = request.map(|stream| RequestBody::new(stream, reservation));
            let (place, client) = (&client.0, Arc::clone(client));
            // The task is moved several times before it begins. In a box, that costs little.
            let task = Box::pin(async move {
                let (place, caller) = &*client;
                if let Err(cause) = serve(place, caller, call, respond).await {
                    debug!(port = place.doors.door.name, %cause, "stream ended");
                }
            });
            place.life.attach(&place.platform, task);
        }
        Err(exhausted) => drop(respond.send_response(refusal(request.headers(), exhausted), true)),
    }
}

fn is_grpc(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(GRPC.as_bytes()))
}

fn refusal(request: &HeaderMap, exhausted: Exhausted) -> Response<()> {
    let mut response = Response::new(());
    if !is_grpc(request) {
        *response.status_mut() = StatusCode::TOO_MANY_REQUESTS;
        return response;
    }
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(GRPC));
    for (name, value) in trailers(&Err(exhausted.into())) {
        headers.extend(value.try_into().ok().map(|value| (HeaderName::from_static(name), value)));
    }
    response
}

async fn serve<P: Platform, S: Service>(
    place: &Place<P, S>,
    caller: &Caller,
    call: Call,
    mut respond: SendResponse<Chunk>,
) -> Result<(), Broken> {
    let request = call.body().clone();
    let response = {
        let mut responding = pin!(async {
            if is_grpc(call.headers()) {
                place.service.call(call, caller).await
            } else {
                Box::pin(plain::answer(place, call, caller)).await
            }
        });
        poll_fn(|cx| {
            if let Poll::Ready(response) = responding.as_mut().poll(cx) {
                return Poll::Ready(Ok::<_, Broken>(response));
            }
            // gRPC clients report this reason as `ResourceExhausted`.
            request.buffer(cx).inspect_err(|_| respond.send_reset(Reason::ENHANCE_YOUR_CALM))?;
            respond.poll_reset(cx).map(cancelled)
        })
        .await?
    };
    let (head, body) = response.into_parts();
    let is_empty = matches!(&body, Outgoing::Whole(data, None) if data.is_empty());
    let stream = respond.send_response(Response::from_parts(head, ()), is_empty)?;
    if is_empty {
        return Ok(());
    }
    let mut sender = Sender {
        platform: &place.platform,
        stream,
        account: request.account().responses(),
        request,
        stall: Stall::new(place.doors.door.send_timeout()),
    };
    // etcd's clients resume a watch after this reason, and give it up after most others.
    sender.send_body(body).await.inspect_err(|_| sender.stream.send_reset(Reason::INTERNAL_ERROR))
}

/// The error of a stream that the client has reset, or whose connection has ended.
fn cancelled<T>(reset: Result<Reason, h2::Error>) -> Result<T, Broken> {
    Err(reset.map_or_else(Broken::from, |reason| h2::Error::from(reason).into()))
}

/// Sends the body of a response, no faster than the client takes it.
struct Sender<'a, P: Platform> {
    platform: &'a P,
    stream: SendStream<Chunk>,
    account: Account,
    request: RequestBody,
    stall: Stall<P>,
}

impl<P: Platform> Sender<'_, P> {
    async fn send_body(&mut self, body: Outgoing) -> Result<(), Broken> {
        let trailers = match body {
            Outgoing::Whole(data, trailers) => {
                self.send(data, None).await?;
                trailers
            }
            Outgoing::Parts(mut parts) => {
                while let Some(data) = poll_fn(|cx| self.poll_part(cx, &mut *parts)).await? {
                    self.send(data, Some(&mut *parts)).await?;
                }
                parts.trailers()
            }
        };
        match trailers {
            Some(trailers) => self.stream.send_trailers(trailers)?,
            None => {
                self.stream.send_data(Chunk { data: Bytes::new(), _reservation: None }, true)?;
            }
        }
        Ok(())
    }

    fn poll_part(
        &mut self,
        cx: &mut Context<'_>,
        parts: &mut dyn Parts,
    ) -> Poll<Result<Option<Bytes>, Broken>> {
        if let Poll::Ready(part) = parts.poll_part(cx) {
            return Poll::Ready(part.transpose());
        }
        self.poll_client(cx)
    }

    /// Buffers what the client sends. Ends only with an error.
    fn poll_client<T>(&mut self, cx: &mut Context<'_>) -> Poll<Result<T, Broken>> {
        self.request.buffer(cx)?;
        self.stream.poll_reset(cx).map(cancelled)
    }

    /// Hands `data` to h2 as the flow-control windows allow. So h2 holds only what the socket delays.
    async fn send(
        &mut self,
        mut data: Bytes,
        mut parts: Option<&mut (dyn Parts + 'static)>,
    ) -> Result<(), Broken> {
        let is_shared = parts.as_ref().is_some_and(|parts| parts.is_shared());
        let own_bytes = if is_shared { 0 } else { data.len() };
        let mut reservation = Some(self.account.charge(QUEUED_BYTES + own_bytes));
        while !data.is_empty() {
            self.stream.reserve_capacity(data.len());
            let capacity = poll_fn(|cx| self.poll_capacity(cx, parts.as_deref_mut())).await?;
            self.stall.progress();
            let piece = data.split_to(capacity.min(data.len()));
            let reservation = reservation.take_if(|_| data.is_empty());
            self.stream.send_data(Chunk { data: piece, _reservation: reservation }, false)?;
        }
        Ok(())
    }

    fn poll_capacity(
        &mut self,
        cx: &mut Context<'_>,
        parts: Option<&mut (dyn Parts + 'static)>,
    ) -> Poll<Result<usize, Broken>> {
        let capacity = self.stream.capacity();
        if capacity > 0 {
            return Poll::Ready(Ok(capacity));
        }
        if let Poll::Ready(capacity) = self.stream.poll_capacity(cx) {
            return Poll::Ready(capacity.ok_or_else(Broken::cut_off)?.map_err(Broken::from));
        }
        if let Poll::Ready(ended) = self.poll_client(cx) {
            return Poll::Ready(ended);
        }
        Poll::Ready(Err(ready!(self.stall.poll(self.platform, cx, parts))))
    }
}
