//! Checks whether the cluster has a quorum, and chooses the remedy if it has none.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::health::lacks_working_disks;
use super::{FindingList, Severity, has_joiner};
use crate::api::diagnosis::remedy::{
    CommitObstacle, NamedMember, QuorumRemedy, Survivor, endpoint_remedy, labels,
};
use crate::api::diagnosis::report::{ClusterReport, MemberReport, MemberRole};
use crate::api::diagnosis::responses::{EndpointResult, FollowerStatus, Responses};
use crate::api::health::HealthProblem;
use crate::base::command_line::quote;
use crate::base::http::call_error::CallErrorKind;
use crate::base::time::WallTime;

type Respondent<'a> = (&'a MemberReport, &'a Responses);

/// Returns whether a leader has a quorum, and reports how many more failures the cluster tolerates.
pub(super) fn check(
    report: &ClusterReport,
    members: &[Respondent<'_>],
    results: &[EndpointResult],
    now: WallTime,
    found: &mut FindingList,
) -> bool {
    let voters: Vec<&MemberReport> = report.members.iter().filter(|member| member.votes).collect();
    let present = voters.iter().filter(|member| member.is_reachable()).count();
    let majority = voters.len() / 2 + 1;
    let error_kind = |member: &MemberReport| {
        let mut own = results.iter().filter(|result| result.url == member.url);
        own.find_map(|result| Some(result.outcome.as_ref().err()?.kind))
    };
    // A member that fails a TLS handshake is running, and may be healthy.
    let is_unverified =
        |member: &MemberReport| error_kind(member) == Some(CallErrorKind::Certificate);
    let missing = voters.iter().filter(|it| !it.is_reachable() && !is_unverified(it));
    let missing: Vec<NamedMember> = missing.map(|member| NamedMember::of(member)).collect();
    let unable = members.iter().filter(|(it, own)| report.formed && it.votes && own.cannot_vote());
    let unable: Vec<NamedMember> = unable.map(|(member, _)| NamedMember::of(member)).collect();
    let has_too_few = voters.len() < majority + missing.len() + unable.len();
    // A member passes its health check only after a quorum has confirmed a read. So the voters that
    // seem to be missing are only unreachable from this client.
    let is_confirmed = members.iter().any(|(_, own)| own.passes_health_check());
    plant!(TrustOwnReach, let is_confirmed = false);
    let (problem, writes_fail) = match report.leader.is_empty() {
        _ if !report.formed => ("the cluster has not formed yet", true),
        true => ("there is no leader, so writes fail", true),
        false => ("there is no quorum, so writes fail", has_too_few && !is_confirmed),
    };
    if !report.formed && !missing.is_empty() && has_joiner(results) {
        let problem = format!("there is no report from {}", labels(&missing));
        found.add_joining(with_causes(problem, report, &unable));
    } else if writes_fail {
        let state = if report.formed { "are reachable" } else { "have reported" };
        let problem = format!("{problem}: {present} of {} voters {state}", voters.len());
        let mut problem = with_causes(problem, report, &unable);
        let may_force = !may_have_leader(report, members) && !found.has_two_clusters;
        let survivor = if may_force { survivor(report, members) } else { None };
        // Deleted files may never return, and only a quorum can replace their member. So that member
        // counts as a voter that cannot vote, if another one can continue without it.
        let is_lost = |own: &Responses| {
            plant!(AwaitLostDirectory, return false);
            own.verdict().has(HealthProblem::DirectoryLost) && survivor.is_some()
        };
        let has_disk_fault = members
            .iter()
            .any(|(it, own)| it.votes && own.verdict().disk_fault().is_some() && !is_lost(own));
        let rejected = rejected_voters(members);
        let remedy = if has_disk_fault && missing.is_empty() {
            QuorumRemedy::RepairDisks
        } else if !report.formed && !missing.is_empty() {
            QuorumRemedy::StartFounders(missing)
        } else if !report.formed {
            QuorumRemedy::StartAwaited
        } else if report.formed && has_too_few && missing.len() + unable.len() > 0 {
            QuorumRemedy::RestoreVoters { missing, unable, survivor }
        } else if report.leader.is_empty() && is_learner_ahead(members) {
            let voters = members.iter().filter(|(member, _)| member.votes);
            let unable = voters.map(|(member, _)| NamedMember::of(member)).collect();
            QuorumRemedy::RestoreVoters { missing, unable, survivor }
        } else if !rejected.is_empty() {
            QuorumRemedy::RestoreVoters { missing, unable: rejected, survivor }
        } else if report.leader.is_empty()
            && present + missing.len() == voters.len()
            && let Some(newest) = blocks_each_election(members)
        {
            problem.push_str(&format!(
                ". None of them can be elected: {} has the newest log, but it has not applied the \
                 last change of the members",
                newest.label
            ));
            QuorumRemedy::RestoreVoters { missing, unable: Vec::from([newest]), survivor }
        } else {
            QuorumRemedy::Reconnect(missing)
        };
        let expired =
            members.iter().filter(|(it, own)| it.votes && own.has_expired_peer_certificate(now));
        let expired = Vec::from_iter(expired.map(|(member, _)| NamedMember::of(member)));
        if matches!(remedy, QuorumRemedy::Reconnect(_)) && !expired.is_empty() {
            let remedy = format!("renew the expired peer certificate of {}", labels(&expired));
            found.add(Severity::Error, problem, remedy);
            found.cannot_commit = true;
        } else if matches!(remedy, QuorumRemedy::StartFounders(_) | QuorumRemedy::StartAwaited) {
            found.add_forming(problem, remedy, results);
        } else {
            found.add_quorum_loss(problem, remedy);
        }
    }
    let writes_stop = writes_fail
        || check_stalled_followers(&voters, members, found)
        // A faulty disk explains stalled commits better, and has a finding of its own.
        || present >= majority && lacks_working_disks(report, members)
        || check_stalled_commits(&voters, members, found);
    for member in report.members.iter().filter(|member| member.role == MemberRole::Silent) {
        let silent = report.silent.iter().find(|silent| silent.url == member.url);
        let cause = match silent {
            Some(silent) => silent.cause.as_str(),
            // A founder is listed by name from the start, but publishes its URLs only once it runs.
            None if member.url.is_empty() => {
                if !member.name.is_empty() && !member.heard && !writes_fail {
                    let problem = format!("{} has not joined the cluster yet", member.name);
                    found.warn(problem, "start it, or check its log");
                }
                continue;
            }
            None => "another member responds there",
        };
        let problem = format!("{} is unreachable at {}: {cause}", member.label(), member.url);
        if is_unverified(member) && !member.heard {
            found.warn(problem, "check its -cert-file and -peer-cert-file, and this client's certificate. quorate status trusts the CAs in --cacert, \
                 and the status page those in -trusted-ca-file");
            continue;
        }
        // The member has advertised this port, so another server there only shows that it is down.
        let kind = error_kind(member).filter(|kind| *kind != CallErrorKind::WrongPort);
        let access_remedy = kind.and_then(endpoint_remedy);
        if member.heard {
            // The leader is in contact with the member, so only this client cannot reach it.
            found.advise(
                format!("{problem}. The leader can reach it"),
                access_remedy
                    .unwrap_or("look for a firewall between this machine and its client port"),
            );
            continue;
        }
        let impact = match present.checked_sub(majority) {
            _ if writes_stop || !member.votes => String::new(),
            None => ". The cluster has a quorum, so it may be running".to_string(),
            Some(0) => ". If one more voter fails, writes stop".to_string(),
            Some(spare) => format!(". If {} more voters fail, writes stop", spare + 1),
        };
        let remedy = if found.has_two_clusters {
            "first follow the remedy for the two clusters".into()
        } else if let Some(remedy) = access_remedy {
            remedy.into()
        } else if writes_stop {
            // Only a quorum can replace a member.
            "start it, or check its log. If its data is lost, follow the first remedy".into()
        } else {
            replacement_remedy(member, report, members)
        };
        found.warn(problem + &impact, remedy);
    }
    !writes_fail && present >= majority
}

/// What to do about a silent member of a cluster that has a quorum.
fn replacement_remedy(
    silent: &MemberReport,
    report: &ClusterReport,
    members: &[Respondent<'_>],
) -> String {
    let is_unique = report.members.iter().filter(|it| it.name == silent.name).count() == 1;
    let target = quote(if is_unique { silent.label() } else { &silent.id });
    let auto_joins = |(_, own): &Respondent<'_>| {
        own.vars.health.shared_settings.get("auto-join").is_some_and(|it| it == "true")
    };
    let start = match members.iter().all(auto_joins) {
        true if silent.peer_urls.iter().any(|url| url.starts_with("http:")) => {
            "as usual, on an empty directory. With auth, put 'join -replace -endpoints URL' before its flags"
        }
        true => "as usual, on an empty directory",
        // Without its flags, the command would add another member, with the default name and URLs.
        false => "with 'join -replace -endpoints URL' before all its usual flags",
    };
    format!(
        "start it, or check its log. If its machine is gone for good, run quorate member remove \
         {target}. If its data is lost, start it {start}"
    )
}

/// Reports a quorum that depends on followers which cannot get a snapshot, and returns whether it does.
///
/// Either the transfer fails, or the leader has damaged values and begins none. Such a follower still
/// responds to heartbeats, so the leader stays and reads may succeed. But it does not help to commit.
fn check_stalled_followers(
    voters: &[&MemberReport],
    members: &[Respondent<'_>],
    found: &mut FindingList,
) -> bool {
    let leader = members.iter().find(|(member, _)| member.role == MemberRole::Leader);
    let Some((leader, own)) = leader else { return false };
    let is_damaged = own.verdict().has(HealthProblem::DamagedFiles);
    let is_stalled = |follower: &FollowerStatus| {
        follower.is_stalled() && (is_damaged || follower.has_failing_transfer())
    };
    let present = voters.iter().filter(|it| it.is_reachable());
    let stalled = present.clone().filter(|it| own.follower(&it.id).is_some_and(is_stalled));
    let stalled = Vec::from_iter(stalled.map(|member| NamedMember::of(member)));
    if stalled.is_empty() || present.count() - stalled.len() > voters.len() / 2 {
        return false;
    }
    let (cause, obstacle) = if is_damaged {
        let obstacle = CommitObstacle::DamagedLeader(NamedMember::of(leader));
        (format!("the leader {} has damaged files", leader.label()), obstacle)
    } else {
        ("the transfer of the leader's snapshot fails".to_string(), CommitObstacle::FailingTransfer)
    };
    let problem = format!("writes wait until {} can catch up, but {cause}", labels(&stalled));
    found.add_quorum_loss(problem, QuorumRemedy::UnblockCommits(obstacle));
    true
}

/// Reports a leader that has long committed nothing, and returns whether there is one.
fn check_stalled_commits(
    voters: &[&MemberReport],
    members: &[Respondent<'_>],
    found: &mut FindingList,
) -> bool {
    plant!(HideStalledCommits, return false);
    let leader = members.iter().find(|(member, _)| member.role == MemberRole::Leader);
    let Some((leader, own)) = leader else { return false };
    let Some(progress) = &own.progress else { return false };
    let Some(seconds) = progress.stalled_seconds else { return false };
    let (present, half) = (voters.iter().filter(|it| it.is_reachable()).count(), voters.len() / 2);
    // A read may have confirmed a quorum of which this client reaches too few.
    let present = voters.iter().filter(|member| member.is_reachable() || present <= half);
    let lags = |it: &FollowerStatus| it.matched.unwrap_or(0) <= progress.committed;
    let lagging = present.filter(|it| it.id != leader.id && own.follower(&it.id).is_none_or(lags));
    let mut lagging = Vec::from_iter(lagging.map(|member| NamedMember::of(member)));
    if lagging.is_empty() {
        lagging.push(NamedMember::of(leader));
    }
    let problem = format!(
        "writes wait until {} can store the new entries: the leader {} has committed none for \
         {seconds} s",
        labels(&lagging),
        leader.label()
    );
    found
        .add_quorum_loss(problem, QuorumRemedy::UnblockCommits(CommitObstacle::Followers(lagging)));
    true
}

/// The voters that another voter knows with an earlier data directory. That record is durable, and
/// only a quorum can replace a member. So they may never elect a leader without a forced start.
fn rejected_voters(members: &[Respondent<'_>]) -> Vec<NamedMember> {
    let voters = || members.iter().filter(|(member, _)| member.votes);
    let rejected = voters().filter(|(_, own)| voters().any(|(it, _)| own.is_rejected_by(&it.id)));
    rejected.map(|(member, _)| NamedMember::of(member)).collect()
}

/// Whether only a learner has a committed entry. The voters then run on older copies, and elect none
/// of themselves.
fn is_learner_ahead(members: &[Respondent<'_>]) -> bool {
    let logs = members.iter().filter_map(|(_, own)| own.log_summary());
    let committed = logs.map(|log| log.committed).max().unwrap_or_default();
    let mut voters = members.iter().filter(|(member, _)| member.votes).peekable();
    voters.peek().is_some()
        && voters.all(|(_, own)| own.log_summary().is_some_and(|log| log.last < committed))
}

/// The member with the newest log, if no respondent could win an election with the votes of the others.
///
/// A candidate counts the votes by the members that it has applied, and gets none from a newer log. So
/// the newest log blocks every election if its member still counts a voter that is gone, or does not
/// know that it is a voter itself. Only a leader could tell it otherwise.
fn blocks_each_election(members: &[Respondent<'_>]) -> Option<NamedMember> {
    let able = members.iter().filter(|(member, own)| member.votes && !own.cannot_vote());
    let logs: Vec<_> = able
        .map(|(member, own)| {
            let log = own.vars.log.as_ref().filter(|log| !log.voters.is_empty())?;
            Some((*member, (log.last.term, log.last.index), &log.voters))
        })
        .collect::<Option<_>>()?;
    let can_win = logs.iter().any(|(candidate, last, voters)| {
        let votes = logs.iter().filter(|(it, own, _)| own <= last && voters.contains(&it.id));
        voters.contains(&candidate.id) && votes.count() > voters.len() / 2
    });
    let (newest, ..) = logs.iter().max_by_key(|(_, last, _)| *last).filter(|_| !can_win)?;
    Some(NamedMember::of(newest))
}

/// Adds to `problem` which voters cannot vote, and what the members wait for.
fn with_causes(mut problem: String, report: &ClusterReport, unable: &[NamedMember]) -> String {
    if !unable.is_empty() {
        problem.push_str(&format!(", but {} cannot vote", labels(unable)));
    }
    for member in &report.members {
        let waits_for = member.condition.iter().flat_map(|condition| &condition.waits_for);
        let waits_for: Vec<&str> = waits_for.map(String::as_str).collect();
        if !waits_for.is_empty() {
            problem.push_str(&format!(". {} waits for {}", member.label(), waits_for.join("; ")));
        }
    }
    problem
}

/// A leader without a quorum steps down within seconds. Until then, the cluster may work. But a
/// learner of etcd names its last leader for ever, so its word alone proves nothing.
fn may_have_leader(report: &ClusterReport, members: &[Respondent<'_>]) -> bool {
    let mut witnesses = members.iter().filter(|(_, own)| own.has_leader()).peekable();
    let is_etcd_learner = |(member, own): &Respondent<'_>| !member.votes && own.is_etcd();
    let is_hearsay = witnesses.peek().is_some() && witnesses.all(is_etcd_learner);
    !report.leader.is_empty() && !is_hearsay
}

/// The member on which a forced start loses the fewest writes.
///
/// That is the one that would win an election: the log with the highest last term, and then index,
/// has every committed entry that another of these logs has. etcd and earlier releases do not report
/// that position. If such a member responds, the commit index is the best available measure. Only
/// what is on disk counts, because a forced start needs a restart.
///
/// Any member that may have newer writes, in damaged files or only in memory, is named too.
fn survivor(report: &ClusterReport, members: &[Respondent<'_>]) -> Option<Survivor> {
    let can_be_forced = |own: &Responses| {
        let verdict = own.verdict();
        own.has_log()
            && !own.vars.log.as_ref().is_some_and(|log| log.lacks_own_addition)
            && !verdict.has(HealthProblem::DirectoryLost)
            && !verdict.has(HealthProblem::OutOfService)
    };
    let knows_all = members.iter().all(|(_, own)| !own.has_log() || own.vars.log.is_some());
    let position = |own: &Responses| match &own.vars.log {
        Some(log) if knows_all => (log.last.term, log.last.index),
        _ => (0, own.durable_commit()),
    };
    let candidates = members.iter().filter(|(_, own)| can_be_forced(own));
    let (member, best) = candidates.max_by_key(|(member, own)| {
        let verdict = own.verdict();
        // A forced start writes to the log, and asks no peer for a repair.
        let is_sound = verdict.disk_fault().is_none() && !verdict.has(HealthProblem::DamagedFiles);
        (position(own), is_sound, member.votes)
    })?;
    let (_, kept_index) = position(best);
    let (mut unsynced, mut may_be_newer) = (Vec::new(), Vec::new());
    for (other, own) in members.iter().filter(|(_, own)| !own.is_empty()) {
        let has_more =
            !own.has_log() || position(own) > position(best) || own.vars.raft.commit > kept_index;
        if has_more {
            let list = if can_be_forced(own) { &mut unsynced } else { &mut may_be_newer };
            list.push(NamedMember::of(other));
        }
    }
    let has_force_flag = best.vars.log.as_ref().is_some_and(|log| log.has_force_flag);
    let is_listed = |url| report.members.iter().any(|member| member.client_urls.contains(url));
    let may_omit_voters = !members.iter().any(|(it, own)| it.votes && own.has_log())
        || !report.silent.iter().all(|silent| is_listed(&silent.url));
    let member = NamedMember::of(member);
    Some(Survivor { member, has_force_flag, unsynced, may_be_newer, may_omit_voters })
}
