//! The effects of operators and faults on the hosts of a run: lost data, wrong member lists, and
//! the assignment of members to hosts.
//!
//! A world runs the processes and injects the faults. This module decides, for both worlds, which
//! faults are allowed and whether a process had a reason to exit.

mod admissions;
mod applied;
mod damage;
mod data;
mod exit;
mod faults;
mod interface;
pub(crate) mod liveness;
mod lost_files;
mod membership;
pub(crate) mod operator;
pub(crate) mod orchestrator;
mod quorum;
pub(crate) mod repairs;
mod rollback;
pub(crate) mod service;
pub(crate) mod splits;
pub(crate) mod status;
pub(crate) mod successors;
mod triggers;
mod volumes;

use std::ops::{Index, IndexMut};

pub(crate) use damage::delete_files;
pub(crate) use exit::{ExitReasons, ProcessExit};
pub(crate) use faults::Injector;
pub(crate) use interface::{FaultEvent, Hosts, PendingCrash, WorldParts};
use membership::ChangeRequest;
pub(crate) use membership::ChangeResult;
use quorate_core::base::corruption::CheckEvent;
use quorate_core::base::id::MemberId;
use quorate_core::base::note::Note;
use quorate_core::base::repair::RepairEvent;
use quorate_core::base::url::Url;
use quorate_core::interface::{Exit, StopCause};
use triggers::Triggers;
#[cfg(feature = "world")]
pub(crate) use {exit::Lookups, faults::fire_triggers, triggers::HostEvent};

use crate::environment::disk::FileSystem;
use crate::environment::members::{FirstStart, initial_id};
use crate::options::Options;
use crate::oracles::configurations::ConfigHistory;
use crate::report::branches::BootObserver;
use crate::report::stats::Stats;
use crate::scenario::plan::{AddUrl, WrongList};

/// How long the supervisor waits before it restarts a process that has exited.
pub(crate) const RESTART_DELAY_US: u64 = 1_000_000;

/// The maximum delay from an election to a crash that is armed for it. A member needs about this
/// long to make a vote durable and to send it.
pub(crate) const ELECTION_WINDOW_US: u64 = 30_000;

/// How often the supervisor starts a process that keeps exiting for a permanent reason.
const MAX_RESTARTS: u32 = 3;

/// How a host lost data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DataLoss {
    /// A part of its data was damaged, and no peer can repair that.
    Corrupted,
    /// All of its data was deleted.
    Wiped,
}

/// How a member was added to the cluster.
#[derive(Clone, Debug)]
struct JoinInfo {
    /// The URL under which it was added.
    url: Url,
    /// The URL at which it can be reached.
    real_url: Url,
    /// How the two URLs differ.
    url_kind: AddUrl,
    /// Whether the member detects by itself that the cluster exists.
    detects_cluster: bool,
}

/// The simulator's record of one host. The default is a host without a member.
#[derive(Debug, Default)]
pub(crate) struct HostState {
    /// The member assigned to this host: by the initial member list, or by the log if it was added.
    pub(crate) assigned: Option<MemberId>,
    /// How that member was added; `None` for an initial member.
    join: Option<JoinInfo>,
    /// The host whose member this impostor (a duplicate process) impersonates. Impostors run only
    /// on hosts without a member.
    impersonates: Option<usize>,
    /// The member ID that the last process on this host reported.
    pub(crate) member: Option<MemberId>,
    /// Observes how the last process on this host starts.
    pub(crate) boot: BootObserver,
    /// A data loss that may prevent every later start.
    permanent_loss: Option<DataLoss>,
    /// Damage that the member must repair. Until then, it does not count toward a quorum.
    unrepaired: Option<damage::Unrepaired>,
    repair: repairs::RepairWatch,
    applied: applied::AppliedIndex,
    /// The error in the `-initial-cluster` list that the host starts with.
    wrong_list: Option<WrongList>,
    /// Whether the member ever took part in the cluster.
    formed: bool,
    /// Whether the member has ever caught up. By then, the log has its name.
    published: bool,
    /// Whether another process may have published its own name for the member.
    may_be_misnamed: bool,
    /// Whether processes start with `-force-new-cluster`.
    pub(crate) has_force_flag: bool,
    split: splits::SplitWatch,
    shown: Option<status::ShownState>,
    pod: orchestrator::Pod,
    nodes: successors::ProcessNodes,
    search: admissions::SearchWatch,
    /// An earlier copy of the data directory.
    backup: Option<FileSystem>,
    volume_snapshot: Option<volumes::VolumeSnapshot>,
    /// Whether the member may have lost acknowledged data, and so does not count toward a quorum.
    data_lost: bool,
    /// Whether a repair has ever discarded the log of its present directory.
    was_reset: bool,
    /// Whether the member has ever requested a file of a peer's checkpoint.
    has_downloaded: bool,
    /// Whether the member reported that it has recovered from the data loss. The next start shows
    /// whether the recovery is durable.
    recovered: bool,
    /// Whether an operator requested the removal of the member.
    removal_requested: bool,
    /// Once an operator has retired the old peer URL: whether only the host name works, or only the
    /// address. Only `lockstep` enforces it.
    only_by_name: Option<bool>,
    /// How often the process exited for a permanent reason.
    permanent_exits: u32,
}

