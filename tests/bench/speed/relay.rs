//! A TCP relay in front of a peer port, which counts TLS records or Raft messages.
//!
//! It keeps all bytes and parses them on demand, so it suits only a light load.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{iter, thread};

use memchr::memmem;

/// Without TLS, Quorate begins each HTTP chunk of a stream with a checksum header of this size.
const CHECKSUM_HEADER_BYTES: usize = 13;
/// The first byte of that header. No frame of etcd's streams begins with it.
const CHECKSUM_MARKER: u8 = 0xff;

/// The bytes of a connection: those sent to the member, and those sent by it.
type Capture = [Vec<u8>; 2];

/// Accepts connections until it goes out of scope.
pub(crate) struct PeerRelay {
    pub(crate) port: u16,
    listener: Arc<TcpListener>,
    captures: Arc<Mutex<Vec<Capture>>>,
}

impl PeerRelay {
    pub(crate) fn start(peer_port: u16) -> io::Result<Self> {
        let listener = Arc::new(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?);
        let port = listener.local_addr()?.port();
        let relay = Self { port, listener: Arc::clone(&listener), captures: Arc::default() };
        let captures = Arc::clone(&relay.captures);
        thread::spawn(move || {
            while let Ok((dialer, _)) = listener.accept() {
                // The member may not listen yet. Its peer then dials again.
                let _ = forward(&dialer, peer_port, &captures);
            }
        });
        Ok(relay)
    }

    /// The TLS records so far, in both directions.
    pub(crate) fn tls_records(&self) -> usize {
        lock(&self.captures).iter().flatten().map(|bytes| count(bytes, skip_tls_record)).sum()
    }

    /// The Raft messages and keep-alives so far. The peers must not use TLS.
    pub(crate) fn raft_messages(&self) -> usize {
        let messages = |[requests, responses]: &Capture| {
            let posted = memmem::find_iter(requests, b"POST /raft ").count();
            posted + streamed_messages(requests, responses).unwrap_or_default()
        };
        lock(&self.captures).iter().map(messages).sum()
    }
}

impl Drop for PeerRelay {
    fn drop(&mut self) {
        // This makes the blocked `accept` fail, which ends its thread.
        let _ = rustix::net::shutdown(&*self.listener, rustix::net::Shutdown::Both);
    }
}

fn lock(captures: &Mutex<Vec<Capture>>) -> MutexGuard<'_, Vec<Capture>> {
    captures.lock().unwrap_or_else(PoisonError::into_inner)
}

fn forward(dialer: &TcpStream, port: u16, captures: &Arc<Mutex<Vec<Capture>>>) -> io::Result<()> {
    let member = &TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    let mut all = lock(captures);
    let connection = all.len();
    all.push(Capture::default());
    drop(all);
    for (direction, (from, to)) in [(dialer, member), (member, dialer)].into_iter().enumerate() {
        to.set_nodelay(true)?;
        let (mut from, mut to) = (from.try_clone()?, to.try_clone()?);
        let captures = Arc::clone(captures);
        thread::spawn(move || {
            let mut buffer = [0; 8192];
            while let Ok(length @ 1..) = from.read(&mut buffer) {
                lock(&captures)[connection][direction].extend_from_slice(&buffer[..length]);
                if to.write_all(&buffer[..length]).is_err() {
                    break;
                }
            }
            // The other direction may have closed the socket already.
            let _ = to.shutdown(Shutdown::Both);
        });
    }
    Ok(())
}

/// The number of complete frames.
fn count(mut bytes: &[u8], skip_frame: fn(&mut &[u8]) -> Option<()>) -> usize {
    iter::from_fn(|| skip_frame(&mut bytes)).count()
}

/// The frames of the connection's rafthttp stream, if it has one.
fn streamed_messages(requests: &[u8], mut responses: &[u8]) -> Option<usize> {
    // Refused requests may precede the stream. Their responses are short, and so not chunked.
    let request = &requests[memmem::rfind(requests, b"GET /raft/stream/")?..];
    take_until(&mut responses, b"chunked")?;
    take_until(&mut responses, b"\r\n\r\n")?;
    let chunks: Vec<&[u8]> = iter::from_fn(|| take_chunk(&mut responses)).collect();
    let has_checksums = chunks.first()?.starts_with(&[CHECKSUM_MARKER]);
    let header_bytes = if has_checksums { CHECKSUM_HEADER_BYTES } else { 0 };
    let mut body = Vec::new();
    for chunk in chunks {
        body.extend_from_slice(chunk.get(header_bytes..).unwrap_or_default());
    }
    let has_appends = request.starts_with(b"GET /raft/stream/msgapp/");
    Some(count(&body, if has_appends { skip_append } else { skip_length_prefixed }))
}

fn take_until<'a>(bytes: &mut &'a [u8], delimiter: &[u8]) -> Option<&'a [u8]> {
    let length = memmem::find(bytes, delimiter)?;
    bytes.split_off(..length + delimiter.len())?.get(..length)
}

fn take_chunk<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let digits = str::from_utf8(take_until(bytes, b"\r\n")?).ok()?;
    let length = usize::from_str_radix(digits, 16).ok()?;
    bytes.split_off(..length + 2)?.strip_suffix(b"\r\n")
}

/// Takes a big-endian integer of `width` bytes.
fn take_integer(bytes: &mut &[u8], width: usize) -> Option<usize> {
    let digits = bytes.split_off(..width)?;
    Some(digits.iter().fold(0_usize, |value, byte| (value << 8) | usize::from(*byte)))
}

fn skip_tls_record(bytes: &mut &[u8]) -> Option<()> {
    let _type_and_version = take_integer(bytes, 3)?;
    let length = take_integer(bytes, 2)?;
    bytes.split_off(..length).map(|_| ())
}

fn skip_length_prefixed(bytes: &mut &[u8]) -> Option<()> {
    let length = take_integer(bytes, 8)?;
    bytes.split_off(..length).map(|_| ())
}

/// Skips a frame of etcd's `msgappv2` encoding.
fn skip_append(bytes: &mut &[u8]) -> Option<()> {
    const KEEP_ALIVE: usize = 0;
    const ENTRIES: usize = 1;
    match take_integer(bytes, 1)? {
        KEEP_ALIVE => {}
        ENTRIES => {
            for _ in 0..take_integer(bytes, 8)? {
                skip_length_prefixed(bytes)?;
            }
            let _commit_index = take_integer(bytes, 8)?;
        }
        _ => skip_length_prefixed(bytes)?,
    }
    Some(())
}
