//! How simulated TCP connections end: by a close, a reset, or a power loss.

use std::io::ErrorKind;

use super::super::Process;
use super::{EndState, Socket, Tcp, TcpEvent, Wire};

impl Tcp {
    /// Closes a process's end. If it has unread bytes, the other end gets a reset. Otherwise the
    /// other end can read everything that was written. Bytes sent to a closed end cause a reset.
    pub(super) fn close(&mut self, wire: &mut Wire<'_>, socket: Socket) {
        let Some(conn) = self.conns.get_mut(&socket.conn) else { return };
        let end = &mut conn.ends[socket.side];
        if end.state != EndState::Open {
            return;
        }
        end.state = EndState::Closed;
        end.drop_wakers();
        if end.error.is_none() {
            if conn.pipes[1 - socket.side].readable() > 0 {
                conn.pipes[socket.side].drop_in_flight();
                self.send_reset(wire, socket.peer());
            } else {
                self.shutdown(wire, socket);
            }
        }
        self.remove_if_closed(socket);
    }

    /// Sends a reset to an end. A lost reset is not sent again.
    pub(super) fn send_reset(&mut self, wire: &mut Wire<'_>, socket: Socket) {
        let Some(conn) = self.conns.get(&socket.conn) else { return };
        let segment = &mut wire.segment(conn.link(1 - socket.side));
        let at = wire.now + wire.delay(segment);
        wire.schedule(at, TcpEvent::Reset(socket));
    }

    pub(super) fn on_reset(&mut self, wire: &mut Wire<'_>, socket: Socket) {
        let Some(conn) = self.conns.get(&socket.conn) else { return };
        let [from, to] = [1 - socket.side, socket.side].map(|side| conn.ends[side].owner.host);
        if self.powered[to] && !wire.network.is_cut(from, to) {
            self.fail(socket, ErrorKind::ConnectionReset);
        }
    }

    /// Makes all further reads and writes of an end fail, after the data that has arrived.
    pub(super) fn fail(&mut self, socket: Socket, kind: ErrorKind) {
        let Some(conn) = self.conns.get_mut(&socket.conn) else { return };
        let end = &mut conn.ends[socket.side];
        end.error.get_or_insert(kind);
        end.wake();
        conn.pipes[socket.side].drop_in_flight();
    }

    /// Resets the servers' ends of all connections to a port at once, whatever the network does.
    pub(in super::super) fn reset_accepted(&mut self, port: u16) {
        for socket in self.sockets(|_| true) {
            if socket.side == 1 && self.conns[&socket.conn].port == port {
                self.fail(socket, ErrorKind::ConnectionReset);
            }
        }
    }

    /// Spares the connections that a fault has marked for a later reset.
    pub(in super::super) fn cancel_resets(&mut self) {
        self.conns.values_mut().for_each(|conn| conn.reset_after = None);
    }

    fn remove_if_closed(&mut self, socket: Socket) {
        if self.conns.get(&socket.conn).is_some_and(super::Conn::is_closed) {
            self.conns.remove(&socket.conn);
        }
    }

    /// Closes everything that a terminated process held, as its operating system does.
    pub(in super::super) fn close_process(&mut self, wire: &mut Wire<'_>, process: Process) {
        self.listeners.retain(|_, listener| listener.owner != process);
        self.dials.retain(|_, dial| dial.from != process);
        for socket in self.sockets(|owner| owner == process) {
            self.close(wire, socket);
        }
    }

    /// Cuts the power of a machine. It loses its connections, and notifies no peer.
    pub(in super::super) fn lose_power(&mut self, host: usize) {
        self.powered[host] = false;
        self.listeners.retain(|(at, _), _| *at != host);
        self.dials.retain(|_, dial| dial.from.host != host);
        for socket in self.sockets(|owner| owner.host == host) {
            if let Some(conn) = self.conns.get_mut(&socket.conn) {
                let end = &mut conn.ends[socket.side];
                end.state = EndState::Gone;
                end.drop_wakers();
            }
            self.remove_if_closed(socket);
        }
    }

    /// Turns the power of a machine on.
    pub(in super::super) fn power_up(&mut self, host: usize) {
        self.powered[host] = true;
    }

    fn sockets(&self, matches: impl Fn(Process) -> bool) -> Vec<Socket> {
        let all = self.conns.iter().flat_map(|(conn, c)| {
            [0, 1].map(|side| (Socket { conn: *conn, side }, c.ends[side].owner))
        });
        all.filter(|(_, owner)| matches(*owner)).map(|(socket, _)| socket).collect()
    }
}