/// The records of all hosts of a run, and the operators' membership changes.
#[derive(Debug)]
pub(crate) struct HostStates {
    all: Vec<HostState>,
    operations: Vec<ChangeRequest>,
    /// Only in runs with `-auto-join`.
    orchestrator: Option<orchestrator::Orchestrator>,
    admissions: admissions::Admissions,
    /// Two hosts that have each other's directory.
    swapped: Option<(usize, usize)>,
    /// Whether wiped founders may form their cluster again.
    allows_second_cluster: bool,
    /// Whether so many members are damaged that the others are no quorum.
    shares_damage: bool,
    /// Whether the liveness phase began with damage that must be repaired.
    awaits_repair: bool,
    /// Whether members are added as learners.
    manual_learners: bool,
    triggers: Triggers,
    /// How many views have changed what the status shows.
    shown_changes: u64,
    /// The operator's work, while the cluster has no quorum after the faults.
    recovery: Option<operator::Recovery>,
    rollback: Option<rollback::Rollback>,
    /// The host of the member that the operator has forced.
    forced_host: Option<usize>,
}

impl Index<usize> for HostStates {
    type Output = HostState;

    fn index(&self, host: usize) -> &HostState {
        &self.all[host]
    }
}

impl IndexMut<usize> for HostStates {
    fn index_mut(&mut self, host: usize) -> &mut HostState {
        &mut self.all[host]
    }
}

impl HostState {
    /// A host with a new member. Unless that has data already, it joins at this peer URL.
    pub(crate) fn of_member(id: MemberId, joins_at: Option<Url>) -> Self {
        Self { assigned: Some(id), ..joins_at.map(Self::joining_at).unwrap_or_default() }
    }

    /// A host whose member has no ID yet, and joins at this peer URL.
    fn joining_at(url: Url) -> Self {
        let real_url = url.clone();
        let join = JoinInfo { url, real_url, url_kind: AddUrl::Home, detects_cluster: false };
        Self { join: Some(join), ..Self::default() }
    }

    /// Whether the member may never start again.
    pub(crate) const fn has_permanent_loss(&self) -> bool {
        self.permanent_loss.is_some()
    }

    /// Whether the host has neither a member nor an impostor.
    pub(crate) const fn is_unused(&self) -> bool {
        !self.has_member() && self.impersonates.is_none()
    }

    /// Whether a member belongs on the host, or is being added there.
    pub(crate) const fn has_member(&self) -> bool {
        (self.assigned.is_some() || self.join.is_some()) && !self.pod.is_deleted
    }

    /// Whether a URL with the host's name, or one with its address, leads to the peer port.
    pub(crate) fn is_addressable(&self, by_name: bool) -> bool {
        self.only_by_name != Some(!by_name)
    }

    const fn is_initial(&self) -> bool {
        self.assigned.is_some() && self.join.is_none()
    }

    /// Whether the member, if any, is reachable at the URL that its peers know.
    fn has_correct_url(&self) -> bool {
        self.join.as_ref().is_none_or(|join| join.url_kind == AddUrl::Home)
    }

    /// Updates the record from a log event of the member.
    pub(crate) const fn on_note(&mut self, note: &Note) {
        match note {
            Note::BootDecided { member, .. } => {
                self.member = Some(*member);
                self.data_lost &= !self.recovered;
                self.recovered = false;
            }
            Note::Behind { .. }
            | Note::CorruptionCheck(CheckEvent::Repair(RepairEvent::Reset { .. })) => {
                self.mark_data_lost();
            }
            // The member has recovered the data that it reported as lost with `Note::Behind`.
            Note::BroughtBack => self.recovered = true,
            Note::Applied { .. } | Note::SnapshotInstalled { .. } => self.formed = true,
            _ => {}
        }
    }

    /// Whether the member may depend on a quorum of the others.
    pub(crate) const fn needs_peers(&self) -> bool {
        self.data_lost || self.unrepaired.is_some()
    }

    /// False if the member was added at the URL of another host.
    fn is_added_at_home(&self) -> bool {
        self.join.as_ref().is_none_or(|it| it.url_kind != AddUrl::Elsewhere)
    }

    const fn mark_data_lost(&mut self) {
        self.data_lost = true;
        self.recovered = false;
    }

    /// Whether an operator has asked to remove the member, and the committed log has done so.
    pub(crate) fn was_removed_on_request(&self, configs: &ConfigHistory) -> bool {
        self.removal_requested && self.was_removed(configs)
    }

    /// Whether the committed log has removed the assigned member.
    fn was_removed(&self, configs: &ConfigHistory) -> bool {
        self.assigned.is_some_and(|member| configs.was_removed(member))
    }

