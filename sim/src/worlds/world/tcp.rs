//! Simulated TCP, as programs see it on a bad network.
//!
//! - Bytes arrive once and in order, or not at all. Reads and writes may take less than was
//!   offered, and a sender waits when the receiver does not read.
//! - A lost segment arrives after a retransmission timeout, and delays everything after it. A cut
//!   link stalls a connection, which continues some time after the link has healed.
//! - Between members without TLS, a byte may change.
//! - A SYN is sent again if it meets a cut link or a machine without power, until the caller gives
//!   up. A running machine refuses it if no process listens on the port.
//! - If a process is killed, its machine closes its connections. If a machine loses power, it sends
//!   nothing. Its peers notice only when they send something after the machine is back.
//!
//! TLS is only a flag of a connection. If the two sides differ, the handshake fails.
//!
//! Everything here is plain data on the clock of the [`Scheduler`]. `stream` and `listener` have
//! the handles for programs.

mod close;
mod connect;
mod listener;
mod pipe;
mod stream;
mod transfer;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::task::Waker;

pub(super) use connect::DialId;
pub(super) use listener::{SimIncoming, SimListener};
use pipe::Pipe;
pub(super) use stream::SimStream;

use super::scheduler::Scheduler;
use super::{Event, Process};
use crate::environment::network::Network;
use crate::report::stats::Stats;
use crate::rng::{LinkRngs, MessageRng, Traffic};

/// The first retransmission timeout of a segment, in nanoseconds; it doubles each time.
const SEGMENT_RTO: u64 = 200_000_000;
/// The first retransmission timeout of a SYN.
const SYN_RTO: u64 = 1_000_000_000;
/// The probability, in parts per million, of a short read or write.
const PARTIAL_PPM: u64 = 60_000;

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Socket {
    conn: u64,
    side: usize,
}

impl Socket {
    const fn peer(self) -> Self {
        Self { conn: self.conn, side: 1 - self.side }
    }
}

/// All connections and listening ports.
#[derive(Debug)]
pub(super) struct Tcp {
    conns: BTreeMap<u64, Conn>,
    last_id: u64,
    dials: BTreeMap<DialId, connect::Dial>,
    listeners: BTreeMap<(usize, u16), ListenState>,
    /// Whether each machine has power.
    powered: Vec<bool>,
}

#[derive(Debug)]
struct Conn {
    /// The port of the listener, which has the second end.
    port: u16,
    ends: [SocketEnd; 2],
    /// `pipes[side]` carries what `ends[side]` writes.
    pipes: [Pipe; 2],
    /// How many segments pass before a middlebox resets the connection.
    reset_after: Option<u64>,
}

#[derive(Debug)]
struct SocketEnd {
    owner: Process,
    state: EndState,
    /// The error of all further reads and writes.
    error: Option<io::ErrorKind>,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

/// The state of one end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EndState {
    /// A process holds it.
    Open,
    /// Its process has closed it.
    Closed,
    /// The machine has lost power, and no longer knows the connection.
    Gone,
}

#[derive(Debug)]
struct ListenState {
    owner: Process,
    tls: bool,
    /// Connections that are not accepted yet.
    queue: VecDeque<Socket>,
    waker: Option<Waker>,
}

/// A scheduled event of a connection.
#[derive(Clone, Copy, Debug)]
pub(super) enum TcpEvent {
    /// A SYN arrives.
    Syn(DialId),
    /// The reply to a SYN arrives.
    SynAck(DialId),
    /// The oldest in-flight segment that this end has sent arrives.
    Segment(Socket),
    /// A window update reaches this end: the other end has read.
    Window(Socket),
    /// A reset reaches this end.
    Reset(Socket),
}

/// The network below the connections.
pub(super) struct Wire<'a> {
    pub(super) now: u64,
    pub(super) scheduler: &'a mut Scheduler,
    pub(super) network: &'a Network,
    pub(super) rng: &'a mut LinkRngs,
    pub(super) stats: &'a mut Stats,
    /// The probability, in parts per million, that a middlebox resets a connection.
    pub(super) reset_ppm: u64,
}

