//! The limits on connections and requests, and how they adapt to the limit on open files.

use alloc::format;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use super::refusals::flag_error;
use super::{Flag, Settings};
use crate::base::error::Refusal;
use crate::base::time::Duration;

/// A request over a limit gets an error, never a silent drop.
pub(super) const FLAGS: &[Flag] = &[
    Flag::count(
        "max-client-connections",
        "16384",
        "Maximum number of simultaneous client connections.",
    ),
    Flag::count(
        "max-watchers",
        "10000",
        "Maximum number of simultaneous v2 watches. If it is given, v3 watches have the same limit, \
         counted separately.",
    ),
    Flag::count(
        "max-header-bytes",
        "65536",
        "Maximum size of the headers of a request, in bytes; at least 8192.",
    ),
    Flag::count(
        "max-url-bytes",
        "32768",
        "Maximum size of the path and query of a request, in bytes.",
    ),
    Flag::count("max-body-bytes", "10485760", "Maximum size of the body of a request, in bytes."),
    Flag::millis(
        "header-timeout",
        "30000",
        "Timeout for receiving the headers of a request, from its first byte, in milliseconds.",
    ),
    Flag::millis(
        "body-timeout",
        "60000",
        "Timeout for receiving the body of a request, in milliseconds.",
    ),
    Flag::millis(
        "idle-timeout",
        "600000",
        "Time after which an idle client connection is closed, in milliseconds. Clients keep \
         connections in pools, and expect them to stay open.",
    ),
];

/// The lowest allowed limit on the size of a request head, in bytes.
const MIN_HEAD_BYTES: u64 = 8192;

/// The limit on incoming peer connections. No flag sets it, because a cluster has few members.
const MAX_PEER_CONNECTIONS: usize = 1024;

/// The descriptors reserved for the WAL, snapshots, directories, the runtime, outgoing peer
/// connections, and error responses to clients over the limit.
const RESERVED_FDS: u64 = 160;
/// The minimum number of incoming peer connections that are accepted.
const MIN_PEER_FDS: u64 = 16;
/// A proxy needs two descriptors per client: the client's connection, and one to a member.
const FDS_PER_PROXY_CLIENT: u64 = 2;

/// The limits of the ports. Most are for the client port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientLimits {
    /// `-max-client-connections`
    pub connections: usize,
    /// The connection limit in proxy mode.
    pub forwarded: usize,
    /// The limit on incoming peer connections.
    pub peers: usize,
    /// `-max-watchers`
    pub watchers: usize,
    /// `-max-header-bytes`
    pub head_bytes: usize,
    /// `-max-url-bytes`: path and query.
    pub url_bytes: usize,
    /// `-max-body-bytes`
    pub body_bytes: usize,
    /// `-header-timeout`: from the first byte of a request to the end of its head.
    pub head_timeout: Duration,
    /// `-body-timeout`: from the end of the head to the end of the body.
    pub body_timeout: Duration,
    /// `-idle-timeout`: between two requests on one connection.
    pub idle_timeout: Duration,
}

impl ClientLimits {
    /// Reads the flags, whose syntax must already have been checked.
    ///
    /// # Errors
    /// A limit is so low that no client could send a request.
    pub(super) fn read(settings: &Settings) -> Result<Self, Refusal> {
        let number = |flag: &str, min: u64| match settings.number(flag) {
            number if number >= min => Ok(number),
            _ => Err(flag_error(&format!("-{flag} should be at least {min}")).hint(format!(
                "-{flag} is {}; no client could send a request",
                settings.value(flag)
            ))),
        };
        let count = |flag, min| {
            number(flag, min).map(|number| usize::try_from(number).unwrap_or(usize::MAX))
        };
        let time = |flag| number(flag, 1).map(Duration::from_millis);
        Ok(Self {
            connections: count("max-client-connections", 1)?,
            forwarded: count("max-client-connections", 1)?,
            peers: MAX_PEER_CONNECTIONS,
            watchers: count("max-watchers", 1)?,
            head_bytes: count("max-header-bytes", MIN_HEAD_BYTES)?,
            url_bytes: count("max-url-bytes", 1)?,
            body_bytes: count("max-body-bytes", 1)?,
            head_timeout: time("header-timeout")?,
            body_timeout: time("body-timeout")?,
            idle_timeout: time("idle-timeout")?,
        })
    }

