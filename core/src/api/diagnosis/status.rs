//! Everything that `quorate ctl status` and the status page show.

use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use serde::Serialize;

use super::leadership::LeadershipPeriod;
use super::migration::MigrationProgress;
use super::remedy::QuorumRemedy;
use super::report::ClusterReport;
use crate::api::capacity::Capacity;
use crate::api::usage::{Activity, MAX_ROWS, SlowRequest, Usage};
use crate::base::time::rfc3339;

/// A [`ClusterReport`] with the cluster's capacity, leaders and usage.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ClusterStatus {
    /// The state in a few words, such as `The cluster is healthy`.
    pub headline: &'static str,
    /// The capacity of the member that is nearest to a limit.
    pub capacity: Option<Capacity>,
    /// The members and the findings.
    #[serde(flatten)]
    pub report: ClusterReport,
    /// The last periods with and without a leader, the newest first.
    pub leadership: Vec<LeadershipPeriod>,
    /// The usage of the members that have reported theirs, added up.
    pub usage: Option<Usage>,
    /// The IDs of the members that report their usage only to root, and so are not in `usage`.
    pub usage_withheld: Vec<String>,
    /// The migration from etcd, while the way back is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migration: Option<MigrationProgress>,
    /// The report has its text.
    #[serde(skip)]
    pub(super) quorum_remedy: Option<QuorumRemedy>,
}

impl ClusterStatus {
    /// The status for a client that must not see keys or user names.
    #[must_use]
    pub fn without_usage(&self) -> Self {
        let usage_withheld = self.report.members.iter().map(|member| member.id.clone()).collect();
        Self { usage: None, usage_withheld, ..self.clone() }
    }
}

/// Adds up the usage of the members with these IDs.
pub(super) fn merge_usage(members: &[(&str, &Usage)]) -> Option<Usage> {
    // All members have the same keys, but one that is catching up has fewer.
    let largest = members.iter().map(|(_, usage)| &usage.largest_prefixes);
    let largest = largest.max_by_key(|prefixes| prefixes.first().map(|prefix| prefix.bytes))?;
    let activity: Vec<_> =
        members.iter().filter_map(|(_, usage)| usage.activity.as_ref()).collect();
    let slow = members.iter().flat_map(|(id, usage)| {
        usage.slow_requests.iter().map(|slow| SlowRequest { member: (*id).into(), ..slow.clone() })
    });
    let mut slow: Vec<SlowRequest> = slow.collect();
    slow.sort_by_key(|slow| Reverse(rfc3339::parse(&slow.at)));
    slow.truncate(MAX_ROWS);
    Some(Usage::new(largest.clone(), Activity::merge(&activity, MAX_ROWS), slow))
}
