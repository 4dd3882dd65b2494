//! The `bootstrap` oracle: checks the guarantees for forming and joining a cluster.
//! "The list" in these guarantees is the initial cluster, as in `-initial-cluster`.
//!
//! 1. "While at least one member of a cluster still has its data and can be reached, no second
//!    cluster forms from the same list." A member forms only after every other listed member has
//!    reported that it is empty and has the same list. Peers that have data must report the same
//!    cluster and that this member never started, and all their voters must have responded.
//! 2. "A member that has data never loses it to one that has none." A directory with a durable log
//!    is never treated as empty.
//! 3. "A running cluster that has my cluster ID and lists me as never started takes me in with the
//!    same bootstrap entries; one that lists me as started, or has another cluster ID, is a
//!    refusal."
//!    A learner that was added at run time joins only if a member confirms that it never started.
//!    That member must have known all committed entries at the time of the request: a lagging one
//!    may not know that the learner ran before. A new member that votes from the start may be
//!    needed for the quorum. So every other member that may have counted its vote must confirm.
//! 4. "Every refusal names its cause, both sides of the comparison, and the remedy": it has a
//!    message and at least one hint.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_core::base::id::{CallId, ClusterId, MemberId};
use quorate_core::interface::{Exit, View};
use quorate_core::raft::EntryKind;
use quorate_core::state::cluster::Cluster;
use quorate_core::state::entry::conf_change::ConfChange;

use super::Violation;
use crate::environment::machine::Machine;

const NAME: &str = "bootstrap";

/// The startup state of all members.
#[derive(Debug)]
pub struct Bootstrap {
    members: Vec<BootState>,
}

#[derive(Debug, Default)]
struct BootState {
    /// The member ID and cluster ID that the process has chosen.
    identity: Option<(MemberId, ClusterId)>,
    /// Whether the directory holds a durable log.
    has_data: bool,
    /// Whether only a restart has seen that data, and may have read writes that were never synced.
    is_tentative: bool,
    /// Whether the process impersonates another host's member.
    impostor: bool,
    /// The responses that this process has received; `in_flight` has those still on their way.
    reports: Vec<MemberReport>,
    in_flight: BTreeMap<CallId, MemberReport>,
    /// The last committed index at the time of each request.
    commit_at_call: BTreeMap<CallId, u64>,
    /// How many responses the process had when it decided to join and requested a version.
    decided_after: Option<usize>,
    /// The members that had data when this process started.
    had_data: BTreeSet<MemberId>,
    /// The ID that the leader has given this process, which has `-auto-join`.
    admitted_as: Option<MemberId>,
}

/// A peer's response to a starting member.
#[derive(Clone, Debug)]
struct MemberReport {
    from: Option<MemberId>,
    cluster: Option<ClusterId>,
    formed: bool,
    /// Whether the peer knew all committed entries at the time of the request.
    is_current: bool,
    /// The members that the peer lists.
    members: Arc<Cluster>,
}

impl MemberReport {
    /// Whether the peer lists `member` as started; `None` if it does not list it.
    fn has_started(&self, member: MemberId) -> Option<bool> {
        self.members.members.get(&member).map(|member| !member.client_urls.is_empty())
    }
}

impl Bootstrap {
    pub(super) fn new(members: usize) -> Self {
        Self { members: (0..members).map(|_| BootState::default()).collect() }
    }

    pub(super) fn on_start(&mut self, node: usize) {
        let others = self.members.iter().filter(|boot| boot.has_data && !boot.impostor);
        let had_data = others.filter_map(|boot| Some(boot.identity?.0)).collect();
        let boot = &mut self.members[node];
        let BootState { identity, has_data, is_tentative, impostor, .. } = *boot;
        *boot = BootState {
            identity,
            has_data,
            is_tentative,
            impostor,
            had_data,
            ..BootState::default()
        };
    }

    pub(super) fn on_swap(&mut self, a: usize, b: usize) {
        self.members.swap(a, b);
    }

    /// Marks the next process on this host as an impostor, whose data is not the real member's.
    pub(super) fn on_impostor(&mut self, node: usize) {
        self.members[node].impostor = true;
    }

    pub(super) fn on_host_reset(&mut self, node: usize) {
        self.members[node] = BootState::default();
    }

    pub(super) fn on_admission(&mut self, node: usize, member: MemberId) {
        self.members[node].admitted_as = Some(member);
    }

    pub(super) fn on_replace(&mut self, node: usize) {
        self.members[node].has_data = false;
        // A process that has started beside that data may find the member empty from now on.
        let BootState { identity, impostor, .. } = self.members[node];
        if let Some((lost, _)) = identity.filter(|_| !impostor) {
            self.members.iter_mut().for_each(|boot| _ = boot.had_data.remove(&lost));
        }
    }