    /// The number of file descriptors that `-max-client-connections` needs, as a member or a proxy.
    pub fn descriptors(&self) -> u64 {
        let clients = (self.connections as u64).saturating_mul(FDS_PER_PROXY_CLIENT);
        clients.saturating_add(RESERVED_FDS + MAX_PEER_CONNECTIONS as u64)
    }

    /// Lowers the limits to fit into `descriptors` file descriptors. A member that runs out of them
    /// can neither write snapshots nor reach peers, so its files and peers come before clients.
    pub fn fit_to_descriptors(&mut self, descriptors: u64) {
        let peers = (descriptors / 8).clamp(MIN_PEER_FDS, MAX_PEER_CONNECTIONS as u64);
        let reserved = RESERVED_FDS.min(descriptors / 4);
        let clients = descriptors.saturating_sub(peers + reserved).max(1);
        let lower = |limit: &mut usize, share: u64| {
            *limit = usize::try_from(share).unwrap_or(usize::MAX).min(*limit).max(1);
        };
        lower(&mut self.peers, peers);
        lower(&mut self.connections, clients);
        lower(&mut self.forwarded, clients / FDS_PER_PROXY_CLIENT);
    }

    /// Describes the connection limit for the log. `descriptors` is the process's limit on open
    /// files, and `wanted` holds the limits from the flags.
    pub fn describe(&self, descriptors: u64, wanted: &Self) -> String {
        let clients = self.connections;
        if clients >= wanted.connections {
            return format!("up to {clients} simultaneous client connections");
        }
        let wanted = wanted.connections;
        format!(
            "up to {clients} simultaneous client connections instead of {wanted} \
             (-max-client-connections): this process may open only {descriptors} files; raise that \
             limit with LimitNOFILE= in the systemd unit, or with ulimit -n"
        )
    }
}

impl Default for ClientLimits {
    fn default() -> Self {
        Self::read(&Settings::new()).expect("the defaults are valid")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits_for(descriptors: u64) -> ClientLimits {
        let mut limits = ClientLimits::default();
        limits.fit_to_descriptors(descriptors);
        limits
    }

    #[test]
    fn clients_get_the_descriptors_left_by_member_and_peers() {
        for (descriptors, clients, forwarded, peers) in [
            (200, 125, 62, 25),
            (1024, 736, 368, 128),
            (4096, 3424, 1712, 512),
            (1 << 20, 16_384, 16_384, 1024),
        ] {
            let ClientLimits { connections, forwarded: by_proxy, peers: of_peers, .. } =
                limits_for(descriptors);
            assert_eq!((connections, by_proxy, of_peers), (clients, forwarded, peers));
        }
    }

    #[test]
    fn requested_descriptors_cover_the_default_limits() {
        let limits = ClientLimits::default();
        assert_eq!(limits_for(limits.descriptors()), limits);
    }

    #[test]
    fn limits_stay_positive_with_few_descriptors() {
        for descriptors in 0..64 {
            let ClientLimits { connections, forwarded, peers, .. } = limits_for(descriptors);
            assert!(connections > 0 && forwarded > 0 && peers > 0, "{descriptors}");
        }
    }

    #[test]
    fn message_explains_how_to_raise_the_limit() {
        let wanted = ClientLimits::default();
        let message = limits_for(1024).describe(1024, &wanted);
        assert!(message.contains("736") && message.contains("LimitNOFILE="), "{message}");
        let message = limits_for(1 << 20).describe(1 << 20, &wanted);
        assert_eq!(message, "up to 16384 simultaneous client connections");
    }
}
