//! Finds what blocks a migration or puts it at risk, each with a remedy.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::observation::{Observation, ObservedMember};
use super::plan::MigrationRoute;
use super::settings::EtcdSettings;
use super::sizing::Sizing;
use crate::api::diagnosis::{Finding, Severity};
use crate::api::migration::{MigratingMember, Software};
use crate::base::migration::{ALARM_REMEDIES, has_room};
use crate::base::units::format_bytes;
use crate::state::cluster::version::Version;

/// Patch releases whose behavior differs from that of the last one, which Quorate follows.
struct PatchRule {
    /// The first patch releases of 3.5, 3.6 and 3.7 without the difference.
    since: [u16; 3],
    needs_auth: bool,
    severity: Severity,
    consequence: &'static str,
}

const PATCH_RULES: [PatchRule; 4] = [
    PatchRule {
        since: [16, 0, 0],
        needs_auth: false,
        severity: Severity::Warning,
        consequence: "Quorate was never tested beside it",
    },
    PatchRule {
        since: [30, 11, 0],
        needs_auth: true,
        severity: Severity::Warning,
        consequence: "it checks fewer permissions inside a transaction. If it accepts one that \
                      Quorate refuses, their data differs, and the Quorate member stops",
    },
    PatchRule {
        since: [31, 12, 0],
        needs_auth: false,
        severity: Severity::Advice,
        consequence: "it takes a learner for a voter once its peer URLs change, so do not update \
                      a learner",
    },
    PatchRule {
        since: [33, 14, 1],
        needs_auth: false,
        severity: Severity::Advice,
        consequence: "it accepts puts in nested transactions during a NOSPACE alarm, which Quorate \
                      refuses. Kubernetes sends none",
    },
];

fn finding(severity: Severity, what: impl Into<String>, remedy: impl Into<String>) -> Finding {
    Finding { severity, what: what.into(), remedy: remedy.into() }
}

pub(super) fn cluster(
    observation: &Observation,
    members: &[MigratingMember],
    route: MigrationRoute,
) -> Vec<Finding> {
    let mut found = Vec::new();
    found.extend(releases(observation, route));
    observation.members.iter().for_each(|member| found.extend(health(member)));
    found.extend(alarms(observation));
    found.extend(hashes(observation));
    let outgrows_etcd = |it: &ObservedMember| it.migration()?.quota_warning(it.capacity()?.bytes);
    found.extend(observation.members.iter().find_map(outgrows_etcd));
    if !route.has_etcd() {
        return found;
    }
    let is_downgrading = |member: &ObservedMember| {
        member.status.iter().flat_map(|status| &status.downgrade_info).any(|info| info.enabled)
    };
    if observation.is_downgrading || observation.members.iter().any(is_downgrading) {
        let remedy = "complete it, or run 'quorate downgrade cancel' at a member of etcd. 3.5 \
                      reports a timeout even if that succeeds";
        found.push(finding(Severity::Error, "a downgrade of etcd is in progress", remedy));
    }
    let has_begun = members.iter().any(|member| member.software == Software::Quorate);
    for MigratingMember { name, id, .. } in members.iter().filter(|it| it.is_learner && !has_begun)
    {
        found.push(finding(
            Severity::Error,
            format!("{name} is a learner, and etcd allows only one at a time"),
            format!("run 'quorate member promote {id}', or 'quorate member remove {id}'"),
        ));
    }
    if route == MigrationRoute::Live {
        found.extend(patch_releases(observation));
        if observation.members.iter().any(|member| member.has_v2_keys) {
            found.push(finding(
                Severity::Warning,
                "the cluster has v2 keys, which etcd 3.6 cannot load",
                "keep the etcd members at 3.5, also on the way back",
            ));
        }
    }
    found
}

fn releases(observation: &Observation, route: MigrationRoute) -> Option<Finding> {
    let minors = observation.members.iter().filter_map(ObservedMember::etcd_version);
    let minors = minors.map(Version::without_patch);
    match route {
        MigrationRoute::Unsupported(version) if version.minor < 5 => Some(finding(
            Severity::Error,
            format!("Quorate cannot share v3 data with members of etcd {version}"),
            "upgrade all members to etcd 3.5 first, or stop them and import their data",
        )),
        MigrationRoute::Unsupported(version) => Some(finding(
            Severity::Error,
            format!("Quorate does not support peers with etcd {version}"),
            "stop all members and import their data",
        )),
        _ if minors.clone().min() != minors.max() => Some(finding(
            Severity::Error,
            "the members run different minor versions of etcd",
            "complete the upgrade of etcd first",
        )),
        _ => None,
    }
}

