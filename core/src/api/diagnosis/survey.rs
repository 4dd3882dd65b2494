//! Discovers the members of a cluster, and assembles their responses into a report.

use alloc::borrow::ToOwned as _;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::checks::{self, FindingList};
use super::leadership::{self, Witness};
use super::migration::MigrationProgress;
use super::placement::placements;
use super::relay::RelayedReport;
use super::remedy::QuorumRemedy;
use super::report::{ClusterReport, MemberReport, MemberRole, Severity, UnavailableUrl};
use super::responses::{EndpointResult, FollowerStatus, ListedMember, Responses};
use super::status::{ClusterStatus, log_ends, merge_usage};
use super::stop::{self, StopVerdict, UnknownMember};
use crate::api::capacity::Capacity;
use crate::api::health::HealthProblem;
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::release::UNREPORTED_RELEASE;
use crate::base::time::WallTime;
use crate::interface::condition::Election;
use crate::proto::cluster::MembersResponse;

/// Records a URL's results for the paths of a survey. Returns whether the URL counts as having
/// responded; one response is enough for that.
pub fn record_survey_results(
    survey: &mut Survey,
    url: &str,
    results: Vec<Result<CallResponse, CallError>>,
) -> bool {
    survey.record(url, results);
    survey.results.last().is_some_and(|result| result.outcome.is_ok())
}

/// Takes the client URLs to ask for the reports of their peers, once all others have been queried.
/// There are none if all members have responded, and each has one peer URL.
pub fn take_relay_urls(survey: &mut Survey) -> Vec<String> {
    let Survey { results, relays, .. } = survey;
    let mut listed = successes(results).flat_map(|(_, state)| &state.members);
    plant!(TrustOwnReach, return Vec::new());
    if listed.all(|member| member.peer_urls.len() < 2 && find_member(results, member).is_some()) {
        return Vec::new();
    }
    let can_relay = |result: &&EndpointResult| {
        !result.is_relayed && result.outcome.as_ref().is_ok_and(|it| it.vars.quorate.is_some())
    };
    let urls = results.iter().filter(can_relay).map(|result| result.url.clone());
    urls.filter(|url| relays.insert(url.clone())).collect()
}

/// Records a report that a member has relayed. Returns whether it has added a process to the survey.
pub fn record_peer_report(survey: &mut Survey, report: &RelayedReport) -> bool {
    let Some(responses) = report.responses() else {
        *survey.peer_failures.entry(report.url.clone()).or_default() += 1;
        return false;
    };
    let Ok(responses) = survey.admit(&report.url, responses) else { return false };
    let is_known = successes(&survey.results).any(|(url, known)| {
        *url == report.url
            || known.member_id().is_some() && known.member_id() == responses.member_id()
    });
    if is_known {
        return false;
    }
    // The member need not be asked at its client port any more.
    for own in responses.members.iter().filter(|it| Some(it.id.as_str()) == responses.member_id()) {
        survey.next.retain(|url| own.client_urls.iter().all(|it| it.trim_end_matches('/') != url));
    }
    survey.results.push(EndpointResult {
        url: report.url.clone(),
        is_relayed: true,
        outcome: Ok(responses),
    });
    true
}

/// The remedy of the finding that the cluster commits no writes, if the status has that finding.
pub const fn quorum_remedy(status: &ClusterStatus) -> Option<&QuorumRemedy> {
    status.quorum_remedy.as_ref()
}

/// A crawl of a cluster: first the given endpoints, then the members that they list.
#[derive(Clone, Debug)]
pub struct Survey {
    /// The URLs that are queued or were already handed out.
    known: BTreeSet<String>,
    next: Vec<String>,
    /// The URLs that the caller has named.
    endpoints: BTreeSet<String>,
    /// The URLs that were asked for the reports of their peers.
    relays: BTreeSet<String>,
    /// How many of them got no report at each peer URL.
    peer_failures: BTreeMap<String, usize>,
    results: Vec<EndpointResult>,
    /// The members of other clusters that have responded at the URLs of this one.
    strangers: Vec<(String, Responses)>,
}

