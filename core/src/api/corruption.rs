//! How a member reports the results of corruption checks to clients and to the diagnosis.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::corruption::Verdict;
use crate::base::id::MemberId;
use crate::interface::View;

/// The name of [`CorruptionReport`] in `/debug/vars`.
pub(super) const VARIABLE: &str = "quorate.corruption";

/// The message for clients, if this member is out of service.
pub(super) fn out_of_service(view: &View) -> Option<String> {
    let cause = view.status.corruption.out_of_service.as_ref()?;
    Some(format!("etcdserver: this member is out of service: {cause}; use another member"))
}

/// The unresolved mismatches that a member knows of.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct CorruptionReport {
    /// Why the reporting member is out of service; empty if it serves.
    pub(super) out_of_service: String,
    pub(super) mismatches: Vec<ReportedMismatch>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ReportedMismatch {
    /// The member's ID, in hexadecimal.
    pub(super) member: String,
    pub(super) index: u64,
    /// What differs, as in `keys and leases`.
    pub(super) parts: String,
    /// Whether the member differs from a majority.
    pub(super) outvoted: bool,
}

impl CorruptionReport {
    /// Returns `None` if there is nothing to report.
    pub(super) fn of(view: &View) -> Option<Self> {
        let status = &view.status.corruption;
        let mismatch = |&(member, verdict): &(MemberId, Verdict)| ReportedMismatch {
            member: member.to_string(),
            index: verdict.index,
            parts: verdict.parts.to_string(),
            outvoted: verdict.is_outvoted(),
        };
        status.has_mismatch().then(|| Self {
            out_of_service: status.out_of_service.clone().unwrap_or_default(),
            mismatches: status.mismatches.iter().map(mismatch).collect(),
        })
    }
}
