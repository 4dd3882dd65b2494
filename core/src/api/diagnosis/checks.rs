//! Finds what is wrong, and what to do about it.

mod member;
mod quorum;

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::Serialize;

use super::report::{ClusterReport, MemberReport};
use super::responses::Responses;
use super::survey::EndpointResult;
use crate::base::time::WallTime;
use crate::base::time::rfc3339;

/// Elections within an hour from which on something must be wrong.
const ELECTIONS_PER_HOUR_WARN: usize = 4;

/// How bad a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The cluster does not serve writes.
    Error,
    /// The cluster serves, but something has to be done.
    Warning,
    /// All is well, but something could be better.
    Advice,
}

impl Severity {
    /// The severity in a word.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warning => "warning",
            Self::Advice => "advice",
        }
    }
}

/// Something that is wrong, or could be better.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// How bad it is.
    pub severity: Severity,
    /// What it is, and why.
    pub what: String,
    /// What to do.
    pub remedy: String,
}

/// Collects findings.
struct FindingList(Vec<Finding>);

impl FindingList {
    fn add(&mut self, severity: Severity, what: impl Into<String>, remedy: impl Into<String>) {
        self.0.push(Finding { severity, what: what.into(), remedy: remedy.into() });
    }
}

/// All findings, the worst first.
pub(super) fn findings(
    report: &ClusterReport,
    leader: Option<&Responses>,
    visits: &[EndpointResult],
    now: WallTime,
) -> Vec<Finding> {
    let now_s = now.unix_nanos() / 1_000_000_000;
    let mut found = FindingList(Vec::new());
    if report.members.is_empty() {
        check_no_members(report, &mut found);
        return found.0;
    }
    quorum::check(report, &mut found);
    for member in &report.members {
        let followed = leader.and_then(|leader| leader.follower(&member.id));
        if let Some(transfer) = followed.and_then(|followed| followed.transfer.as_ref()) {
            member::check_transfer(member, transfer, &mut found);
        }
        member::check(member, &mut found);
        if let Some(condition) = &member.condition {
            member::check_condition(member.label(), condition, now_s, &mut found);
        }
        let visit = visits.iter().find(|visit| visit.url == member.url);
        let responses = visit.and_then(|visit| visit.outcome.as_ref().ok());
        for opening in responses.iter().flat_map(|responses| &responses.vars.openings) {
            let what = format!("{} {}", member.label(), opening.what);
            found.add(Severity::Warning, what, &opening.remedy);
        }
    }
    check_elections(report, now_s, &mut found);
    check_topology(report, &mut found);
    found.0.sort_by_key(|finding| finding.severity);
    found.0
}

fn check_no_members(report: &ClusterReport, found: &mut FindingList) {
    for waiting in &report.waiting {
        let what = format!("{} waits for {}", waiting.url, waiting.cause);
        found.add(Severity::Error, what, "start what it waits for, or correct its flags");
    }
    if !report.waiting.is_empty() {
        return;
    }
    let causes: Vec<String> =
        report.silent.iter().map(|silent| format!("{}: {}", silent.url, silent.cause)).collect();
    let what = match causes.as_slice() {
        [] => "no endpoint is a member of a cluster".to_string(),
        causes => format!("no member answers. {}", causes.join("; ")),
    };
    let remedy = "start the members, or name their client URLs with --endpoints";
    found.add(Severity::Error, what, remedy);
}

fn check_elections(report: &ClusterReport, now_s: i64, found: &mut FindingList) {
    let recent = |member: &MemberReport| {
        let elections = member.condition.iter().flat_map(|condition| &condition.elections);
        let times = elections.filter_map(|election| rfc3339::parse(&election.at));
        times.filter(|at| now_s - at / 1_000_000_000 < 3600).count()
    };
    let most = report.members.iter().map(recent).max().unwrap_or_default();
    if most >= ELECTIONS_PER_HOUR_WARN {
        found.add(
            Severity::Advice,
            format!("there were at least {most} elections within an hour"),
            "look for slow disks, an overloaded machine or a lossy network",
        );
    }
}

/// What is wrong with the members as a group.
fn check_topology(report: &ClusterReport, found: &mut FindingList) {
    if let [one, other, ..] = report.clusters.as_slice() {
        found.add(
            Severity::Warning,
            format!("the endpoints belong to different clusters: {one} and {other}"),
            "name only members of one cluster with --endpoints",
        );
    }
    let voters = report.members.iter().filter(|member| member.votes).count();
    if voters.is_multiple_of(2) && voters > 0 {
        found.add(
            Severity::Advice,
            format!("{voters} voters bear no more failures than {} would", voters - 1),
            "add a member, or remove one",
        );
    }
    let mut releases: Vec<&str> =
        report.members.iter().map(|member| member.release.as_str()).collect();
    releases.retain(|release| !release.is_empty());
    releases.sort_unstable();
    releases.dedup();
    if releases.len() > 1 {
        found.add(
            Severity::Advice,
            format!("the members run different releases: {}", releases.join(", ")),
            "finish the upgrade, one member after the other",
        );
    }
    for member in report.members.iter().filter(|member| member.answers()) {
        let silent = report.silent.iter().find(|silent| member.client_urls.contains(&silent.url));
        if let Some(silent) = silent {
            found.add(
                Severity::Advice,
                format!(
                    "{} advertises {}, which does not answer here: {}",
                    member.label(),
                    silent.url,
                    silent.cause
                ),
                "correct its -advertise-client-urls. Until then, use --no-sync",
            );
        }
    }
}
