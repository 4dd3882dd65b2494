//! What a member says about its own condition: elections, what it waits for, its disks, its
//! certificates.
//!
//! A member serves it as JSON, in the variable `quorate` of `/debug/vars`, and the diagnosis of a
//! cluster reads it. What another version does not report is empty.

use alloc::string::String;
use alloc::vec::Vec;

pub use crate::compat::interface::condition::*;
use serde::{Deserialize, Serialize};

/// The condition of one member. Times are in RFC 3339, IDs in hexadecimal.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct MemberCondition {
    /// The release of Quorate.
    pub version: String,
    /// When the process was started.
    pub started: String,
    /// How it started, and why so.
    pub start: StartSummary,
    /// What the member waits for; empty if it waits for nothing.
    pub waits_for: Vec<String>,
    /// Why the member refuses writes: its disk has no space or no free file.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub disk_full: String,
    /// How it is known that the member has lost acknowledged data.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub lost_data: String,
    /// The last peers that were refused.
    pub refused_peers: Vec<RefusedPeer>,
    /// The last elections that the member has seen, oldest first.
    pub elections: Vec<Election>,
    /// The disks with its data.
    pub disks: Vec<DiskUsage>,
    /// The certificates that it shows to others.
    pub certificates: Vec<CertificateSummary>,
    /// The last minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recent: Option<RecentSeries>,
}

/// The decision of a start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StartSummary {
    /// What the member did, as it follows its name in a sentence.
    pub decision: String,
    /// Why.
    pub reasons: Vec<String>,
}

/// The last minutes of a member, in steps. All lists are equally long, and end now.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RecentSeries {
    /// The length of a step, in seconds.
    pub step: u64,
    /// Entries of the log that were committed.
    pub committed: Vec<u64>,
    /// How long clients waited for the cluster, in milliseconds: the mean.
    pub answer_ms: Vec<Option<f64>>,
    /// How long a write to the disk took, in milliseconds: the mean.
    pub sync_ms: Vec<Option<f64>>,
}

/// A setting that lets in more clients than the operator may think. A member lists them in the variable
/// `quorate.openings`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct OpenAccess {
    /// What is open, as it follows the member's name in a sentence.
    pub what: String,
    /// How to close it.
    pub remedy: String,
}

/// A peer that was refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RefusedPeer {
    /// When.
    pub at: String,
    /// Why.
    pub cause: String,
}

/// An election.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Election {
    /// When the member learnt its outcome.
    pub at: String,
    /// The term.
    pub term: u64,
    /// The ID of the member that was elected.
    pub leader: String,
    /// Why there was an election; empty if this member does not know it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// A disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct DiskUsage {
    /// A directory on it.
    pub path: String,
    /// The free space in bytes.
    pub free: u64,
    /// The size in bytes.
    pub size: u64,
}

/// A certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct CertificateSummary {
    /// The flag that names its file, without dashes.
    pub flag: String,
    /// Whom it was issued to.
    pub subject: String,
    /// The end of its validity.
    pub ends: String,
}

/// What only the machine knows about a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostInfo {
    /// The disks with its data.
    pub disks: Vec<DiskUsage>,
    /// The certificates that it shows to others.
    pub certificates: Vec<CertificateSummary>,
}
