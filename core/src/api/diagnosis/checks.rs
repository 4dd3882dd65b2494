//! Checks a cluster report for problems, and suggests a remedy for each.

mod capacity;
mod clients;
mod corruption;
mod health;
mod histories;
pub(super) mod links;
mod member;
mod quorum;
mod settings;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::ops::Range;

use super::remedy::{QuorumRemedy, START_EARLIER_MEMBERS, USE_CLIENT_PORT, endpoint_remedy};
use super::report::{ClusterReport, Finding, MemberReport, Severity, UnavailableUrl};
use super::responses::{EndpointResult, Responses};
use crate::api::capacity::Capacity;
use crate::base::http::call_error::CallErrorKind;
use crate::base::release::{FIRST_WITH_OLDEST_PEER, OLDEST_PEER};
use crate::base::time::{WallTime, rfc3339};
use crate::base::version::Version;
use crate::interface::condition::Election;

/// This many elections within an hour indicate a problem.
const ELECTIONS_PER_HOUR_WARN: usize = 4;

/// The result of the checks.
#[derive(Default)]
pub(super) struct FindingList {
    pub(super) findings: Vec<Finding>,
    /// The remedy of the finding that the cluster has no quorum, if there is one.
    pub(super) quorum_remedy: Option<QuorumRemedy>,
    /// Whether the members are split over two clusters. Either may have the real data, so no log is
    /// then called the newest, and no remedy discards data.
    pub(super) has_two_clusters: bool,
    /// Whether too few voters take part, or can write their logs, to commit an entry.
    pub(super) cannot_commit: bool,
}

impl FindingList {
    fn add(&mut self, severity: Severity, problem: impl Into<String>, remedy: impl Into<String>) {
        self.findings.push(Finding { severity, what: problem.into(), remedy: remedy.into() });
    }

    fn add_quorum_loss(&mut self, problem: String, remedy: QuorumRemedy) {
        self.add(Severity::Error, problem, remedy.to_string());
        self.quorum_remedy = Some(remedy);
        self.cannot_commit = true;
    }

    /// Reports founders that wait, with their own remedy if they have one.
    fn add_forming(&mut self, problem: String, remedy: QuorumRemedy, results: &[EndpointResult]) {
        let mut responses = results.iter().flat_map(|result| &result.outcome);
        let own = responses.find_map(|it| it.vars.wait.remedy.as_ref());
        let text =
            own.map_or_else(|| remedy.to_string(), |own| format!("{own}. {START_EARLIER_MEMBERS}"));
        self.add(Severity::Error, problem, text);
        self.quorum_remedy = Some(remedy);
        self.cannot_commit = true;
    }

