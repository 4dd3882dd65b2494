//! Relays the bytes between two sockets, for the gateway.
//!
//! Short messages are copied. Bulk data passes through a pipe instead, and so stays in the kernel.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use rustix::buffer::spare_capacity;
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags, Shutdown, recv, send, shutdown};
use rustix::pipe::{PipeFlags, SpliceFlags, fcntl_setpipe_size, pipe_with, splice};
use rustix::process::{Resource, getrlimit};
use tokio::io::Interest;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::socket::Socket;

/// The size of a connection's buffer in each direction. So many bytes at once are a sign of bulk data.
const BUFFER_BYTES: usize = 16 << 10;

/// The default of `fs.pipe-max-size`.
const PIPE_BYTES: usize = 1 << 20;

const MAX_PIPES: u64 = 16;

/// A pipe takes two file descriptors. All get an eighth of the limit at most, which a member would keep for
/// its peers, so they displace no connection. Without a pipe, the data is copied.
static PIPE_PERMITS: LazyLock<Semaphore> = LazyLock::new(|| {
    let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    Semaphore::new((descriptors / 8 / 2).min(MAX_PIPES) as usize)
});

/// The pipes that no connection uses. All are empty.
fn idle_pipes() -> MutexGuard<'static, Vec<Pipe>> {
    static IDLE: Mutex<Vec<Pipe>> = Mutex::new(Vec::new());
    IDLE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Relays until both directions have ended, or one fails.
pub(super) async fn run(one: &Socket, other: &Socket) -> io::Result<()> {
    tokio::try_join!(forward(one, other), forward(other, one)).map(drop)
}

async fn forward(from: &Socket, to: &Socket) -> io::Result<()> {
    let (mut buffer, mut is_bulk) = (Vec::with_capacity(BUFFER_BYTES), false);
    loop {
        let read = || Received::read(from, &mut buffer, is_bulk);
        let received = from.async_io(Interest::READABLE, read).await?;
        if received.len == 0 {
            return Ok(shutdown(to, Shutdown::Write)?);
        }
        is_bulk = received.len >= BUFFER_BYTES;
        let mut sent = 0;
        while sent < received.len {
            sent += to.async_io(Interest::WRITABLE, || received.write(to, &buffer, sent)).await?;
        }
        if let Some(pipe) = received.pipe {
            idle_pipes().push(pipe);
        }
    }
}

/// The bytes of one read.
struct Received {
    len: usize,
    /// Holds the bytes, unless they are in the buffer.
    pipe: Option<Pipe>,
}

impl Received {
    fn read(from: &Socket, buffer: &mut Vec<u8>, is_bulk: bool) -> io::Result<Self> {
        if is_bulk && let Some(pipe) = Pipe::take() {
            match splice(from, None, &pipe.writer, None, PIPE_BYTES, SpliceFlags::NONBLOCK) {
                Ok(len @ 1..) => return Ok(Self { len, pipe: Some(pipe) }),
                // The stream has ended, or a sandbox has refused the call.
                Ok(0) | Err(Errno::INVAL | Errno::NOSYS | Errno::PERM) => idle_pipes().push(pipe),
                Err(error) => {
                    idle_pipes().push(pipe);
                    return Err(error.into());
                }
            }
        }
        buffer.clear();
        let (len, _) = recv(from, spare_capacity(buffer), RecvFlags::empty())?;
        Ok(Self { len, pipe: None })
    }

    /// Writes some of the bytes that follow the `sent` ones, and returns their number.
    fn write(&self, to: &Socket, buffer: &[u8], sent: usize) -> io::Result<usize> {
        Ok(match &self.pipe {
            Some(it) => splice(&it.reader, None, to, None, self.len - sent, SpliceFlags::NONBLOCK),
            None => send(to, &buffer[sent..], SendFlags::NOSIGNAL),
        }?)
    }
}

struct Pipe {
    reader: OwnedFd,
    writer: OwnedFd,
    _permit: SemaphorePermit<'static>,
}

impl Pipe {
    fn take() -> Option<Self> {
        if let Some(pipe) = idle_pipes().pop() {
            return Some(pipe);
        }
        let _permit = PIPE_PERMITS.try_acquire().ok()?;
        let (reader, writer) = pipe_with(PipeFlags::CLOEXEC | PipeFlags::NONBLOCK).ok()?;
        // A smaller pipe only takes more calls.
        let _ = fcntl_setpipe_size(&writer, PIPE_BYTES);
        Some(Self { reader, writer, _permit })
    }
}
