//! The links between members, and the rule that a change of the voters must meet.
//!
//! Each member dials each peer, and Raft works over either connection. So a member with a wrong
//! peer URL replicates like any other, but two such members cannot talk. Two members are therefore
//! *linked* only if each has a stream to the other.

use alloc::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::id::MemberId;

/// Which side has dialled a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum StreamDirection {
    /// This member has reached the peer at its peer URL.
    Outgoing,
    /// The peer has reached this member.
    Incoming,
}

/// The open streams between a member and one peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LinkState {
    pub(crate) outgoing: bool,
    pub(crate) incoming: bool,
}

/// The link with one peer, for the metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerLink {
    /// The peer.
    pub peer: MemberId,
    /// Whether there are streams in both directions.
    pub is_linked: bool,
    /// How often the link was lost since this process started.
    pub losses: u64,
}

/// What a member reports about its links.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LinkStatus {
    /// The peers with streams in both directions. `None` if the driver has reported no stream.
    pub(crate) linked: Option<BTreeSet<MemberId>>,
    /// The links that have not changed for so long that a missing stream is not just being dialled.
    pub(crate) settled: BTreeMap<MemberId, LinkState>,
    /// How often each peer has ceased to be linked.
    #[serde(default)]
    pub(crate) losses: BTreeMap<MemberId, u64>,
    /// Whether the member has started recently, and its quorum relies on a link in one direction.
    pub(crate) is_connecting: bool,
}

/// Whether a member that reports the peers in `linked` is linked with `peer`. An earlier release
/// reports nothing, and must not block a change for that.
pub(crate) fn is_linked(linked: Option<&BTreeSet<MemberId>>, peer: MemberId) -> bool {
    linked.is_none_or(|linked| linked.contains(&peer))
}

/// Whether `member` could lead: with the voters that it is linked with, it is a majority of the
/// `voters` and itself.
pub(crate) fn has_linked_majority(
    member: MemberId,
    voters: &BTreeSet<MemberId>,
    is_linked: impl Fn(MemberId) -> bool,
) -> bool {
    let others = voters.iter().filter(|voter| **voter != member);
    let linked = others.clone().filter(|voter| is_linked(**voter)).count();
    (linked + 1) * 2 > others.count() + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_counts_itself_once_as_a_voter_or_as_a_learner() {
        for (member, voters, linked, expected) in [
            (1, 1, 0, true),
            (2, 2, 0, false),
            (3, 3, 1, true),
            (9, 1, 0, false),
            (9, 2, 1, true),
            (9, 3, 1, false),
            (9, 3, 2, true),
        ] {
            let all = (1..=voters).map(MemberId).collect();
            let found = has_linked_majority(MemberId(member), &all, |voter| voter.0 <= linked);
            assert_eq!(found, expected, "{member} with {linked} of {voters}");
        }
    }
}
