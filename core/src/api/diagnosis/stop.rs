//! Decides whether a member may stop: the other voters must keep a quorum whose members work, have
//! current logs, and are all [linked](crate::base::links) with each other. Nothing else counts.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::Serialize;

use super::report::{ClusterReport, MemberReport};
use super::responses::Responses;
use crate::api::health::HealthProblem;

/// The most entries by which a current log may lag. Under load, some are always in flight.
const MAX_LAG: u64 = 5_000;

type Respondent<'a> = (&'a MemberReport, &'a Responses);

/// Whether a member may stop, and why.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StopVerdict {
    /// The verdict.
    pub can_stop: bool,
    /// The member's name. Empty if no member has responded.
    pub name: String,
    /// The member's ID, in hex. Empty if no member has responded.
    pub id: String,
    /// How many voters a quorum needs.
    pub quorum: usize,
    /// The names of the other voters that would form one.
    pub remaining: Vec<String>,
    /// Why the other voters do not count.
    pub obstacles: Vec<String>,
}

impl StopVerdict {
    /// The verdict in one sentence.
    pub fn summary(&self) -> String {
        let Self { name, quorum, remaining, .. } = self;
        let names = remaining.join(", ");
        match (self.can_stop, remaining.len()) {
            (true, _) => format!("Yes: without {name}, these voters keep a quorum: {names}."),
            _ if self.id.is_empty() => "No: the state of the cluster is unknown.".into(),
            (false, count) => format!(
                "No: a quorum needs {quorum} working voters, and {count} would remain without {name}."
            ),
        }
    }
}

/// Why no verdict is possible.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnknownMember {
    /// No member has this name or ID.
    #[error("no member has the name or ID {0:?}")]
    Absent(String),
    /// Several members have this name.
    #[error("several members have the name {0:?}")]
    Ambiguous(String),
}

/// Finds a member by its ID or its name. A name such as `db1` is also a number, so a listed ID wins.
pub(super) fn find<'a>(
    report: &'a ClusterReport,
    text: &str,
) -> Result<&'a MemberReport, UnknownMember> {
    let has_id = |it: &&MemberReport| it.id.eq_ignore_ascii_case(text.trim_start_matches('0'));
    let named = Vec::from_iter(report.members.iter().filter(|it| it.name == text));
    match (report.members.iter().find(has_id), &named[..]) {
        (Some(member), _) | (None, &[member]) => Ok(member),
        (None, []) => Err(UnknownMember::Absent(text.into())),
        (None, _) => Err(UnknownMember::Ambiguous(text.into())),
    }
}

pub(super) fn judge(
    target: &MemberReport,
    report: &ClusterReport,
    members: &[Respondent<'_>],
) -> StopVerdict {
    let voters = report.members.iter().filter(|member| member.votes);
    let (mut working, mut obstacles) = (Vec::new(), Vec::new());
    for voter in voters.clone().filter(|voter| voter.id != target.id) {
        let own = members.iter().find(|(member, _)| member.id == voter.id);
        match own.map_or_else(|| Some("does not respond".into()), |it| impairment(it, report)) {
            Some(cause) => obstacles.push(format!("{} {cause}", voter.label())),
            None => working.extend(own),
        }
    }
    // Until all are linked, the voter with the most broken links does not count.
    loop {
        let unlinked = |one: &Respondent<'_>| {
            let others = working.iter().filter(|other| !are_linked(one, other));
            Vec::from_iter(others.map(|(other, _)| String::from(other.label())))
        };
        let worst = working.iter().map(unlinked).enumerate().max_by_key(|(_, names)| names.len());
        let Some((at, names)) = worst.filter(|(_, names)| !names.is_empty()) else { break };
        let (voter, _) = working.remove(at);
        obstacles.push(format!(
            "{} has no stable link in both directions with {}",
            voter.label(),
            names.join(" and ")
        ));
    }
    let quorum = voters.count() / 2 + 1;
    StopVerdict {
        can_stop: working.len() >= quorum,
        name: target.label().into(),
        id: target.id.clone(),
        quorum,
        remaining: working.iter().map(|(member, _)| member.label().into()).collect(),
        obstacles,
    }
}

/// Why a voter would not help to commit, worded to follow its name.
#[deny(clippy::wildcard_enum_match_arm)]
fn impairment((member, own): &Respondent<'_>, report: &ClusterReport) -> Option<String> {
    let verdict = own.verdict();
    let matters = |problem: &HealthProblem| match problem {
        HealthProblem::OutOfService
        | HealthProblem::DirectoryLost
        | HealthProblem::DiskStalled
        | HealthProblem::DiskFull
        | HealthProblem::PeerUrlUnlisted
        | HealthProblem::NoLeader
        | HealthProblem::Starting
        | HealthProblem::DataLost
        // The member that stops may have the only intact copy.
        | HealthProblem::DamagedFiles => true,
        // An alarm concerns all members alike, and a restart may be its remedy.
        HealthProblem::AlarmCorrupt
        | HealthProblem::AlarmNospace
        | HealthProblem::ClockSkew
        | HealthProblem::CertificateExpiring => false,
    };
    let has_alarm =
        verdict.has(HealthProblem::AlarmCorrupt) || verdict.has(HealthProblem::AlarmNospace);
    if let Some(problem) = verdict.problems().find(matters) {
        Some(problem.description().into())
    } else if !own.passes_health_check() && !has_alarm {
        // That check is a linearizable read, so it shows that the member has all committed entries.
        let cause = own.health_failure.as_deref().unwrap_or("no response");
        Some(format!("fails its health check: {cause}"))
    } else if own.has_leader() && own.vars.raft.lead != report.leader {
        Some("follows an earlier leader".into())
    } else {
        let lag = member.behind.filter(|lag| *lag > MAX_LAG)?;
        Some(format!("is {lag} log entries behind the leader"))
    }
}

fn are_linked((one, its): &Respondent<'_>, (other, theirs): &Respondent<'_>) -> bool {
    // etcd reports neither links nor refusals. A link that has just changed is not reported yet.
    let confirms = |own: &Responses, peer: &str| {
        let health = &own.vars.health;
        health
            .links
            .get(peer)
            .map_or_else(|| health.refusals.is_none(), |link| link.outgoing && link.incoming)
    };
    one.id == other.id || confirms(its, &other.id) && confirms(theirs, &one.id)
}