impl Survey {
    /// Starts a survey at these client URLs.
    pub fn new(endpoints: &[String]) -> Self {
        let mut survey = Self {
            known: BTreeSet::new(),
            next: Vec::new(),
            endpoints: BTreeSet::new(),
            relays: BTreeSet::new(),
            peer_failures: BTreeMap::new(),
            results: Vec::new(),
            strangers: Vec::new(),
        };
        for url in endpoints {
            survey.add(url);
        }
        survey.endpoints.clone_from(&survey.known);
        survey
    }

    fn add(&mut self, url: &str) {
        let url = url.trim_end_matches('/');
        if self.known.insert(url.to_owned()) {
            self.next.push(url.to_owned());
        }
    }

    /// Takes the URLs to query concurrently. The survey is complete once none are left.
    pub fn next_urls(&mut self) -> Vec<String> {
        core::mem::take(&mut self.next)
    }

    /// Records a URL's results for the paths of a survey.
    pub(crate) fn record(&mut self, url: &str, replies: Vec<Result<CallResponse, CallError>>) {
        let outcome = Responses::parse(replies).and_then(|responses| self.admit(url, responses));
        let members = outcome.iter().flat_map(|responses| &responses.members);
        for url in members.flat_map(|member| &member.client_urls) {
            self.add(url);
        }
        self.results.push(EndpointResult { url: url.to_owned(), is_relayed: false, outcome });
    }

    /// Keeps a member of another cluster out of the report, unless the caller has named its URL. An
    /// advertised URL may have changed hands, or mean another machine here.
    fn admit(&mut self, url: &str, responses: Responses) -> Result<Responses, CallError> {
        let members = || successes(&self.results).map(|(_, it)| it).filter(|it| it.has_log());
        let is_stranger = responses.has_log()
            && members().next().is_some()
            && members().all(|member| member.is_in_other_cluster_than(&responses));
        if !is_stranger || self.endpoints.contains(url) {
            return Ok(responses);
        }
        self.strangers.push((url.to_owned(), responses));
        Err("a member of another cluster responds there".into())
    }

    /// Returns the URL of an etcd member to ask for the members by the v3 API, if no endpoint has
    /// listed them. etcd 3.5 does not serve the v2 API by default, and 3.6 has none.
    pub fn next_v3_url(&self) -> Option<String> {
        if successes(&self.results).any(|(_, state)| !state.members.is_empty()) {
            return None;
        }
        let is_untried_etcd = |state: &Responses| {
            state.vars.quorate.is_none()
                && !state.version.etcdserver.is_empty()
                && state.list_error.is_empty()
        };
        successes(&self.results)
            .find(|(_, state)| is_untried_etcd(state))
            .map(|(url, _)| url.clone())
    }

    /// Records the result of `MemberList` at a URL from [`next_v3_url`](Self::next_v3_url).
    pub fn record_member_list(&mut self, url: &str, list: Result<MembersResponse, String>) {
        for url in list.iter().flat_map(|list| &list.members).flat_map(|it| &it.client_ur_ls) {
            self.add(url);
        }
        let result = self.results.iter_mut().find(|result| result.url == url);
        let Some(Ok(responses)) = result.map(|result| &mut result.outcome) else { return };
        match list {
            Ok(list) if !list.members.is_empty() => responses.record_members(list),
            Ok(_) => responses.list_error = "it lists no members".into(),
            Err(cause) => responses.list_error = format!("it does not list its members: {cause}"),
        }
    }

    /// Builds the report as of `now`.
    pub fn report(&self, now: WallTime) -> ClusterReport {
        self.status(now).report
    }

