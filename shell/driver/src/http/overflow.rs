//! Rejects connections beyond a port's limits.
//!
//! A rejected client gets an error response before its connection is closed. That takes time, a
//! file descriptor, and with TLS a handshake. So only a few are rejected at a time, and the rest
//! wait in the accept queue.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_core::api::limits::no_memory_for_connections;
use quorate_core::base::http::Reply;
use quorate_core::base::time::Instant;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::Semaphore;
use tracing::{debug, warn};

use super::PortLimits;
use crate::concurrency::sync::lock;
use crate::concurrency::timer::with_timeout;
use crate::platform::{PendingConnection as _, Platform};
use crate::shutdown::TaskGroup;

const MAX_CONCURRENT_REJECTS: usize = 32;
/// Timeout for rejecting one connection.
const REJECT_TIMEOUT: Duration = Duration::from_millis(250);
/// How long to wait for the request. Closing with unread input resets the connection, and some
/// clients then lose the response. A short wait is enough: most clients send their request right
/// after they connect, and an idle connection may stay silent for long.
const REQUEST_WAIT: Duration = Duration::from_millis(10);
/// Minimum interval between log lines about refused connections or failed accepts.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Delay after an accept that failed for lack of a resource, which must be released first.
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
    /// Maximum number of open connections.
    limit: AtomicUsize,
    /// Builds the rejection response from `limit`.
    response: fn(usize) -> Reply,
    permits: Arc<Semaphore>,
    refused: LogCounter,
    failed: LogCounter,
}

impl Overflow {
    pub(super) fn new(port_limits: &PortLimits) -> Self {
        Self {
            port: port_limits.name,
            limit: AtomicUsize::new(port_limits.connections),
            response: port_limits.overflow_reply,
            permits: Arc::new(Semaphore::new(MAX_CONCURRENT_REJECTS)),
            refused: LogCounter::default(),
            failed: LogCounter::default(),
        }
    }

    pub(super) fn lower_limit(&self, limit: usize) {
        self.limit.fetch_min(limit, Ordering::Relaxed);
    }

    /// Counts a refused connection, and logs the count periodically.
    pub(super) fn log(&self, platform: &impl Platform, shortage: Shortage) {
        let Some(count) = self.refused.count(platform.mono()) else { return };
        let port = self.port;
        let limit = self.limit.load(Ordering::Relaxed);
        match shortage {
            Shortage::Connections => {
                warn!(
                    event = "connection_limit_reached",
                    port, "all {limit} connections are in use: refused {count} more"
                );
            }
            Shortage::Memory => warn!(
                event = "client_memory_exhausted",
                port,
                "the client memory budget is exhausted: refused {count} connections; \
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
        let response = encode_reply(&response);
        let clock = platform.clone();
        tasks.spawn(platform, async move {
            with_timeout(&clock, REJECT_TIMEOUT, send_rejection(&clock, pending, &response)).await;
            drop(permit);
        });
    }

    /// Handles a failed accept. Returns when the accept should be retried.
    pub(super) async fn handle_accept_error<P: Platform>(&self, platform: &P, error: &io::Error) {
        if is_connection_error(error) {
            debug!(
                event = "connection_aborted",
                port = self.port,
                %error,
                "a connection was closed before it was accepted"
            );
            return;
        }
        if let Some(count) = self.failed.count(platform.mono()) {
            warn!(
                event = "accept_failed",
                port = self.port,
                %error,
                "cannot accept connections, failed {count} times"
            );
        }
        platform.sleep(ACCEPT_BACKOFF).await;
    }
}

/// Whether an accept error concerns only that one connection, rather than the listener.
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
    with_timeout(platform, REQUEST_WAIT, stream.read(&mut [0; 4096])).await;
    // The client may have closed the connection already.
    let _ = stream.write_all(response).await;
    let _ = stream.shutdown().await;
}

fn encode_reply(reply: &Reply) -> Vec<u8> {
    let mut head = format!("HTTP/1.1 {} Service Unavailable\r\n", reply.status);
    let length = ("Content-Length", reply.body.len().to_string());
    for (name, value) in reply.headers.iter().chain([&length]) {
        head.extend([name, ": ", value, "\r\n"]);
    }
    [head.as_bytes(), b"\r\n", &reply.body].concat()
}

/// Counts events that are too frequent to log individually.
#[derive(Debug, Default)]
struct LogCounter(Mutex<(Option<Instant>, u64)>);

impl LogCounter {
    /// Counts an event. If a log line is due, returns the number of events since the last one.
    fn count(&self, now: Instant) -> Option<u64> {
        let mut counter = lock(&self.0);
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
