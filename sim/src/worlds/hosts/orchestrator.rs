//! An orchestrator runs the members of a run with `-auto-join`, one *pod* on each of the first
//! hosts. It scales, restarts what exits, and starts duplicates by mistake. It repairs nothing.
//!
//! Pods choose their own member IDs, so [`super::admissions`] keeps the hosts' records current.

use quorate_core::base::decision::Decision;
use quorate_core::base::decision_event::DecisionEvent;
use quorate_core::base::note::Note;
use quorate_core::interface::Output;

use super::interface::{FaultEvent, Hosts, WorldParts};
use super::membership::listed_at;
use super::{DataLoss, HostState, HostStates, data, membership};
use crate::environment::disk::FileSystem;
use crate::environment::members::{PodFlags, WrongFlag, peer_url};
use crate::options::Options;
use crate::oracles::Oracles;
use crate::oracles::configurations::ConfigHistory;
use crate::scenario::plan::{AddUrl, Change, Crash, Fault};

/// The delay between two steps of a scale-down.
const SCALE_INTERVAL_US: u64 = 700_000;

/// The state of the orchestrator.
#[derive(Debug)]
pub(super) struct Orchestrator {
    /// The number of pods.
    replicas: usize,
    /// The number to which a scale-down leads, and whether it keeps the volumes.
    target: (usize, bool),
    /// The length of the list, if it names only the founders, and not all pods.
    founders: Option<usize>,
    /// Whether pods start with `-initial-cluster-state existing` once the cluster exists.
    sets_existing: bool,
    /// Whether auth may be on without TLS. A join then lacks the peer certificate that it needs.
    may_refuse_all: bool,
    /// In the liveness phase: the healthy voter that a pod must have in its list to find the cluster.
    /// `None` if the cluster may admit no pod.
    contact: Option<usize>,
}

/// The orchestrator's record of one host.
#[derive(Debug, Default)]
pub(super) struct Pod {
    /// Whether the pod was scaled away, and has left its volume.
    pub(super) is_deleted: bool,
    /// The length of the list with which the last process has started.
    listed: usize,
    /// The mistake in the flags of an impostor.
    pub(super) wrong: Option<WrongFlag>,
}

impl Orchestrator {
    pub(super) fn new(options: &Options) -> Option<Self> {
        let replicas = options.members as usize;
        options.auto_joins().then(|| Self {
            replicas,
            target: (replicas, false),
            founders: (options.lists_all_pods + options.srv == 0).then_some(replicas),
            sets_existing: options.state_existing > 0,
            may_refuse_all: options.v3_users > 0 && options.tls == 0,
            contact: None,
        })
    }

    /// The length of the list with which a process starts now.
    fn listed(&self) -> usize {
        self.founders.unwrap_or(self.replicas)
    }
}

impl HostStates {
    /// Records and returns the flags of a process that starts on a host, in a run with pods.
    pub(super) fn start_pod(&mut self, host: usize, configs: &ConfigHistory) -> Option<PodFlags> {
        let orchestrator = self.orchestrator.as_ref()?;
        let is_existing = orchestrator.sets_existing && configs.all_quorate();
        // An impostor with a shorter list could form a cluster of its own.
        let listed = orchestrator.listed().max(self[host].impersonates.map_or(0, |_| 3));
        self[host].pod.listed = listed;
        Some(PodFlags { listed, is_existing, wrong: self[host].pod.wrong })
    }

    /// Whether a pod runs on the host, or is about to start.
    pub(super) fn is_pod(&self, host: usize) -> bool {
        self.orchestrator.is_some() && self[host].has_member()
    }

    /// Whether a host is in the list with which a pod starts now.
    pub(crate) fn is_listed(&self, host: usize) -> bool {
        self.orchestrator.as_ref().is_some_and(|it| host < it.listed())
    }

