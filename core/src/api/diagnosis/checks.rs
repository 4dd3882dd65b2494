//! Checks a cluster report for problems, and suggests a remedy for each.

mod capacity;
mod corruption;
mod health;
mod member;

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::report::{ClusterReport, Finding, MemberReport, MemberRole, Severity, UnavailableUrl};
use super::responses::{EndpointResult, Responses};
use crate::api::capacity::Capacity;
use crate::base::http::call_error::CallErrorKind;
use crate::base::time::{WallTime, rfc3339};

/// This many elections within an hour indicate a problem.
const ELECTIONS_PER_HOUR_WARN: usize = 4;

struct FindingList(Vec<Finding>);

impl FindingList {
    fn add(&mut self, severity: Severity, problem: impl Into<String>, remedy: impl Into<String>) {
        self.0.push(Finding { severity, what: problem.into(), remedy: remedy.into() });
    }

    fn warn(&mut self, problem: impl Into<String>, remedy: impl Into<String>) {
        self.add(Severity::Warning, problem, remedy);
    }

    fn advise(&mut self, problem: impl Into<String>, remedy: impl Into<String>) {
        self.add(Severity::Advice, problem, remedy);
    }
}

/// Runs all checks and returns the findings.
pub(super) fn findings(
    report: &ClusterReport,
    members: &[(&MemberReport, &Responses)],
    leader: Option<&Responses>,
    store: Option<&(Capacity, &Responses)>,
    results: &[EndpointResult],
    now: WallTime,
) -> Vec<Finding> {
    let now_s = now.unix_nanos() / 1_000_000_000;
    let mut found = FindingList(Vec::new());
    if report.members.is_empty() {
        check_no_members(report, results, &mut found);
        return found.0;
    }
    health::check_leaders(report, results, &mut found);
    let has_disk_fault = members.iter().any(|(_, own)| own.verdict().disk_fault().is_some());
    let has_quorum = check_quorum(report, results, has_disk_fault, &mut found);
    health::check(report, members, has_quorum, &mut found);
    if let Some((capacity, source)) = store {
        capacity::check(capacity, source, &mut found);
    }
    for member in &report.members {
        let follower = leader.and_then(|leader| leader.follower(&member.id));
        if let Some(transfer) = follower.and_then(|follower| follower.transfer.as_ref()) {
            member::check_transfer(member, transfer, &mut found);
        }
        member::check(member, &mut found);
        if let Some(condition) = &member.condition {
            member::check_condition(member.label(), condition, now, &mut found);
        }
        let result = results.iter().find(|result| result.url == member.url);
        let responses = result.and_then(|result| result.outcome.as_ref().ok());
        for access in responses.iter().flat_map(|responses| &responses.vars.open_access) {
            found.warn(format!("{} {}", member.label(), access.what), &access.remedy);
        }
    }
    corruption::check(report, results, &mut found);
    check_elections(report, now_s, &mut found);
    check_topology(report, &mut found);
    let responses = results.iter().flat_map(|result| &result.outcome);
    let is_migrating = responses.into_iter().any(|state| state.vars.migration.is_some());
    check_releases(report, members, is_migrating, &mut found);
    found.0
}

fn check_no_members(report: &ClusterReport, results: &[EndpointResult], found: &mut FindingList) {
    for EndpointResult { url, outcome } in results {
        let Ok(Responses { list_error, version, .. }) = outcome else { continue };
        if !list_error.is_empty() {
            let problem = format!("{url} is etcd {}, but {list_error}", version.etcdserver);
            found.add(
                Severity::Error,
                problem,
                "if auth is enabled, log in with --user (in quorate ctl, --username)",
            );
        }
    }
    for waiting in &report.waiting {
        let problem = format!("{} waits for {}", waiting.url, waiting.cause);
        found.add(
            Severity::Error,
            problem,
            "start the missing members or services, or correct its flags",
        );
    }
    if !found.0.is_empty() {
        return;
    }
    let causes: Vec<String> =
        report.silent.iter().map(|silent| format!("{}: {}", silent.url, silent.cause)).collect();
    let problem = match causes.as_slice() {
        [] => "no endpoint is a member of a cluster".to_string(),
        causes => format!("no member is reachable. {}", causes.join("; ")),
    };
    let remedy = "start the members, or list their client URLs with --endpoints";
    found.add(Severity::Error, problem, remedy);
}

fn check_elections(report: &ClusterReport, now_s: i64, found: &mut FindingList) {
    let recent = |member: &MemberReport| {
        let elections = member.condition.iter().flat_map(|condition| &condition.elections);
        let times = elections.filter_map(|election| rfc3339::parse(&election.at));
        times.filter(|at| now_s - at / 1_000_000_000 < 3600).count()
    };
    let most = report.members.iter().map(recent).max().unwrap_or_default();
    if most >= ELECTIONS_PER_HOUR_WARN {
        found.advise(
            format!("there were at least {most} elections within an hour"),
            "look for slow disks, an overloaded machine or a lossy network",
        );
    }
}

