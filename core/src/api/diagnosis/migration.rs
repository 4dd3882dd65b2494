//! The progress of a migration from etcd, from the responses of all members.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::Serialize;

use super::report::{ClusterReport, Finding, MemberReport, MemberRole, Severity};
use super::responses::Responses;
use crate::api::migration::{MigratingMember, MigrationReport, NextStep, Software, Stage};
use crate::base::migration::sufficient_quota;
use crate::base::time::{WallTime, rfc3339};
use crate::base::units::{format_bytes, format_seconds};

/// A member whose hash has not matched etcd's for this long needs attention, in seconds. By
/// default, it compares at least once an hour.
const STALE_MATCH_S: u64 = 3 * 3600;

/// A migration that has not been finished.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct MigrationProgress {
    /// The members, in the order of the report.
    pub members: Vec<MigratingMember>,
    /// What the operator does next. The command lacks the flags that connect to the cluster.
    pub next_step: NextStep,
    #[serde(skip)]
    quota_warning: Option<Finding>,
}

impl MigrationProgress {
    /// Returns `None` unless a member that has responded is migrating.
    pub(super) fn of(
        report: &ClusterReport,
        responded: &[(&MemberReport, &Responses)],
    ) -> Option<Self> {
        let reports = responded.iter().filter_map(|(_, state)| state.vars.migration.as_ref());
        let reports: Vec<&MigrationReport> = reports.collect();
        if reports.is_empty() {
            return None;
        }
        let describe = |member: &MemberReport| {
            let own = responded.iter().find(|(other, _)| other.id == member.id);
            let own = own.map(|(_, state)| state);
            let (software, version) = match own.map(|state| (&state.vars.quorate, state)) {
                Some((Some(condition), _)) => (Software::Quorate, condition.version.clone()),
                Some((None, state)) if !state.version.etcdserver.is_empty() => {
                    (Software::Etcd, state.version.etcdserver.clone())
                }
                _ => MigrationReport::software_of(&reports, &member.id),
            };
            MigratingMember {
                id: member.id.clone(),
                name: member.label().into(),
                software,
                version,
                is_leader: member.role == MemberRole::Leader,
                is_learner: !member.votes,
                responds: member.has_responded(),
                hash_match: own.and_then(|own| own.vars.migration.as_ref()?.hash_match.clone()),
            }
        };
        let members: Vec<MigratingMember> = report.members.iter().map(describe).collect();
        let quota_warning = responded.iter().find_map(|(_, Responses { vars, .. })| {
            vars.migration.as_ref()?.quota_warning(vars.capacity.as_ref()?.bytes)
        });
        let next_step = match responded.iter().any(|(_, state)| state.has_nospace_alarm()) {
            true => NextStep::new(
                "free space, then clear the alarm NOSPACE: one that etcd has raised stays until then",
                "quorate alarm disarm",
            ),
            false => Stage::of(&members, None).next_step(""),
        };
        Some(Self { next_step, members, quota_warning })
    }

    /// Warns of each Quorate member that has long gone without confirmation from an etcd member,
    /// and of a store that outgrows etcd.
    pub(super) fn findings(&self, report: &ClusterReport, now: WallTime) -> Vec<Finding> {
        if !self.members.iter().any(|member| member.software == Software::Etcd) {
            return Vec::from_iter(self.quota_warning.clone());
        }
        let stale = |(member, reported): (&MigratingMember, &MemberReport)| {
            let started = &reported.condition.as_ref()?.started;
            let since: &String = member.hash_match.as_ref().map_or(started, |last| &last.at);
            let nanos = now.unix_nanos().saturating_sub(rfc3339::parse(since)?);
            let age = u64::try_from(nanos / 1_000_000_000).ok()?;
            (age >= STALE_MATCH_S).then(|| Finding {
                severity: Severity::Warning,
                what: format!(
                    "the hash of {} has not been confirmed by an etcd member for {}",
                    member.name,
                    format_seconds(age)
                ),
                remedy: "its log says why it cannot compare, unless -corrupt-check is false; \
                         quorate migrate check compares the hashes now"
                    .into(),
            })
        };
        self.members
            .iter()
            .zip(&report.members)
            .filter_map(stale)
            .chain(self.quota_warning.clone())
            .collect()
    }
}

impl MigrationReport {
    /// Warns of a store of `bytes` that is above 80 % of the quota of a returning etcd.
    pub(crate) fn quota_warning(&self, bytes: u64) -> Option<Finding> {
        let quota = self.etcd_quota.filter(|quota| bytes > quota / 10 * 8)?;
        Some(Finding {
            severity: Severity::Warning,
            what: format!(
                "the store takes {}, but etcd with the same settings holds only {}",
                format_bytes(bytes),
                format_bytes(quota)
            ),
            remedy: format!(
                "compact the history, or give members of both kinds --quota-backend-bytes={}",
                sufficient_quota(bytes)
            ),
        })
    }
}