    /// Whether the pod on a host must get a place in the liveness phase, if it needs one. It finds
    /// the cluster only through the hosts in its list.
    pub(super) fn can_rejoin(&self, host: usize) -> bool {
        let contact = self.orchestrator.as_ref().and_then(|it| it.contact);
        let listed = self[host].pod.listed;
        contact.is_some_and(|contact| self.is_listed(contact) && (listed == 0 || contact < listed))
    }

    /// Whether a pod was removed before it took part, or has set its files aside, and the cluster need
    /// not admit it again. Unlike other removed members, it does not exit, but keeps asking for a place.
    pub(super) fn is_locked_out(&self, host: usize, configs: &ConfigHistory) -> bool {
        let state = &self[host];
        let needs_place = !state.formed && state.was_removed_on_request(configs)
            || state.permanent_loss == Some(DataLoss::Wiped);
        self.is_pod(host) && needs_place && !self.can_rejoin(host)
    }

    /// Whether a pod is no member, and must wait because a voter is not among the `healthy` hosts.
    pub(super) fn awaits_voter(
        &self,
        host: usize,
        healthy: &[usize],
        configs: &ConfigHistory,
    ) -> bool {
        let is_healthy = |id| healthy.iter().any(|it| self[*it].assigned == Some(id));
        let is_member = |id| configs.members().any(|(it, _)| it == id);
        self.is_pod(host)
            && !self[host].assigned.is_some_and(is_member)
            && configs.members().any(|(id, _)| configs.is_voter(id) && !is_healthy(id))
    }

    /// Whether the host has a voter that takes part with its own data.
    fn has_intact_voter(&self, host: usize, configs: &ConfigHistory) -> bool {
        let state = &self[host];
        state.assigned.is_some_and(|id| configs.is_voter(id))
            && state.formed
            && state.permanent_loss.is_none()
            && !state.data_lost
    }

    /// Whether a pod may lose its data without all listed pods being empty. They would form a
    /// second cluster, which the manual names as a limit.
    pub(super) fn keeps_a_listed_voter(&self, host: usize, configs: &ConfigHistory) -> bool {
        let is_kept = |other| other != host && self.has_intact_voter(other, configs);
        self.orchestrator.is_none() || (0..self.count()).any(|it| self.is_listed(it) && is_kept(it))
    }
}

/// Injects a fault that has another effect among pods. Returns false for any other.
pub(super) fn intercept(world: &mut impl Hosts, fault: &Fault) -> bool {
    let WorldParts { options, host_states, oracles, .. } = world.parts();
    if host_states.orchestrator.is_none() {
        return false;
    }
    match *fault {
        Fault::Scale { replicas, keeps_volumes, adds_members } => {
            scale(world, replicas, keeps_volumes, adds_members);
        }
        Fault::Twin { host, of, length_us } => start_impostor(world, host, of, None, length_us),
        Fault::Stranger { host, of, wrong, length_us } => {
            start_impostor(world, host, of, Some(wrong), length_us);
        }
        // No quorum counts on a pod that has not taken part yet.
        Fault::Wipe { host, down_us } if host_states.is_pod(host) && !host_states[host].formed => {
            let configs = oracles.committed_log().configurations();
            if host_states.tolerates_absent_voter(oracles)
                && host_states.keeps_a_listed_voter(host, configs)
            {
                replace_volume(world, host, down_us);
                world.parts().oracles.on_early_wipe(host);
                world.parts().stats.joiners_wiped += 1;
            }
        }
        // The orchestrator writes all lists.
        Fault::WrongList { .. } => {}
        // A process that misreads the directory of another member would set it aside, so that two
        // members lose their data at once.
        Fault::Swap { .. } if options.misread_mean_ms > 0 => {}
        _ => return false,
    }
    true
}

