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

use super::PortLimits;
use crate::platform::{PendingConnection, Platform};
use crate::shutdown::TaskGroup;

/// Connections that are turned away at the same time.
const MAX_CONCURRENT_REJECTS: usize = 32;
/// How long it may take to turn one away.
const REJECT_TIMEOUT: Duration = Duration::from_millis(250);
/// How long to wait for the request. If it is unread when the connection is closed, the system
/// resets the connection, and some clients lose the answer. A request comes with the connection, or
/// much later.
const REQUEST_WAIT: Duration = Duration::from_millis(10);
/// How often the log may report refused connections, and failed accepts.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The pause after an accept that has failed for lack of a resource. Others must release it first.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Why a connection is refused.
#[derive(Clone, Copy, Debug)]
pub(super) enum Shortage {
    Connections,
    Memory,
}

/// Handles the connections of one port that are beyond its limit.
#[derive(Debug)]
pub(super) struct Overflow {
    port: &'static str,
    /// Connections that are accepted.
    limit: AtomicUsize,
    /// The answer when that many are open.
    response: fn(usize) -> Reply,
    permits: Arc<Semaphore>,
    refused: LogCounter,
    failed: LogCounter,
}

impl Overflow {
    pub(super) fn new(port_limits: &PortLimits) -> Self {
        let PortLimits { name: port, connections, overflow_reply: response, .. } = *port_limits;
        let (limit, permits) =
            (AtomicUsize::new(connections), Arc::new(Semaphore::new(MAX_CONCURRENT_REJECTS)));
        Self {
            port,
            limit,
            response,
            permits,
            refused: LogCounter::default(),
            failed: LogCounter::default(),
        }
    }

    /// Lowers the limit.
    pub(super) fn lower_limit(&self, limit: usize) {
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
    pub(super) async fn reject<P: Platform>(
        &self,
        platform: &P,
        tasks: &TaskGroup,
        pending: P::Pending,
        shortage: Shortage,
    ) {
        self.log(platform, shortage);
        let permit = tokio::select! {
            biased;
            () = tasks.draining() => return,
            permit = Arc::clone(&self.permits).acquire_owned() => permit,
        };
        let response = match shortage {
            Shortage::Connections => (self.response)(self.limit.load(Ordering::Relaxed)),
            Shortage::Memory => no_memory_for_connections(),
        };
        let (clock, response) = (platform.clone(), encode_reply(&response));
        tasks.spawn(platform, async move {
            tokio::select! {
                biased;
                () = send_rejection(&clock, pending, &response) => {}
                () = clock.sleep(REJECT_TIMEOUT) => {}
            }
            drop(permit);
        });
    }

    /// Handles a failed accept. Ends when it is worth trying again.
    pub(super) async fn handle_accept_error<P: Platform>(&self, platform: &P, error: &io::Error) {
        if is_connection_error(error) {
            debug!(port = self.port, %error, "a connection was closed before it was accepted");
            return;
        }
        if let Some(count) = self.failed.count(platform.mono()) {
            warn!(port = self.port, %error, "cannot accept connections, failed {count} times");
        }
        platform.sleep(ACCEPT_BACKOFF).await;
    }
}

/// Whether the error belongs to the connection. The system reports such errors when the connection
/// is accepted.
fn is_connection_error(error: &io::Error) -> bool {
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

async fn send_rejection<P: Platform>(platform: &P, pending: P::Pending, response: &[u8]) {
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
        () = platform.sleep(REQUEST_WAIT) => {}
    }
    // The client may have closed the connection already.
    let _ = stream.write_all(response).await;
    let _ = stream.shutdown().await;
}

async fn read_some(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<usize> {
    stream.read(&mut [0; 4096]).await
}

fn encode_reply(reply: &Reply) -> Vec<u8> {
    let mut head = format!("HTTP/1.1 {} Service Unavailable\r\n", reply.status);
    let length = ("Content-Length", reply.body.len().to_string());
    for (name, value) in reply.headers.iter().chain([&length]) {
        head.extend([name, ": ", value, "\r\n"]);
    }
    [head.as_bytes(), b"\r\n", &reply.body].concat()
}

/// Counts what happens too often to be logged each time.
#[derive(Debug, Default)]
struct LogCounter(Mutex<(Option<Instant>, u64)>);

impl LogCounter {
    /// Counts an event. If it is time for another log line, returns how many events there were
    /// since the last.
    fn count(&self, now: Instant) -> Option<u64> {
        // No code panics while it holds the lock, so the data is always valid.
        let mut counter = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (logged_at, count) = &mut *counter;
        *count += 1;
        if logged_at.is_some_and(|logged_at| now.since(logged_at) < LOG_INTERVAL) {
            return None;
        }
        *logged_at = Some(now);
        Some(std::mem::take(count))
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::config::{ClientLimits, Resources};

    use super::*;
    use crate::{client, peer};

    #[test]
    fn log_counter_reports_once_per_interval() {
        let counter = LogCounter::default();
        let start = Instant::from_nanos(5);
        assert_eq!(counter.count(start), Some(1));
        assert!((0..7).all(|_| counter.count(start).is_none()));
        assert_eq!(counter.count(start + LOG_INTERVAL), Some(8));
        assert_eq!(counter.count(start + LOG_INTERVAL), None);
    }

    #[test]
    fn rejection_is_complete_and_names_the_port_limit() {
        let limits = ClientLimits::default();
        for (port_limits, has_flag) in [
            (client::port_limits(&limits, Resources::default()), true),
            (peer::port_limits(&limits), false),
        ] {
            let overflow = Overflow::new(&port_limits);
            let response = String::from_utf8(encode_reply(&(overflow.response)(7))).unwrap();
            let (head, body) = response.split_once("\r\n\r\n").unwrap();
            assert!(head.starts_with("HTTP/1.1 503 Service Unavailable\r\n"), "{head}");
            assert!(head.contains(&format!("Content-Length: {}", body.len())), "{head}");
            assert!(head.contains("Connection: close"), "{head}");
            assert!(body.contains("all 7 ") && body.contains("LimitNOFILE="), "{body}");
            assert_eq!(body.contains("-max-client-connections"), has_flag, "{body}");
        }
    }
}
