//! What a member knows about the migration of its cluster from etcd.

use alloc::collections::BTreeMap;
use core::fmt;

use super::version::Version;
use crate::base::corruption::HashMatch;
use crate::base::id::MemberId;

/// etcd's quota without `--quota-backend-bytes`.
pub(crate) const ETCD_DEFAULT_QUOTA: u64 = 2 << 30;

/// The alarms that block a move, each with its remedy.
pub(crate) const ALARM_REMEDIES: [(&str, &str); 2] = [
    ("NOSPACE", "compact and defragment, or raise the quota; then run: quorate alarm disarm"),
    ("CORRUPT", "replace the members with damaged data; then run: quorate alarm disarm"),
];

/// Whether a member can take over a store of `bytes` without soon raising `NOSPACE`.
pub(crate) const fn has_room(bytes: u64, quota: u64) -> bool {
    bytes <= quota / 10 * 9
}

/// A quota with which either server holds a store of `bytes`. etcd's pages may be half empty.
pub(crate) const fn sufficient_quota(bytes: u64) -> u64 {
    const STEP: u64 = 256 << 20;
    (bytes / (STEP / 2) + 2).saturating_mul(STEP)
}

/// The state of a migration, as far as one member knows.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MigrationStatus {
    /// The etcd release whose rules the cluster follows: 3.5.0 to 3.7.0.
    pub version: Version,
    /// What each member runs, including this one.
    pub members: BTreeMap<MemberId, Implementation>,
    /// The last comparison in which this member's `hash_kv` matched a peer's. `None` if none has
    /// since this process started.
    pub last_match: Option<HashMatch>,
    /// The quota that etcd would have with this member's settings, if that is etcd's default.
    pub etcd_quota: Option<u64>,
    /// Why the v2 API is off. `None` if it is on.
    pub(crate) v2_refusal: Option<&'static str>,
    /// Whether the operator has enabled etcd's downgrade of the cluster.
    pub(crate) is_downgrading: bool,
}

impl MigrationStatus {
    /// The status of a cluster that follows etcd `version`, with the v2 API on.
    pub const fn new(version: Version, members: BTreeMap<MemberId, Implementation>) -> Self {
        Self {
            version,
            members,
            last_match: None,
            etcd_quota: None,
            v2_refusal: None,
            is_downgrading: false,
        }
    }

    /// The members that are not known to run Quorate. The migration cannot finish with any.
    pub fn remaining(&self) -> impl Iterator<Item = (MemberId, Implementation)> {
        let members = self.members.iter().map(|(id, runs)| (*id, *runs));
        members.filter(|(_, runs)| *runs != Implementation::Quorate)
    }
}

/// The server that a member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub enum Implementation {
    /// Quorate.
    Quorate,
    /// etcd of this version.
    Etcd(Version),
    /// The member has not connected since this process started, and never did as Quorate.
    Unknown,
}

impl fmt::Display for Implementation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Quorate => f.write_str("Quorate"),
            Self::Etcd(version) => write!(f, "etcd {version}"),
            Self::Unknown => f.write_str("unknown"),
        }
    }
}
