//! Serves the requests of one connection, one after the other.

use std::future::{Future as _, poll_fn};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::limits;
use quorate_core::base::http::{Head, Method, Reply};
use tracing::debug;

use super::answer::{Answer, LastDate, Parts, Streamed, write_chunk, write_chunk_size};
use super::buffers;
use super::incoming::{Incoming, Request, Source as _};
use super::line::{Line, Terms};
use super::serve::{Place, Service};
use super::stall::Stall;
use crate::alarm::Alarm;
use crate::life::Draining;
use crate::platform::{Caller, Platform};

/// Parts of a body that are known together are sent together, up to about this many bytes.
const TOGETHER: usize = 64 * 1024;

/// Bytes of a body that the memory of its connection covers.
const SHORT_BODY: usize = 2048;

/// How long the last answer on a connection may take to arrive.
const LINGER: Duration = Duration::from_millis(500);

/// What comes next on a connection.
enum Next {
    Request(Head, Terms),
    /// Something that is no request, and its answer.
    Refused(Reply),
    /// HTTP/2 begins.
    Http2,
    Nothing,
}

/// What follows the gathered parts of a body.
enum Gathered {
    /// More parts.
    Short,
    /// A part that is not worth copying.
    Long(Bytes),
    End(After),
}

/// What happens after an answer.
#[derive(Clone, Copy)]
enum After {
    NextRequest,
    End {
        /// Whether the client may still be sending what nothing reads any more.
        cut_short: bool,
    },
    /// The client is gone, or must notice that the answer has broken off.
    BreakOff,
}

/// Serves a connection until it ends. If the client speaks HTTP/2, returns the connection with what
/// has arrived.
pub(super) async fn converse<P: Platform, S: Service>(
    place: &Place<P, S>,
    stream: P::Stream,
    caller: &Caller,
    account: &Account,
) -> Option<(P::Stream, Vec<u8>)> {
    let (line, date) = (Line::new(stream), LastDate::default());
    let mut talk = Talk { place, line, buffer: account.charge(0), alarm: Alarm::new(), date };
    let mut draining = place.life.draining();
    loop {
        let after = match talk.next(&mut draining).await {
            Next::Nothing => return None,
            Next::Http2 => return Some(talk.line.into_parts()),
            Next::Refused(reply) => {
                let terms = Terms { early: false, persistent: false };
                let sent = talk.send(reply.into(), terms, false, false).await;
                sent.map(|_| After::End { cut_short: true })
            }
            Next::Request(head, terms) => {
                let without_body = head.method == Method::Head;
                let body = Incoming::new(&mut talk.line, account.charge(0));
                let answer = place.service.answer(Request { head, body }, caller).await;
                let answer = answer?;
                let stops =
                    poll_fn(|cx| Poll::Ready(Pin::new(&mut draining).poll(cx).is_ready())).await;
                let ends_with_connection = terms.early && answer.length().is_none();
                let keeps = terms.persistent
                    && !stops
                    && !answer.closes()
                    && !answer.upgrades()
                    && !ends_with_connection
                    && talk.line.has_whole_body();
                let without_body = without_body || answer.is_bare() && !answer.upgrades();
                talk.send(answer, terms, keeps, without_body).await
            }
        };
        match after {
            Ok(After::NextRequest) => {}
            Ok(After::End { cut_short }) => {
                talk.end(cut_short).await;
                return None;
            }
            Ok(After::BreakOff) => return None,
            Err(error) => {
                debug!(port = place.doors.door.name, %error, "connection ended");
                return None;
            }
        }
    }
}

/// A connection, and the clock that limits it.
struct Talk<'a, P: Platform, S> {
    place: &'a Place<P, S>,
    line: Line<P::Stream>,
    /// The memory of a long head.
    buffer: Reservation,
    alarm: Alarm<P>,
    date: LastDate,
}

