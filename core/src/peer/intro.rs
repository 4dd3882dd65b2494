//! The headers that Quorate members send to each other in addition to etcd's.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::base::release::UNREPORTED_RELEASE;
use crate::state::cluster::boots::{BootHistory, KnownPeer};
use crate::state::cluster::identity::{Incarnation, Introduction, Nonce};
use crate::state::cluster::version::Version;

/// The sender's incarnation: the random ID of its data directory. etcd never sends this header.
pub(crate) const INCARNATION: &str = "X-Quorate-Incarnation";
/// The nonce (random ID) of the sender's cluster, which exists once all members run Quorate.
pub(crate) const NONCE: &str = "X-Quorate-Nonce";
/// Always `3`. No member reads it any more, but releases up to 0.9.6 refuse a peer without it.
const API: &str = "X-Quorate-API";
/// The recent boot IDs of the sender's data directory.
pub(crate) const BOOTS: &str = "X-Quorate-Boots";
/// The sender's record of the receiver, from which the receiver can detect its own data loss.
pub(crate) const EVIDENCE: &str = "X-Quorate-Evidence";
/// The sender's version of Quorate. etcd and Quorate 0.1.0 neither send nor read it.
const RELEASE_HEADER: &str = "X-Quorate-Version";

impl Introduction {
    /// Parses an introduction. `header` looks up a header by its lower-case name.
    pub fn read<'a>(header: impl Fn(&str) -> Option<&'a str>) -> Self {
        let incarnation = header("x-quorate-incarnation").and_then(Incarnation::parse);
        let reported = header("x-quorate-version").and_then(Version::parse);
        Self {
            incarnation,
            nonce: header("x-quorate-nonce").and_then(Nonce::parse),
            server: header("x-server-version").and_then(Version::parse),
            release: incarnation.map(|_| reported.unwrap_or(UNREPORTED_RELEASE)),
            boots: header("x-quorate-boots").and_then(BootHistory::parse),
            evidence: header("x-quorate-evidence").and_then(KnownPeer::parse),
        }
    }

    /// Encodes the introduction as headers. The server version is left out, because it has etcd's own
    /// header.
    pub fn headers(self) -> Vec<(&'static str, String)> {
        let incarnation = self.incarnation.map(|it| (INCARNATION, it.to_string()));
        let nonce = self.nonce.map(|it| (NONCE, it.to_string()));
        let boots = self.boots.map(|it| (BOOTS, it.to_string()));
        let evidence = self.evidence.map(|it| (EVIDENCE, it.text()));
        let api = self.release.map(|_| (API, "3".to_string()));
        let release = self.incarnation.and(self.release).map(|it| (RELEASE_HEADER, it.to_string()));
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
            release: Some(Version::new(0, 7, 3)),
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
