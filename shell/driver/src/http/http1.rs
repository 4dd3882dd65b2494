//! Serves the requests of one HTTP/1 connection, in order.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::limits;
use quorate_core::base::http::{Method, Reply, RequestHead};
use tracing::debug;

use super::buffered_stream::{BufferedStream, RequestOptions};
use super::incoming::{Incoming, RequestSource as _, ServerRequest};
use super::response::{BodyStream, DateCache, ServerResponse, StreamedBody, write_chunk_size};
use super::stall::StallTimer;
use super::{Server, Service, buffers};
use crate::concurrency::timer::{DeadlineTimer, with_timeout};
use crate::platform::{ConnectInfo, Platform};
use crate::shutdown::Draining;

/// Chunks that are ready at the same time are sent as one batch of up to about this size.
const MAX_BATCH_BYTES: usize = 64 * 1024;

/// Bodies up to this size are covered by the connection's own reservation.
pub(crate) const SMALL_BODY_BYTES: usize = 2048;

/// How long a closing connection discards input, so that its last response is not lost.
const LINGER_TIMEOUT: Duration = Duration::from_millis(500);

enum NextRequest {
    Request(RequestHead, RequestOptions),
    /// The input is not an acceptable request. Holds the error response.
    Refused(Reply),
    Http2,
    Closed,
}

/// What follows a batch of body chunks.
enum BatchEnd {
    More,
    /// A chunk that is too large to copy into the batch.
    LargeChunk(Bytes),
    End(AfterResponse),
}

/// The transfer encoding of a streamed body.
struct Framing {
    chunked: bool,
    /// Whether the last chunk size has announced bytes that the body has yet to return.
    is_in_chunk: bool,
}

impl Framing {
    /// Precedes `len` bytes, which `rest` more will follow in the same chunk.
    fn begin(&mut self, len: usize, rest: usize, out: &mut Vec<u8>) {
        if !std::mem::replace(&mut self.is_in_chunk, rest > 0) && self.chunked {
            write_chunk_size(len + rest, out);
        }
    }

    fn end(&self, out: &mut Vec<u8>) {
        if self.chunked && !self.is_in_chunk {
            out.extend_from_slice(b"\r\n");
        }
    }
}

/// What a connection waits for between two requests. Each has its own timeout.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Awaited {
    Request,
    LastRequest,
    RestOfHead,
}

/// What happens to the connection after a response.
#[derive(Clone, Copy)]
enum AfterResponse {
    KeepAlive,
    Close {
        /// Whether the client may still be sending data that will not be read.
        linger: bool,
    },
    /// The client is gone, or must notice that the response is incomplete.
    Abort,
}

/// Serves a connection until it closes. If the client speaks HTTP/2, returns the connection and the
/// bytes already read from it.
pub(super) async fn serve_http1<P: Platform, S: Service>(
    server: &Server<P, S>,
    stream: P::Stream,
    caller: &ConnectInfo,
    account: &Account,
) -> Option<(P::Stream, Vec<u8>)> {
    let io = BufferedStream::new(stream);
    let date = DateCache::default();
    let mut conn =
        Connection { server, io, buffer: account.charge(0), timer: DeadlineTimer::new(), date };
    let mut draining = server.tasks.ending_connection();
    loop {
        let after = match conn.next_request(&mut draining).await {
            NextRequest::Closed => return None,
            NextRequest::Http2 => return Some(conn.io.into_parts()),
            NextRequest::Refused(reply) => {
                let options = RequestOptions { is_http10: false, keep_alive: false };
                let omit_body = false;
                let sent = conn.send(reply.into(), options, omit_body).await;
                sent.map(|_| AfterResponse::Close { linger: true })
            }
            NextRequest::Request(head, options) => {
                let omit_body = head.method == Method::Head;
                let body = Incoming::new(&mut conn.io, account.charge(0));
                let response = server.service.handle(ServerRequest { head, body }, caller).await;
                let response = response?;
                let is_draining =
                    poll_fn(|cx| Poll::Ready(Pin::new(&mut draining).poll(cx).is_ready())).await;
                let close_delimited = options.is_http10 && response.length().is_none();
                let keep_alive = options.keep_alive
                    && !is_draining
                    && !response.closes_connection()
                    && !response.is_upgrade()
                    && !close_delimited
                    && conn.io.has_full_body();
                let omit_body = omit_body || response.forbids_body() && !response.is_upgrade();
                conn.send(response, RequestOptions { keep_alive, ..options }, omit_body).await
            }
        };
        match after {
            Ok(AfterResponse::KeepAlive) => {}
            Ok(AfterResponse::Close { linger }) => {
                conn.close(linger).await;
                return None;
            }
            Ok(AfterResponse::Abort) => return None,
            Err(error) => {
                debug!(
                    event = "connection_ended",
                    port = server.admission.limits.name,
                    %error,
                    "connection ended"
                );
                return None;
            }
        }
    }
}

