//! The settings of the connections between members.

use serde::{Deserialize, Serialize};

use super::{Config, Flag, Settings};
use crate::base::time::Duration;

pub(super) const FLAGS: &[Flag] = &[
    Flag::duration(
        "raft-read-timeout",
        "5s",
        "Idle time after which a stream from another member is dialed again; at least 5s.",
    ),
    Flag::duration(
        "raft-write-timeout",
        "5s",
        "Timeout for sending a message to another member outside a stream; at least 5s.",
    ),
];

pub(super) const TLS_FLAGS: &[Flag] = &[Flag::switch(
    "peer-skip-client-san-verification",
    "Accept a connecting member whose certificate is not valid for its peer URLs.",
)];

/// As in etcd, shorter timeouts are raised to this: an idle peer sends only three link heartbeats
/// in this time.
const MIN_TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout of a new connection, with its DNS query and its handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The election timeout for which all fixed timeouts towards peers are chosen.
const DEFAULT_ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

impl Config {
    /// The time that is added to every timeout towards a peer: what the election timeout has above
    /// its default.
    ///
    /// An election timeout is five to ten round trips, and a call on a new connection takes four at
    /// most. No fixed timeout is below the default, so each then covers such a call.
    pub(crate) const fn peer_slack(&self) -> Duration {
        slack(self.election_timeout)
    }
}

pub(super) const fn slack(election_timeout: Duration) -> Duration {
    election_timeout.saturating_sub(DEFAULT_ELECTION_TIMEOUT)
}

/// The settings of the connections between members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerLinkConfig {
    /// `-raft-read-timeout`: how long a stream from a peer may be silent before it is dialed again.
    pub read_timeout: Duration,
    /// `-raft-write-timeout`: how long a peer may take to accept a message outside a stream.
    pub write_timeout: Duration,
    /// How long a new connection may take. It grows with `-election-timeout`.
    pub connect_timeout: Duration,
    /// Whether the certificate of a connecting peer must be valid for one of its peer URLs.
    /// `-peer-skip-client-san-verification` turns this off.
    pub checks_certificate_hosts: bool,
}

impl PeerLinkConfig {
    pub(super) fn read(settings: &Settings) -> Self {
        Self {
            read_timeout: settings.duration("raft-read-timeout").max(MIN_TIMEOUT),
            write_timeout: settings.duration("raft-write-timeout").max(MIN_TIMEOUT),
            connect_timeout: CONNECT_TIMEOUT + slack(settings.millis("election-timeout")),
            checks_certificate_hosts: !settings.is_on("peer-skip-client-san-verification"),
        }
    }
}

impl Default for PeerLinkConfig {
    fn default() -> Self {
        Self::read(&Settings::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_read_and_short_timeouts_are_raised() {
        let settings = Settings::new()
            .flag("raft-read-timeout", "1m")
            .flag("raft-write-timeout", "1s")
            .flag("experimental-peer-skip-client-san-verification", "true");
        let expected = PeerLinkConfig {
            read_timeout: Duration::from_secs(60),
            write_timeout: MIN_TIMEOUT,
            connect_timeout: CONNECT_TIMEOUT,
            checks_certificate_hosts: false,
        };
        assert_eq!(Config::validate(settings, [0; 32]).unwrap().peer_links, expected);
        assert!(PeerLinkConfig::default().checks_certificate_hosts);
    }
}
