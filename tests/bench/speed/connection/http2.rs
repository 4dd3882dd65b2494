//! HTTP/2 framing (RFC 9113), as far as a gRPC client needs it.

use std::collections::VecDeque;
use std::io;
use std::mem;
use std::net::TcpStream;

use super::socket::{Endpoint, Socket};

// Frame types.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;

// Frame flags.
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

const FRAME_HEAD_BYTES: usize = 9;
/// The flow-control window that this client grants, per stream and per connection.
const MAX_WINDOW: u32 = (1 << 31) - 1;
/// The initial flow-control window of a connection.
const DEFAULT_WINDOW: u32 = (1 << 16) - 1;

/// A connection that carries calls of one method.
pub(crate) struct Http2Client {
    socket: Socket,
    framing: Framing,
}

/// The state of the protocol, apart from the socket.
struct Framing {
    path: &'static str,
    write_buffer: Vec<u8>,
    /// The received prefix of an incomplete frame.
    partial: Vec<u8>,
    /// The stream ID and remaining length of the DATA frame that is being received.
    open_frame: (u32, usize),
    /// Whether the request headers are already in the server's HPACK table.
    has_sent_headers: bool,
    /// The bytes received since the last `WINDOW_UPDATE`.
    received: u32,
    /// The remaining connection-level send window.
    send_window: usize,
    /// DATA frames that wait for the send window: flags, stream ID and payload.
    blocked: VecDeque<(u8, u32, Vec<u8>)>,
}

/// An event on the stream with the given ID.
pub(crate) enum StreamEvent<'a> {
    /// A chunk of the response.
    Data(u32, &'a [u8]),
    /// The end of a call.
    End(u32),
}

impl Http2Client {
    /// Connects to a server, to call the method with this path.
    pub(crate) fn connect(endpoint: impl Into<Endpoint>, path: &'static str) -> io::Result<Self> {
        const INITIAL_WINDOW_SIZE: u8 = 4;
        let socket = Socket::connect(endpoint.into())?;
        let mut framing = Framing {
            path,
            write_buffer: b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
            partial: Vec::new(),
            open_frame: (0, 0),
            has_sent_headers: false,
            received: 0,
            send_window: DEFAULT_WINDOW as usize,
            blocked: VecDeque::new(),
        };
        let mut setting = vec![0, INITIAL_WINDOW_SIZE];
        setting.extend_from_slice(&MAX_WINDOW.to_be_bytes());
        framing.write_frame(SETTINGS, 0, 0, &setting);
        framing.write_frame(WINDOW_UPDATE, 0, 0, &(MAX_WINDOW - DEFAULT_WINDOW).to_be_bytes());
        Ok(Self { socket, framing })
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        &self.socket.tcp
    }

    /// Queues the headers that start a call.
    pub(crate) fn open_stream(&mut self, id: u32) {
        // `POST` and the scheme from HPACK's static table, then four dynamic entries (RFC 7541).
        let scheme = if self.socket.has_tls() { 0x87 } else { 0x86 };
        let indexed = [0x83, scheme, 0xc1, 0xc0, 0xbf, 0xbe];
        let framing = &mut self.framing;
        if framing.has_sent_headers {
            return framing.write_frame(HEADERS, END_HEADERS, id, &indexed);
        }
        let mut headers = indexed[..2].to_vec();
        let texts = [
            (&[0x44][..], framing.path),
            (&[0x41], "bench"),
            (&[0x5f], "application/grpc"),
            (b"\x40\x02te", "trailers"),
        ];
        for (name, value) in texts {
            headers.extend_from_slice(name);
            headers.push(value.len() as u8);
            headers.extend_from_slice(value.as_bytes());
        }
        framing.write_frame(HEADERS, END_HEADERS, id, &headers);
        framing.has_sent_headers = true;
    }

    /// Queues request data. Requests are small, so only the connection's window can run out.
    pub(crate) fn send_data(&mut self, id: u32, part: &[u8], is_last: bool) {
        self.framing.queue_data(if is_last { END_STREAM } else { 0 }, id, part);
    }

    /// Lets the server send `bytes` more on a stream. Only a stream of gigabytes needs that.
    pub(crate) fn replenish_window(&mut self, id: u32, bytes: u32) {
        self.framing.write_frame(WINDOW_UPDATE, 0, id, &bytes.to_be_bytes());
    }

