//! The `status` oracle: the report of `quorate status` agrees with the state of the members.
//!
//! A report is compared only if that state did not change while the members were asked. The state
//! comes from each member's Raft, and from the verdict that the `health` oracle checks.

use std::collections::BTreeSet;

use quorate_core::api::diagnosis::remedy::QuorumRemedy;
use quorate_core::api::diagnosis::survey::quorum_remedy;
use quorate_core::api::diagnosis::{ClusterStatus, MemberReport, MemberRole, Severity};
use quorate_core::api::health::{HealthProblem, HealthVerdict};
use quorate_core::base::id::MemberId;
use quorate_core::interface::View;
use quorate_core::raft::{Integrity, Raft};

use super::Violation;
use super::configurations::Configuration;

pub(super) const NAME: &str = "status";

/// The state of all hosts at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClusterTruth {
    /// `None` for a host on which no process runs, or a paused one.
    pub(crate) processes: Vec<Option<ProcessTruth>>,
    /// The latest committed configuration.
    pub(crate) config: Option<Configuration>,
    /// Increases with each change, so that a state that comes back differs from the earlier one.
    pub(crate) changes: u64,
    /// The hosts that have each other's data. No list leads to a member at such a host.
    pub(crate) swapped: Vec<usize>,
}

/// The state of one process. Without a log, it has term 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProcessTruth {
    member: Option<MemberId>,
    term: u64,
    /// The leader, unless that has been silent for too long.
    leader: Option<MemberId>,
    has_lost_data: bool,
    /// Whether it leads, and has long committed nothing.
    is_stalled: bool,
    verdict: HealthVerdict,
    config: Configuration,
    has_started_learner: bool,
    /// False for an impostor, and while the view lags behind Raft. Nothing is known then.
    is_certain: bool,
}

/// What the survey has learned from a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Contact {
    NotAsked,
    /// It has not responded on its client port.
    NoResponse,
    /// A peer has not reached it either.
    NoReport,
    Responded {
        passes_health_check: bool,
    },
}

/// A leader, and the voters that follow it with their data. They are a quorum.
#[derive(Debug)]
pub(crate) struct WorkingQuorum {
    leader: MemberId,
    term: u64,
    pub(crate) hosts: Vec<usize>,
    /// Whether the leader has long committed nothing all the same.
    pub(crate) is_stalled: bool,
}

impl ProcessTruth {
    pub(crate) fn new(raft: Option<&Raft>, view: &View, is_impostor: bool) -> Self {
        let verdict = HealthVerdict::of(view);
        let (term, leader) = raft.map_or((0, None), |raft| (raft.term(), raft.leader()));
        let has_lost_data = raft.is_some_and(|raft| raft.integrity() == Integrity::Behind);
        let ids = |learner: bool| {
            view.cluster.iter().filter(|it| it.learner == learner).map(|it| it.id).collect()
        };
        Self {
            member: view.member,
            term,
            leader: if verdict.has(HealthProblem::NoLeader) { None } else { leader },
            has_lost_data,
            is_stalled: raft.and_then(Raft::commit_stall).is_some(),
            verdict,
            config: Configuration { voters: ids(false), learners: ids(true) },
            has_started_learner: view.cluster.iter().any(|it| it.learner && !it.name.is_empty()),
            is_certain: !is_impostor
                && (term, leader) == (view.term, view.leader)
                && has_lost_data == verdict.has(HealthProblem::DataLost),
        }
    }

    fn is_leader(&self) -> bool {
        self.leader.is_some() && self.leader == self.member
    }

    fn is_working(&self) -> bool {
        self.is_certain && !self.has_lost_data && !self.verdict.has(HealthProblem::Starting)
    }

    /// Whether the process serves as the only member of its cluster. An addition that was pending may
    /// have given it a learner that has not started.
    pub(crate) fn serves_alone(&self) -> bool {
        let is_alone = self.config.voters.len() == 1 && !self.has_started_learner;
        self.is_working() && self.is_leader() && is_alone
    }
}