/// Checks cluster IDs, the number of voters, and advertised URLs.
fn check_topology(report: &ClusterReport, found: &mut FindingList) {
    if let [one, other, ..] = report.clusters.as_slice() {
        found.warn(
            format!("the endpoints belong to different clusters: {one} and {other}"),
            "list only members of one cluster with --endpoints",
        );
    }
    let voters = report.members.iter().filter(|member| member.votes).count();
    if voters.is_multiple_of(2) && voters > 0 {
        found.advise(
            format!("{voters} voters tolerate no more failures than {} would", voters - 1),
            "add a member, or remove one",
        );
    }
    for member in report.members.iter().filter(|member| member.has_responded()) {
        let silent = report.silent.iter().find(|silent| member.client_urls.contains(&silent.url));
        let Some(UnavailableUrl { url, cause }) = silent else { continue };
        found.advise(
            format!("{} advertises {url}, which is unreachable from here: {cause}", member.label()),
            "correct its -advertise-client-urls. Until then, v2 clients need --no-sync",
        );
    }
}

/// During a migration, etcd runs beside Quorate on purpose.
fn check_releases(
    report: &ClusterReport,
    members: &[(&MemberReport, &Responses)],
    is_migrating: bool,
    found: &mut FindingList,
) {
    let is_etcd = |member: &MemberReport| {
        members.iter().any(|(other, responses)| other.id == member.id && responses.is_etcd())
    };
    let compared = report.members.iter().filter(|member| !(is_migrating && is_etcd(member)));
    let releases = compared.map(|member| member.release.as_str());
    let releases: BTreeSet<&str> = releases.filter(|release| !release.is_empty()).collect();
    if releases.len() > 1 {
        found.advise(
            format!("the members run different releases: {}", Vec::from_iter(releases).join(", ")),
            "finish the upgrade, one member at a time",
        );
    }
}

/// Returns whether a leader has a quorum, and reports how many more failures the cluster tolerates.
fn check_quorum(
    report: &ClusterReport,
    results: &[EndpointResult],
    has_disk_fault: bool,
    found: &mut FindingList,
) -> bool {
    let voters: Vec<&MemberReport> = report.members.iter().filter(|member| member.votes).collect();
    let present = voters.iter().filter(|member| member.is_reachable()).count();
    let majority = voters.len() / 2 + 1;
    // A member that fails a TLS handshake is running, and may be healthy.
    let is_unverified = |member: &MemberReport| {
        let own = results.iter().filter(|result| result.url == member.url);
        let mut errors = own.filter_map(|result| result.outcome.as_ref().err());
        errors.any(|error| error.kind == CallErrorKind::Certificate)
    };
    let running = voters.iter().filter(|it| it.is_reachable() || is_unverified(it)).count();
    let (problem, writes_fail) = match report.leader.is_empty() {
        _ if !report.formed => ("the cluster has not formed yet", true),
        true => ("there is no leader, so writes fail", true),
        false => ("there is no quorum, so writes fail", running < majority),
    };
    if writes_fail {
        let mut problem = format!("{problem}: {present} of {} voters are reachable", voters.len());
        for member in &report.members {
            let waits_for = member.condition.iter().flat_map(|condition| &condition.waits_for);
            let waits_for: Vec<&str> = waits_for.map(String::as_str).collect();
            if !waits_for.is_empty() {
                problem.push_str(&format!(
                    ". {} waits for {}",
                    member.label(),
                    waits_for.join("; ")
                ));
            }
        }
        let missing = voters.iter().filter(|it| !it.is_reachable() && !is_unverified(it));
        let missing: Vec<&str> = missing.map(|member| member.label()).collect();
        let remedy = if has_disk_fault && missing.is_empty() {
            "follow the remedy for each disk or data directory below".to_string()
        } else {
            quorum_remedy(report, &missing, running < majority)
        };
        found.add(Severity::Error, problem, remedy);
    }
    for member in report.members.iter().filter(|member| member.role == MemberRole::Silent) {
        let silent = report.silent.iter().find(|silent| silent.url == member.url);
        let cause = match silent {
            Some(silent) => silent.cause.as_str(),
            None if member.url.is_empty() => continue,
            None => "another member responds there",
        };
        let problem = format!("{} is unreachable at {}: {cause}", member.label(), member.url);
        if is_unverified(member) && !member.heard {
            found.warn(problem, "check its certificate, and this client's. quorate status trusts the CAs in --cacert, \
                 and the status page those in -trusted-ca-file or SSL_CERT_FILE");
            continue;
        }
        if member.heard {
            // The leader is in contact with the member, so only this client cannot reach it.
            found.advise(
                format!("{problem}. The leader can reach it"),
                "look for a firewall between this machine and its client port",
            );
            continue;
        }
        let impact = match present.saturating_sub(majority) {
            _ if writes_fail || !member.votes => String::new(),
            0 => ". If one more voter fails, writes stop".to_string(),
            spare => format!(". If {} more voters fail, writes stop", spare + 1),
        };
        found.warn(
            problem + &impact,
            "start it, or check its log. If its data is lost, run quorate join -replace on its \
             machine",
        );
    }
    !writes_fail && present >= majority
}

fn quorum_remedy(report: &ClusterReport, missing: &[&str], too_few: bool) -> String {
    let missing = missing.join(" and ");
    match (report.formed, too_few) {
        (false, _) if !missing.is_empty() => {
            format!("start {missing}. All members need the same -initial-cluster")
        }
        (true, true) => format!(
            "start {missing}. If a majority has permanently lost its data, one member can continue \
             alone: quorate -force-new-cluster"
        ),
        _ => "the members cannot reach each other: check their peer URLs (quorate member list), \
            and firewalls between them"
            .to_string(),
    }
}
