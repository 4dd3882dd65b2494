//! Turns away connections beyond the limit.
//!
//! A client beyond the limit gets an error, and its connection is closed. That takes a moment, a
//! file descriptor, and with TLS a handshake. So only a few are turned away at a time, and the
//! others wait to be accepted.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_core::api::limits::no_memory_for_connections;
use quorate_core::base::http::Reply;
use quorate_core::base::time::Instant;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::Semaphore;
use tracing::{debug, warn};

use super::Door;
use crate::life::Life;
use crate::platform::{Pending, Platform};

/// Connections that are turned away at the same time.
const AT_A_TIME: usize = 32;
/// How long it may take to turn one away.
const PATIENCE: Duration = Duration::from_millis(250);
/// How long to wait for the request. If it is unread when the connection is closed, the system
/// resets the connection, and some clients lose the answer. A request comes with the connection, or
/// much later.
const REQUEST: Duration = Duration::from_millis(10);
/// How often the log may report refused connections, and failed accepts.
const QUIET: Duration = Duration::from_secs(10);
/// The pause after an accept that has failed for lack of a resource. Others must release it first.
const PAUSE: Duration = Duration::from_millis(100);

/// Why a connection is refused.
#[derive(Clone, Copy, Debug)]
pub(super) enum Shortage {
    Connections,
    Memory,
}

/// Handles the connections of one port that are beyond its limit.
#[derive(Debug)]
pub(super) struct Crowd {
    port: &'static str,
    /// Connections that are accepted.
    limit: AtomicUsize,
    /// The answer when that many are open.
    answer: fn(usize) -> Reply,
    exits: Arc<Semaphore>,
    refused: Tally,
    failed: Tally,
}

impl Crowd {
    pub(super) fn new(door: &Door) -> Self {
        let Door { name: port, connections, all_in_use: answer, .. } = *door;
        let (limit, exits) = (AtomicUsize::new(connections), Arc::new(Semaphore::new(AT_A_TIME)));
        Self { port, limit, answer, exits, refused: Tally::default(), failed: Tally::default() }
    }

    /// Lowers the limit.
    pub(super) fn narrow(&self, limit: usize) {
        self.limit.fetch_min(limit, Ordering::Relaxed);
    }

    /// Counts a refused connection, and logs that from time to time.
    pub(super) fn log(&self, platform: &impl Platform, shortage: Shortage) {
        let Some(count) = self.refused.count(platform.mono()) else { return };
        let (port, limit) = (self.port, self.limit.load(Ordering::Relaxed));
        match shortage {
            Shortage::Connections => {
                warn!(port, "all {limit} connections are in use: refused {count} more");
            }
            Shortage::Memory => warn!(
                port,
                "the memory for clients is in use: refused {count} connections; \
                 -max-client-memory-bytes sets the limit"
            ),
        }
    }

    /// Tells a client why it is refused, and closes its connection.
    pub(super) async fn turn_away<P: Platform>(
        &self,
        platform: &P,
        life: &Life,
        pending: P::Pending,
        shortage: Shortage,
    ) {
        self.log(platform, shortage);
        let exit = tokio::select! {
            biased;
            () = life.draining() => return,
            exit = Arc::clone(&self.exits).acquire_owned() => exit,
        };
        let answer = match shortage {
            Shortage::Connections => (self.answer)(self.limit.load(Ordering::Relaxed)),
            Shortage::Memory => no_memory_for_connections(),
        };
        let (waits, answer) = (platform.clone(), bytes_of(&answer));
        life.spawn(platform, async move {
            tokio::select! {
                biased;
                () = tell(&waits, pending, &answer) => {}
                () = waits.sleep(PATIENCE) => {}
            }
            drop(exit);
        });
    }