    /// Reports a process that waits to join. It relays no reports from members with another cluster ID
    /// than its own, so their cluster may well work.
    fn add_joining(&mut self, problem: String) {
        let remedy = "start the members if they are down, or add their client URLs to --endpoints. \
                      If all of them have lost their data, restore a backup";
        self.add(Severity::Error, problem, remedy);
        self.quorum_remedy = Some(QuorumRemedy::StartAwaited);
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
    strangers: &[(String, Responses)],
    now: WallTime,
) -> FindingList {
    let now_s = now.unix_nanos() / 1_000_000_000;
    let mut found = FindingList::default();
    if report.members.is_empty() {
        check_no_members(report, results, &mut found);
        return found;
    }
    health::check_strays(results, &mut found);
    health::check_leaders(report, results, &mut found);
    histories::check_clusters(members, results, strangers, &mut found);
    let has_quorum = histories::check_logs(report, members, &mut found)
        && quorum::check(report, members, results, now, &mut found);
    histories::check_unlisted(report, leader, results, &mut found);
    links::check_rejections(members, has_quorum, &mut found);
    links::check(members, now, &mut found);
    if has_quorum {
        health::check_waiting(report, results, &mut found);
    }
    health::check(report, members, has_quorum, &mut found);
    if let Some((capacity, source)) = store {
        let owner = members.iter().find(|(_, own)| own.member_id() == source.member_id());
        let owner = owner.filter(|_| settings::quotas_differ(members)).map(|(it, _)| it.label());
        capacity::check(capacity, source, owner, &mut found);
    }
    settings::check(members, &mut found);
    clients::check(members, now, &mut found);
    for member in &report.members {
        let follower = leader.and_then(|leader| leader.follower(&member.id));
        if let Some(transfer) = follower.and_then(|follower| follower.transfer.as_ref()) {
            member::check_transfer(member, transfer, &mut found);
        }
        let own = members.iter().find(|(it, _)| it.id == member.id);
        member::check(member, own.map(|(_, own)| &own.vars.health), &mut found);
        if let Some(condition) = &member.condition {
            member::check_condition(member.label(), condition, now, &mut found);
        }
        if let Some((_, own)) = own {
            member::check_refusals(member, &own.vars.health, now_s, &mut found);
        }
        let own = members.iter().filter(|(other, _)| other.id == member.id);
        for access in own.flat_map(|(_, responses)| &responses.vars.open_access) {
            found.warn(format!("{} {}", member.label(), access.what), &access.remedy);
        }
    }
    corruption::check(report, members, &mut found);
    check_elections(report, now_s, &mut found);
    check_topology(report, members, results, now, &mut found);
    check_shared_client_urls(report, &mut found);
    let responses = results.iter().flat_map(|result| &result.outcome);
    let is_migrating = responses.into_iter().any(|state| state.vars.migration.is_some());
    check_releases(report, members, is_migrating, &mut found);
    found
}

fn has_joiner(results: &[EndpointResult]) -> bool {
    results.iter().flat_map(|result| &result.outcome).any(|it| it.vars.wait.is_joining)
}

fn check_no_members(report: &ClusterReport, results: &[EndpointResult], found: &mut FindingList) {
    for EndpointResult { url, outcome, .. } in results {
        let Ok(Responses { list_error, version, lacks_health, .. }) = outcome else { continue };
        if *lacks_health {
            let problem = format!("{url} responds like a peer port, and is not a client port");
            found.add(Severity::Error, problem, USE_CLIENT_PORT);
        } else if !list_error.is_empty() {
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
        if has_joiner(results) {
            found.add_joining(problem);
        } else {
            found.add_forming(problem, QuorumRemedy::StartAwaited, results);
        }
    }
    if !found.findings.is_empty() {
        return;
    }
    let causes: Vec<String> =
        report.silent.iter().map(|silent| format!("{}: {}", silent.url, silent.cause)).collect();
    let problem = match causes.as_slice() {
        [] => "no endpoint is a member of a cluster".to_string(),
        causes => format!("no member is reachable. {}", causes.join("; ")),
    };
    if let Some(remedy) =
        results.iter().find_map(|it| endpoint_remedy(it.outcome.as_ref().err()?.kind))
    {
        return found.add(Severity::Error, problem, remedy);
    }
    found.add_quorum_loss(problem, QuorumRemedy::StartAll);
    // The endpoints may only be wrong, or out of this client's reach.
    found.cannot_commit = false;
}

fn check_elections(report: &ClusterReport, now_s: i64, found: &mut FindingList) {
    let recent = |member: &MemberReport| {
        let elections = member.condition.iter().flat_map(|condition| &condition.elections);
        // A rolling restart and a drain hand over leadership on purpose.
        let unplanned = elections.filter(|election| election.reason != Election::TRANSFER);
        let times = unplanned.filter_map(|election| rfc3339::parse(&election.at));
        times.filter(|at| now_s - at / 1_000_000_000 < 3600).count()
    };
    let most = report.members.iter().map(recent).max().unwrap_or_default();
    if most >= ELECTIONS_PER_HOUR_WARN {
        found.advise(
            format!("there were at least {most} elections within an hour"),
            "unless crashes or restarts explain them, look for slow disks, \
             an overloaded machine or a lossy network",
        );
    }
}

/// Checks cluster IDs, the number of voters, and advertised URLs.
fn check_topology(
    report: &ClusterReport,
    members: &[(&MemberReport, &Responses)],
    results: &[EndpointResult],
    now: WallTime,
    found: &mut FindingList,
) {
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
    // A member without a leader has not published the URLs in its flags.
    for (member, _) in members.iter().filter(|(_, own)| own.vars.health.pending_move.is_none()) {
        let silent = report.silent.iter().find(|silent| member.client_urls.contains(&silent.url));
        let Some(UnavailableUrl { url, cause }) = silent else { continue };
        // With `-listen-client-http-urls`, a member is right to advertise its gRPC port.
        let mut errors =
            results.iter().filter(|it| it.url == *url).filter_map(|it| it.outcome.as_ref().err());
        if errors.any(|error| error.kind == CallErrorKind::GrpcOnly)
            || member.has_expired_certificate(now)
        {
            continue;
        }
        found.advise(
            format!("{} advertises {url}, which is unreachable from here: {cause}", member.label()),
            "correct its -advertise-client-urls. Until then, v2 clients need --no-sync",
        );
    }
}

/// Members may advertise a load balancer on purpose, so this is only advice.
fn check_shared_client_urls(report: &ClusterReport, found: &mut FindingList) {
    let mut names: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for member in report.members.iter().filter(|member| !member.client_urls.is_empty()) {
        names.entry(member.client_urls.join(",")).or_default().push(member.label());
    }
    for (urls, names) in names.iter().filter(|(_, names)| names.len() > 1) {
        found.advise(
            format!("{} advertise the same client URL, {urls}", names.join(" and ")),
            "unless that is a load balancer, give each member its own -advertise-client-urls. \
             Clients that read the member list cannot fail over between these members",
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
    if let Some(finding) = refused_release(report) {
        // It is the cause of any missing quorum or link.
        found.findings.insert(0, finding);
    } else if releases.len() > 1 {
        found.advise(
            format!("the members run different releases: {}", Vec::from_iter(releases).join(", ")),
            "finish the upgrade, one member at a time",
        );
    }
}

/// Reports members that refuse each other, because one runs a release before [`OLDEST_PEER`].
fn refused_release(report: &ClusterReport) -> Option<Finding> {
    let running = |releases: Range<Version>| {
        let runs = |it: &&MemberReport| {
            Version::parse(&it.release).is_some_and(|it| releases.contains(&it))
        };
        Vec::from_iter(report.members.iter().filter(runs))
    };
    // A member whose report has timed out looks like the first release.
    let old = running(Version::new(0, 2, 0)..OLDEST_PEER);
    let new = running(FIRST_WITH_OLDEST_PEER..Version::new(u16::MAX, 0, 0));
    let names = |members: &[&MemberReport]| {
        Vec::from_iter(members.iter().map(|it| it.label())).join(" and ")
    };
    let oldest = old.first().filter(|_| !new.is_empty())?;
    let voters = report.members.iter().filter(|it| it.votes).count();
    let remedy = if new.iter().filter(|it| it.votes).count() > voters / 2 {
        format!("upgrade {}; the new release opens the same data directory", names(&old))
    } else {
        format!(
            "start the earlier binary on {} again, and upgrade all members to 0.9.6 first. Or stop \
             them all, and upgrade them together",
            names(&new)
        )
    };
    let what = format!(
        "{} runs Quorate {}, and {} cannot work beside a release before {OLDEST_PEER}",
        oldest.label(),
        oldest.release,
        names(&new)
    );
    Some(Finding { severity: Severity::Error, what, remedy })
}