impl ClusterTruth {
    fn running(&self) -> impl Iterator<Item = (usize, &ProcessTruth)> {
        self.processes.iter().enumerate().filter_map(|(host, it)| Some((host, it.as_ref()?)))
    }

    /// The quorum of the latest configuration and the highest term, if there is one.
    pub(crate) fn working_quorum(&self) -> Option<WorkingQuorum> {
        let config = self.config.as_ref()?;
        let term = self.running().map(|(_, it)| it.term).max()?;
        let is_current = |it: &ProcessTruth| {
            it.is_working()
                && it.term == term
                && it.config == *config
                && it.member.is_some_and(|id| config.voters.contains(&id))
        };
        let (_, leading) = self.running().find(|(_, it)| is_current(it) && it.is_leader())?;
        let (leader, is_stalled) = (leading.member?, leading.is_stalled);
        let following =
            self.running().filter(|(_, it)| is_current(it) && it.leader == Some(leader));
        let hosts: Vec<usize> = following.map(|(host, _)| host).collect();
        (hosts.len() > config.voters.len() / 2).then_some(WorkingQuorum {
            leader,
            term,
            hosts,
            is_stalled,
        })
    }
}

/// Whether the status names a member for a forced start.
pub(crate) const fn suggests_forced_start(status: &ClusterStatus) -> bool {
    matches!(quorum_remedy(status), Some(QuorumRemedy::RestoreVoters { survivor: Some(_), .. }))
}

/// A status, and what it must agree with.
#[derive(Debug)]
pub(crate) struct StatusCheck<'a> {
    pub(crate) status: &'a ClusterStatus,
    pub(crate) truth: &'a ClusterTruth,
    /// By host.
    pub(crate) contacts: &'a [Contact],
    /// Whether a request for the reports of a member's peers was lost.
    pub(crate) has_failed_relay: bool,
}

