//! The timeouts and keepalive pings of a connection.

use std::time::Duration;

use quorate_core::base::time::Instant;

use super::metered::Traffic;
use crate::http::Door;

/// How long an idle client may take to acknowledge GOAWAY.
const GO_AWAY_TIMEOUT: Duration = Duration::from_secs(1);

/// What a connection must do at a deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Due {
    Close,
    /// Ask the client to close the connection.
    GoAway,
    Ping,
}

/// Since when a connection is in each state that has a timeout.
pub(super) struct Liveness {
    door: Door,
    last_read: Instant,
    pinged: Option<Instant>,
    /// Without a stream.
    idle: Option<Instant>,
    in_head: Option<Instant>,
    /// Unable to write.
    blocked: Option<Instant>,
    is_going_away: bool,
}

impl Liveness {
    pub(super) const fn new(door: Door, now: Instant) -> Self {
        Self {
            door,
            last_read: now,
            pinged: None,
            idle: None,
            in_head: None,
            blocked: None,
            is_going_away: false,
        }
    }

    /// Records what has happened since the last call. `is_busy` says whether a stream was open.
    pub(super) fn observe(&mut self, now: Instant, traffic: &Traffic, is_busy: bool) {
        if traffic.read > 0 {
            (self.last_read, self.pinged) = (now, None);
        }
        if traffic.written > 0 {
            self.blocked = None;
        }
        if traffic.has_completed_head {
            self.in_head = None;
        }
        self.idle = (!is_busy).then(|| self.idle.unwrap_or(now));
        self.in_head = traffic.is_in_head.then(|| self.in_head.unwrap_or(now));
        self.blocked = traffic.is_blocked.then(|| self.blocked.unwrap_or(now));
    }

    pub(super) const fn pinged(&mut self, now: Instant) {
        self.pinged = Some(now);
    }

    pub(super) const fn going_away(&mut self, now: Instant) {
        (self.is_going_away, self.idle) = (true, Some(now));
    }

    /// The next deadline.
    pub(super) fn next(&self) -> Option<(Instant, Due)> {
        let door = &self.door;
        let idle = self.idle.map(|since| match self.is_going_away {
            true => (since + GO_AWAY_TIMEOUT, Due::Close),
            false => (since + door.idle_timeout, Due::GoAway),
        });
        let keepalive = door.resources.and_then(|resources| resources.keepalive);
        let ping = keepalive.map(|keepalive| match self.pinged {
            Some(pinged) => (pinged + keepalive.timeout, Due::Close),
            None => (self.last_read + keepalive.interval, Due::Ping),
        });
        let head = self.in_head.map(|since| (since + door.head_timeout, Due::Close));
        let send = self.blocked.zip(door.send_timeout());
        let send = send.map(|(since, timeout)| (since + timeout, Due::Close));
        [idle, ping, head, send].into_iter().flatten().min()
    }
}
