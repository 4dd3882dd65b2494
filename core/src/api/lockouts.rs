//! Remembers the clients whose handshakes or logins fail, so that the status can name them.
//!
//! Anyone who reaches the port may read the report. So it has addresses, but no user names.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::time::{Duration, Instant};
use crate::base::tls::HandshakeError;

/// How long a client is reported after its last attempt. gRPC's backoff grows to two minutes.
const MEMORY: Duration = Duration::from_secs(150);

/// A client that fails for this long is a program that retries, and no typo.
const LASTING: Duration = Duration::from_secs(10);

/// The most clients that are remembered. The one with the fewest attempts makes way.
const MAX_CLIENTS: usize = 16;

/// Why a client is refused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum LockoutKind {
    /// One side has rejected the other's certificate.
    Certificate,
    /// The user name or the password is wrong.
    Login,
    /// Any other failed handshake, as of a port scanner or a load balancer's probe.
    #[default]
    #[serde(other)]
    Handshake,
}

/// A client that was refused recently.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Lockout {
    pub(crate) client: String,
    pub(crate) kind: LockoutKind,
    /// The cause of the last refusal.
    pub(crate) cause: String,
    pub(crate) attempts: u64,
    /// Whether the client has kept trying.
    pub(crate) is_lasting: bool,
}

/// The recent refusals, by client.
#[derive(Debug, Default)]
pub struct Lockouts(BTreeMap<(String, LockoutKind), Attempts>);

#[derive(Debug)]
struct Attempts {
    first: Instant,
    last: Instant,
    count: u64,
    cause: String,
}

impl Lockouts {
    /// Records a failed handshake. `origin` is the client's address, with or without a port.
    pub fn record_handshake(&mut self, now: Instant, origin: &str, failure: &HandshakeError) {
        let host = origin.rsplit_once(':').map_or(origin, |(host, _)| host);
        let kind = match failure {
            HandshakeError::Theirs(_) | HandshakeError::Alert(_) => LockoutKind::Certificate,
            _ => LockoutKind::Handshake,
        };
        self.record(now, host, kind, failure.to_string());
    }

    /// Records a login with a wrong user name or password.
    pub fn record_login(&mut self, now: Instant, client: &str) {
        self.record(now, client, LockoutKind::Login, "its user name or password is wrong".into());
    }

    fn record(&mut self, now: Instant, client: &str, kind: LockoutKind, cause: String) {
        self.0.retain(|_, attempts| now.since(attempts.last) < MEMORY);
        let key = (client.into(), kind);
        if !self.0.contains_key(&key) && self.0.len() >= MAX_CLIENTS {
            let rarest = self.0.iter().min_by_key(|(_, it)| (it.count, it.last));
            let rarest = rarest.map(|(key, _)| key.clone());
            self.0.retain(|key, _| Some(key) != rarest.as_ref());
        }
        let (first, count) = self.0.get(&key).map_or((now, 0), |it| (it.first, it.count));
        self.0.insert(key, Attempts { first, last: now, count: count + 1, cause });
    }

    /// The clients that were refused recently.
    pub fn report(&self, now: Instant) -> Vec<Lockout> {
        let recent = self.0.iter().filter(|(_, attempts)| now.since(attempts.last) < MEMORY);
        Vec::from_iter(recent.map(|((client, kind), attempts)| Lockout {
            client: client.clone(),
            kind: *kind,
            cause: attempts.cause.clone(),
            attempts: attempts.count,
            is_lasting: attempts.count > 3 && attempts.last.since(attempts.first) >= LASTING,
        }))
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::default() + Duration::from_secs(seconds)
    }

    #[test]
    fn client_that_keeps_trying_outlasts_a_scan_and_is_forgotten_once_it_stops() {
        let mut lockouts = Lockouts::default();
        let lasting = |lockouts: &Lockouts, now| {
            let report = lockouts.report(at(now)).into_iter().filter(|it| it.is_lasting);
            Vec::from_iter(report.map(|it| (it.client, it.attempts)))
        };
        for second in [0, 1, 2, 3, 10] {
            assert_eq!(lasting(&lockouts, second), []);
            let failure = HandshakeError::Alert("unknown CA".into());
            lockouts.record_handshake(at(second), &format!("10.0.0.1:{second}"), &failure);
        }
        for host in 0..1_000 {
            lockouts.record_login(at(11), &format!("host{host}"));
        }
        assert_eq!(lockouts.report(at(11)).len(), MAX_CLIENTS);
        assert_eq!(lasting(&lockouts, 159), [("10.0.0.1".into(), 5)]);
        assert_eq!(lasting(&lockouts, 160), []);
    }
}