    /// Decides whether the member with this name or ID may stop. `None` means the one at the first
    /// endpoint.
    ///
    /// # Errors
    /// The cluster has responded, and the text does not name exactly one of its members.
    pub fn can_stop(
        &self,
        member: Option<&str>,
        now: WallTime,
    ) -> Result<StopVerdict, UnknownMember> {
        let report = self.report(now);
        let first = self.results.first().and_then(|it| it.outcome.as_ref().ok()?.member_id());
        // The verdict would be about one of several clusters.
        let is_known = !report.members.is_empty() && report.clusters.len() < 2;
        let Some(text) = member.or(first).filter(|_| is_known) else {
            let silent = report.silent.iter().map(|it| format!("{}: {}", it.url, it.cause));
            let mut obstacles = Vec::from_iter(silent);
            if obstacles.is_empty() {
                obstacles.extend(report.findings.into_iter().map(|finding| finding.what));
            }
            return Ok(StopVerdict { obstacles, ..StopVerdict::default() });
        };
        let members = report.members.iter().filter_map(|member| {
            let own = successes(&self.results).find(|(_, own)| own.member_id() == Some(&member.id));
            Some((member, own?.1))
        });
        Ok(stop::judge(stop::find(&report, text)?, &report, &Vec::from_iter(members)))
    }

    /// Builds the report, and all else that the responses say, as of `now`.
    pub fn status(&self, now: WallTime) -> ClusterStatus {
        let responded = || successes(&self.results).map(|(_, state)| state);
        // A member without a leader may have a stale member list.
        let listing = responded().filter(|state| !state.members.is_empty());
        let best = listing.max_by_key(|state| {
            let term = if state.has_leader() { state.vars.raft.term } else { 0 };
            // A member whose log is being restored lists the members from before its repair.
            let roster_index =
                state.log_summary().filter(|log| log.is_discarded).map(|log| log.members_index);
            let members_index = roster_index.unwrap_or(state.vars.raft.applied);
            (state.has_leader(), term, members_index, roster_index.is_none(), state.vars.raft.term)
        });
        let newest = responded().filter(|state| state.has_leader()).map(|state| &state.vars.raft);
        let newest = newest.max_by_key(|raft| raft.term);
        let leader =
            newest.and_then(|raft| responded().find(|state| state.vars.raft.id == raft.lead));
        let mut report = ClusterReport {
            leader: newest.map(|raft| raft.lead.clone()).unwrap_or_default(),
            term: newest.map_or(0, |raft| raft.term),
            formed: responded().any(|state| state.vars.raft.term > 0),
            ..ClusterReport::default()
        };
        if let Some(best) = best {
            report.cluster_id.clone_from(&best.cluster_id);
            report.cluster_version.clone_from(&best.version.etcdcluster);
            let describe = |listed| member_report(listed, best, &self.results, leader);
            report.members = best.members.iter().map(describe).collect();
            report.members.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
            // All founders vote. A joiner's list may be of another cluster than the one that responds.
            report.formed |=
                !best.vars.wait.is_joining && report.members.iter().any(|it| !it.votes);
        } else {
            report.waiting =
                successes(&self.results).filter_map(|(url, state)| waiting(url, state)).collect();
        }
        for EndpointResult { url, outcome, .. } in &self.results {
            match outcome {
                // A founder that waits has only the ID of its list.
                Ok(state) if state.boot_wait().is_some() => {}
                Ok(Responses { cluster_id, .. }) => {
                    if !cluster_id.is_empty() && !report.clusters.contains(cluster_id) {
                        report.clusters.push(cluster_id.clone());
                    }
                }
                Err(error) => {
                    let cause = error.message.clone();
                    report.silent.push(UnavailableUrl { url: url.clone(), cause });
                }
            }
        }
        report.election = last_election(&report);
        // An endpoint of another cluster is not among the members, so it does not count.
        let members = report.members.iter().filter_map(|member| {
            let listed = best?.members.iter().find(|listed| listed.id == member.id)?;
            Some((member, find_member(&self.results, listed)?.1))
        });
        let members: Vec<_> = members.collect();
        let store = fullest_store(&members);
        let FindingList { mut findings, quorum_remedy, has_two_clusters, cannot_commit } =
            checks::findings(
                &report,
                &members,
                leader,
                store.as_ref(),
                &self.results,
                &self.strangers,
                now,
            );
        findings.extend(checks::links::dead_urls(&report.members, &self.peer_failures));
        let has_lost_quorum =
            report.formed && !matches!(quorum_remedy, None | Some(QuorumRemedy::UnblockCommits(_)));
        let logs = log_ends(if has_lost_quorum { &members } else { &[] }, has_two_clusters);
        let placement = placements(&members);
        let migration = MigrationProgress::of(&report, &members);
        findings.extend(migration.iter().flat_map(|migration| migration.findings(&report, now)));
        findings.sort_by_key(|finding| finding.severity);
        let capacity = store.map(|(capacity, _)| capacity);
        let witnesses = members.iter().filter_map(|(member, responses)| {
            let elections = &member.condition.as_ref()?.elections;
            Some(Witness { id: &member.id, elections, losses: &responses.vars.leader_losses })
        });
        let leading_term = leader.filter(|leader| leader.vars.raft.lead == report.leader);
        let leading_term = leading_term.map(|leader| leader.vars.raft.term);
        let leadership = leadership::periods(&Vec::from_iter(witnesses), leading_term, now);
        let usage = members.iter().filter_map(|(member, responses)| {
            Some((member.id.as_str(), responses.usage.as_ref()?))
        });
        let usage = merge_usage(&Vec::from_iter(usage));
        let withheld = members.iter().filter(|(_, responses)| responses.withholds_usage);
        let usage_withheld = withheld.map(|(member, _)| member.id.clone()).collect();
        report.well = findings.iter().all(|finding| finding.severity == Severity::Advice);
        report.findings = findings;
        let headline = headline(&report, capacity.as_ref(), cannot_commit);
        ClusterStatus {
            headline,
            capacity,
            report,
            leadership,
            usage,
            usage_withheld,
            migration,
            logs,
            placement,
            quorum_remedy,
        }
    }
}

