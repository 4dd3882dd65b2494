//! Data transfer in simulated TCP: writes, segment delivery and reads.

use std::io::{self, ErrorKind, IoSlice};
use std::task::{Poll, Waker};

use bytes::BytesMut;
use tokio::io::ReadBuf;

use super::pipe::{Payload, WINDOW};
use super::{EndState, SEGMENT_RTO, Socket, Tcp, TcpEvent, Wire};
use crate::environment::members::PEER_PORT;

impl Tcp {
    /// Writes as much of `slices` as the window allows, or less.
    pub(super) fn poll_write(
        &mut self,
        wire: &mut Wire<'_>,
        socket: Socket,
        slices: &[IoSlice<'_>],
        waker: &Waker,
    ) -> Poll<io::Result<usize>> {
        let Some(conn) = self.conns.get_mut(&socket.conn) else { return not_open() };
        let link = conn.link(socket.side);
        let end = &mut conn.ends[socket.side];
        let pipe = &conn.pipes[socket.side];
        if let Some(kind) = end.error {
            return Poll::Ready(Err(kind.into()));
        }
        if pipe.fin_sent {
            return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
        }
        let offered: usize = slices.iter().map(|slice| slice.len()).sum();
        if offered == 0 {
            return Poll::Ready(Ok(0));
        }
        if pipe.window() == 0 {
            end.writer = Some(waker.clone());
            return Poll::Pending;
        }
        let count = wire.partial_len(link, offered.min(pipe.window()));
        let mut bytes = BytesMut::with_capacity(count);
        for slice in slices {
            let left = count - bytes.len();
            bytes.extend_from_slice(&slice[..left.min(slice.len())]);
        }
        if conn.port == PEER_PORT {
            wire.maybe_change_byte(link, &mut bytes);
        }
        self.send(wire, socket, Payload::Data(bytes.freeze()));
        Poll::Ready(Ok(count))
    }

    /// Closes the direction in which this end writes. It can still read.
    pub(super) fn shutdown(&mut self, wire: &mut Wire<'_>, socket: Socket) {
        let Some(conn) = self.conns.get_mut(&socket.conn) else { return };
        let failed = conn.ends[socket.side].error.is_some();
        if !failed && !std::mem::replace(&mut conn.pipes[socket.side].fin_sent, true) {
            self.send(wire, socket, Payload::Fin);
        }
    }

    fn send(&mut self, wire: &mut Wire<'_>, socket: Socket, payload: Payload) {
        let Some(conn) = self.conns.get_mut(&socket.conn) else { return };
        let segment = &mut wire.segment(conn.link(socket.side));
        let mut due = wire.now + wire.delay(segment);
        let mut rto = SEGMENT_RTO;
        while wire.is_lost(segment) {
            due += rto;
            rto *= 2;
        }
        if let Some(due) = conn.pipes[socket.side].send(due, payload) {
            wire.schedule(due, TcpEvent::Segment(socket));
        }
    }

    /// Delivers the segments of an end that are due, or schedules their retransmission.
    pub(super) fn on_segment(&mut self, wire: &mut Wire<'_>, socket: Socket) {
        let side = socket.side;
        let Some(conn) = self.conns.get_mut(&socket.conn) else { return };
        while let Some(due) = conn.pipes[side].next_due() {
            if due > wire.now {
                wire.schedule(due, TcpEvent::Segment(socket));
                return;
            }
            let [from, to] = [side, 1 - side].map(|side| conn.ends[side].owner.host);
            let is_silent = wire.network.is_silent(conn.port, wire.now);
            if wire.network.is_cut(from, to) || is_silent || !self.powered[to] {
                if conn.ends[side].state == EndState::Gone {
                    // The machine that would retransmit the segment has lost power.
                    conn.pipes[side].drop_in_flight();
                    return;
                }
                wire.stats.unreachable += 1;
                conn.pipes[side].back_off(wire.now);
                continue;
            }
            if conn.reset_after == Some(0) {
                wire.stats.http_failed += 1;
                self.fail(socket, ErrorKind::ConnectionReset);
                self.fail(socket.peer(), ErrorKind::ConnectionReset);
                return;
            }
            conn.reset_after = conn.reset_after.map(|left| left - 1);
            let Some(payload) = conn.pipes[side].take() else { return };
            let peer_state = conn.ends[1 - side].state;
            if peer_state == EndState::Gone
                || peer_state == EndState::Closed && matches!(payload, Payload::Data(_))
            {
                conn.pipes[side].drop_in_flight();
                self.send_reset(wire, socket);
                return;
            }
            wire.stats.delivered += 1;
            conn.pipes[side].receive(payload);
            if let Some(reader) = conn.ends[1 - side].reader.take() {
                reader.wake();
            }
        }
    }

    /// Reads what has arrived, or less.
    pub(super) fn poll_read(
        &mut self,
        wire: &mut Wire<'_>,
        socket: Socket,
        buffer: &mut ReadBuf<'_>,
        waker: &Waker,
    ) -> Poll<io::Result<()>> {
        let Some(conn) = self.conns.get_mut(&socket.conn) else { return not_open() };
        let link = conn.link(socket.side);
        let pipe = &mut conn.pipes[1 - socket.side];
        let max = pipe.readable().min(buffer.remaining());
        if max > 0 {
            pipe.read(buffer, wire.partial_len(link, max));
            let writer_blocked = conn.ends[1 - socket.side].writer.is_some();
            if writer_blocked && !pipe.window_sent && pipe.window() >= WINDOW / 4 {
                pipe.window_sent = true;
                let segment = &mut wire.segment(link);
                let at = wire.now + wire.delay(segment);
                wire.schedule(at, TcpEvent::Window(socket.peer()));
            }
            return Poll::Ready(Ok(()));
        }
        let end = &mut conn.ends[socket.side];
        if let Some(kind) = end.error {
            return Poll::Ready(Err(kind.into()));
        }
        if pipe.fin_received || buffer.remaining() == 0 {
            return Poll::Ready(Ok(()));
        }
        end.reader = Some(waker.clone());
        Poll::Pending
    }

    /// Delivers a window update to a waiting writer.
    pub(super) fn on_window(&mut self, wire: &mut Wire<'_>, socket: Socket) {
        let Some(conn) = self.conns.get_mut(&socket.conn) else { return };
        let [writer, reader] =
            [socket.side, 1 - socket.side].map(|side| conn.ends[side].owner.host);
        if wire.network.is_cut(reader, writer) {
            wire.schedule(wire.now + SEGMENT_RTO, TcpEvent::Window(socket));
            return;
        }
        conn.pipes[socket.side].window_sent = false;
        if let Some(writer) = conn.ends[socket.side].writer.take() {
            writer.wake();
        }
    }
}

fn not_open<T>() -> Poll<io::Result<T>> {
    Poll::Ready(Err(ErrorKind::NotConnected.into()))
}