/// Restarts a pod with an empty volume.
pub(crate) fn replace_volume(world: &mut impl Hosts, host: usize, down_us: u64) {
    data::replace(world, host, FileSystem::default(), down_us);
    let state = &mut world.parts().host_states[host];
    (state.permanent_loss, state.has_force_flag) = (Some(DataLoss::Wiped), false);
}

/// Starts a second pod for the member of `of`, on an empty volume.
fn start_impostor(
    world: &mut impl Hosts,
    host: usize,
    of: usize,
    wrong: Option<WrongFlag>,
    length_us: u64,
) {
    let is_pod = of < world.parts().host_states.count() && world.parts().host_states.is_pod(of);
    if !is_pod || hides_last_data(world, host, of) {
        return;
    }
    let WorldParts { options, host_states, oracles, .. } = world.parts();
    let is_free = host_states[host].is_unused() && !host_states[host].pod.is_deleted;
    // The impostor of the last member with data could form a cluster with the wiped ones.
    if is_free && options.wipe_most == 0 {
        (host_states[host].impersonates, host_states[host].pod.wrong) = (Some(of), wrong);
        oracles.on_impostor(host);
        world.schedule_start(host, 0);
        world.schedule_fault(length_us, FaultEvent::StopImpostor(host));
    }
}

/// Withdraws an impostor that forms a cluster because the last data was hidden after its start.
/// To the product, all listed pods have then lost their volumes, which the manual names as a limit.
pub(super) fn on_output(world: &mut impl Hosts, host: usize, output: &Output) {
    if matches!(output, Output::Note(Note::Decision(DecisionEvent::Start(Decision::Form))))
        && let Some(holder) = world.parts().host_states[host].impersonates
        && hides_last_data(world, host, holder)
    {
        world.schedule_fault(0, FaultEvent::StopImpostor(host));
    }
}

/// Whether `holder` is the only listed pod with data, and does not respond to `host`. All that a process
/// there can see is then a list of empty founders.
fn hides_last_data(world: &mut impl Hosts, host: usize, holder: usize) -> bool {
    let is_down = !world.is_running(holder) || world.is_paused(holder);
    let WorldParts { host_states, oracles, network, .. } = world.parts();
    host_states[holder].formed
        && !host_states.keeps_a_listed_voter(holder, oracles.committed_log().configurations())
        && (is_down || network.is_cut(host, holder) || network.is_cut(holder, host))
}

/// Scales as the chart does, except that a pod may have to add itself.
fn scale(world: &mut impl Hosts, replicas: usize, keeps_volumes: bool, adds_members: bool) {
    let WorldParts { options, host_states, oracles, .. } = world.parts();
    // With fewer records, a resolver that lacks one would give a list of one.
    let min = if options.srv > 0 { 3 } else { 1 };
    let replicas = replicas.max(min).min(host_states.count());
    let Some(orchestrator) = &mut host_states.orchestrator else { return };
    let new = orchestrator.replicas..replicas;
    // The founders need equal lists, and each other.
    let keeps_founding = orchestrator.founders.is_some() && !new.is_empty();
    if !oracles.committed_log().configurations().all_quorate() && !keeps_founding {
        return;
    }
    orchestrator.target = (replicas, keeps_volumes);
    if new.is_empty() {
        return scale_down(world);
    }
    set_replicas(world, replicas);
    for host in new {
        membership::stop_impostor(world, host);
        let WorldParts { options, host_states, stats, .. } = world.parts();
        stats.pods_added += 1;
        if !std::mem::take(&mut host_states[host].pod.is_deleted) {
            host_states[host] = HostState::joining_at(peer_url(options, host));
        }
        if adds_members {
            let addition = Change::Add { host, at: AddUrl::Home, auto: false };
            membership::request_change(world, addition, None);
        }
        membership::start_pod(world, host);
    }
}