/// An error alone does not mean an outage: a majority serves while one member is out of service. An
/// operator who is told otherwise may restart or force the members that work.
fn headline(
    report: &ClusterReport,
    capacity: Option<&Capacity>,
    cannot_commit: bool,
) -> &'static str {
    let has_error = report.findings.iter().any(|finding| finding.severity == Severity::Error);
    if cannot_commit {
        "The cluster does not work"
    } else if report.members.is_empty() || !report.formed {
        "The state of the cluster is unknown"
    } else if capacity.is_some_and(|capacity| capacity.full) {
        "The cluster refuses writes"
    } else if has_error {
        "The cluster needs urgent attention"
    } else if report.well {
        "The cluster is healthy"
    } else {
        "The cluster works, but needs attention"
    }
}

/// The store that is nearest to a limit, with its member's responses. Among equally full ones, the
/// longest observed has the best estimate of the growth.
fn fullest_store<'a>(
    members: &[(&MemberReport, &'a Responses)],
) -> Option<(Capacity, &'a Responses)> {
    let stores = members.iter().filter_map(|(_, state)| Some((state.capacity()?, *state)));
    stores.max_by_key(|(capacity, _)| {
        let observed = capacity.growth.map(|growth| growth.seconds / 60);
        // Limits of the same magnitude count as equal.
        let limit = capacity.quota.map_or(u32::MAX, |quota| quota.max(1).ilog2());
        (capacity.full, capacity.percent(), Reverse(limit), observed, capacity.bytes)
    })
}

fn successes(results: &[EndpointResult]) -> impl Iterator<Item = (&String, &Responses)> {
    results.iter().filter_map(|result| Some((&result.url, result.outcome.as_ref().ok()?)))
}

/// The responses of a member. A process that has no ID yet is recognized by its URL.
fn find_member<'a>(
    results: &'a [EndpointResult],
    listed: &ListedMember,
) -> Option<(&'a EndpointResult, &'a Responses)> {
    let mut responded = results.iter().filter_map(|it| Some((it, it.outcome.as_ref().ok()?)));
    responded.find(|(result, responses)| match responses.member_id() {
        Some(id) => id == listed.id,
        None if result.is_relayed => listed.peer_urls.contains(&result.url),
        None => listed.client_urls.contains(&result.url),
    })
}

/// Describes what a process without a cluster is waiting for.
fn waiting(url: &str, state: &Responses) -> Option<UnavailableUrl> {
    let waits_for = &state.vars.quorate.as_ref()?.waits_for;
    (!waits_for.is_empty()).then(|| UnavailableUrl { url: url.into(), cause: waits_for.join("; ") })
}

