//! Counts failed handshakes and logins, and remembers their clients for the status.

use std::net::IpAddr;
use std::sync::Mutex;

use prometheus::IntCounter;
use quorate_core::api::lockouts::{Lockout, Lockouts};
use quorate_core::base::time::Instant;
use quorate_core::base::tls::HandshakeError;

use super::MetricFactory;
use crate::concurrency::sync::lock;

pub(crate) struct RefusalMonitor {
    client_handshakes: IntCounter,
    peer_handshakes: IntCounter,
    logins: IntCounter,
    lockouts: Mutex<Lockouts>,
}

impl RefusalMonitor {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Self {
        let handshakes = factory.counters(
            "quorate_handshakes_refused_total",
            "TLS handshakes that either side has refused.",
            &["port"],
        );
        Self {
            client_handshakes: handshakes.with_label_values(&["client"]),
            peer_handshakes: handshakes.with_label_values(&["peer"]),
            logins: factory.counter(
                "quorate_logins_refused_total",
                "Logins with a wrong user name or password.",
            ),
            lockouts: Mutex::default(),
        }
    }

    pub(crate) fn record_handshake(&self, now: Instant, origin: &str, failure: &HandshakeError) {
        self.client_handshakes.inc();
        lock(&self.lockouts).record_handshake(now, origin, failure);
    }

    /// The status names the peers by their links instead.
    pub(crate) fn record_peer_handshake(&self) {
        self.peer_handshakes.inc();
    }

    pub(crate) fn record_login(&self, now: Instant, address: Option<IpAddr>) {
        self.logins.inc();
        let client = address.map_or_else(|| "a Unix socket".into(), |it| it.to_string());
        lock(&self.lockouts).record_login(now, &client);
    }

    pub(crate) fn report(&self, now: Instant) -> Vec<Lockout> {
        lock(&self.lockouts).report(now)
    }
}