impl<P: Platform, S: Service> Talk<'_, P, S> {
    /// Waits for the next request. The connection may be idle before it. Once begun, a head may only
    /// take so long.
    async fn next(&mut self, draining: &mut Draining<'_>) -> Next {
        let mut begun = None;
        poll_fn(|cx| self.poll_next(cx, draining, &mut begun)).await
    }

    fn poll_next(
        &mut self,
        cx: &mut Context<'_>,
        draining: &mut Draining<'_>,
        begun: &mut Option<bool>,
    ) -> Poll<Next> {
        let (platform, door) = (&self.place.platform, &self.place.doors.door);
        loop {
            if door.http2 && self.line.is_http2() {
                return Poll::Ready(Next::Http2);
            }
            // The parsed head is a copy.
            if let Err(exhausted) = self.buffer.resize(2 * self.line.grown_bytes()) {
                return Poll::Ready(Next::Refused(exhausted.reply()));
            }
            match self.line.take_head(door.head_bytes) {
                Some(Ok((head, terms))) => return Poll::Ready(Next::Request(head, terms)),
                Some(Err(refusal)) => return Poll::Ready(Next::Refused(refusal)),
                None => {}
            }
            let has_begun = self.line.has_begun();
            if !has_begun && Pin::new(&mut *draining).poll(cx).is_ready() {
                return Poll::Ready(Next::Nothing);
            }
            match self.line.poll_read(cx) {
                Poll::Ready(true) => continue,
                Poll::Ready(false) => return Poll::Ready(Next::Nothing),
                Poll::Pending => {}
            }
            if *begun != Some(has_begun) {
                *begun = Some(has_begun);
                let limit = if has_begun { door.head_timeout } else { door.idle_timeout };
                self.alarm.set(Some(platform.mono() + limit));
            }
            ready!(self.alarm.poll(platform, cx));
            if !has_begun {
                return Poll::Ready(Next::Nothing);
            }
            debug!(port = door.name, "timed out while reading the head of a request");
            return Poll::Ready(Next::Refused(limits::head_is_late()));
        }
    }

    /// Sends an answer. `keeps` says whether another request may follow.
    async fn send(
        &mut self,
        mut answer: Answer,
        terms: Terms,
        keeps: bool,
        without_body: bool,
    ) -> io::Result<After> {
        let mut stall = Stall::new(self.place.doors.door.send_timeout());
        let mut out = buffers::take();
        out.reserve(256 + answer.body().len().min(TOGETHER));
        let date = self.date.at(self.place.platform.wall());
        answer.write_head(terms, keeps, date, &mut out);
        let after = match answer.streamed.take().filter(|_| !without_body) {
            Some(streamed) => {
                let chunked = streamed.length.is_none() && !terms.early && !answer.upgrades();
                self.stream(streamed, chunked, out, &mut stall).await?
            }
            None => {
                let body = if without_body { &[] } else { answer.body() };
                let _held = (body.len() > SHORT_BODY)
                    .then(|| self.buffer.account().responses().charge(body.len()));
                if body.len() <= TOGETHER {
                    out.extend_from_slice(body);
                    self.write(&out, &mut stall, None).await?;
                } else {
                    self.write(&out, &mut stall, None).await?;
                    self.write(body, &mut stall, None).await?;
                }
                buffers::give_back(out);
                answer.about_keys.into_iter().for_each(|(_, body)| buffers::give_back(body));
                After::NextRequest
            }
        };
        if let After::BreakOff = after {
            return Ok(after);
        }
        let whole = self.line.finish();
        let cut_short = !whole || self.line.has_begun();
        Ok(if keeps && whole { After::NextRequest } else { After::End { cut_short } })
    }

    /// Sends `out`, and the parts of a body as they become known.
    async fn stream(
        &mut self,
        mut streamed: Streamed,
        chunked: bool,
        mut out: Vec<u8>,
        stall: &mut Stall<P>,
    ) -> io::Result<After> {
        loop {
            let gathered = poll_fn(|cx| self.gather(cx, &mut streamed, chunked, &mut out)).await;
            let parts = &mut *streamed.parts;
            let long = if let Gathered::Long(part) = &gathered { &part[..] } else { &[] };
            let _held =
                (!parts.is_shared()).then(|| self.buffer.account().responses().charge(long.len()));
            let _gathered = self.buffer.account().responses().charge(out.len());
            self.write(&out, stall, Some(parts)).await?;
            // Most streams are silent for long, and there may be many.
            buffers::give_back(std::mem::take(&mut out));
            match &gathered {
                Gathered::Short => {}
                Gathered::Long(part) => {
                    self.write(part, stall, Some(parts)).await?;
                    out.extend(if chunked { &b"\r\n"[..] } else { &[] });
                }
                Gathered::End(after) => return Ok(*after),
            }
        }
    }

    /// Appends the short parts to `out` that are known. Waits for one if `out` is empty.
    fn gather(
        &mut self,
        cx: &mut Context<'_>,
        streamed: &mut Streamed,
        chunked: bool,
        out: &mut Vec<u8>,
    ) -> Poll<Gathered> {
        while out.len() < TOGETHER {
            let mut awaits_input = false;
            if let Some(input) = streamed.parts.input() {
                match self.line.poll_upgraded(cx) {
                    Poll::Ready(Some(arrived)) => *input = arrived,
                    Poll::Ready(None) => return Poll::Ready(Gathered::End(After::BreakOff)),
                    Poll::Pending => awaits_input = true,
                }
            }
            match streamed.parts.poll_part(cx) {
                Poll::Ready(Some(Ok(part))) if part.len() > TOGETHER => {
                    if chunked {
                        write_chunk_size(part.len(), out);
                    }
                    return Poll::Ready(Gathered::Long(part));
                }
                Poll::Ready(Some(Ok(part))) => {
                    if out.capacity() == 0 && !part.is_empty() {
                        *out = buffers::take();
                    }
                    if chunked { write_chunk(&part, out) } else { out.extend_from_slice(&part) }
                }
                Poll::Ready(Some(Err(cause))) => {
                    debug!(port = self.place.doors.door.name, %cause, "an answer breaks off");
                    return Poll::Ready(Gathered::End(After::BreakOff));
                }
                Poll::Ready(None) => {
                    if chunked {
                        out.extend_from_slice(b"0\r\n\r\n");
                    }
                    return Poll::Ready(Gathered::End(After::NextRequest));
                }
                Poll::Pending if !out.is_empty() => break,
                Poll::Pending if !awaits_input && streamed.parts.input().is_some() => {}
                Poll::Pending if streamed.waits => {
                    return self.line.poll_closed(cx).map(|()| Gathered::End(After::BreakOff));
                }
                Poll::Pending => return Poll::Pending,
            }
        }
        Poll::Ready(Gathered::Short)
    }

    /// Writes and flushes `bytes`.
    async fn write(
        &mut self,
        mut bytes: &[u8],
        stall: &mut Stall<P>,
        mut parts: Option<&mut (dyn Parts + 'static)>,
    ) -> io::Result<()> {
        poll_fn(|cx| {
            let before = bytes.len();
            let written = self.line.poll_write(cx, &mut bytes)?;
            if bytes.len() < before {
                stall.progress();
            }
            if written.is_ready() && self.line.poll_flush(cx)?.is_ready() {
                return Poll::Ready(Ok(()));
            }
            let cause = ready!(stall.poll(&self.place.platform, cx, parts.as_deref_mut()));
            Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, cause)))
        })
        .await
    }

    /// Closes the connection so that the last answer arrives.
    async fn end(&mut self, cut_short: bool) {
        let mut stall = Stall::new(self.place.doors.door.send_timeout());
        // TLS has a last message, which a client that does not read can block.
        let closed = poll_fn(|cx| match self.line.poll_shutdown(cx) {
            Poll::Ready(closed) => Poll::Ready(closed.is_ok()),
            Poll::Pending => stall.poll(&self.place.platform, cx, None).map(|_| false),
        });
        if !closed.await || !cut_short {
            return;
        }
        tokio::select! {
            biased;
            () = poll_fn(|cx| self.line.poll_drain(cx)) => {}
            () = self.place.platform.sleep(LINGER) => {}
        }
    }
}
