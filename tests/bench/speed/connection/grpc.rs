//! gRPC: several calls at a time.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::time::Instant;

use super::{Connection, Event, Http2, Over};
use crate::request::What;

/// A connection of the v3 API.
pub(crate) struct Grpc {
    http: Http2,
    calls: Vec<Call>,
    /// The ID of the next call.
    next: u32,
}

struct Call {
    id: u32,
    since: Instant,
    /// Whether there is an answer. A call that fails has only headers.
    has_answer: bool,
}

impl Grpc {
    /// Whether another call may be added.
    pub(crate) const fn has_room(&self) -> bool {
        self.calls.len() < Self::AT_ONCE
    }
}

impl Connection for Grpc {
    const AT_ONCE: usize = 16;

    fn connect(address: SocketAddr, what: What) -> io::Result<Self> {
        let http = Http2::connect(address, what.path())?;
        http.socket().set_nonblocking(true)?;
        Ok(Self { http, calls: Vec::with_capacity(Self::AT_ONCE), next: 1 })
    }

    fn socket(&self) -> &TcpStream {
        self.http.socket()
    }

    fn add(&mut self, request: &[u8], now: Instant) {
        let id = self.next;
        self.next += 2;
        self.http.call(id);
        self.http.part(id, request, true);
        self.calls.push(Call { id, since: now, has_answer: false });
    }

    fn send(&mut self) -> io::Result<()> {
        self.http.send()
    }

    fn receive(&mut self, buffer: &mut [u8], over: &mut Vec<Over>) -> io::Result<()> {
        let Self { http, calls, .. } = self;
        let mut see = |event: Event<'_>| match event {
            Event::Part(id, _) => {
                let call = calls.iter_mut().find(|call| call.id == id);
                call.into_iter().for_each(|call| call.has_answer = true);
            }
            Event::End(id) => {
                if let Some(at) = calls.iter().position(|call| call.id == id) {
                    let Call { since, has_answer, .. } = calls.swap_remove(at);
                    over.push(Over { since, succeeded: has_answer });
                }
            }
        };
        while http.receive(buffer, &mut see)? {}
        Ok(())
    }
}