struct Connection<'a, P: Platform, S> {
    server: &'a Server<P, S>,
    io: BufferedStream<P::Stream>,
    /// Covers the memory of a long head.
    buffer: Reservation,
    timer: DeadlineTimer<P>,
    date: DateCache,
}

impl<P: Platform, S: Service> Connection<'_, P, S> {
    /// Waits for the next request. The idle timeout applies until its first byte, and the head
    /// timeout after that.
    async fn next_request(&mut self, draining: &mut Draining<'_>) -> NextRequest {
        let mut awaited = None;
        poll_fn(|cx| self.poll_request(cx, draining, &mut awaited)).await
    }

    fn poll_request(
        &mut self,
        cx: &mut Context<'_>,
        draining: &mut Draining<'_>,
        timed: &mut Option<Awaited>,
    ) -> Poll<NextRequest> {
        let platform = &self.server.platform;
        let port_limits = &self.server.admission.limits;
        loop {
            if port_limits.http2 && self.io.is_http2() {
                return Poll::Ready(NextRequest::Http2);
            }
            // Charge twice, because the parsed head is a copy.
            if let Err(exhausted) = self.buffer.resize(2 * self.io.grown_bytes()) {
                return Poll::Ready(NextRequest::Refused(exhausted.reply()));
            }
            match self.io.parse_head(port_limits.head_bytes) {
                Some(Ok((head, options))) => {
                    return Poll::Ready(NextRequest::Request(head, options));
                }
                Some(Err(refusal)) => return Poll::Ready(NextRequest::Refused(refusal)),
                None => {}
            }
            let has_partial_head = self.io.has_buffered();
            match self.io.poll_read(cx) {
                Poll::Ready(true) => continue,
                Poll::Ready(false) => return Poll::Ready(NextRequest::Closed),
                Poll::Pending => {}
            }
            let (awaited, limit) = if has_partial_head {
                (Awaited::RestOfHead, port_limits.head_timeout)
            } else if Pin::new(&mut *draining).poll(cx).is_ready() {
                (Awaited::LastRequest, self.server.tasks.last_request_timeout())
            } else {
                (Awaited::Request, port_limits.idle_timeout)
            };
            if timed.replace(awaited) != Some(awaited) {
                self.timer.set(Some(platform.mono() + limit));
            }
            ready!(self.timer.poll(platform, cx));
            if !has_partial_head {
                return Poll::Ready(NextRequest::Closed);
            }
            debug!(
                event = "header_timeout",
                port = port_limits.name,
                "timed out reading the request header"
            );
            return Poll::Ready(NextRequest::Refused(limits::head_timeout()));
        }
    }

    async fn send(
        &mut self,
        mut response: ServerResponse,
        options: RequestOptions,
        omit_body: bool,
    ) -> io::Result<AfterResponse> {
        let mut stall = StallTimer::new(self.server.admission.limits.send_timeout());
        let mut out = buffers::acquire();
        out.reserve(256 + response.body().len().min(MAX_BATCH_BYTES));
        let date = self.date.get(self.server.platform.wall());
        response.write_head(options, options.keep_alive, date, &mut out);
        let after = match response.streamed.take().filter(|_| !omit_body) {
            Some(streamed) => {
                let chunked =
                    streamed.length.is_none() && !options.is_http10 && !response.is_upgrade();
                self.send_streamed(
                    streamed,
                    Framing { chunked, is_in_chunk: false },
                    out,
                    &mut stall,
                )
                .await?
            }
            None => {
                let body = if omit_body { &[] } else { response.body() };
                let _reservation = (body.len() > SMALL_BODY_BYTES)
                    .then(|| self.buffer.account().responses().charge(body.len()));
                if body.len() <= MAX_BATCH_BYTES {
                    out.extend_from_slice(body);
                    self.write(&out, &mut stall, None).await?;
                } else {
                    self.write(&out, &mut stall, None).await?;
                    self.write(body, &mut stall, None).await?;
                }
                buffers::release(out);
                if let Some((_, body)) = response.v2_keys {
                    buffers::release(body);
                }
                AfterResponse::KeepAlive
            }
        };
        if let AfterResponse::Abort = after {
            return Ok(after);
        }
        let body_consumed = self.io.finish_request();
        let linger = !body_consumed || self.io.has_buffered();
        Ok(if options.keep_alive && body_consumed {
            AfterResponse::KeepAlive
        } else {
            AfterResponse::Close { linger }
        })
    }

    /// Sends `out`, and then the chunks of the body as they become ready.
    async fn send_streamed(
        &mut self,
        mut streamed: StreamedBody,
        mut framing: Framing,
        mut out: Vec<u8>,
        stall: &mut StallTimer<P>,
    ) -> io::Result<AfterResponse> {
        loop {
            let batch_end =
                poll_fn(|cx| self.fill_batch(cx, &mut streamed, &mut framing, &mut out)).await;
            let chunks = &mut *streamed.chunks;
            let large = if let BatchEnd::LargeChunk(chunk) = &batch_end { &chunk[..] } else { &[] };
            let _reservation = (!chunks.is_shared())
                .then(|| self.buffer.account().responses().charge(large.len()));
            let _batch_memory = self.buffer.account().responses().charge(out.len());
            self.write(&out, stall, Some(chunks)).await?;
            // Hold no buffer while waiting: there may be many streams, and most are idle.
            buffers::release(std::mem::take(&mut out));
            match &batch_end {
                BatchEnd::More => {}
                BatchEnd::LargeChunk(chunk) => {
                    self.write(chunk, stall, Some(chunks)).await?;
                    framing.end(&mut out);
                }
                BatchEnd::End(after) => return Ok(*after),
            }
        }
    }

    /// Appends the small chunks that are ready to `out`. Waits for a chunk only if `out` is empty.
    fn fill_batch(
        &mut self,
        cx: &mut Context<'_>,
        streamed: &mut StreamedBody,
        framing: &mut Framing,
        out: &mut Vec<u8>,
    ) -> Poll<BatchEnd> {
        let max_bytes = self.buffer.account().allowance().min(MAX_BATCH_BYTES);
        while out.len() < max_bytes {
            let mut awaits_input = false;
            if let Some(input) = streamed.chunks.upgrade_input() {
                match self.io.poll_upgraded(cx) {
                    Poll::Ready(Some(data)) => *input = data,
                    Poll::Ready(None) => return Poll::Ready(BatchEnd::End(AfterResponse::Abort)),
                    Poll::Pending => awaits_input = true,
                }
            }
            match streamed.chunks.poll_chunk(cx, max_bytes) {
                // An empty chunk would end the body.
                Poll::Ready(Some(Ok(chunk))) if chunk.is_empty() => {}
                Poll::Ready(Some(Ok(chunk))) if chunk.len() > MAX_BATCH_BYTES => {
                    framing.begin(chunk.len(), streamed.chunks.chunk_rest(), out);
                    return Poll::Ready(BatchEnd::LargeChunk(chunk));
                }
                Poll::Ready(Some(Ok(chunk))) => {
                    if out.capacity() == 0 {
                        *out = buffers::acquire();
                    }
                    framing.begin(chunk.len(), streamed.chunks.chunk_rest(), out);
                    out.extend_from_slice(&chunk);
                    framing.end(out);
                }
                Poll::Ready(Some(Err(cause))) => {
                    debug!(
                        event = "response_interrupted",
                        port = self.server.admission.limits.name,
                        %cause,
                        "response interrupted"
                    );
                    return Poll::Ready(BatchEnd::End(AfterResponse::Abort));
                }
                Poll::Ready(None) => {
                    if framing.chunked {
                        out.extend_from_slice(b"0\r\n\r\n");
                    }
                    return Poll::Ready(BatchEnd::End(AfterResponse::KeepAlive));
                }
                Poll::Pending if !out.is_empty() => break,
                Poll::Pending if !awaits_input && streamed.chunks.upgrade_input().is_some() => {}
                Poll::Pending if streamed.long_poll => {
                    return self.io.poll_closed(cx).map(|()| BatchEnd::End(AfterResponse::Abort));
                }
                Poll::Pending => return Poll::Pending,
            }
        }
        Poll::Ready(BatchEnd::More)
    }

    /// Writes and flushes `bytes`.
    async fn write(
        &mut self,
        mut bytes: &[u8],
        stall: &mut StallTimer<P>,
        mut chunks: Option<&mut (dyn BodyStream + 'static)>,
    ) -> io::Result<()> {
        poll_fn(|cx| {
            let before = bytes.len();
            let written = self.io.poll_write(cx, &mut bytes)?;
            if bytes.len() < before {
                stall.record_progress();
            }
            if written.is_ready() && self.io.poll_flush(cx)?.is_ready() {
                return Poll::Ready(Ok(()));
            }
            let cause = ready!(stall.poll(&self.server.platform, cx, chunks.as_deref_mut()));
            Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, cause)))
        })
        .await
    }

    /// Closes the connection without losing the last response.
    async fn close(&mut self, linger: bool) {
        let mut stall = StallTimer::new(self.server.admission.limits.send_timeout());
        // TLS sends a close_notify, which blocks if the client does not read.
        let closed = poll_fn(|cx| match self.io.poll_shutdown(cx) {
            Poll::Ready(closed) => Poll::Ready(closed.is_ok()),
            Poll::Pending => stall.poll(&self.server.platform, cx, None).map(|_| false),
        });
        if closed.await && linger {
            let drained = poll_fn(|cx| self.io.poll_drain(cx));
            with_timeout(&self.server.platform, LINGER_TIMEOUT, drained).await;
        }
    }
}
