//! Everything that `quorate ctl status` and the status page show.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use serde::Serialize;

use super::leadership::LeadershipPeriod;
use super::migration::MigrationProgress;
use super::placement::Placement;
use super::remedy::QuorumRemedy;
use super::report::{ClusterReport, MemberReport};
use super::responses::Responses;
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
    /// Without a quorum: the log of each member that reports its own, by member ID. It is `None` for
    /// a process that is empty, or cannot load its files.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub logs: BTreeMap<String, Option<LogEnd>>,
    /// With priorities or several sites: the placement of each member, by its ID.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub placement: BTreeMap<String, Placement>,
    /// The report has its text.
    #[serde(skip)]
    pub(super) quorum_remedy: Option<QuorumRemedy>,
}

/// The last entry on a member's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct LogEnd {
    /// The term of the entry.
    pub term: u64,
    /// The index of the entry.
    pub index: u64,
    /// Whether no member reports a later term, or a higher index in this one. Never true if the
    /// histories of two members have parted.
    pub is_newest: bool,
}

pub(super) fn log_ends(
    members: &[(&MemberReport, &Responses)],
    has_two_clusters: bool,
) -> BTreeMap<String, Option<LogEnd>> {
    let last = |own: &Responses| own.vars.log.as_ref().map(|log| log.last);
    let summaries = || members.iter().filter_map(|(_, own)| own.log_summary());
    let has_fork = summaries().any(|one| summaries().any(|other| one.conflicts_with(other)))
        || has_two_clusters;
    let newest = members.iter().filter_map(|(_, own)| last(own)).max().filter(|_| !has_fork);
    let known = members
        .iter()
        .filter(|(_, own)| last(own).is_some() || own.cannot_vote() && !own.has_log());
    let end = |own| {
        last(own).map(|it| LogEnd { term: it.term, index: it.index, is_newest: Some(it) == newest })
    };
    known.map(|(member, own)| (member.id.clone(), end(own))).collect()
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
