//! Measures the floor for the latency of a single write: its round trips, plus one sync.
//!
//! A value travels over loopback TCP through a chain of threads. The last thread writes and syncs
//! it, and the acknowledgement travels back. Nothing is parsed, and nothing else is stored.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::request::VALUE_BYTES;

/// The size of the log, which is overwritten in a cycle.
const LOG_BYTES: usize = 1 << 20;

/// The latencies of writes that make `round_trips` nested round trips, to a log in `directory`.
pub(crate) fn latencies(
    directory: &Path,
    round_trips: usize,
    duration: Duration,
) -> io::Result<Vec<Duration>> {
    // The blocks are written in advance, so that no sync has to update the file's metadata.
    let mut log = File::create(directory.join("floor"))?;
    for _ in 0..LOG_BYTES / VALUE_BYTES {
        log.write_all(&[0; VALUE_BYTES])?;
    }
    log.sync_all()?;
    let mut offset = 0;
    let mut next = spawn_hop(move |value| {
        log.write_all_at(value, offset as u64)?;
        offset = (offset + value.len()) % LOG_BYTES;
        log.sync_data()
    })?;
    for _ in 1..round_trips {
        next = spawn_hop(move |value| round_trip(&next, value))?;
    }
    let end = Instant::now() + duration;
    let mut latencies = Vec::new();
    while Instant::now() < end {
        let started = Instant::now();
        round_trip(&next, &[1; VALUE_BYTES])?;
        latencies.push(started.elapsed());
    }
    Ok(latencies)
}

fn round_trip(mut socket: &TcpStream, value: &[u8]) -> io::Result<()> {
    socket.write_all(value)?;
    socket.read_exact(&mut [0])
}

/// Connects to a new thread that handles and acknowledges each value. The thread ends when the
/// connection closes, and closes the connection if it fails.
fn spawn_hop(
    mut handle: impl FnMut(&[u8]) -> io::Result<()> + Send + 'static,
) -> io::Result<TcpStream> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let client = TcpStream::connect(listener.local_addr()?)?;
    let (mut server, _) = listener.accept()?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    thread::spawn(move || -> io::Result<()> {
        let mut value = [0; VALUE_BYTES];
        loop {
            server.read_exact(&mut value)?;
            handle(&value)?;
            server.write_all(&[0])?;
        }
    });
    Ok(client)
}