impl StatusCheck<'_> {
    /// Whether the state of each process that has responded is known.
    pub(crate) fn is_decidable(&self) -> bool {
        let mut hosts = (0..self.contacts.len()).filter(|host| self.has_responded(*host));
        hosts.all(|host| self.truth.processes[host].as_ref().is_some_and(|it| it.is_certain))
    }

    /// Compares the status with the truth.
    ///
    /// # Errors
    /// The first statement that is false or missing.
    pub(crate) fn check(&self) -> Result<(), Violation> {
        let report = &self.status.report;
        self.check_leader()
            .and_then(|()| self.check_reach())
            .and_then(|()| self.check_working_quorum())
            .and_then(|()| report.members.iter().try_for_each(|row| self.check_member(row)))
            .map_err(|detail| {
                let findings = Vec::from_iter(report.findings.iter().map(|it| &it.what));
                Violation::global(NAME, format!("{detail}; its findings are {findings:?}"))
            })
    }

    fn has_responded(&self, host: usize) -> bool {
        matches!(self.contacts[host], Contact::Responded { .. })
    }

    fn respondents(&self) -> impl Iterator<Item = &ProcessTruth> {
        self.truth.running().filter(|(host, _)| self.has_responded(*host)).map(|(_, it)| it)
    }

    /// The status names the leader of the highest term that a respondent follows. If there is none,
    /// that is an error with a remedy.
    fn check_leader(&self) -> Result<(), String> {
        let report = &self.status.report;
        let known = self.respondents().filter_map(|it| Some((it.term, it.leader?.to_string())));
        let expected = known.max().unwrap_or_default();
        let reported = (report.term, report.leader.clone());
        if reported != expected {
            return Err(format!("the status has the leader {reported:?}, but not {expected:?}"));
        }
        let is_error = report.findings.first().is_some_and(|it| it.severity == Severity::Error);
        if report.leader.is_empty() && (!is_error || quorum_remedy(self.status).is_none()) {
            return Err("there is no leader, but the status has no error with a remedy".to_owned());
        }
        Ok(())
    }

    /// A member that a respondent lists has responded too, or was asked on its peer port in vain.
    fn check_reach(&self) -> Result<(), String> {
        let Some(quorum) = self.truth.working_quorum().filter(|_| !self.has_failed_relay) else {
            return Ok(());
        };
        let is_listed =
            |id| self.respondents().any(|it| it.term > 0 && it.config.voters.contains(&id));
        let is_missed = |host: &&usize| {
            matches!(self.contacts[**host], Contact::NotAsked | Contact::NoResponse)
                && !self.truth.swapped.contains(host)
                && self.truth.processes[**host]
                    .as_ref()
                    .and_then(|it| it.member)
                    .is_some_and(is_listed)
        };
        match quorum.hosts.iter().find(is_missed) {
            Some(host) => Err(format!("n{host} works, but no peer was asked for its verdict")),
            None => Ok(()),
        }
    }

    fn check_working_quorum(&self) -> Result<(), String> {
        let (Some(quorum), Some(config)) = (self.truth.working_quorum(), &self.truth.config) else {
            return Ok(());
        };
        let WorkingQuorum { leader, term, hosts, is_stalled } = &quorum;
        let works = format!("{leader} leads the quorum {hosts:?} in term {term}");
        if !hosts.iter().any(|host| self.has_responded(*host)) {
            return Ok(());
        }
        if suggests_forced_start(self.status) {
            return Err(format!("{works}, but the status suggests a forced start"));
        }
        let healthy = Contact::Responded { passes_health_check: true };
        let is_evident = hosts.iter().all(|host| self.has_responded(*host))
            || hosts.iter().any(|host| self.contacts[*host] == healthy);
        let has_reported = self.respondents().any(|it| it.member == Some(*leader));
        if *is_stalled && has_reported && self.status.headline != "The cluster does not work" {
            return Err(format!("{leader} commits nothing, but: {}", self.status.headline));
        }
        let remedy = quorum_remedy(self.status);
        if is_evident && !matches!(remedy, None | Some(QuorumRemedy::UnblockCommits(_))) {
            return Err(format!("{works}, but the status finds no quorum"));
        }
        let ids = |votes: bool| -> BTreeSet<MemberId> {
            let rows = self.status.report.members.iter().filter(|row| row.votes == votes);
            rows.filter_map(|row| MemberId::parse_hex(&row.id)).collect()
        };
        let listed = Configuration { voters: ids(true), learners: ids(false) };
        if listed != *config {
            return Err(format!("{works}. The status lists {listed:?}, but not {config:?}"));
        }
        Ok(())
    }

    fn check_member(&self, row: &MemberReport) -> Result<(), String> {
        let (report, name) = (&self.status.report, row.label());
        let id = MemberId::parse_hex(&row.id);
        let Some(own) = self.respondents().find(|it| it.member == id) else {
            // A process without an ID is matched by its URL, and a joining one through the leader.
            let may_match = row.name.is_empty() || self.respondents().any(|it| it.member.is_none());
            if row.has_responded() && !may_match {
                return Err(format!("{name} has not responded, but is shown as {:?}", row.role));
            }
            if !row.is_reachable() && report.well {
                return Err(format!("{name} is unreachable, but the cluster is called healthy"));
            }
            return Ok(());
        };
        let is_role_right = match row.role {
            MemberRole::Leader => own.is_leader(),
            MemberRole::Follower => !own.is_leader(),
            MemberRole::Learner => !row.votes,
            MemberRole::Unstarted | MemberRole::Silent => false,
        };
        if !is_role_right {
            return Err(format!("{name} is shown as {:?}, but is in the state {own:?}", row.role));
        }
        let reports = |problem: HealthProblem| {
            let statement = format!("{name} {}", problem.description());
            report.findings.iter().any(|finding| finding.what.starts_with(&statement))
        };
        let is_name_unique = report.members.iter().filter(|it| it.label() == name).count() == 1;
        if is_name_unique && reports(HealthProblem::DataLost) != own.has_lost_data {
            let truth = if own.has_lost_data { "has lost data" } else { "has its data" };
            return Err(format!("{name} {truth}, but the status says otherwise"));
        }
        match own.verdict.problems().find(|it| it.is_disk_fault() && !reports(*it)) {
            Some(problem) => Err(format!("{name} has {problem:?}, but the status omits that")),
            None => Ok(()),
        }
    }
}