    /// Records a request for a member list. `committed` is the last committed index.
    pub(super) fn on_members_call(&mut self, node: usize, call: CallId, committed: u64) {
        self.members[node].commit_at_call.insert(call, committed);
    }

    /// Records a version request, which shows that a joining member has enough responses.
    pub(super) fn on_version_call(&mut self, node: usize) {
        let boot = &mut self.members[node];
        boot.decided_after.get_or_insert(boot.reports.len());
    }

    pub(super) fn on_members_reply(&mut self, to: usize, call: CallId, view: &View) {
        let boot = &mut self.members[to];
        let commit = boot.commit_at_call.remove(&call);
        let report = MemberReport {
            from: view.member,
            cluster: view.cluster_id,
            formed: view.formed,
            is_current: commit.is_some_and(|commit| commit <= view.applied),
            members: Arc::clone(&view.cluster),
        };
        boot.in_flight.insert(call, report);
    }

    pub(super) fn on_call_end(&mut self, node: usize, call: CallId, received: bool) {
        let boot = &mut self.members[node];
        if let Some(report) = boot.in_flight.remove(&call).filter(|_| received) {
            boot.reports.push(report);
        }
    }

    /// Checks a member's boot decision.
    ///
    /// # Errors
    /// If it treats its directory as empty although that holds data.
    pub(super) fn on_boot(
        &mut self,
        node: usize,
        member: MemberId,
        cluster: ClusterId,
        restart: bool,
    ) -> Result<(), Violation> {
        let boot = &mut self.members[node];
        if boot.has_data && !boot.is_tentative && !restart {
            let detail = format!("{member} starts as a new member, but its directory holds a log");
            return Err(Violation::safety(NAME, node, detail));
        }
        boot.identity = Some((member, cluster));
        boot.is_tentative = restart && (boot.is_tentative || !boot.has_data);
        boot.has_data = restart;
        Ok(())
    }

    /// Records that a member sends a message. Peers now rely on its log.
    pub(super) fn on_send(&mut self, node: usize) {
        self.members[node].is_tentative = false;
    }

    /// Checks a member that has formed the cluster by making its bootstrap entries durable.
    ///
    /// # Errors
    /// If the responses that it has received did not allow that.
    pub(super) fn on_formed<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
    ) -> Result<(), Violation> {
        let boot = &mut self.members[node];
        boot.has_data = true;
        let Some((own_id, cluster)) = boot.identity else {
            return Err(Violation::safety(NAME, node, "forms before it has an ID".to_owned()));
        };
        let others: Vec<MemberId> = initial_members(machine).filter(|id| *id != own_id).collect();
        boot.may_form(own_id, cluster, &others).map_err(|cause| {
            let reports: Vec<_> =
                boot.reports.iter().map(|report| (report.from, report.formed)).collect();
            let detail =
                format!("{own_id} forms {cluster}, although {cause}; it received {reports:?}");
            Violation::safety(NAME, node, detail)
        })
    }

    pub(super) fn on_apply(&mut self, node: usize) {
        self.members[node].has_data = true;
    }

    /// Checks a member that joins a cluster: its log is durable, and still empty.
    ///
    /// # Errors
    /// If no sufficiently current peer has confirmed that the member was added and never started.
    pub(super) fn on_joined(&mut self, node: usize) -> Result<(), Violation> {
        let boot = &self.members[node];
        let Some((own_id, cluster)) = boot.identity else {
            return Err(Violation::safety(NAME, node, "joins before it has an ID".to_owned()));
        };
        // The `auto_join` oracle has checked that this ID is new, so it has never started.
        if boot.admitted_as == Some(own_id) {
            return Ok(());
        }
        // Responses that arrive after the decision do not count.
        let reports = &boot.reports[..boot.decided_after.unwrap_or(boot.reports.len())];
        let accepts = |report: &MemberReport| {
            report.formed
                && report.cluster == Some(cluster)
                && report.has_started(own_id) == Some(false)
        };
        // A learner has never counted a vote or acknowledgement: no voter becomes a learner.
        let all_confirm = |listing: &MemberReport| {
            let mut others = listing.members.iter().filter(|member| member.id != own_id);
            // A member without data has not counted any either.
            let empty = |report: &MemberReport| !report.formed && report.cluster == Some(cluster);
            let confirms = |report: &MemberReport| accepts(report) || empty(report);
            let confirmed_by =
                |id| reports.iter().any(|report| report.from == Some(id) && confirms(report));
            others.all(|member| listing.is_current && member.learner || confirmed_by(member.id))
        };
        let suffices = |report: &&MemberReport| {
            let learner = report.members.members.get(&own_id).is_some_and(|member| member.learner);
            if learner { report.is_current } else { all_confirm(report) }
        };
        let accepting: Vec<&MemberReport> =
            reports.iter().filter(|report| accepts(report)).collect();
        if accepting.iter().any(suffices) {
            return Ok(());
        }
        let cause = if accepting.is_empty() {
            "no member said that it was added"
        } else {
            "those that said so may lag"
        };
        let detail = format!("{own_id} joins {cluster}, although {cause}");
        Err(Violation::safety(NAME, node, detail))
    }

    /// Checks the message of a member that halts.
    ///
    /// # Errors
    /// If it gives no reason, or no remedy.
    pub(super) fn on_exit(&self, node: usize, exit: &Exit) -> Result<(), Violation> {
        let (Exit::Refused(refusal, _) | Exit::Fault(refusal)) = exit else { return Ok(()) };
        let non_empty = |text: &String| !text.trim().is_empty();
        let remedy = !refusal.hints.is_empty() && refusal.hints.iter().all(non_empty);
        if non_empty(&refusal.message) && (remedy || matches!(exit, Exit::Fault(_))) {
            return Ok(());
        }
        let detail = format!("exits without a cause or a remedy: {exit:?}");
        Err(Violation::safety(NAME, node, detail))
    }
}

