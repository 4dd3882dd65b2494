//! Turns the members' health verdicts into findings, and compares their leaders and clocks.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;

use super::{FindingList, Severity};
use crate::api::diagnosis::report::{ClusterReport, Finding, MemberReport};
use crate::api::diagnosis::responses::{EndpointResult, Responses};
use crate::api::health::HealthProblem;
use crate::base::command_line::quote;
use crate::base::status::PendingMove;

type Respondent<'a> = (&'a MemberReport, &'a Responses);

pub(super) fn check(
    report: &ClusterReport,
    members: &[Respondent<'_>],
    has_quorum: bool,
    found: &mut FindingList,
) {
    for (member, responses) in members {
        check_member(member, responses, has_quorum, found);
    }
    if has_quorum && lacks_working_disks(report, members) {
        report_faulty_disks(report, members, found);
    }
    check_clocks(report, members, found);
    // This is advice, because a rolling upgrade or a migration waits for a clean status, and ends it.
    let mut obstacles = members
        .iter()
        .filter_map(|(it, own)| Some((it, own.vars.health.secret_obstacle.as_ref()?)));
    if let Some((member, obstacle)) = obstacles.next() {
        found.advise(format!("{} {}", member.label(), obstacle.problem), &obstacle.remedy);
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn check_member(
    member: &MemberReport,
    responses: &Responses,
    has_quorum: bool,
    found: &mut FindingList,
) {
    let name = member.label();
    let verdict = responses.verdict();
    let condition = member.condition.as_ref();
    for problem in verdict.problems() {
        let cause = match problem {
            // Other checks report these with their details.
            HealthProblem::OutOfService
            | HealthProblem::AlarmNospace
            | HealthProblem::ClockSkew
            | HealthProblem::CertificateExpiring => continue,
            HealthProblem::PeerUrlUnlisted => {
                check_move(member, responses, has_quorum, found);
                continue;
            }
            // These only follow from another finding.
            HealthProblem::NoLeader | HealthProblem::Starting
                if verdict.has(HealthProblem::PeerUrlUnlisted) =>
            {
                continue;
            }
            HealthProblem::NoLeader | HealthProblem::Starting if !has_quorum => continue,
            HealthProblem::NoLeader | HealthProblem::Starting
                if responses.boot_wait().is_some() =>
            {
                continue;
            }
            HealthProblem::NoLeader if verdict.has(HealthProblem::DirectoryLost) => continue,
            HealthProblem::Starting if verdict.has(HealthProblem::NoLeader) => continue,
            HealthProblem::DiskFull => condition.map_or("", |condition| &condition.disk_full),
            HealthProblem::DataLost => condition.map_or("", |condition| &condition.lost_data),
            HealthProblem::DirectoryLost
            | HealthProblem::DiskStalled
            | HealthProblem::DamagedFiles
            | HealthProblem::AlarmCorrupt
            | HealthProblem::NoLeader
            | HealthProblem::Starting => "",
        };
        let colon = if cause.is_empty() { "" } else { ": " };
        let remedy = if problem == HealthProblem::DataLost && !has_quorum {
            "if it runs on an older copy of its data directory, and the newer one still exists, \
             start it on that one. Otherwise follow the first remedy"
        } else {
            problem.remedy()
        };
        found.warn(format!("{name} {}{colon}{cause}", problem.description()), remedy);
    }
    if let Some((cause, remedy)) =
        responses.vars.health.raise_wait.as_ref().and_then(|it| it.split_once(". "))
    {
        found.cannot_commit = true;
        found.add(Severity::Error, format!("{name} leads, and does not serve: {cause}"), remedy);
    }
    if let repairs @ 1.. = responses.vars.health.repairs {
        found.advise(
            format!("{name} has repaired damaged files since its start: {repairs}"),
            "check its disk and its kernel log, because the disk may be failing",
        );
    }
    let is_explained = !has_quorum || verdict.problems().any(HealthProblem::blocks_clients);
    if let Some(cause) = responses.health_failure.as_ref().filter(|_| !is_explained) {
        found.warn(
            format!("{name} fails its health check: {cause}"),
            "wait if it is catching up. Otherwise check its log, its disk, and its link to the leader",
        );
    }
}

/// Reports a member that no peer reaches since it has moved. It comes first, because it is the cause of
/// any refusal or missing quorum.
fn check_move(
    member: &MemberReport,
    responses: &Responses,
    has_quorum: bool,
    found: &mut FindingList,
) {
    let Some(PendingMove { urls, is_automatic, obstacle }) = &responses.vars.health.pending_move
    else {
        return;
    };
    let (name, listed, urls) = (member.label(), member.peer_urls.join(","), urls.join(","));
    let command = format!("quorate member update {} --peer-urls {}", member.id, quote(&urls));
    let remedy = match (is_automatic, obstacle) {
        _ if !has_quorum => format!(
            "if most members have moved, follow docs/runbooks/change-address.md. Otherwise start the \
             members that are down, and then run {command}"
        ),
        (false, _) => format!("before you move another member, run {command}"),
        (true, None) => format!("wait until the leader has published that, or run {command}"),
        (true, Some(obstacle)) => {
            format!("that is not published by itself ({obstacle}), so run {command}")
        }
    };
    let what =
        format!("{name} has moved to {urls}, but its peers dial {listed}, and cannot reach it");
    found.findings.insert(0, Finding { severity: Severity::Warning, what, remedy });
}

/// Reports the own cause of each process that waits beside a working cluster.
pub(super) fn check_waiting(
    report: &ClusterReport,
    results: &[EndpointResult],
    found: &mut FindingList,
) {
    for EndpointResult { url, outcome, .. } in results {
        let Ok(own) = outcome else { continue };
        let Some(cause) = own.boot_wait() else { continue };
        let listed = report.members.iter().find(|member| member.url == *url);
        let name = listed.map_or(url.as_str(), MemberReport::label);
        found.warn(
            format!("{name} has not joined the cluster, and waits for {cause}"),
            own.vars.wait.remedy.as_deref().unwrap_or_default(),
        );
    }
}

/// Reports each stray cluster of one. Strays have the same IDs if they began with the same default
/// flags, so this checks all endpoints, and tells them apart by their nonces.
pub(super) fn check_strays(results: &[EndpointResult], found: &mut FindingList) {
    let mut reported = BTreeSet::new();
    for EndpointResult { url, outcome, .. } in results {
        let Ok(own) = outcome else { continue };
        let Some(flags) = &own.vars.health.stray_flags else { continue };
        if reported.insert((own.member_id(), own.nonce())) {
            found.add(
                Severity::Error,
                format!(
                    "{url} is a single-member cluster, although {flags}. It formed alone at its \
                     first start, and a member with data ignores that flag"
                ),
                "if the member's data is in another directory, restart it with that -data-dir. \
                 Otherwise stop it, move its data directory aside, and start it again: it then \
                 follows its flags, without its present keys. To keep those keys instead, restart \
                 it without that flag, and add any other machines with quorate join",
            );
        }
    }
}

/// The voters that respond, but cannot write their logs. They do not help to commit.
fn faulty_voters<'a>(members: &[Respondent<'a>]) -> Vec<&'a str> {
    let faulty =
        members.iter().filter(|(it, own)| it.votes && own.verdict().disk_fault().is_some());
    faulty.map(|(member, _)| member.label()).collect()
}

