//! A gRPC connection that pipelines unary calls, and costs little even in an unoptimized test.
//!
//! It writes HTTP/2 frames itself and decodes no headers. So it cannot tell why a call has failed;
//! [`GrpcClient`](super::grpc::GrpcClient) can.

use std::io::{self, BufReader, BufWriter, Read as _, Write as _};
use std::net::TcpStream;

use bytes::Bytes;
use quorate_core::api::v3::RpcMethod;

use super::wait::WAIT_TIMEOUT;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const MAX_FRAME_BYTES: usize = 16_384;
const DEFAULT_WINDOW: i64 = 65_535;
const RECEIVE_WINDOW: u32 = 1 << 30;
const GRPC_PREFIX_BYTES: usize = 5;

// The types of frames.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;

// The flags of frames.
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

const SETTINGS_INITIAL_WINDOW_SIZE: [u8; 2] = [0, 4];

/// One connection.
pub(crate) struct Pipeline {
    reader: BufReader<TcpStream>,
    writer: BufWriter<TcpStream>,
    /// The stream of the first of `calls`. Those of the others follow in steps of two.
    first_stream: u32,
    calls: Vec<Call>,
    open_calls: usize,
    /// How many more bytes the server accepts on the connection.
    connection_window: i64,
    initial_stream_window: i64,
}

#[derive(Default)]
struct Call {
    /// The stream's window updates, less the bytes that were sent.
    window_change: i64,
    response: Vec<u8>,
    has_ended: bool,
}

impl Pipeline {
    /// Connects to an `http` URL.
    pub(crate) fn connect(url: &str) -> io::Result<Self> {
        let socket = TcpStream::connect(url.trim_start_matches("http://"))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(WAIT_TIMEOUT))?;
        socket.set_write_timeout(Some(WAIT_TIMEOUT))?;
        let mut pipeline = Self {
            reader: BufReader::with_capacity(1 << 16, socket.try_clone()?),
            writer: BufWriter::with_capacity(1 << 16, socket),
            first_stream: 1,
            calls: Vec::new(),
            open_calls: 0,
            connection_window: DEFAULT_WINDOW,
            initial_stream_window: DEFAULT_WINDOW,
        };
        let window = RECEIVE_WINDOW.to_be_bytes();
        pipeline.writer.write_all(PREFACE)?;
        pipeline.send(SETTINGS, 0, 0, &[&SETTINGS_INITIAL_WINDOW_SIZE[..], &window].concat())?;
        pipeline.send(WINDOW_UPDATE, 0, 0, &window)?;
        Ok(pipeline)
    }

    /// Makes one call for each request, which is in its gRPC [frame](super::grpc::frame). Returns
    /// the response message of each call that succeeded. After an error, the connection is useless.
    pub(crate) fn call_all(
        &mut self,
        method: RpcMethod,
        requests: &[Bytes],
    ) -> io::Result<Vec<Option<Bytes>>> {
        let headers = header_block(method);
        for request in requests {
            self.start_call(&headers, request)?;
        }
        while self.open_calls > 0 {
            self.receive()?;
        }
        let received: usize = self.calls.iter().map(|call| call.response.len()).sum();
        if received > 0 {
            self.send(WINDOW_UPDATE, 0, 0, &(received as u32).to_be_bytes())?;
        }
        self.first_stream += 2 * self.calls.len() as u32;
        let message =
            |call: Call| call.response.get(GRPC_PREFIX_BYTES..).map(Bytes::copy_from_slice);
        Ok(self.calls.drain(..).map(message).collect())
    }

    fn start_call(&mut self, headers: &[u8], mut unsent: &[u8]) -> io::Result<()> {
        let index = self.calls.len();
        let stream = self.first_stream + 2 * index as u32;
        self.calls.push(Call::default());
        self.open_calls += 1;
        self.send(HEADERS, END_HEADERS, stream, headers)?;
        while !unsent.is_empty() && !self.calls[index].has_ended {
            let stream_window = self.initial_stream_window + self.calls[index].window_change;
            let window = stream_window.min(self.connection_window);
            if window <= 0 {
                self.receive()?;
                continue;
            }
            let (chunk, rest) =
                unsent.split_at(unsent.len().min(window as usize).min(MAX_FRAME_BYTES));
            self.send(DATA, if rest.is_empty() { END_STREAM } else { 0 }, stream, chunk)?;
            self.calls[index].window_change -= chunk.len() as i64;
            self.connection_window -= chunk.len() as i64;
            unsent = rest;
        }
        Ok(())
    }

    fn send(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) -> io::Result<()> {
        let [_, l0, l1, l2] = (payload.len() as u32).to_be_bytes();
        let [s0, s1, s2, s3] = stream.to_be_bytes();
        self.writer.write_all(&[l0, l1, l2, kind, flags, s0, s1, s2, s3])?;
        self.writer.write_all(payload)
    }

    /// Waits for one frame, and handles it.
    fn receive(&mut self) -> io::Result<()> {
        self.writer.flush()?;
        let mut head = [0; 9];
        self.reader.read_exact(&mut head)?;
        let [l0, l1, l2, kind, flags, stream @ ..] = head;
        let mut payload = vec![0; u32::from_be_bytes([0, l0, l1, l2]) as usize];
        self.reader.read_exact(&mut payload)?;
        match (kind, u32::from_be_bytes(stream)) {
            (GOAWAY, _) => return Err(io::ErrorKind::ConnectionAborted.into()),
            (PING, _) if flags & ACK == 0 => self.send(PING, ACK, 0, &payload)?,
            (SETTINGS, _) if flags & ACK == 0 => {
                let mut settings = payload.chunks(6);
                let window = settings.find_map(|it| it.strip_prefix(&SETTINGS_INITIAL_WINDOW_SIZE));
                self.initial_stream_window = window.map_or(self.initial_stream_window, number);
                self.send(SETTINGS, ACK, 0, &[])?;
            }
            (WINDOW_UPDATE, 0) => self.connection_window += number(&payload),
            (_, stream) if stream >= self.first_stream => {
                let call = &mut self.calls[(stream - self.first_stream) as usize / 2];
                match kind {
                    DATA => call.response.extend_from_slice(&payload),
                    WINDOW_UPDATE => call.window_change += number(&payload),
                    _ => {}
                }
                if !call.has_ended && (kind == RST_STREAM || flags & END_STREAM != 0) {
                    call.has_ended = true;
                    self.open_calls -= 1;
                }
            }
            _ => {}
        }
        Ok(())
    }
}

/// The request headers in HPACK, by the indexes of its static table.
fn header_block(method: RpcMethod) -> Vec<u8> {
    const METHOD_POST: u8 = 0x83;
    const SCHEME_HTTP: u8 = 0x86;
    const AUTHORITY: &[u8] = &[1];
    const PATH: &[u8] = &[4];
    const CONTENT_TYPE: &[u8] = &[15, 16];
    let mut block = vec![METHOD_POST, SCHEME_HTTP];
    for (name, value) in
        [(AUTHORITY, "localhost"), (PATH, method.path()), (CONTENT_TYPE, "application/grpc")]
    {
        block.extend([name, &[value.len() as u8], value.as_bytes()].concat());
    }
    block
}

fn number(bytes: &[u8]) -> i64 {
    u32::from_be_bytes(bytes.try_into().expect("a number has four bytes")).into()
}