impl BootState {
    /// Checks that the responses allowed forming at some moment. Later responses do not count: the
    /// cluster may have removed the member since, before it ever took part.
    fn may_form(
        &self,
        own_id: MemberId,
        cluster: ClusterId,
        others: &[MemberId],
    ) -> Result<(), String> {
        let check_prefix =
            |len: usize| self.may_form_with(&self.reports[..len], own_id, cluster, others);
        let last = check_prefix(self.reports.len());
        if (0..self.reports.len()).any(|len| check_prefix(len).is_ok()) { Ok(()) } else { last }
    }

    fn may_form_with(
        &self,
        reports: &[MemberReport],
        own_id: MemberId,
        cluster: ClusterId,
        others: &[MemberId],
    ) -> Result<(), String> {
        // With `-auto-join`, a refused member keeps asking, and the peer may lose its data meanwhile.
        let is_outdated = |at: usize| {
            let is_empty = |it: &MemberReport| it.from == reports[at].from && !it.formed;
            reports[at].formed && reports[at..].iter().any(is_empty)
        };
        // A peer that has lost its whole log neither refuses nor confirms.
        let is_blank = |at: usize| reports[at].formed && reports[at].members.members.is_empty();
        let current = (0..reports.len()).filter(|at| !is_outdated(*at) && !is_blank(*at));
        let reports: Vec<&MemberReport> = current.map(|at| &reports[at]).collect();
        let reports = || reports.iter().copied();
        let refused = |report: &&MemberReport| {
            report.formed
                && (report.cluster != Some(cluster) || report.has_started(own_id) != Some(false))
        };
        if let Some(report) = reports().find(refused) {
            let peer = report.from;
            let started = report.has_started(own_id);
            return Err(format!("{peer:?} refuses it (listed as started: {started:?})"));
        }
        let replied = |id: MemberId| {
            reports().any(|report| report.from == Some(id) && report.cluster == Some(cluster))
        };
        let all_confirm = |report: &MemberReport| {
            let mut voters = report.members.iter().filter(|member| !member.learner);
            voters.all(|member| member.id == own_id || replied(member.id))
        };
        let mut formed = reports().filter(|report| report.formed).peekable();
        if formed.peek().is_some() {
            let error = "the members that accept it list others, which did not respond";
            return if formed.any(all_confirm) { Ok(()) } else { Err(error.to_owned()) };
        }
        if let Some(with_data) = others.iter().find(|id| self.had_data.contains(id)) {
            return Err(format!("{with_data} has data, and no member with data accepted {own_id}"));
        }
        match others.iter().find(|id| !replied(**id)) {
            Some(missing) => Err(format!("{missing} did not confirm that it is empty")),
            None => Ok(()),
        }
    }
}

/// The members that the first entries of a log add.
fn initial_members<M: Machine>(machine: &M) -> impl Iterator<Item = MemberId> + '_ {
    let first = (1..).map_while(|index| machine.entry(index));
    let changes = first.take_while(|entry| entry.kind == EntryKind::ConfChange);
    changes.filter_map(|entry| ConfChange::decode(entry.data.clone()).ok()).map(|c| c.node)
}

#[cfg(test)]
mod tests;