/// How many voters respond and have a working disk, and how many voters there are.
fn count_working_disks(report: &ClusterReport, members: &[Respondent<'_>]) -> (usize, usize) {
    let voters = report.members.iter().filter(|member| member.votes);
    let present = voters.clone().filter(|member| member.is_reachable()).count();
    (present - faulty_voters(members).len(), voters.count())
}

pub(super) fn lacks_working_disks(report: &ClusterReport, members: &[Respondent<'_>]) -> bool {
    let (working, voters) = count_working_disks(report, members);
    working <= voters / 2
}

fn report_faulty_disks(
    report: &ClusterReport,
    members: &[Respondent<'_>],
    found: &mut FindingList,
) {
    let (working, voters) = count_working_disks(report, members);
    found.cannot_commit = true;
    found.add(
        Severity::Error,
        format!("{working} of {voters} voters have a working disk, so writes fail or wait"),
        format!("follow the remedy for {}", faulty_voters(members).join(" and ")),
    );
}

/// Reports the clocks as the member sees them that agrees with the most peers.
fn check_clocks(report: &ClusterReport, members: &[Respondent<'_>], found: &mut FindingList) {
    let witnesses = members.iter().filter(|(_, own)| own.verdict().has(HealthProblem::ClockSkew));
    let witnesses = witnesses.map(|(member, own)| (member, &own.vars.health.clock_offsets_ms));
    let best = witnesses.max_by_key(|(_, all)| all.values().filter(|it| !it.is_skewed()).count());
    let Some((witness, offsets)) = best else { return };
    for member in &report.members {
        if let Some(offset) = offsets.get(&member.id).filter(|offset| offset.is_skewed()) {
            found.warn(
                format!("the clock of {} is {offset} that of {}", member.label(), witness.label()),
                HealthProblem::ClockSkew.remedy(),
            );
        }
    }
}

/// Checks all endpoints, because the two halves of a split cluster may not list each other.
pub(super) fn check_leaders(
    report: &ClusterReport,
    results: &[EndpointResult],
    found: &mut FindingList,
) {
    let mut leaders = BTreeMap::new();
    for EndpointResult { url, outcome, .. } in results {
        let Ok(Responses { cluster_id, vars, .. }) = outcome else { continue };
        let raft = &vars.raft;
        let listed = report.members.iter().find(|member| member.id == raft.id);
        if raft.is_leader() && (listed.is_some() || *cluster_id == report.cluster_id) {
            let name = listed.map_or(url.as_str(), MemberReport::label);
            leaders.insert(&raft.id, format!("{name} in term {}", raft.term));
        }
    }
    if leaders.len() > 1 {
        let leaders = Vec::from_iter(leaders.into_values());
        found.add(
            Severity::Error,
            format!("there are {} leaders: {}", leaders.len(), leaders.join(", ")),
            "check again in a few seconds, because a deposed leader steps down. If this persists, \
             the cluster has split: back up each side, and stop the one that was started with an \
             empty data directory or -force-new-cluster",
        );
    }
}
