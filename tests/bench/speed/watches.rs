//! Many v3 watches on one gRPC stream.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::watch::{WatchCreateRequest, WatchRequest, WatchRequestUnion};

use crate::connection::{Http2Client, StreamEvent};
use crate::request::framed;

const STREAM_ID: u32 = 1;

/// A stream of watches, each of which watches all keys.
pub(crate) struct V3Watchers {
    http: Http2Client,
    count: usize,
    responses: MessageCounter,
    buffer: Vec<u8>,
}

/// Counts complete gRPC messages.
#[derive(Default)]
struct MessageCounter {
    seen: usize,
    /// The received part of a message's length prefix.
    head: Vec<u8>,
    /// The bytes of the current message that are still to arrive.
    remaining: usize,
}

impl V3Watchers {
    /// Creates `count` watches, and waits until the server has confirmed each.
    pub(crate) fn open(address: SocketAddr, count: usize) -> io::Result<Self> {
        let create = WatchCreateRequest {
            key: "bench/".into(),
            range_end: "bench0".into(),
            ..WatchCreateRequest::default()
        };
        let create = WatchRequestUnion::CreateRequest(create);
        let create = RpcRequest::Watch(WatchRequest { request_union: Some(create) });
        let mut http = Http2Client::connect(address, create.method().path())?;
        http.socket().set_read_timeout(Some(Duration::from_secs(60)))?;
        http.open_stream(STREAM_ID);
        let create = framed(&create);
        for _ in 0..count {
            http.send_data(STREAM_ID, &create, false);
        }
        let responses = MessageCounter::default();
        let mut watches = Self { http, count, responses, buffer: vec![0; 64 * 1024] };
        watches.await_responses()?;
        Ok(watches)
    }

    /// Waits for one more response per watch.
    pub(crate) fn await_responses(&mut self) -> io::Result<()> {
        let Self { http, count, responses, buffer } = self;
        let mut ended = false;
        while responses.seen < *count {
            http.flush()?;
            http.receive(buffer, &mut |event| match event {
                StreamEvent::Data(_, chunk) => responses.feed(chunk),
                StreamEvent::End(_) => ended = true,
            })?;
            if ended {
                return Err(io::Error::other("the server ended the watches"));
            }
        }
        responses.seen -= *count;
        Ok(())
    }
}

impl MessageCounter {
    fn feed(&mut self, mut chunk: &[u8]) {
        /// The compression flag and the length.
        const PREFIX_BYTES: usize = 5;
        while !chunk.is_empty() {
            if self.remaining == 0 {
                let (head, rest) = chunk.split_at(chunk.len().min(PREFIX_BYTES - self.head.len()));
                self.head.extend_from_slice(head);
                chunk = rest;
                let Ok([_, length @ ..]) = <[u8; PREFIX_BYTES]>::try_from(&self.head[..]) else {
                    return;
                };
                let length = u32::from_be_bytes(length);
                self.head.clear();
                self.remaining = length as usize;
            }
            let taken = chunk.len().min(self.remaining);
            chunk = &chunk[taken..];
            self.remaining -= taken;
            self.seen += usize::from(self.remaining == 0);
        }
    }
}
