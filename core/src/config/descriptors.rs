//! Divides the file descriptors that a process may have open.
//!
//! Every connection takes one, and so does every file. A member that has none left can write no
//! snapshot and reach no peer. So its own files and its peers come first, and clients get the rest.

use alloc::format;
use alloc::string::String;

use super::ClientLimits;

/// Reserved for the log, snapshots, directories and the runtime, for connections to other members,
/// and for telling clients that there is no room for them.
const RESERVED_FDS: u64 = 160;
/// The least and the most connections from other members that are accepted.
const PEER_FDS: (u64, u64) = (16, 1024);
/// Descriptors that a proxy needs for each client: one for the client's connection, one for a
/// connection to a member.
const FDS_PER_PROXY_CLIENT: u64 = 2;

impl ClientLimits {
    /// How many descriptors are needed to accept as many clients as `-max-client-connections`
    /// allows, as a member or as a proxy.
    pub fn descriptors(&self) -> u64 {
        let clients = (self.connections as u64).saturating_mul(FDS_PER_PROXY_CLIENT);
        clients.saturating_add(RESERVED_FDS + PEER_FDS.1)
    }

    /// Lowers the limits to what `descriptors` suffice for. It never raises one.
    pub fn share(&mut self, descriptors: u64) {
        let peers = (descriptors / 8).clamp(PEER_FDS.0, PEER_FDS.1);
        let reserved = RESERVED_FDS.min(descriptors / 4);
        let clients = descriptors.saturating_sub(peers + reserved).max(1);
        let lower = |limit: &mut usize, share: u64| {
            *limit = usize::try_from(share).unwrap_or(usize::MAX).min(*limit).max(1);
        };
        lower(&mut self.peers, peers);
        lower(&mut self.connections, clients);
        lower(&mut self.forwarded, clients / FDS_PER_PROXY_CLIENT);
    }

    /// How many clients are accepted, in words for the log. `descriptors` is the limit of the
    /// process, and `wanted` has the limits from the flags.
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

#[cfg(test)]
mod tests {
    use super::*;

    fn limits_for(descriptors: u64) -> ClientLimits {
        let mut limits = ClientLimits::default();
        limits.share(descriptors);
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