    /// Sends the queued frames.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        let queued = &mut self.framing.write_buffer;
        if !queued.is_empty() {
            self.socket.write_all(queued)?;
            queued.clear();
        }
        Ok(())
    }

    /// Reads once, and reports the events. Returns whether more bytes may be available.
    pub(crate) fn receive(
        &mut self,
        buffer: &mut [u8],
        on_event: &mut impl FnMut(StreamEvent<'_>),
    ) -> io::Result<bool> {
        self.socket.read(buffer, |arrived| self.framing.feed(arrived, on_event))
    }
}

impl Framing {
    fn queue_data(&mut self, flags: u8, id: u32, payload: &[u8]) {
        if self.blocked.is_empty() && payload.len() <= self.send_window {
            self.send_window -= payload.len();
            self.write_frame(DATA, flags, id, payload);
        } else {
            self.blocked.push_back((flags, id, payload.to_vec()));
        }
    }

    fn feed(
        &mut self,
        arrived: &[u8],
        on_event: &mut impl FnMut(StreamEvent<'_>),
    ) -> io::Result<()> {
        if self.partial.is_empty() {
            let consumed = self.parse_frames(arrived, on_event)?;
            self.partial.extend_from_slice(&arrived[consumed..]);
        } else {
            let mut partial = mem::take(&mut self.partial);
            partial.extend_from_slice(arrived);
            let consumed = self.parse_frames(&partial, on_event)?;
            partial.drain(..consumed);
            self.partial = partial;
        }
        Ok(())
    }

    /// Parses all complete frames, and DATA frames even if partial. Returns the bytes consumed.
    fn parse_frames(
        &mut self,
        arrived: &[u8],
        on_event: &mut impl FnMut(StreamEvent<'_>),
    ) -> io::Result<usize> {
        let mut at = 0;
        loop {
            let (id, remaining) = self.open_frame;
            let chunk = &arrived[at..][..remaining.min(arrived.len() - at)];
            if !chunk.is_empty() {
                on_event(StreamEvent::Data(id, chunk));
                at += chunk.len();
                self.open_frame.1 -= chunk.len();
            }
            let Some([a, b, c, kind, flags, id @ ..]) =
                arrived[at..].first_chunk::<FRAME_HEAD_BYTES>()
            else {
                return Ok(at);
            };
            let length = u32::from_be_bytes([0, *a, *b, *c]);
            let id = u32::from_be_bytes(*id);
            if *kind == DATA {
                at += FRAME_HEAD_BYTES;
                self.open_frame = (id, length as usize);
                self.received += length;
                if self.received > MAX_WINDOW / 2 {
                    let received = mem::take(&mut self.received);
                    self.write_frame(WINDOW_UPDATE, 0, 0, &received.to_be_bytes());
                }
                continue;
            }
            let Some(payload) = arrived[at + FRAME_HEAD_BYTES..].get(..length as usize) else {
                return Ok(at);
            };
            at += FRAME_HEAD_BYTES + payload.len();
            match *kind {
                HEADERS if flags & END_STREAM != 0 => on_event(StreamEvent::End(id)),
                RST_STREAM => on_event(StreamEvent::End(id)),
                SETTINGS if flags & ACK == 0 => self.write_frame(SETTINGS, ACK, 0, &[]),
                PING if flags & ACK == 0 => self.write_frame(PING, ACK, 0, payload),
                WINDOW_UPDATE if id == 0 => {
                    let increment = payload.try_into().map_err(io::Error::other)?;
                    self.send_window += u32::from_be_bytes(increment) as usize;
                    while self.blocked.front().is_some_and(|it| it.2.len() <= self.send_window)
                        && let Some((flags, id, payload)) = self.blocked.pop_front()
                    {
                        self.send_window -= payload.len();
                        self.write_frame(DATA, flags, id, &payload);
                    }
                }
                GOAWAY => return Err(io::Error::other("the server ends the connection")),
                _ => {}
            }
        }
    }

    fn write_frame(&mut self, kind: u8, flags: u8, id: u32, payload: &[u8]) {
        let [_, a, b, c] = (payload.len() as u32).to_be_bytes();
        self.write_buffer.extend_from_slice(&[a, b, c, kind, flags]);
        self.write_buffer.extend_from_slice(&id.to_be_bytes());
        self.write_buffer.extend_from_slice(payload);
    }
}
