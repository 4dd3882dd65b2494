//! `GET /members` on the peer port: what members of Quorate add to etcd's answer.
//!
//! A member asks the others before it forms or joins a cluster. Header names are in lower case,
//! because that is how they are read from an answer.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::base::id::MemberId;
use crate::state::cluster::identity::Incarnation;

/// The query of `GET /members` that asks for a quorum to confirm the answer. etcd ignores it.
pub const CONFIRM_QUERY: &str = "quorum=true";

/// The header with the result: one of the two words below, or the reason why nothing was confirmed.
pub const CONFIRMED_HEADER: &str = "x-quorate-confirmed";

/// A quorum has confirmed the answer.
pub const CONFIRMED_BY_QUORUM: &str = "quorum";

/// The cluster has members of etcd, which cannot confirm anything.
pub const UNCONFIRMED_AS_MIXED: &str = "mixed";

/// The header that tells whether a member of Quorate has formed its cluster.
pub const STATE_HEADER: &str = "x-quorate-state";

/// The value while the member is still asking the others.
pub const STATE_FORMING: &str = "forming";

/// The value once there is a log.
pub const STATE_FORMED: &str = "formed";

/// The header with the ID of the member that answers.
pub const MEMBER_HEADER: &str = "x-quorate-member";

/// The header with the data directories by which a member knows its peers: pairs `ID=INCARNATION`,
/// separated by commas.
pub const KNOWN_HEADER: &str = "x-quorate-known";

/// The value of [`KNOWN_HEADER`].
pub fn encode_known(encode_known: impl IntoIterator<Item = (MemberId, Incarnation)>) -> String {
    let known: Vec<String> =
        encode_known.into_iter().map(|(id, dir)| format!("{id}={dir}")).collect();
    known.join(",")
}

/// The data directory by which `header` knows a member.
pub fn find_incarnation(member: MemberId, header: &str) -> Option<Incarnation> {
    let mut known = header.split(',').filter_map(|pair| pair.split_once('='));
    let found = known.find(|(id, _)| MemberId::parse_hex(id) == Some(member));
    found.and_then(|(_, incarnation)| Incarnation::parse(incarnation))
}

/// The header with the members that contact a forming member and are not on its list, separated by
/// commas.
pub const UNLISTED_HEADER: &str = "x-quorate-unlisted";

/// The value of [`UNLISTED_HEADER`].
pub fn encode_unlisted(members: &BTreeSet<MemberId>) -> String {
    members.iter().map(MemberId::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_header_round_trips() {
        let (one, two) = (Incarnation::new(&[1; 32]), Incarnation::new(&[2; 32]));
        let header = encode_known([(MemberId(0x1f), one), (MemberId(2), two)]);
        assert_eq!(find_incarnation(MemberId(0x1f), &header), Some(one));
        assert_eq!(find_incarnation(MemberId(2), &header), Some(two));
        assert_eq!(find_incarnation(MemberId(3), &header), None);
        for bad in ["", ",", "1f", "1f=", "1f=0,2"] {
            assert_eq!(find_incarnation(MemberId(0x1f), bad), None, "{bad}");
        }
    }
}
