//! Allocates loopback addresses that no other process uses.

use std::collections::hash_map::RandomState;
use std::env::temp_dir;
use std::fs::{File, OpenOptions};
use std::hash::BuildHasher as _;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::atomic::{AtomicU64, Ordering};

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
        if [2379, 2380].iter().all(|port| TcpListener::bind((address, *port)).is_ok()) {
            return address;
        }
    }
    panic!("no free loopback address found in {MAX_ATTEMPTS} attempts");
}

/// A machine-wide lock for tests that need fixed addresses, so that concurrent test runs do not
/// collide. It is released on drop.
pub(crate) struct FixedAddressLock {
    _lock: File,
}

impl FixedAddressLock {
    /// Waits for the lock.
    ///
    /// # Panics
    /// If one of the addresses is taken nevertheless.
    pub(crate) fn acquire(addresses: &[&str]) -> Self {
        let path = temp_dir().join("quorate-tests-fixed-addresses.lock");
        // Opening the file for reading is enough for the lock, if another user has created it.
        drop(OpenOptions::new().append(true).create(true).open(&path));
        let lock = File::open(&path).and_then(|file| file.lock().map(|()| file));
        let lock = lock.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        for address in addresses {
            let is_free = TcpListener::bind(address).is_ok();
            assert!(is_free, "this test needs {address}: stop the server that listens there");
        }
        Self { _lock: lock }
    }
}
