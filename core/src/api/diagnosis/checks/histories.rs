//! Reports members whose histories have parted: in two clusters, or in conflicting logs of one.
//!
//! No member can know which side has the writes that matter. So both are named, and neither is
//! called the wrong one.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{FindingList, Severity};
use crate::api::diagnosis::remedy::{NamedMember, QuorumRemedy};
use crate::api::diagnosis::report::{ClusterReport, MemberReport};
use crate::api::diagnosis::responses::{EndpointResult, Responses};
use crate::base::id::LogId;
use crate::base::log_summary::LogSummary;
use crate::state::cluster::identity::Nonce;

type Respondent<'a> = (&'a MemberReport, &'a Responses);

/// Reports the members whose commits the leading log lacks. Returns false if that stops the cluster.
pub(super) fn check_logs(
    report: &ClusterReport,
    members: &[Respondent<'_>],
    found: &mut FindingList,
) -> bool {
    let logs =
        || members.iter().filter_map(|(member, own)| Some((*member, *own, own.log_summary()?)));
    let Some((first, its, leading)) =
        logs().max_by_key(|(it, _, log)| (it.id == report.leader, log.last))
    else {
        return true;
    };
    let voters = report.members.iter().filter(|member| member.votes).count();
    let unable = members.iter().filter(|(it, own)| it.votes && own.cannot_vote()).count();
    // An intact voter votes for no log that lacks a known commit, unless that contradicts its own.
    let mut intact = logs().filter(|(it, own, _)| it.votes && !own.cannot_vote());
    let are_intact_behind =
        intact.all(|(_, _, log)| log.last < leading.committed && !leading.conflicts_with(log));
    // The members then try to continue with the newest log, and apply the stricter test.
    let needs_newest = report.leader.is_empty()
        && (unable * 2 >= voters || are_intact_behind)
        && logs().filter(|(it, ..)| it.votes).count() == voters;
    let conflicting = Vec::from_iter(logs().filter(|(_, own, log)| {
        !own.is_in_other_cluster_than(its)
            && (leading.conflicts_with(log) || needs_newest && !leading.supersedes(log))
    }));
    let Some(&(second, _, other)) = conflicting.iter().max_by_key(|(_, _, log)| log.last) else {
        return true;
    };
    let describe = |member: &MemberReport, log: &LogSummary| {
        let LogId { term, index } = log.committed;
        format!("{} has committed entry {index} of term {term}", member.label())
    };
    let problem = |member: &MemberReport, log| {
        format!(
            "the logs of {} and {} conflict, as after a start on older copies of the data: {}, and {}",
            first.label(),
            member.label(),
            describe(first, leading),
            describe(member, log)
        )
    };
    let dissenting =
        conflicting.iter().filter(|(it, own, _)| it.votes && !own.cannot_vote()).count();
    if needs_newest || (unable + dissenting) * 2 >= voters {
        let remedy = QuorumRemedy::ChooseLog([first, second].map(NamedMember::of));
        found.add_quorum_loss(format!("writes fail, because {}", problem(second, other)), remedy);
        return false;
    }
    for (member, _, log) in conflicting {
        let remedy = format!(
            "stop {}, and keep a copy of its data directory: it has writes that the cluster lacks. \
             Then replace the member",
            member.label()
        );
        found.warn(problem(member, log), remedy);
    }
    true
}

/// Reports the members that the leader does not list, although they have commits that it lacks. The
/// leader then runs on a copy from before they were added, or has removed them by a forced start.
pub(super) fn check_unlisted(
    report: &ClusterReport,
    leader: Option<&Responses>,
    results: &[EndpointResult],
    found: &mut FindingList,
) {
    let Some((leader, leading)) = leader.and_then(|it| Some((it, it.log_summary()?))) else {
        return;
    };
    for EndpointResult { url, outcome, .. } in results {
        if let Ok(own) = outcome
            && let Some((id, log)) = own.member_id().zip(own.log_summary())
            && report.members.iter().all(|member| member.id != id)
            && !own.is_in_other_cluster_than(leader)
            && own.vars.raft.lead != report.leader
            && leading.contains(log.committed) == Some(false)
        {
            found.warn(
                format!("member {id} at {url} has committed entries that the leader lacks, and is not in its member list"),
                "keep its data directory. If the leader runs on an older copy of its data, stop the \
                 members in the table, and run quorate status again",
            );
        }
    }
}

/// Reports two clusters that were formed from the same list, and so have the same ID.
pub(super) fn check_clusters(
    members: &[Respondent<'_>],
    results: &[EndpointResult],
    strangers: &[(String, Responses)],
    found: &mut FindingList,
) {
    // A restore keeps the member IDs, and changes the cluster ID.
    let formed = || members.iter().map(|(_, own)| own).filter(|own| own.has_log());
    found.has_two_clusters =
        formed().any(|one| formed().any(|it| one.is_in_other_cluster_than(it)));
    let own = results.iter().filter_map(|it| Some((&it.url, it.outcome.as_ref().ok()?)));
    let all = own.chain(strangers.iter().map(|(url, responses)| (url, responses)));
    let mut all = all.filter(|(_, it)| !it.nonce().is_empty());
    let Some(one @ (_, first)) = all.next() else { return };
    let mut rivals = all.filter(|(_, it)| it.cluster_id == first.cluster_id);
    let Some(other) = rivals.find(|(_, it)| it.nonce() != first.nonce()) else { return };
    found.has_two_clusters = true;
    let describe = |(url, own): (&String, &Responses)| {
        let age = Nonce::describe_age(Nonce::parse(own.nonce()));
        let revision = own.vars.log.as_ref().map_or(0, |log| log.revision);
        format!("the one at {url}{age} has revision {revision}")
    };
    found.add(
        if other.1.has_leader() { Severity::Error } else { Severity::Warning },
        format!("two clusters have the ID {}: {}, and {}", first.cluster_id, describe(one), describe(other)),
        "check that each member has its real data directory, and that its volume is mounted. If so, \
         back up both clusters, and stop the members of one",
    );
}