/// Returns the election with the highest term, preferring the winner's account of its reason.
fn last_election(report: &ClusterReport) -> Option<Election> {
    let seen = report.members.iter().flat_map(|member| {
        let elections = member.condition.iter().flat_map(|condition| &condition.elections);
        elections.map(move |election| (election, election.leader == member.id))
    });
    let best = seen.max_by_key(|(election, is_winner)| {
        (election.term, !election.reason.is_empty(), *is_winner)
    });
    best.map(|(election, _)| election.clone())
}

/// Describes one member, from its own responses, the leader's, and those with the member list.
fn member_report(
    listed: &ListedMember,
    lister: &Responses,
    results: &[EndpointResult],
    leader: Option<&Responses>,
) -> MemberReport {
    let follower = leader.and_then(|leader| leader.follower(&listed.id));
    let learners = lister.vars.log.as_ref().map(|log| &log.learners);
    let learner = listed.is_learner
        || learners.is_some_and(|learners| learners.contains(&listed.id))
        || follower.is_some_and(|follower| follower.role == "learner");
    let mut report = MemberReport {
        id: listed.id.clone(),
        name: listed.name.clone(),
        url: listed.client_urls.first().cloned().unwrap_or_default(),
        client_urls: listed.client_urls.clone(),
        peer_urls: listed.peer_urls.clone(),
        votes: !learner,
        release: follower.map(|follower| follower.version.clone()).unwrap_or_default(),
        heard: follower.is_some_and(|follower| follower.healthy),
        behind: follower.and_then(FollowerStatus::lag),
        hurdle: follower.map(|follower| follower.waits_for.clone()).unwrap_or_default(),
        ..MemberReport::default()
    };
    let Some((result, responses)) = find_member(results, listed) else {
        if listed.name.is_empty() && listed.client_urls.is_empty() {
            // A new member publishes its name and URLs only after it has installed its snapshot.
            report.role = match follower.and_then(|follower| follower.transfer.as_ref()) {
                None => MemberRole::Unstarted,
                Some(_) if !report.heard => MemberRole::Silent,
                Some(_) if learner => MemberRole::Learner,
                Some(_) => MemberRole::Follower,
            };
        }
        return report;
    };
    let metrics = &responses.metrics;
    // A member that lags may not know of its promotion, so its own word comes last.
    let learner =
        learner || learners.is_none() && metrics.count("etcd_server_is_learner") == Some(1);
    report.votes = !learner;
    report.role = match responses.vars.raft.lead == listed.id {
        _ if learner => MemberRole::Learner,
        true => MemberRole::Leader,
        false => MemberRole::Follower,
    };
    if !result.is_relayed {
        report.url.clone_from(&result.url);
    }
    report.release = match &responses.vars.quorate {
        Some(condition) => condition.version.clone(),
        None if responses.is_etcd() => format!("etcd {}", responses.version.etcdserver),
        None => format!("{UNREPORTED_RELEASE}"),
    };
    let commit = leader.map(|leader| leader.vars.raft.commit);
    let reported_lag = commit.map(|commit| commit.saturating_sub(responses.vars.raft.applied));
    report.behind = report.behind.or(reported_lag);
    let disk = metrics.timing("etcd_disk_wal_fsync_duration_seconds", "");
    // The metric has only the syncs that have completed.
    let disk = disk.filter(|_| !responses.verdict().has(HealthProblem::DiskStalled));
    report.disk_ms = disk.map(|timing| timing.mean);
    report.slow_disk_ms = disk.map(|timing| timing.p99).filter(|p99| p99.is_finite());
    let to = format!("To=\"{}\"", listed.id);
    let network = leader
        .and_then(|leader| leader.metrics.timing("etcd_network_peer_round_trip_time_seconds", &to));
    report.network_ms = network.map(|timing| timing.mean);
    report.memory = metrics.count("process_resident_memory_bytes");
    report.open_files = metrics.count("process_open_fds");
    report.open_files_limit = metrics.count("process_max_fds");
    report.illness.clone_from(&responses.health.reason);
    report.condition.clone_from(&responses.vars.quorate);
    report.recent = report.condition.as_mut().and_then(|condition| condition.recent.take());
    report
}
