//! Cuts one member off from its peers, through relays at the peer ports. Clients still reach it.
//!
//! A relay knows its own member. It learns the other end of a connection from the header
//! `X-Server-From`, which all Raft traffic has, so the peers must not use TLS.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::{self, sleep};
use std::time::Duration;

use super::cluster::Cluster;

const SENDER_HEADER: &str = "x-server-from: ";

/// The relays of a cluster that was made with [`Cluster::relayed`].
#[derive(Clone, Default)]
pub(crate) struct Partition(Arc<Mutex<Option<Isolated>>>);

#[derive(Clone, Copy)]
struct Isolated {
    slot: usize,
    id: u64,
}

/// The two ends of a connection.
struct Ends {
    slot: usize,
    sender: OnceLock<u64>,
}

impl Partition {
    /// Starts the relays, with all members connected.
    pub(crate) fn open(cluster: &Cluster) -> Self {
        let partition = Self::default();
        for slot in 0..cluster.size() {
            let listener = TcpListener::bind(cluster.peer_address(slot)).expect("a free port");
            let (partition, target) = (partition.clone(), cluster.peer_listen_address(slot));
            thread::spawn(move || {
                for client in listener.incoming().flatten() {
                    // If the member is down, the client sees its connection closed.
                    let _ = partition.relay(client, slot, &target);
                }
            });
        }
        partition
    }

    /// Stalls all traffic of the member with this slot and ID, as a broken link does.
    pub(crate) fn isolate(&self, slot: usize, id: u64) {
        *self.isolated() = Some(Isolated { slot, id });
    }

    /// Ends the partition. The stalled bytes arrive late.
    pub(crate) fn heal(&self) {
        *self.isolated() = None;
    }

    fn relay(&self, client: TcpStream, slot: usize, target: &str) -> io::Result<()> {
        let server = TcpStream::connect(target)?;
        let ends = Arc::new(Ends { slot, sender: OnceLock::new() });
        let request = (client.try_clone()?, server.try_clone()?, true);
        for (from, to, is_request) in [request, (server, client, false)] {
            to.set_nodelay(true)?;
            let (partition, ends) = (self.clone(), Arc::clone(&ends));
            thread::spawn(move || {
                let how = match partition.copy(&from, &to, &ends, is_request) {
                    Ok(()) if is_request => Shutdown::Write,
                    _ => Shutdown::Both,
                };
                let _ = to.shutdown(how);
            });
        }
        Ok(())
    }

    fn copy(
        &self,
        mut from: &TcpStream,
        mut to: &TcpStream,
        ends: &Ends,
        is_request: bool,
    ) -> io::Result<()> {
        let mut buffer = vec![0; 32 << 10];
        loop {
            let length = from.read(&mut buffer)?;
            if length == 0 {
                return Ok(());
            }
            if is_request && ends.sender.get().is_none() {
                sender(&buffer[..length]).map(|id| ends.sender.set(id));
            }
            let is_cut = |it: Isolated| it.slot == ends.slot || ends.sender.get() == Some(&it.id);
            while self.isolated().is_some_and(is_cut) {
                sleep(Duration::from_millis(20));
            }
            to.write_all(&buffer[..length])?;
        }
    }

    fn isolated(&self) -> MutexGuard<'_, Option<Isolated>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn sender(request: &[u8]) -> Option<u64> {
    let text = String::from_utf8_lossy(request).to_ascii_lowercase();
    let id = text.lines().find_map(|line| line.strip_prefix(SENDER_HEADER))?;
    u64::from_str_radix(id, 16).ok()
}
