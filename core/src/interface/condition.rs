//! A member's report on its own condition: elections, what it waits for, disks and certificates.
//!
//! A member serves the report as JSON in the `quorate` variable of `/debug/vars`, where the cluster
//! diagnosis reads it. Fields that another release does not report are empty.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::time::{WallTime, rfc3339};
use serde::{Deserialize, Serialize};

/// The condition of one member. Times are in RFC 3339, IDs in hexadecimal.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct MemberCondition {
    /// The release of Quorate.
    pub version: String,
    /// When the process was started.
    pub started: String,
    /// How the member started, and why.
    pub start: StartSummary,
    /// What the member waits for; empty if it waits for nothing.
    pub waits_for: Vec<String>,
    /// Why the member refuses writes: it is out of disk space or file descriptors.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub disk_full: String,
    /// The evidence that the member has lost acknowledged data.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub lost_data: String,
    /// The last peers that were refused.
    pub refused_peers: Vec<RefusedPeer>,
    /// The last elections that the member has seen, oldest first.
    pub elections: Vec<Election>,
    /// The disks that hold the member's data.
    pub disks: Vec<DiskUsage>,
    /// The certificates that the member presents.
    pub certificates: Vec<CertificateSummary>,
    /// The statistics of the last minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recent: Option<RecentSeries>,
}

/// The decision that a member took at its start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StartSummary {
    /// What the member did, worded to follow its name in a sentence.
    pub decision: String,
    /// The reasons for the decision.
    pub reasons: Vec<String>,
}

/// Time series of a member's last minutes. All series have the same length, and end now.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RecentSeries {
    /// The interval between two points, in seconds.
    pub step: u64,
    /// The number of log entries committed.
    pub committed: Vec<u64>,
    /// The mean latency of requests that needed the cluster, in milliseconds.
    pub answer_ms: Vec<Option<f64>>,
    /// The mean latency of WAL syncs, in milliseconds.
    pub sync_ms: Vec<Option<f64>>,
}

/// A setting that admits more clients than the operator may expect. A member lists these in the
/// variable `quorate.openings`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct OpenAccess {
    /// The open access, worded to follow the member's name in a sentence.
    pub what: String,
    /// How to close it.
    pub remedy: String,
}

/// A peer that was refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RefusedPeer {
    /// The time of the refusal.
    pub at: String,
    /// The reason for the refusal.
    pub cause: String,
}

/// A leader election.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Election {
    /// When the member learned the outcome.
    pub at: String,
    /// The term.
    pub term: u64,
    /// The ID of the member that was elected.
    pub leader: String,
    /// Why there was an election; empty if this member does not know it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

impl Election {
    /// The reason for a planned change of the leader. Members report it to the status, so this text
    /// is protocol.
    pub(crate) const TRANSFER: &str = "leadership was transferred";
}

/// The end of a leader's term, as one member saw it. A member lists these in the variable
/// `quorate.leaderLosses`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct LeaderLoss {
    /// The term of the leader.
    pub term: u64,
    /// When the member lost contact with the leader, or stepped down.
    pub at: String,
    /// When the member then found that too few voters respond, if it did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub no_quorum_at: Option<String>,
}

/// The usage of a file system.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct DiskUsage {
    /// A directory on the file system.
    pub path: String,
    /// The free space in bytes.
    pub free: u64,
    /// The size in bytes.
    pub size: u64,
}

/// A certificate that a member presents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct CertificateSummary {
    /// The flag that names its file, without dashes.
    pub flag: String,
    /// The certificate's subject.
    pub subject: String,
    /// The expiry time.
    pub ends: String,
    /// The seconds from the start of its validity to its expiry. Releases before 0.10 report none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lifetime_seconds: Option<u64>,
    /// The CA in its chain that expires next, if that is later. It may need more notice.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer: Option<Box<Self>>,
}

impl CertificateSummary {
    /// This certificate, and its issuer if that is reported.
    pub(crate) fn chain(&self) -> impl Iterator<Item = &Self> {
        [self].into_iter().chain(self.issuer.as_deref())
    }

    /// Whether at most `days` whole days are left, and at most a fifth of the lifetime. An automatic
    /// issuer renews a certificate before that.
    pub(crate) fn expires_within(&self, days: i64, now: WallTime) -> bool {
        let Some(expiry) = self.expiry_unix_seconds() else { return false };
        let left = u64::try_from(expiry - now.unix_nanos() / 1_000_000_000).unwrap_or(0);
        self.days_left(now) <= Some(days) && self.lifetime_seconds.is_none_or(|it| left <= it / 5)
    }

    /// The expiry time, in seconds since the Unix epoch. `None` if it is after the year 2262.
    pub fn expiry_unix_seconds(&self) -> Option<i64> {
        Some(rfc3339::parse(&self.ends)? / 1_000_000_000)
    }

    /// The whole days until the expiry; negative after it.
    pub(crate) fn days_left(&self, now: WallTime) -> Option<i64> {
        Some((self.expiry_unix_seconds()? - now.unix_nanos() / 1_000_000_000).div_euclid(86_400))
    }
}

/// The part of a member's condition that only the platform knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostInfo {
    /// The disks that hold the member's data.
    pub disks: Vec<DiskUsage>,
    /// The certificates that the member presents.
    pub certificates: Vec<CertificateSummary>,
}