    /// Handles a failed accept. Ends when it is worth trying again.
    pub(super) async fn accept_failed<P: Platform>(&self, platform: &P, error: &io::Error) {
        if is_of_the_client(error) {
            debug!(port = self.port, %error, "a connection was closed before it was accepted");
            return;
        }
        if let Some(count) = self.failed.count(platform.mono()) {
            warn!(port = self.port, %error, "cannot accept connections, failed {count} times");
        }
        platform.sleep(PAUSE).await;
    }
}

/// Whether the error belongs to the connection. The system reports such errors when the connection
/// is accepted.
fn is_of_the_client(error: &io::Error) -> bool {
    use io::ErrorKind::{
        ConnectionAborted, ConnectionReset, HostUnreachable, InvalidInput, NetworkDown,
        NetworkUnreachable, NotConnected, PermissionDenied,
    };
    matches!(
        error.kind(),
        ConnectionAborted
            | ConnectionReset
            | HostUnreachable
            | InvalidInput
            | NetworkDown
            | NetworkUnreachable
            | NotConnected
            | PermissionDenied
    )
}

async fn tell<P: Platform>(platform: &P, pending: P::Pending, answer: &[u8]) {
    let mut stream = match pending.into_plain() {
        Ok(stream) => stream,
        Err(pending) => match pending.establish().await {
            Ok((stream, _)) => stream,
            Err(_) => return,
        },
    };
    tokio::select! {
        biased;
        _ = read_some(&mut stream) => {}
        () = platform.sleep(REQUEST) => {}
    }
    // The client may have closed the connection already.
    let _ = stream.write_all(answer).await;
    let _ = stream.shutdown().await;
}

async fn read_some(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<usize> {
    stream.read(&mut [0; 4096]).await
}

fn bytes_of(reply: &Reply) -> Vec<u8> {
    let mut head = format!("HTTP/1.1 {} Service Unavailable\r\n", reply.status);
    let length = ("Content-Length", reply.body.len().to_string());
    for (name, value) in reply.headers.iter().chain([&length]) {
        head.extend([name, ": ", value, "\r\n"]);
    }
    [head.as_bytes(), b"\r\n", &reply.body].concat()
}

/// Counts what happens too often to be logged each time.
#[derive(Debug, Default)]
struct Tally(Mutex<(Option<Instant>, u64)>);

impl Tally {
    /// Counts an event. If it is time for another log line, returns how many events there were
    /// since the last.
    fn count(&self, now: Instant) -> Option<u64> {
        // No code panics while it holds the lock, so the data is always valid.
        let mut tally = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (said, count) = &mut *tally;
        *count += 1;
        if said.is_some_and(|said| now.since(said) < QUIET) {
            return None;
        }
        *said = Some(now);
        Some(std::mem::take(count))
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::config::{Limits, Resources};

    use super::*;
    use crate::{client, peer};

    #[test]
    fn the_log_has_a_line_now_and_then() {
        let tally = Tally::default();
        let start = Instant::from_nanos(5);
        assert_eq!(tally.count(start), Some(1));
        assert!((0..7).all(|_| tally.count(start).is_none()));
        assert_eq!(tally.count(start + QUIET), Some(8));
        assert_eq!(tally.count(start + QUIET), None);
    }

    #[test]
    fn the_answer_is_whole_and_names_the_limit_of_the_port() {
        let limits = Limits::default();
        for (door, has_flag) in
            [(client::door(&limits, Resources::default()), true), (peer::door(&limits), false)]
        {
            let crowd = Crowd::new(&door);
            let answer = String::from_utf8(bytes_of(&(crowd.answer)(7))).unwrap();
            let (head, body) = answer.split_once("\r\n\r\n").unwrap();
            assert!(head.starts_with("HTTP/1.1 503 Service Unavailable\r\n"), "{head}");
            assert!(head.contains(&format!("Content-Length: {}", body.len())), "{head}");
            assert!(head.contains("Connection: close"), "{head}");
            assert!(body.contains("all 7 ") && body.contains("LimitNOFILE="), "{body}");
            assert_eq!(body.contains("-max-client-connections"), has_flag, "{body}");
        }
    }
}
