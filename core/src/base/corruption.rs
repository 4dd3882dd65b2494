//! The results of corruption checks, in which members compare digests of their state.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::id::MemberId;
use super::repair::RepairEvent;
use super::time::{Duration, WallTime};

/// How to bring back a member that differs from the majority.
pub const REMEDY: &str = "unless the member repairs itself, stop it, move its data directory away, and run quorate join \
                          -replace on its machine; see docs/operate/corruption.md";

/// How to resolve a mismatch without a majority.
pub const DISPUTE_REMEDY: &str = "start any stopped members. If there is still no majority, decide \
                                  which member is right, and replace the others; see \
                                  docs/operate/corruption.md";

/// The parts of the replicated state that differ. Displayed as `keys and leases`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StateParts {
    /// The keys of both APIs, and the v3 history.
    pub keys: bool,
    /// The leases.
    pub leases: bool,
    /// The users and roles of both APIs.
    pub users: bool,
}

impl StateParts {
    /// Whether nothing differs.
    pub const fn is_empty(self) -> bool {
        !(self.keys || self.leases || self.users)
    }

    pub(crate) const fn union(self, other: Self) -> Self {
        Self {
            keys: self.keys || other.keys,
            leases: self.leases || other.leases,
            users: self.users || other.users,
        }
    }
}

impl fmt::Display for StateParts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [(self.keys, "keys"), (self.leases, "leases"), (self.users, "users")];
        let names: Vec<&str> = parts.iter().filter(|part| part.0).map(|part| part.1).collect();
        match names.split_last() {
            None => f.write_str("nothing"),
            Some((last, [])) => f.write_str(last),
            Some((last, rest)) => write!(f, "{} and {last}", rest.join(", ")),
        }
    }
}

/// The result of the latest comparison in which a member took part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Verdict {
    /// The log index at which the states were compared.
    pub index: u64,
    /// What differs; empty if the digests match.
    pub parts: StateParts,
    /// Whether a majority of the voters had equal digests, with which the member was compared.
    /// Otherwise a difference does not show which member is corrupt.
    pub has_majority: bool,
}

impl Verdict {
    /// Whether the member differs from a majority, so that it must go out of service.
    pub const fn is_outvoted(self) -> bool {
        self.has_majority && !self.parts.is_empty()
    }
}

/// What a member has learned from corruption checks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CorruptionStatus {
    /// Why this member is out of service, as in `its keys differ from …`. `None` if it serves.
    pub out_of_service: Option<String>,
    /// The members whose latest comparison found a difference.
    pub mismatches: Vec<(MemberId, Verdict)>,
    /// When this member's digest last matched that of its peers. `None` if it has not since the
    /// process started.
    pub matched_at: Option<WallTime>,
    /// In a migrating cluster, the revision up to which this member's keys are known to equal those
    /// of its peers. `None` before the first match, and while any peer differs.
    pub confirmed_revision: Option<i64>,
}

/// A comparison in a migrating cluster in which this member's `hash_kv` equaled a peer's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HashMatch {
    /// When the comparison ended.
    pub at: WallTime,
    /// The peer. It runs etcd, unless no voter does.
    pub member: MemberId,
    /// The last revision that the hashes cover.
    pub revision: i64,
}

impl CorruptionStatus {
    /// Whether the member knows of a mismatch that is not resolved.
    pub const fn has_mismatch(&self) -> bool {
        self.out_of_service.is_some() || !self.mismatches.is_empty()
    }
}

/// An event of a corruption check, for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CheckEvent {
    /// This member has computed its digest.
    Hashed {
        /// The log index of the state.
        index: u64,
        /// How long that took.
        duration: Duration,
    },
    /// This member's digest matches that of its peers.
    Matched {
        /// The log index of the state.
        index: u64,
    },
    /// A peer differs from the majority.
    Outvoted {
        /// The peer.
        member: MemberId,
        /// The result of the comparison.
        verdict: Verdict,
    },
    /// The digests differ, and no majority has reported equal ones so far.
    Disputed {
        /// The members that were compared.
        members: Vec<MemberId>,
        /// The result of the comparison.
        verdict: Verdict,
    },
    /// This member is out of service.
    OutOfService {
        /// See [`CorruptionStatus::out_of_service`].
        cause: String,
    },
    /// This member serves again.
    BackInService {
        /// Why it does.
        reason: &'static str,
    },
    /// The last mismatch that this member knew of is resolved.
    Resolved,
    /// In a migrating cluster, this member's `hash_kv` equals a peer's.
    HashMatched {
        /// The peer and the revision.
        matched: HashMatch,
        /// Whether it is the first match since this member has loaded its state.
        is_first: bool,
    },
    /// In a migrating cluster, this member's `hash_kv` differs from that of some peers.
    HashDiffers {
        /// The last revision that the hashes cover.
        revision: i64,
        /// The peers with another hash.
        members: Vec<MemberId>,
        /// A peer with the same hash as this member, if there is one.
        equal: Option<MemberId>,
    },
    /// In a migrating cluster, several comparisons in a row have got no hash from any peer.
    NotCompared {
        /// Why each peer gave none in the last one.
        causes: Vec<(MemberId, String)>,
    },
    /// This member is a learner in a migrating cluster, and its `hash_kv` has matched.
    Promotable {
        /// This member.
        member: MemberId,
        /// Whether it proposes its promotion. Otherwise the operator promotes it.
        is_automatic: bool,
    },
    /// This member repairs damaged files.
    Repair(RepairEvent),
}
