//! Rate-limits the log lines about failed TLS handshakes.
//!
//! A peer with an expired certificate dials ten times a second, but is logged once a minute.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use quorate_core::base::time::Instant;
use quorate_core::base::tls::HandshakeError;

use crate::concurrency::sync::lock;

/// How long a repeated failure is suppressed.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of remembered failures. Beyond it, new ones are suppressed until some expire.
const MAX_ENTRIES: usize = 256;

/// When each failure was last logged, by host and message.
#[derive(Debug, Default)]
pub(super) struct LogLimiter(Mutex<BTreeMap<(String, String), Instant>>);

impl LogLimiter {
    /// Whether to log this failure: it was not logged recently for the same host, on any port.
    pub(super) fn should_log(&self, now: Instant, origin: &str, failure: &HandshakeError) -> bool {
        let host = origin.rsplit_once(':').map_or(origin, |(host, _)| host);
        let key = (host.to_owned(), failure.to_string());
        let mut logged = lock(&self.0);
        logged.retain(|_, at| now.since(*at) < LOG_INTERVAL);
        if logged.contains_key(&key) || logged.len() >= MAX_ENTRIES {
            return false;
        }
        logged.insert(key, now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_failure_is_logged_once_per_interval() {
        let limiter = LogLimiter::default();
        let start = Instant::from_nanos(0);
        assert!(limiter.should_log(start, "[::1]:1", &HandshakeError::NotTls));
        assert!(!limiter.should_log(start, "[::1]:2", &HandshakeError::NotTls));
        assert!(limiter.should_log(start, "[::1]:2", &HandshakeError::PlainRequest));
        assert!(limiter.should_log(start, "10.0.0.1:1", &HandshakeError::NotTls));
        assert!(limiter.should_log(start + LOG_INTERVAL, "[::1]:3", &HandshakeError::NotTls));
    }

    #[test]
    fn limiter_entries_are_bounded() {
        let limiter = LogLimiter::default();
        let start = Instant::from_nanos(0);
        let logs =
            |host: usize, at| limiter.should_log(at, &format!("{host}:1"), &HandshakeError::NotTls);
        assert!((0..MAX_ENTRIES).all(|host| logs(host, start)));
        assert!(!logs(MAX_ENTRIES, start));
        assert!(logs(MAX_ENTRIES, start + LOG_INTERVAL));
    }
}
