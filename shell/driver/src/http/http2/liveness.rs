//! Tracks the timeouts and keepalive pings of an HTTP/2 connection.

use std::time::Duration;

use quorate_core::base::time::Instant;

use super::metered::Traffic;
use crate::http::PortLimits;

/// How long an idle client may take to acknowledge GOAWAY.
const GO_AWAY_TIMEOUT: Duration = Duration::from_secs(1);

/// The slowest link, in bytes per second, over which the last responses of a connection still arrive.
const MIN_DELIVERY_RATE: f64 = 256e3;

/// The longest time that written data is assumed to stay in socket buffers.
const MAX_DELIVERY_TIME: Duration = Duration::from_secs(10);

/// How long a connection stays on offer after a late handshake. A client that has waited for it calls
/// at once. Any other client has better endpoints, and should not count this one among them.
const FIRST_CALL_TIMEOUT: Duration = Duration::from_millis(250);

/// What a connection must do at a deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TimeoutAction {
    Close,
    /// Ask the client to close the connection.
    GoAway,
    /// The same, but a call that crosses the frame may still be sent to another member.
    Withdraw,
    Ping,
}

/// The times at which a connection entered each state that has a timeout.
pub(super) struct Liveness {
    limits: PortLimits,
    last_read: Instant,
    pinged_at: Option<Instant>,
    /// Set while no stream is open.
    idle_since: Option<Instant>,
    /// Set while a request head is incomplete.
    head_since: Option<Instant>,
    /// Set while writes are blocked.
    blocked_since: Option<Instant>,
    /// When even a slow client has received all that was written.
    delivered_at: Instant,
    /// Set from a late handshake until the first call.
    offered_at: Option<Instant>,
    is_going_away: bool,
}

impl Liveness {
    pub(super) const fn new(limits: PortLimits, now: Instant) -> Self {
        Self {
            limits,
            last_read: now,
            pinged_at: None,
            idle_since: None,
            head_since: None,
            blocked_since: None,
            delivered_at: now,
            offered_at: None,
            is_going_away: false,
        }
    }

    /// Records the traffic since the last call. `is_busy` says whether a stream was open.
    pub(super) fn observe(&mut self, now: Instant, traffic: &Traffic, is_busy: bool) {
        // A pause is not the fault of the client.
        if traffic.read > 0 || traffic.is_paused {
            self.last_read = now;
            self.pinged_at = None;
        }
        if traffic.written > 0 {
            let time = Duration::from_secs_f64(traffic.written as f64 / MIN_DELIVERY_RATE);
            self.delivered_at = (self.delivered_at.max(now) + time).min(now + MAX_DELIVERY_TIME);
            self.blocked_since = None;
        }
        if traffic.has_completed_head || traffic.is_paused {
            self.head_since = None;
        }
        if is_busy {
            self.offered_at = None;
        }
        self.idle_since = (!is_busy).then(|| self.idle_since.unwrap_or(now));
        self.head_since = traffic.is_in_head.then(|| self.head_since.unwrap_or(now));
        self.blocked_since = traffic.is_blocked.then(|| self.blocked_since.unwrap_or(now));
    }

    pub(super) const fn expect_call(&mut self, now: Instant) {
        self.offered_at = Some(now);
    }

    pub(super) const fn is_going_away(&self) -> bool {
        self.is_going_away
    }

    pub(super) const fn record_ping(&mut self, now: Instant) {
        self.pinged_at = Some(now);
    }

    pub(super) const fn record_go_away(&mut self, now: Instant) {
        self.is_going_away = true;
        self.offered_at = None;
        self.idle_since = Some(now);
    }

    pub(super) fn next_deadline(&self) -> Option<(Instant, TimeoutAction)> {
        let limits = &self.limits;
        let idle = self.idle_since.map(|since| match self.is_going_away {
            true => ((since + GO_AWAY_TIMEOUT).max(self.delivered_at), TimeoutAction::Close),
            false => (since + limits.idle_timeout, TimeoutAction::GoAway),
        });
        let keepalive = limits.resources.and_then(|resources| resources.keepalive);
        let ping = keepalive.map(|keepalive| match self.pinged_at {
            Some(pinged_at) => (pinged_at + keepalive.timeout, TimeoutAction::Close),
            None => (self.last_read + keepalive.interval, TimeoutAction::Ping),
        });
        let head = self.head_since.map(|since| (since + limits.head_timeout, TimeoutAction::Close));
        let send = self.blocked_since.zip(limits.send_timeout());
        let send = send.map(|(since, timeout)| (since + timeout, TimeoutAction::Close));
        let offer = self.offered_at.map(|at| (at + FIRST_CALL_TIMEOUT, TimeoutAction::Withdraw));
        [idle, ping, head, send, offer].into_iter().flatten().min()
    }
}