impl Wire<'_> {
    /// The generator of the next segment from one host to another.
    fn segment(&mut self, (from, to): (usize, impl Into<Option<usize>>)) -> MessageRng {
        self.rng.next(from, to, Traffic::Segment)
    }

    /// Draws the delay of a segment.
    fn delay(&mut self, segment: &mut MessageRng) -> u64 {
        let (delay, slow) = self.network.delay(segment);
        self.stats.slow += u64::from(slow);
        delay
    }

    fn is_lost(&mut self, segment: &mut MessageRng) -> bool {
        let lost = segment.hit_ppm(self.network.link.loss_ppm);
        self.stats.lost += u64::from(lost);
        lost
    }

    /// Draws how many of `max` bytes a read or write takes.
    fn partial_len(&mut self, (from, to): (usize, usize), max: usize) -> usize {
        let mut rng = self.rng.next(from, to, Traffic::Chunk);
        if max > 1 && rng.hit_ppm(PARTIAL_PPM) { 1 + rng.index(max) } else { max }
    }

    fn maybe_change_byte(&mut self, (from, to): (usize, usize), bytes: &mut [u8]) {
        if self.network.link.changed_ppm == 0 {
            return;
        }
        let mut rng = self.rng.next(from, to, Traffic::Chunk);
        if rng.hit_ppm(self.network.link.changed_ppm) {
            bytes[rng.index(bytes.len())] ^= 1 << rng.below(8);
            self.stats.changed_bytes += 1;
        }
    }

    fn schedule(&mut self, at: u64, event: TcpEvent) {
        self.scheduler.push(at, Event::Tcp(event));
    }
}

impl Tcp {
    /// Creates `hosts` powered machines without connections.
    pub(super) fn new(hosts: usize) -> Self {
        Self {
            conns: BTreeMap::new(),
            last_id: 0,
            dials: BTreeMap::new(),
            listeners: BTreeMap::new(),
            powered: vec![true; hosts],
        }
    }

    pub(super) fn handle(&mut self, wire: &mut Wire<'_>, event: TcpEvent) {
        match event {
            TcpEvent::Syn(dial) => self.on_syn(wire, dial),
            TcpEvent::SynAck(dial) => self.on_syn_ack(dial),
            TcpEvent::Segment(socket) => self.on_segment(wire, socket),
            TcpEvent::Window(socket) => self.on_window(wire, socket),
            TcpEvent::Reset(socket) => self.on_reset(wire, socket),
        }
    }

    /// When the last segment arrives that these two hosts have sent each other; 0 without any.
    pub(super) fn last_arrival(&self, hosts: [usize; 2]) -> u64 {
        let connects = |conn: &&Conn| conn.ends.iter().all(|end| hosts.contains(&end.owner.host));
        let pipes = self.conns.values().filter(connects).flat_map(|conn| &conn.pipes);
        pipes.map(Pipe::last_due).max().unwrap_or(0)
    }

    /// Whether a server has all its connections from the host `client` open, and nothing has been on
    /// its way on them after the time `since`.
    pub(super) fn is_idle(&self, client: usize, server: Process, since: u64) -> bool {
        let connects =
            |conn: &&Conn| conn.ends[0].owner.host == client && conn.ends[1].owner == server;
        self.conns.values().filter(connects).all(|conn| {
            conn.ends[1].state == EndState::Open
                && conn.pipes.iter().all(|pipe| !pipe.window_sent && pipe.last_due() <= since)
        })
    }

    /// Drops everything, so that no task is woken any more.
    pub(super) fn clear(&mut self) {
        self.conns.clear();
        self.dials.clear();
        self.listeners.clear();
    }
}

impl Conn {
    fn new(owners: [Process; 2], port: u16) -> Self {
        let ends = owners.map(|owner| SocketEnd {
            owner,
            state: EndState::Open,
            error: None,
            reader: None,
            writer: None,
        });
        Self { port, ends, pipes: Default::default(), reset_after: None }
    }

    /// The host of one side, and that of the other.
    const fn link(&self, side: usize) -> (usize, usize) {
        (self.ends[side].owner.host, self.ends[1 - side].owner.host)
    }

    /// Whether no process holds either end.
    fn is_closed(&self) -> bool {
        self.ends.iter().all(|end| end.state != EndState::Open)
    }
}

impl SocketEnd {
    fn drop_wakers(&mut self) {
        self.reader = None;
        self.writer = None;
    }

    fn wake(&mut self) {
        for waker in [self.reader.take(), self.writer.take()].into_iter().flatten() {
            waker.wake();
        }
    }
}
