//! A slow network link between one member and its peers, built from relays at the peer ports.
//!
//! Connections go in both directions, so every peer port needs a relay. A relay cannot tell which
//! member has connected. But the peers keep their existing connections to each other, so the link
//! throttles exactly the connections that are opened after [`ThrottledLink::throttle`].

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use super::cluster::Cluster;

/// How much unused time a direction may make up for with a burst, because threads oversleep.
const MAX_BURST: Duration = Duration::from_millis(20);

/// The relays of a cluster that was made with [`Cluster::relayed`].
#[derive(Clone, Default)]
pub(crate) struct ThrottledLink(Arc<Mutex<LinkState>>);

#[derive(Default)]
struct LinkState {
    /// The member at the far end of the link.
    member: Option<usize>,
    bytes_per_second: u64,
    /// Outbound from the member, then inbound. All connections share the bandwidth.
    directions: [LinkDirection; 2],
    sockets: Vec<TcpStream>,
}

#[derive(Default)]
struct LinkDirection {
    bytes: u64,
    /// The direction stalls once it has carried this many bytes.
    stall_at: Option<u64>,
    busy_until: Option<Instant>,
}

const TO_MEMBER: usize = 1;

impl ThrottledLink {
    /// Starts the relays, without any limit.
    pub(crate) fn open(cluster: &Cluster) -> Self {
        let link = Self::default();
        for member in 0..cluster.size() {
            let listener = TcpListener::bind(cluster.peer_address(member)).expect("a free port");
            let link = link.clone();
            let target = cluster.peer_listen_address(member);
            thread::spawn(move || {
                for client in listener.incoming().flatten() {
                    // If the member is down, the client sees its connection closed.
                    let _ = link.relay(client, member, &target);
                }
            });
        }
        link
    }

    /// Puts a stopped member at the far end of the link.
    pub(crate) fn throttle(&self, member: usize, bytes_per_second: u64) {
        let mut state = self.state();
        state.member = Some(member);
        state.bytes_per_second = bytes_per_second;
    }

    /// The bytes that the link has carried to the member.
    pub(crate) fn delivered(&self) -> u64 {
        self.state().directions[TO_MEMBER].bytes
    }

    /// Stalls delivery after roughly `bytes` in total, until [`Self::resume`].
    pub(crate) fn stall_at(&self, bytes: u64) {
        self.state().directions[TO_MEMBER].stall_at = Some(bytes);
    }

    pub(crate) fn resume(&self) {
        self.state().directions[TO_MEMBER].stall_at = None;
    }

    /// Closes all connections over the link. New ones can be opened.
    pub(crate) fn disconnect(&self) {
        for socket in self.state().sockets.drain(..) {
            close(&socket);
        }
    }

    fn relay(&self, client: TcpStream, member: usize, target: &str) -> io::Result<()> {
        let server = TcpStream::connect(target)?;
        let mut state = self.state();
        let inbound = state.member.map(|throttled| usize::from(throttled == member));
        if inbound.is_some() {
            state.sockets.extend([client.try_clone()?, server.try_clone()?]);
        }
        let request = (client.try_clone()?, server.try_clone()?, inbound);
        for (from, to, direction) in [request, (server, client, inbound.map(|it| 1 - it))] {
            to.set_nodelay(true)?;
            let link = self.clone();
            thread::spawn(move || match link.copy(&from, &to, direction) {
                Ok(()) => drop(to.shutdown(Shutdown::Write)),
                Err(_) => {
                    close(&from);
                    close(&to);
                }
            });
        }
        Ok(())
    }

    fn copy(
        &self,
        mut from: &TcpStream,
        mut to: &TcpStream,
        direction: Option<usize>,
    ) -> io::Result<()> {
        let mut buffer = vec![0; 32 << 10];
        loop {
            let length = from.read(&mut buffer)?;
            if length == 0 {
                return Ok(());
            }
            if let Some(direction) = direction {
                self.pace(direction, length as u64);
            }
            to.write_all(&buffer[..length])?;
        }
    }

    fn pace(&self, direction: usize, bytes: u64) {
        while self.state().directions[direction].is_stalled() {
            sleep(MAX_BURST);
        }
        let mut state = self.state();
        let now = Instant::now();
        let time = Duration::from_secs_f64(bytes as f64 / state.bytes_per_second as f64);
        let direction = &mut state.directions[direction];
        let end = direction.busy_until.unwrap_or(now).max(now - MAX_BURST) + time;
        direction.busy_until = Some(end);
        direction.bytes += bytes;
        drop(state);
        sleep(end.saturating_duration_since(now));
    }

    fn state(&self) -> MutexGuard<'_, LinkState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl LinkDirection {
    fn is_stalled(&self) -> bool {
        self.stall_at.is_some_and(|limit| self.bytes >= limit)
    }
}

fn close(socket: &TcpStream) {
    // The other side may have closed it already.
    let _ = socket.shutdown(Shutdown::Both);
}
