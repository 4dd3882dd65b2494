//! A gRPC client for workloads that mix methods, use streams, or check response messages.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};

use quorate_core::api::v3::RpcMethod;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::retry_on_intr;

use super::{Endpoint, Http2Client, RESPONSE_TIMEOUT, StreamEvent};
use crate::wire::MessageReader;

/// A stream's flow-control window is replenished after this many bytes.
const WINDOW_UPDATE_BYTES: usize = 64 << 20;

/// Several connections on one thread. Each call has a tag, which comes back with its responses.
pub(crate) struct Multiplexer<T> {
    channels: Vec<Channel<T>>,
    buffer: Vec<u8>,
    last_response: Instant,
}

/// Identifies a connection, which carries calls of one method.
#[derive(Clone, Copy)]
pub(crate) struct ChannelId(usize);

/// Identifies a streaming call.
#[derive(Clone, Copy)]
pub(crate) struct StreamId(ChannelId, u32);

struct Channel<T> {
    http: Http2Client,
    method: RpcMethod,
    calls: BTreeMap<u32, OpenCall<T>>,
    next_id: u32,
}

struct OpenCall<T> {
    tag: T,
    is_unary: bool,
    has_response: bool,
    messages: MessageReader,
    /// The bytes received since the last `WINDOW_UPDATE`.
    received: usize,
}

impl<T: Copy> Multiplexer<T> {
    pub(crate) fn new() -> Self {
        Self { channels: Vec::new(), buffer: vec![0; 256 << 10], last_response: Instant::now() }
    }

    /// Opens a connection for calls of one method.
    pub(crate) fn connect(
        &mut self,
        endpoint: &Endpoint,
        method: RpcMethod,
    ) -> io::Result<ChannelId> {
        let http = Http2Client::connect(endpoint.clone(), method.path())?;
        http.socket().set_nonblocking(true)?;
        self.channels.push(Channel { http, method, calls: BTreeMap::new(), next_id: 1 });
        Ok(ChannelId(self.channels.len() - 1))
    }

    /// Opens `count` connections, to each endpoint in turn.
    pub(crate) fn connect_all(
        &mut self,
        endpoints: &[Endpoint],
        method: RpcMethod,
        count: usize,
    ) -> io::Result<Vec<ChannelId>> {
        let endpoints = endpoints.iter().cycle().take(count);
        endpoints.map(|endpoint| self.connect(endpoint, method)).collect()
    }

    /// Queues a unary call. `request` is a length-prefixed message.
    pub(crate) fn call(&mut self, channel: ChannelId, tag: T, request: &[u8]) {
        let channel = &mut self.channels[channel.0];
        let id = channel.open(tag, true);
        channel.http.send_data(id, request, true);
    }

    /// Queues the start of a streaming call.
    pub(crate) fn open_stream(&mut self, channel: ChannelId, tag: T) -> StreamId {
        StreamId(channel, self.channels[channel.0].open(tag, false))
    }

    /// Queues a length-prefixed message on a stream.
    pub(crate) fn send(&mut self, StreamId(channel, id): StreamId, request: &[u8]) {
        self.channels[channel.0].http.send_data(id, request, false);
    }

    /// Sends all queued requests, waits for responses until `deadline`, and reports each message.
    ///
    /// # Errors
    /// A call failed, a stream ended, the servers have stopped responding, or `on_message` failed.
    pub(crate) fn exchange(
        &mut self,
        deadline: Option<Instant>,
        mut on_message: impl FnMut(T, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        self.channels.iter_mut().try_for_each(|channel| channel.http.flush())?;
        let now = Instant::now();
        let give_up = self.last_response + RESPONSE_TIMEOUT;
        if now >= give_up {
            return Err(io::Error::other(format!("no response came for {RESPONSE_TIMEOUT:?}")));
        }
        let readable = self.await_readable(deadline.unwrap_or(give_up).duration_since(now))?;
        let mut has_response = false;
        for index in readable {
            self.channels[index].receive(&mut self.buffer, &mut |tag, message| {
                has_response = true;
                on_message(tag, message)
            })?;
        }
        if has_response {
            self.last_response = Instant::now();
        }
        Ok(())
    }

    /// Exchanges messages until `count` have arrived.
    pub(crate) fn await_messages(
        &mut self,
        count: usize,
        mut on_message: impl FnMut(T, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut seen = 0;
        while seen < count {
            self.exchange(None, |tag, message| {
                seen += 1;
                on_message(tag, message)
            })?;
        }
        Ok(())
    }

    /// Returns the indexes of the readable channels.
    fn await_readable(&self, timeout: Duration) -> io::Result<Vec<usize>> {
        let timeout = timeout.try_into().map_err(io::Error::other)?;
        let sockets = self.channels.iter().map(|it| PollFd::new(it.http.socket(), PollFlags::IN));
        let mut sockets: Vec<_> = sockets.collect();
        // Unlike `epoll`, `poll` does not round its timeout to milliseconds.
        retry_on_intr(|| poll(&mut sockets, Some(&timeout)))?;
        Ok((0..sockets.len()).filter(|index| !sockets[*index].revents().is_empty()).collect())
    }
}

impl<T: Copy> Channel<T> {
    fn open(&mut self, tag: T, is_unary: bool) -> u32 {
        let id = self.next_id;
        self.next_id += 2;
        self.http.open_stream(id);
        let messages = MessageReader::default();
        let call = OpenCall { tag, is_unary, has_response: false, messages, received: 0 };
        self.calls.insert(id, call);
        id
    }

    fn receive(
        &mut self,
        buffer: &mut [u8],
        on_message: &mut impl FnMut(T, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let Self { http, method, calls, .. } = self;
        let mut window_updates = Vec::new();
        let mut on_event = |event: StreamEvent<'_>| match event {
            StreamEvent::Data(id, chunk) => {
                let Some(call) = calls.get_mut(&id) else { return Ok(()) };
                call.received += chunk.len();
                if call.received >= WINDOW_UPDATE_BYTES {
                    window_updates.push((id, std::mem::take(&mut call.received)));
                }
                call.messages.feed(chunk, |message| {
                    call.has_response = true;
                    on_message(call.tag, message)
                })
            }
            // A failed call has only headers.
            StreamEvent::End(id) => match calls.remove(&id) {
                Some(call) if !(call.is_unary && call.has_response) => {
                    Err(io::Error::other(format!("a call of {} failed", method.path())))
                }
                _ => Ok(()),
            },
        };
        let mut result = Ok(());
        http.receive(buffer, &mut |event| {
            if result.is_ok() {
                result = on_event(event);
            }
        })?;
        for (id, bytes) in window_updates {
            http.replenish_window(id, bytes as u32);
        }
        result
    }
}
