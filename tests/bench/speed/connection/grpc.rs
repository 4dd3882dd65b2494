//! A gRPC load connection, with several concurrent calls.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::time::Instant;

use super::{FinishedRequest, Http2Client, LoadConnection, StreamEvent};
use crate::request::RequestKind;

/// A connection of the v3 API.
pub(crate) struct GrpcConnection {
    http: Http2Client,
    calls: Vec<InFlightCall>,
    /// The ID of the next call.
    next_id: u32,
}

struct InFlightCall {
    id: u32,
    sent_at: Instant,
    /// Whether a response message has arrived. A failed call has only headers.
    has_response: bool,
}

impl GrpcConnection {
    /// Whether another call may be added.
    pub(crate) const fn has_capacity(&self) -> bool {
        self.calls.len() < Self::MAX_IN_FLIGHT
    }
}

impl LoadConnection for GrpcConnection {
    const MAX_IN_FLIGHT: usize = 16;

    fn connect(address: SocketAddr, kind: RequestKind) -> io::Result<Self> {
        let http = Http2Client::connect(address, kind.path())?;
        http.socket().set_nonblocking(true)?;
        Ok(Self { http, calls: Vec::with_capacity(Self::MAX_IN_FLIGHT), next_id: 1 })
    }

    fn socket(&self) -> &TcpStream {
        self.http.socket()
    }

    fn enqueue(&mut self, request: &[u8], now: Instant) {
        let id = self.next_id;
        self.next_id += 2;
        self.http.open_stream(id);
        self.http.send_data(id, request, true);
        self.calls.push(InFlightCall { id, sent_at: now, has_response: false });
    }

    fn flush(&mut self) -> io::Result<()> {
        self.http.flush()
    }

    fn receive(
        &mut self,
        buffer: &mut [u8],
        finished: &mut Vec<FinishedRequest>,
    ) -> io::Result<()> {
        let Self { http, calls, .. } = self;
        let mut on_event = |event: StreamEvent<'_>| match event {
            StreamEvent::Data(id, _) => {
                if let Some(call) = calls.iter_mut().find(|call| call.id == id) {
                    call.has_response = true;
                }
            }
            StreamEvent::End(id) => {
                if let Some(at) = calls.iter().position(|call| call.id == id) {
                    let InFlightCall { sent_at, has_response, .. } = calls.swap_remove(at);
                    finished.push(FinishedRequest { sent_at, succeeded: has_response });
                }
            }
        };
        while http.receive(buffer, &mut on_event)? {}
        Ok(())
    }
}
