//! Quorate's extensions to `GET /members` on the peer port.
//!
//! A member sends this request before it forms or joins a cluster. The header names are in lower
//! case, because responses are searched that way.

pub(crate) mod report;

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::base::id::MemberId;
use crate::state::cluster::identity::Incarnation;

/// The path at which etcd's leader promotes a learner, whose ID follows as a decimal number.
pub const PROMOTE_PREFIX: &str = "/members/promote/";

/// The response of that resource if no member has the ID.
pub(crate) const UNKNOWN_MEMBER: &str = "membership: ID not found";

/// The query string that asks for a quorum to confirm the response. etcd ignores it.
pub const CONFIRM_QUERY: &str = "quorum=true";

/// Marks a request that a process sends to its own peer URL. The responder ignores it.
pub(crate) const OWN_URL_QUERY: &str = "own-url";

/// Whether a quorum has confirmed the response: one of the two values below, or why it has not.
pub const CONFIRMED_HEADER: &str = "x-quorate-confirmed";

/// A quorum has confirmed the response.
pub const CONFIRMED_BY_QUORUM: &str = "quorum";

/// The cluster may have etcd members, which cannot confirm a response.
pub(crate) const UNCONFIRMED_AS_MIXED: &str = "mixed";

/// The header that says whether a Quorate member has formed its cluster.
pub const STATE_HEADER: &str = "x-quorate-state";

/// The state while the member is still waiting for the other members.
pub(crate) const STATE_FORMING: &str = "forming";

/// The state once the member has a log.
pub(crate) const STATE_FORMED: &str = "formed";

/// The state while a start with `-force-new-cluster` asks its peers, or rewrites its log.
pub(crate) const STATE_FORCING: &str = "forcing";

/// The responder's [report](crate::base::peer_secret::SecretReport) on the peer secret, as JSON.
pub(crate) const SECRET_REPORT_HEADER: &str = "x-quorate-secret-report";

/// The header that only a member without a vote sends.
pub(crate) const VOTES_HEADER: &str = "x-quorate-votes";

/// The header with the v3 revision of the responding member.
pub(crate) const REVISION_HEADER: &str = "x-quorate-revision";

/// The header that only a member without any v2 or v3 key sends. etcd and releases up to 0.9.6 never do.
pub(crate) const NO_KEYS_HEADER: &str = "x-quorate-no-keys";

/// The header with the ID of the process, while a member starts alone despite a longer list.
pub(crate) const PROCESS_HEADER: &str = "x-quorate-process";

/// The header with the comma-separated IDs of the peers that the responding member is linked with.
pub(crate) const LINKS_HEADER: &str = "x-quorate-links";

/// The header with the summary of the responding member's log, in JSON.
pub(crate) const LOG_HEADER: &str = "x-quorate-log";

/// Parses the value of [`LINKS_HEADER`].
pub(crate) fn parse_links(header: &str) -> BTreeSet<MemberId> {
    header.split(',').filter_map(MemberId::parse_hex).collect()
}

/// The header with the ID of the responding member.
pub const MEMBER_HEADER: &str = "x-quorate-member";

/// The header with the incarnation (the random ID of the data directory) that is on record for each
/// peer, as comma-separated `ID=INCARNATION` pairs.
pub(crate) const KNOWN_HEADER: &str = "x-quorate-known";

/// Encodes the value of [`KNOWN_HEADER`].
pub(crate) fn encode_known(known: impl IntoIterator<Item = (MemberId, Incarnation)>) -> String {
    let pairs = known.into_iter().map(|(id, incarnation)| format!("{id}={incarnation}"));
    pairs.collect::<Vec<_>>().join(",")
}

/// Looks up the incarnation of a member in the value of [`KNOWN_HEADER`].
pub(crate) fn find_incarnation(member: MemberId, header: &str) -> Option<Incarnation> {
    let mut known = header.split(',').filter_map(|pair| pair.split_once('='));
    let found = known.find(|(id, _)| MemberId::parse_hex(id) == Some(member));
    found.and_then(|(_, incarnation)| Incarnation::parse(incarnation))
}

/// The header with the comma-separated IDs of members that contact a forming member, although they
/// are not in its initial cluster.
pub(crate) const UNLISTED_HEADER: &str = "x-quorate-unlisted";

/// Set while a founder has not listened long enough to know that no such member contacts it.
pub(crate) const LISTENING_HEADER: &str = "x-quorate-listening";

/// Encodes the value of [`UNLISTED_HEADER`].
pub(crate) fn encode_unlisted(members: &BTreeSet<MemberId>) -> String {
    members.iter().map(MemberId::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_header_round_trips() {
        let [one, two] = [1, 2].map(|byte| Incarnation::new(&[byte; 32]));
        let header = encode_known([(MemberId(0x1f), one), (MemberId(2), two)]);
        assert_eq!(find_incarnation(MemberId(0x1f), &header), Some(one));
        assert_eq!(find_incarnation(MemberId(2), &header), Some(two));
        assert_eq!(find_incarnation(MemberId(3), &header), None);
        for bad in ["", ",", "1f", "1f=", "1f=0,2"] {
            assert_eq!(find_incarnation(MemberId(0x1f), bad), None, "{bad}");
        }
    }
}
