//! Streams of the JSON gateway over WebSockets.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use quorate_core::api::budget::Reservation;
use quorate_core::api::v3::gateway::{body_limit, last_line, line};
use quorate_core::api::v3::json::Splitter;
use quorate_core::api::v3::{Method, Request, Status, cost};
use quorate_core::base::http::websocket::{self, Decoder, Received};
use quorate_core::base::http::{Head, Reply};
use tokio::sync::mpsc;

use super::{Outbox, Requests, Terms};
use crate::client::port::Port;
use crate::http::{Answer, Broken, Parts, Streamed};
use crate::platform::Platform;

/// A request, and its memory.
pub(super) type Queued = (Request, Reservation);

enum Call<P: Platform> {
    Starting(Pin<Box<dyn Future<Output = Result<Outbox<P>, Status>> + Send>>),
    Running(Box<Outbox<P>>),
    /// The last message was sent, and the closing frame is next.
    Closing,
    Closed,
}

/// One connection after its upgrade.
struct WebSocket<P: Platform> {
    method: Method,
    call: Call<P>,
    /// What the client has sent: as frames, and as their payload.
    input: Bytes,
    payload: Bytes,
    decoder: Decoder,
    splitter: Splitter,
    /// The memory of a request that is not complete.
    partial: Reservation,
    requests: mpsc::Sender<Queued>,
}

impl<P: Platform> Port<P> {
    /// Upgrades a connection, and begins a call on it.
    pub(super) fn websocket(
        &self,
        method: Method,
        head: &Head,
        terms: Terms,
    ) -> Result<Answer, Reply> {
        let accepted = websocket::accept(head)?;
        let (requests, queue) = mpsc::channel(1);
        let (port, partial) = (self.clone(), terms.account.charge(0));
        let starting = async move {
            let requests = Requests::Queued { queue, _reservation: None };
            port.until(terms.deadline, port.stream(method, requests, &terms)).await
        };
        let parts = Box::new(WebSocket {
            method,
            call: Call::Starting(Box::pin(starting)),
            input: Bytes::new(),
            payload: Bytes::new(),
            decoder: Decoder::default(),
            splitter: Splitter::new(body_limit(self.shared.options.v3.limits.message_bytes())),
            partial,
            requests,
        });
        Ok(Answer {
            streamed: Some(Streamed { parts, length: None, waits: false }),
            ..accepted.into()
        })
    }
}

impl<P: Platform> WebSocket<P> {
    /// Passes requests to the call while it has room for them. Returns a frame that the client must get.
    fn receive(&mut self) -> Result<Option<Bytes>, Status> {
        while self.requests.capacity() > 0 {
            // The buffer of the text doubles when it grows.
            self.partial.resize(2 * (self.splitter.buffered() + self.payload.len()))?;
            if let Some(text) = self.splitter.read(&mut self.payload)? {
                let bytes = cost::message(text.len()) + cost::decoding_json(&text);
                let reservation = self.partial.account().reserve(bytes)?;
                let request = Request::from_json(self.method, &text)?;
                // A call that has failed takes no more requests.
                drop(self.requests.try_send((request, reservation)));
                continue;
            }
            match self.decoder.read(&mut self.input) {
                Some(Received::Data(payload)) => self.payload = payload,
                Some(Received::Reply(frame)) => return Ok(Some(frame)),
                Some(Received::Close(frame)) => {
                    self.call = Call::Closed;
                    return Ok(Some(frame));
                }
                _ => break,
            }
        }
        Ok(None)
    }

    /// Returns the next frame, or `None` after the last.
    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Status>>> {
        loop {
            if matches!(self.call, Call::Starting(_) | Call::Running(_))
                && let Some(frame) = self.receive()?
            {
                return Poll::Ready(Some(Ok(frame)));
            }
            let was_full = self.requests.capacity() == 0;
            match &mut self.call {
                Call::Starting(starting) => {
                    self.call = Call::Running(Box::new(ready!(starting.as_mut().poll(cx))?));
                }
                Call::Running(answers) => {
                    let mut batch = answers.batch();
                    match answers.poll_next(cx, &mut batch)? {
                        Poll::Ready(Some(answer)) => {
                            return Poll::Ready(Some(Ok(message(&line(&answer)))));
                        }
                        Poll::Ready(None) => self.call = Call::Closing,
                        // The call has taken a request, so the next one can follow.
                        Poll::Pending if was_full && self.requests.capacity() > 0 => {}
                        Poll::Pending => return Poll::Pending,
                    }
                }
                Call::Closing => {
                    self.call = Call::Closed;
                    return Poll::Ready(Some(Ok(websocket::close())));
                }
                Call::Closed => return Poll::Ready(None),
            }
        }
    }
}

/// A line of the gateway as a frame.
fn message(line: &[u8]) -> Bytes {
    websocket::text(line.trim_ascii_end())
}

impl<P: Platform> Parts for WebSocket<P> {
    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Broken>>> {
        Poll::Ready(ready!(self.poll_frame(cx)).map(|frame| {
            Ok(frame.unwrap_or_else(|status| {
                self.call = Call::Closing;
                message(&last_line(&status))
            }))
        }))
    }

    fn review(&mut self) -> Result<(), Broken> {
        match &mut self.call {
            Call::Running(answers) => answers.review(),
            _ => Ok(()),
        }
    }

    fn input(&mut self) -> Option<&mut Bytes> {
        self.input.is_empty().then_some(&mut self.input)
    }
}
