//! Allocates loopback addresses that no other process uses.

use std::collections::hash_map::RandomState;
use std::env::temp_dir;
use std::fs::{File, OpenOptions};
use std::hash::BuildHasher as _;
use std::io;
use std::net::{Ipv4Addr, ToSocketAddrs};
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::net::TcpSocket;

use super::sandbox;

const MAX_ATTEMPTS: usize = 100;

/// Returns a loopback address for one test, with etcd's ports free on it.
///
/// All of 127/8 is local. Ephemeral ports on 127.0.0.1 would not work: while a member is down, any
/// outgoing connection may take its port, and the member could not restart.
pub(crate) fn unique_address() -> Ipv4Addr {
    static COUNTER: AtomicU64 = AtomicU64::new(0);
    let random = RandomState::new();
    for _ in 0..MAX_ATTEMPTS {
        let number = random.hash_one(COUNTER.fetch_add(1, Ordering::Relaxed));
        let [a, b, c, ..] = number.to_be_bytes();
        // Avoid 127.0.x.y, which other programs use, and network and broadcast addresses.
        let address = Ipv4Addr::new(127, a.max(1), b, c.clamp(1, 254));
        if [2379, 2380].iter().all(|port| reserve((address, *port)).is_ok()) {
            return address;
        }
    }
    panic!("no free loopback address found in {MAX_ATTEMPTS} attempts");
}

/// Binds a socket that never listens. That fails if a server has the address. While the socket exists,
/// the kernel picks its port for no other socket, but a member can listen there.
///
/// A listener would not do, even for a moment. A child that another test is spawning shares all
/// descriptors until its `exec`, so a dropped listener can keep its port from the member.
pub(crate) fn reserve(address: impl ToSocketAddrs) -> io::Result<TcpSocket> {
    let address = address.to_socket_addrs()?.next().ok_or(io::ErrorKind::NotFound)?;
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

/// A machine-wide lock for tests that need fixed addresses, so that concurrent test runs do not
/// collide. It is released on drop.
pub(crate) struct FixedAddressLock {
    _lock: File,
}

impl FixedAddressLock {
    /// Waits for the lock. If a server such as `quorate dev` has one of the addresses, runs the test
    /// in a network of its own instead, and returns `None`.
    ///
    /// # Panics
    /// If that fails, as on a system that denies namespaces to users.
    pub(crate) fn acquire(addresses: &[&str]) -> Option<Self> {
        if sandbox::is_inside() {
            sandbox::sh("ip link set lo up");
        }
        let path = temp_dir().join("quorate-tests-fixed-addresses.lock");
        // Opening the file for reading is enough for the lock, if another user has created it.
        drop(OpenOptions::new().append(true).create(true).open(&path));
        let lock = File::open(&path).and_then(|file| file.lock().map(|()| file));
        let lock = lock.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        let Some(taken) = addresses.iter().find(|it| reserve(it).is_err()) else {
            return Some(Self { _lock: lock });
        };
        drop(lock);
        eprintln!("this test needs {taken}, or namespaces: stop the server that listens there");
        let is_inside = sandbox::enter(&["--map-root-user", "--net"], &["ip"]);
        assert!(!is_inside, "{taken} is not free in a new network either");
        None
    }
}