    /// Whether the supervisor restarts a process that has exited. It gives up after a few attempts
    /// if the member lost its data, was removed or was added under a wrong URL, or if the process
    /// is an impostor: such a process exits in the same way each time.
    fn should_restart(&mut self, removed: bool) -> bool {
        let permanent =
            self.permanent_loss.is_some() || !self.has_correct_url() || self.impersonates.is_some();
        self.permanent_exits += u32::from(removed || permanent);
        self.permanent_exits < MAX_RESTARTS
    }

    /// Whether the process exited because its member was removed.
    fn is_removal_exit(&self, exit: &Exit, configs: &ConfigHistory) -> bool {
        if *exit == Exit::Stopped(StopCause::NotReadmitted) {
            return self.nodes.follows_removal();
        }
        // The successor of a removed member has reached only peers that lag.
        if self.nodes.follows_removal() && matches!(exit, Exit::Refused(..)) {
            return true;
        }
        // A member that never took part finds itself in no member list, and refuses to start.
        self.member.or(self.assigned).is_some_and(|member| configs.was_removed(member))
            && match exit {
                Exit::Stopped(cause) => *cause == StopCause::Removed,
                Exit::Refused(..) => true,
                Exit::Fault(_) => false,
            }
    }
}

impl HostStates {
    /// Creates the hosts of a run, and assigns the initial members to the first ones.
    pub(crate) fn new(options: &Options) -> Self {
        let new_state = |host| {
            let is_initial = host < options.members as usize;
            let assigned = is_initial.then(|| initial_id(options, host));
            HostState { assigned, ..HostState::default() }
        };
        let all = (0..options.hosts()).map(new_state).collect();
        let manual_learners = options.manual_learners > 0;
        Self {
            all,
            operations: Vec::new(),
            orchestrator: orchestrator::Orchestrator::new(options),
            admissions: admissions::Admissions::default(),
            swapped: None,
            allows_second_cluster: false,
            shares_damage: false,
            awaits_repair: false,
            manual_learners,
            triggers: Triggers::default(),
            shown_changes: 0,
            recovery: None,
            rollback: None,
            forced_host: None,
        }
    }

    /// How many hosts there are.
    pub(crate) const fn count(&self) -> usize {
        self.all.len()
    }

    /// The first host from this one on that is not vacant; the given one if all are.
    pub(crate) fn next_occupied(&self, host: usize) -> usize {
        let mut candidates = (host..self.count()).chain(0..host);
        candidates.find(|host| !self[*host].is_unused()).unwrap_or(host)
    }

    /// Forgets what the previous process of a host has done.
    pub(crate) fn on_new_process(&mut self, host: usize) {
        // The process must identify itself again, because its directory may be a different one.
        self[host].member = None;
        self[host].boot = BootObserver::default();
        self[host].repair = repairs::RepairWatch::default();
        self[host].split = splits::SplitWatch::default();
        self[host].search = admissions::SearchWatch::default();
        self.triggers.on_start(host);
    }

    /// Records that a process starts on a host. Returns the host whose member it runs as, and how
    /// it starts without data.
    pub(crate) fn on_start(
        &mut self,
        host: usize,
        configs: &ConfigHistory,
        stats: &mut Stats,
    ) -> (usize, FirstStart) {
        self.on_new_process(host);
        for operation in &mut self.operations {
            operation.down.remove(&host);
        }
        let pod = self.start_pod(host, configs).map(FirstStart::AutoJoin);
        if let Some(impersonated) = self[host].impersonates {
            stats.twins += 1;
            return (impersonated, pod.unwrap_or(FirstStart::Bootstrap));
        }
        let first_start = pod.unwrap_or_else(|| self.first_start(host, configs));
        let wrong_list = matches!(first_start, FirstStart::WrongList(_));
        stats.wrong_lists += u64::from(wrong_list);
        (host, first_start)
    }

    /// Whether an operator has requested a membership change, or pods may do so.
    pub(crate) const fn has_requested_changes(&self) -> bool {
        !self.operations.is_empty() || self.orchestrator.is_some()
    }

    /// Whether any two hosts have each other's directory.
    pub(crate) const fn has_swapped(&self) -> bool {
        self.swapped.is_some()
    }

    /// Whether a host has the directory of another host.
    fn is_swapped(&self, host: usize) -> bool {
        self.swapped.is_some_and(|(a, b)| a == host || b == host)
    }

    /// The healthy hosts whose members are learners that the leader should promote by itself.
    pub(crate) fn learners(&self, healthy: &[usize], configs: &ConfigHistory) -> Vec<usize> {
        let is_learner = |host: &&usize| {
            let learners = configs.latest().map(|config| &config.learners);
            let member = self[**host].assigned;
            learners.zip(member).is_some_and(|(learners, member)| learners.contains(&member))
        };
        healthy.iter().filter(is_learner).filter(|_| !self.manual_learners).copied().collect()
    }

    fn others(&self, host: usize) -> impl Iterator<Item = &HostState> {
        self.all[..host].iter().chain(&self.all[host + 1..])
    }
}
