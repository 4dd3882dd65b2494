//! The headers that Quorate members send to each other in addition to etcd's.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::base::release::{FIRST_WITH_SAFEGUARDS, RELEASE};
use crate::state::cluster::boots::{BootHistory, KnownPeer};
use crate::state::cluster::identity::{Incarnation, Introduction, Nonce};
use crate::state::cluster::version::Version;

/// The sender's incarnation: the random ID of its data directory. etcd never sends this header.
pub const INCARNATION: &str = "X-Quorate-Incarnation";
/// The nonce (random ID) of the sender's cluster, which exists once all members run Quorate.
pub const NONCE: &str = "X-Quorate-Nonce";
/// Set to `3` if the sender supports the v3 API.
pub const API: &str = "X-Quorate-API";
/// The recent boot IDs of the sender's data directory.
pub const BOOTS: &str = "X-Quorate-Boots";
/// The sender's record of the receiver, from which the receiver can detect its own data loss.
pub const EVIDENCE: &str = "X-Quorate-Evidence";
/// The sender's version of Quorate. etcd and Quorate 0.1.0 neither send nor read it.
pub(crate) const RELEASE_HEADER: &str = "X-Quorate-Version";

impl Introduction {
    /// Parses an introduction. `header` looks up a header by its lower-case name.
    pub fn read<'a>(header: impl Fn(&str) -> Option<&'a str>) -> Self {
        Self {
            incarnation: header("x-quorate-incarnation").and_then(Incarnation::parse),
            nonce: header("x-quorate-nonce").and_then(Nonce::parse),
            server: header("x-server-version").and_then(Version::parse),
            knows_v3: header("x-quorate-api") == Some("3"),
            knows_safeguards: header("x-quorate-version").and_then(Version::parse)
                >= Some(FIRST_WITH_SAFEGUARDS),
            boots: header("x-quorate-boots").and_then(BootHistory::parse),
            evidence: header("x-quorate-evidence").and_then(KnownPeer::parse),
        }
    }

    /// Encodes the introduction as headers, with the release of Quorate. The server version is left
    /// out, because it has etcd's own header.
    pub fn headers(self) -> Vec<(&'static str, String)> {
        let incarnation = self.incarnation.map(|it| (INCARNATION, it.to_string()));
        let nonce = self.nonce.map(|it| (NONCE, it.to_string()));
        let boots = self.boots.map(|it| (BOOTS, it.to_string()));
        let evidence = self.evidence.map(|it| (EVIDENCE, it.text()));
        let api = self.knows_v3.then(|| (API, "3".to_string()));
        let release = self.incarnation.map(|_| (RELEASE_HEADER, RELEASE.to_string()));
        [incarnation, nonce, boots, evidence, api, release].into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn introduction_round_trips_through_headers() {
        let intro = Introduction {
            incarnation: Some(Incarnation::new(&[1; 32])),
            nonce: Some(Nonce::new(&[2; 32])),
            server: None,
            knows_v3: true,
            knows_safeguards: true,
            boots: Some(BootHistory::first(&[3; 32]).next(&[4; 32])),
            evidence: KnownPeer::parse("00000000000000000000000000000001:2:0000000000000003:4:5"),
        };
        for intro in
            [intro, Introduction { nonce: None, evidence: None, ..intro }, Introduction::default()]
        {
            let headers = intro.headers();
            let header = |name: &str| {
                let found = headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
                found.map(|(_, value)| value.as_str())
            };
            assert_eq!(Introduction::read(header), intro);
        }
    }
}