/// Takes the next step of a scale-down: removes the member of the last pod, or deletes that pod.
pub(super) fn scale_down(world: &mut impl Hosts) {
    let WorldParts { host_states, oracles, in_liveness, .. } = world.parts();
    let Some(Orchestrator { replicas, target: (target, keeps_volume), .. }) =
        host_states.orchestrator
    else {
        return;
    };
    if in_liveness || replicas <= target {
        return;
    }
    let host = replicas - 1;
    if listed_at(host, oracles.committed_log().configurations()).is_some() {
        // The member may have the last copy of a record.
        if !host_states.shares_damage {
            membership::request_change(world, Change::Remove { host }, None);
        }
    } else if !host_states.is_swapped(host) {
        world.kill_process(host, Crash::Power);
        match keeps_volume {
            true => world.parts().host_states[host].pod.is_deleted = true,
            false => membership::reset_host(world, host),
        }
        world.parts().stats.pods_deleted += 1;
        set_replicas(world, host);
    }
    world.schedule_fault(SCALE_INTERVAL_US, FaultEvent::ScaleDown);
}

fn set_replicas(world: &mut impl Hosts, replicas: usize) {
    let WorldParts { options, host_states, dns, .. } = world.parts();
    dns.list_members(replicas, options.tls > 0);
    if let Some(orchestrator) = &mut host_states.orchestrator {
        orchestrator.replicas = replicas;
    }
}

impl HostStates {
    /// Adds to the `healthy` hosts of the liveness phase all pods that must become voters by
    /// themselves: new, wiped and damaged ones, and removed ones whose peer URL was added again.
    pub(super) fn with_joiners(
        &mut self,
        mut healthy: Vec<usize>,
        oracles: &Oracles,
    ) -> Vec<usize> {
        let log = oracles.committed_log();
        let (configs, is_forming) = (log.configurations(), log.last_index() == 0);
        let is_voter = |host: &usize| is_forming || self.has_intact_voter(*host, configs);
        let voters: Vec<usize> = healthy.iter().copied().filter(is_voter).collect();
        // If each voter may be removed, a list must have them all, and so the last.
        let stays = |host: &usize| !self[*host].removal_requested;
        let contact = voters.iter().copied().find(stays).or_else(|| voters.last().copied());
        let Some(orchestrator) = &mut self.orchestrator else { return healthy };
        orchestrator.contact = if orchestrator.may_refuse_all { None } else { contact };
        healthy.retain(|&host| {
            let state = &self[host];
            let needs_no_place = state.formed || state.is_initial() && !configs.all_quorate();
            self.is_pod(host) && (needs_no_place || self.can_rejoin(host))
        });
        healthy.extend((0..self.count()).filter(|&host| {
            let state = &self[host];
            let has_files = state.formed && state.permanent_loss != Some(DataLoss::Wiped);
            let stays_out = has_files && listed_at(host, configs).is_none();
            self.is_pod(host)
                && self.can_rejoin(host)
                && !stays_out
                && !self.has_intact_voter(host, configs)
        }));
        // The cluster admits no new pod while a voter has never served, and says to start that one.
        healthy.extend((0..self.count()).filter(|&host| {
            let published = self[host].assigned.and_then(|id| configs.publication(id, u64::MAX));
            self.is_pod(host) && self.has_intact_voter(host, configs) && published == Some(0)
        }));
        healthy.retain(|host| !self.has_outlived_its_peers(*host, configs));
        healthy.sort_unstable();
        healthy.dedup();
        healthy
    }

    /// Whether a removed member with its files can learn that from nobody: neither from its log, nor
    /// from a peer that it knows. The manual names this as a limit.
    fn has_outlived_its_peers(&self, host: usize, configs: &ConfigHistory) -> bool {
        let state = &self[host];
        let Some(known) = configs.at(state.applied.last) else { return false };
        let members = || known.voters.iter().chain(&known.learners);
        state.formed
            && state.permanent_loss.is_none()
            && members().any(|id| Some(*id) == state.member)
            && members().all(|id| configs.was_removed(*id))
    }
}
