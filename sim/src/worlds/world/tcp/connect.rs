//! Connection establishment in simulated TCP: dialing, listening and accepting.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::task::{Poll, Waker};

use super::super::Process;
use super::{Conn, ListenState, SYN_RTO, Socket, Tcp, TcpEvent, Wire};

/// How many connections may wait to be accepted.
const BACKLOG: usize = 128;
/// The maximum number of segments that pass before an injected reset.
const MAX_RESET_SEGMENTS: u64 = 40;

/// An attempt to connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in super::super) struct DialId(u64);

#[derive(Debug)]
pub(super) struct Dial {
    pub(super) from: Process,
    /// `None` for an address that no host has.
    to: Option<usize>,
    port: u16,
    tls: bool,
    rto: u64,
    /// The result. The caller learns it a little later.
    outcome: Option<Result<Socket, ErrorKind>>,
    complete: bool,
    waker: Option<Waker>,
}

impl Tcp {
    /// Begins to connect to a port of a host, or to an address that no host has.
    pub(in super::super) fn dial(
        &mut self,
        wire: &mut Wire<'_>,
        from: Process,
        to: Option<usize>,
        port: u16,
        tls: bool,
    ) -> DialId {
        self.last_id += 1;
        let id = DialId(self.last_id);
        let rto = SYN_RTO;
        let dial = Dial { from, to, port, tls, rto, outcome: None, complete: false, waker: None };
        self.dials.insert(id, dial);
        let segment = &mut wire.segment((from.host, to));
        let at = wire.now + wire.delay(segment);
        wire.schedule(at, TcpEvent::Syn(id));
        id
    }

    /// The host that began a connection.
    pub(super) fn client_host(&self, socket: Socket) -> Option<usize> {
        self.conns.get(&socket.conn).map(|conn| conn.ends[0].owner.host)
    }

    /// Waits for the result of an attempt to connect.
    pub(super) fn poll_dial(&mut self, id: DialId, waker: &Waker) -> Poll<io::Result<Socket>> {
        let Some(dial) = self.dials.get_mut(&id) else {
            return Poll::Ready(Err(ErrorKind::NotConnected.into()));
        };
        match dial.outcome {
            Some(outcome) if dial.complete => {
                self.dials.remove(&id);
                Poll::Ready(outcome.map_err(Into::into))
            }
            _ => {
                dial.waker = Some(waker.clone());
                Poll::Pending
            }
        }
    }

    /// Cancels an attempt to connect.
    pub(super) fn cancel_dial(&mut self, wire: &mut Wire<'_>, id: DialId) {
        if let Some(Dial { outcome: Some(Ok(socket)), .. }) = self.dials.remove(&id) {
            self.close(wire, socket);
        }
    }

    /// Delivers a SYN, or schedules its retransmission if it is lost.
    pub(super) fn on_syn(&mut self, wire: &mut Wire<'_>, id: DialId) {
        let Some(dial) = self.dials.get_mut(&id) else { return };
        let Dial { from: Process { host: from, .. }, to, .. } = *dial;
        let network = wire.network;
        let is_reachable =
            |to| !network.is_cut(from, to) && !network.is_cut(to, from) && self.powered[to];
        let cut = !to.is_some_and(is_reachable) || network.is_silent(dial.port, wire.now);
        wire.stats.unreachable += u64::from(cut);
        let listener = to.and_then(|to| self.listeners.get_mut(&(to, dial.port)));
        let full = listener.as_ref().is_some_and(|l| l.queue.len() >= BACKLOG);
        let segment = &mut wire.segment((from, to));
        if cut || full || wire.is_lost(segment) {
            let at = wire.now + dial.rto;
            dial.rto *= 2;
            wire.schedule(at, TcpEvent::Syn(id));
            return;
        }
        let handshake = to.filter(|_| dial.tls).map_or(0, |to| network.round_trip(from, to));
        let reply_at = wire.now + wire.delay(segment) + handshake;
        dial.outcome = Some(match listener {
            None => Err(ErrorKind::ConnectionRefused),
            Some(listener) if listener.tls != dial.tls => Err(ErrorKind::InvalidData),
            Some(listener) => {
                self.last_id += 1;
                let mut conn = Conn::new([dial.from, listener.owner], dial.port);
                conn.pipes[1].hold_until(reply_at);
                if segment.hit_ppm(wire.reset_ppm) {
                    conn.reset_after = Some(segment.below(MAX_RESET_SEGMENTS));
                }
                self.conns.insert(self.last_id, conn);
                let socket = Socket { conn: self.last_id, side: 0 };
                listener.queue.push_back(socket.peer());
                if let Some(waker) = listener.waker.take() {
                    waker.wake();
                }
                Ok(socket)
            }
        });
        wire.schedule(reply_at, TcpEvent::SynAck(id));
    }

    pub(super) fn on_syn_ack(&mut self, id: DialId) {
        let Some(dial) = self.dials.get_mut(&id) else { return };
        dial.complete = true;
        if let Some(waker) = dial.waker.take() {
            waker.wake();
        }
    }

    /// Listens on a port. Returns false if the port is in use.
    pub(super) fn listen(&mut self, owner: Process, port: u16, tls: bool) -> bool {
        let free = !self.listeners.contains_key(&(owner.host, port));
        if free {
            let listener = ListenState { owner, tls, queue: VecDeque::new(), waker: None };
            self.listeners.insert((owner.host, port), listener);
        }
        free
    }

    /// Waits for the next connection to a port.
    pub(super) fn poll_accept(&mut self, owner: Process, port: u16, waker: &Waker) -> Poll<Socket> {
        let listener = self.listeners.get_mut(&(owner.host, port));
        let Some(listener) = listener.filter(|l| l.owner == owner) else { return Poll::Pending };
        if let Some(socket) = listener.queue.pop_front() {
            return Poll::Ready(socket);
        }
        listener.waker = Some(waker.clone());
        Poll::Pending
    }

    /// Stops listening, and closes the connections that were not accepted.
    pub(super) fn unlisten(&mut self, wire: &mut Wire<'_>, owner: Process, port: u16) {
        if self.listeners.get(&(owner.host, port)).is_some_and(|l| l.owner == owner)
            && let Some(listener) = self.listeners.remove(&(owner.host, port))
        {
            for socket in listener.queue {
                self.close(wire, socket);
            }
        }
    }
}