pub(super) fn health(member: &ObservedMember) -> Option<Finding> {
    let name = member.name();
    let (what, remedy) = match &member.status {
        Err(_) if member.listed.client_ur_ls.is_empty() => (
            format!("the member {name} was added, but has not started, or has no data yet"),
            "start it and wait, or remove it",
        ),
        Err(cause) => (
            format!("{name} gives no status: {cause}"),
            "start it, or remove it. With auth on, log in as root with --user",
        ),
        Ok(status) if status.leader == 0 => {
            (format!("{name} has no leader"), "find the cause with quorate status")
        }
        Ok(_) => return None,
    };
    Some(finding(Severity::Error, what, remedy))
}

fn alarms(observation: &Observation) -> Vec<Finding> {
    let statuses = observation.members.iter().flat_map(|member| &member.status);
    let errors: Vec<&String> = statuses.flat_map(|status| &status.errors).collect();
    let raised =
        ALARM_REMEDIES.iter().filter(|(kind, _)| errors.iter().any(|it| it.contains(kind)));
    raised
        .map(|(kind, remedy)| {
            finding(Severity::Error, format!("the alarm {kind} is raised"), *remedy)
        })
        .collect()
}

fn hashes(observation: &Observation) -> Option<Finding> {
    let revision = observation.hashed_revision?;
    let hashes: Vec<_> = observation.hashes().collect();
    // Hashes are comparable only between members that have compacted to the same revision.
    let differ = hashes.iter().any(|(_, one)| {
        let comparable =
            hashes.iter().filter(|(_, it)| it.compact_revision == one.compact_revision);
        comparable.into_iter().any(|(_, other)| other.hash != one.hash)
    });
    if differ {
        let each =
            hashes.iter().map(|(member, hash)| format!("{} has {}", member.name(), hash.hash));
        let each = each.collect::<Vec<_>>().join(", ");
        return Some(finding(
            Severity::Error,
            format!("the members have different data at revision {revision}: {each}"),
            "replace the members whose hash differs from that of the majority",
        ));
    }
    let failure = observation.members.iter().find_map(|member| {
        Some(format!("{}: {}", member.name(), member.hash.as_ref()?.as_ref().err()?))
    });
    let was_compacted =
        hashes.windows(2).any(|it| it[0].1.compact_revision != it[1].1.compact_revision);
    let cause = failure.or_else(|| was_compacted.then(|| "a compaction ran meanwhile".into()))?;
    Some(finding(
        Severity::Warning,
        format!("not all hashes could be compared ({cause})"),
        "check again. With auth on, log in as root with --user",
    ))
}

fn patch_releases(observation: &Observation) -> Vec<Finding> {
    let Some(oldest) = observation.oldest_etcd() else { return Vec::new() };
    let rules = PATCH_RULES.iter().filter(|rule| observation.has_auth || !rule.needs_auth);
    let check = |rule: &PatchRule| {
        let since = *rule.since.get(usize::from(oldest.minor.checked_sub(5)?))?;
        let fixed = Version { patch: since, ..oldest };
        (oldest < fixed).then(|| {
            let what = format!("etcd {oldest} is an earlier patch release: {}", rule.consequence);
            finding(rule.severity, what, format!("etcd {fixed} and later are not affected"))
        })
    };
    rules.filter_map(check).collect()
}

/// Checks that Quorate starts with each of these settings, and that the store fits.
pub(super) fn settings(all: &[EtcdSettings], sizing: Option<&Sizing>) -> Vec<Finding> {
    let mut found = Vec::new();
    for settings in all {
        let owner = settings.member().map(|name| format!(" of {name}")).unwrap_or_default();
        for refusal in settings.refusals() {
            let what = format!("Quorate refuses the settings{owner}: {}", refusal.message);
            found.push(finding(Severity::Error, what, refusal.hints.join("; ")));
        }
        let Some(sizing) = sizing else { continue };
        let quota = settings.values.text("quota-backend-bytes").and_then(|it| it.parse().ok());
        if let Some(quota) =
            quota.filter(|quota| *quota > 0 && !has_room(sizing.store_bytes, *quota))
        {
            let (size, quota) = (format_bytes(sizing.store_bytes), format_bytes(quota));
            found.push(finding(
                Severity::Error,
                format!(
                    "Quorate counts about {size}, which is near or above the quota{owner}, {quota}"
                ),
                "raise -quota-backend-bytes, or compact the history",
            ));
        }
        let limit = settings.pod.as_ref().and_then(|(_, container)| container.memory_limit);
        if let Some(limit) = limit.filter(|limit| *limit < sizing.memory_bytes) {
            found.push(finding(
                Severity::Error,
                format!("the pod{owner} may use only {} of memory", format_bytes(limit)),
                format!("raise its limit to at least {}", format_bytes(sizing.memory_bytes)),
            ));
        }
    }
    if all.iter().all(|settings| settings.reporter.is_some()) {
        found.push(finding(
            Severity::Advice,
            "ETCD_ variables and configuration files were not checked: members report only flags",
            "if you use them, pass --manifest, --config-file, or etcd's command line after --",
        ));
    }
    found
}
