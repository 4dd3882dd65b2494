//! The mistakes that can split a cluster, and the `one_cluster` oracle: all founders are wiped, or
//! a member starts with `-force-new-cluster`.
//!
//! A member cannot tell unreachable peers from lost ones. So the operator interrupts a founder that
//! has listened in vain. If a forced start has asked in vain, the faults end, and the operator stops
//! the other members. The forced member must then serve alone.

use quorate_core::base::disk::Op;
use quorate_core::base::note::Note;
use quorate_core::interface::{Input, Output};
use quorate_core::peer::members::{CONFIRMED_BY_QUORUM, CONFIRMED_HEADER};

pub(crate) use super::data::ORIGIN;
use super::interface::{FaultEvent, Hosts, WorldParts};
use super::{DataLoss, HostState, HostStates, data};
use crate::environment::disk::FileSystem;
use crate::report::Violation;
use crate::scenario::plan::Fault;

/// The file in which a founder that does not form records that it has seen a cluster.
const SAVED_FLAGS: &str = "quorate/bootstrap";

/// The 300 ms for which a founder listens, less a margin for the drift of its clock.
const MIN_LISTEN_NS: u64 = 280_000_000;

/// Shorter than the time for which a forced start asks its peers.
const FORCE_PATIENCE_US: u64 = 2_000_000;

/// How often a mistaken forced start checks whether its peers have a quorum.
const FORCE_RETRY_US: u64 = 500_000;

/// The downtime of an interrupted founder.
const FOUNDER_DOWN_US: u64 = 10_000_000;

/// What the current process of a host has done towards a second cluster.
#[derive(Debug, Default)]
pub(super) struct SplitWatch {
    /// Whether the process has chosen its IDs.
    has_decided: bool,
    /// Since when the process of a wiped founder has listened.
    listening_since: Option<u64>,
    /// Whether a member that is not a founder has contacted it since then.
    was_contacted: bool,
    /// Whether a forced start has begun to ask its peers.
    is_asking: bool,
    /// Whether a quorum has confirmed a response to that.
    has_seen_quorum: bool,
    /// Whether it has asked for so long that no quorum will respond.
    is_unopposed: bool,
}

impl HostStates {
    /// Records a wipe in the operations phase, after which a second cluster may form.
    pub(crate) fn allow_second_cluster(&mut self, founder: usize) {
        self[founder].permanent_loss = Some(DataLoss::Wiped);
        self[founder].has_force_flag = false;
        self.allows_second_cluster = true;
    }

    fn are_founders_wiped(&self) -> bool {
        let is_wiped = |state: &HostState| state.permanent_loss == Some(DataLoss::Wiped);
        self.all.iter().filter(|state| state.is_initial()).all(is_wiped)
    }
}

/// Whether a directory has had `-force-new-cluster` ever since it was forced.
pub(crate) fn is_flag_left(files: &FileSystem) -> bool {
    files
        .peek(ORIGIN)
        .is_some_and(|file| String::from_utf8_lossy(&file).contains(r#""is_flag_left":true"#))
}

/// Restarts a member with `-force-new-cluster`. The flag stays until a start with it fails.
///
/// The mistake waits until the peers can refuse it. Otherwise it would end most runs early.
pub(super) fn force(world: &mut impl Hosts, host: usize, down_us: u64) {
    let WorldParts { host_states, oracles, network, .. } = world.parts();
    if !host_states[host].formed {
        return;
    }
    let is_alone = oracles.committed_log().configurations().members().count() == 1;
    let mut peers = host_states.healthy_voters(Some(host), oracles);
    peers.retain(|peer| !network.is_cut(host, *peer) && !network.is_cut(*peer, host));
    peers.retain(|peer| world.is_running(*peer) && !world.is_paused(*peer));
    let is_running = world.is_running(host);
    let WorldParts { host_states, oracles, stats, .. } = world.parts();
    if is_alone || is_running && host_states.is_current_quorum(&peers, oracles) {
        host_states[host].has_force_flag = true;
        stats.force_flags += 1;
        data::restart(world, host, down_us);
    } else {
        let fault = Box::new(Fault::Force { host, down_us });
        world.schedule_fault(FORCE_RETRY_US, FaultEvent::Fire(fault));
    }
}

/// Ends the faults if a forced start has found no quorum, because it is about to remove its peers.
pub(super) fn check_force(world: &mut impl Hosts, host: usize) {
    let is_running = world.is_running(host);
    let WorldParts { host_states, in_liveness, .. } = world.parts();
    let HostState { has_force_flag, split, .. } = &mut host_states[host];
    if is_running && !in_liveness && *has_force_flag && split.is_asking {
        split.is_unopposed = true;
        world.end_safety_phase();
    }
}

/// Removes the flags that are still to take effect, when the faults end. Returns the host of a forced
/// start that has found no quorum; that one continues.
pub(super) fn end_forced_starts(world: &mut impl Hosts) -> Option<usize> {
    let mut unopposed = None;
    for host in 0..world.parts().host_states.count() {
        if !world.parts().host_states[host].has_force_flag || is_flag_left(world.files(host)) {
            continue;
        }
        let state = &mut world.parts().host_states[host];
        if state.split.is_unopposed && unopposed.is_none() {
            unopposed = Some(host);
            continue;
        }
        state.has_force_flag = false;
        if !state.split.has_decided {
            data::restart(world, host, 0);
        }
    }
    unopposed
}

/// Interrupts a wiped founder that has begun to form a second cluster.
pub(super) fn interrupt_forming(world: &mut impl Hosts, host: usize) {
    world.parts().stats.founders_interrupted += 1;
    data::replace(world, host, FileSystem::default(), FOUNDER_DOWN_US);
}

pub(super) fn on_input(state: &mut HostState, input: &Input) {
    let watch = &mut state.split;
    match input {
        Input::UnlistedAt { .. } => watch.was_contacted |= watch.listening_since.is_some(),
        Input::Http { result: Ok(response), .. } if watch.is_asking => {
            watch.has_seen_quorum |= response.header(CONFIRMED_HEADER) == Some(CONFIRMED_BY_QUORUM);
        }
        _ => {}
    }
}

pub(super) fn on_output(world: &mut impl Hosts, host: usize, output: &Output) {
    let verdict = check_founder(world, host, output);
    if let Err(detail) = verdict.and_then(|()| check_forced(world, host, output)) {
        world.check(Err(Violation::safety("one_cluster", host, detail.to_owned())));
    }
    // A joining member publishes its name too soon for a wipe at a random time.
    let WorldParts { host_states, options, stats, .. } = world.parts();
    let is_unpublished = host_states[host].join.is_some() && !host_states[host].published;
    if options.wipes_joiner > stats.wiped
        && is_unpublished
        && matches!(output, Output::Note(Note::Applied { .. }))
    {
        world.schedule_fault(0, FaultEvent::Fire(Box::new(Fault::Wipe { host, down_us: 0 })));
    }
}

fn check_founder(world: &mut impl Hosts, host: usize, output: &Output) -> Result<(), &'static str> {
    let WorldParts { host_states, oracles, .. } = world.parts();
    match output {
        Output::Note(Note::BootDecided { restart: false, .. })
            if host_states[host].is_initial() =>
        {
            host_states[host].split.listening_since = Some(oracles.time());
            host_states[host].split.was_contacted = false;
        }
        // Apart from the saved flags, the first file after the IDs shows the decision to form.
        Output::Disk(Op::Create { path, .. }) if !path.starts_with(SAVED_FLAGS) => {
            let Some(since) = host_states[host].split.listening_since.take() else { return Ok(()) };
            if !host_states.are_founders_wiped() || host_states.allows_second_cluster {
                return Ok(());
            }
            if host_states[host].split.was_contacted {
                return Err("forms its cluster again, although an added member has contacted it");
            }
            if oracles.time() < since + MIN_LISTEN_NS {
                return Err("forms its cluster again without listening for added members");
            }
            world.schedule_fault(0, FaultEvent::InterruptForming(host));
        }
        _ => {}
    }
    Ok(())
}

fn check_forced(world: &mut impl Hosts, host: usize, output: &Output) -> Result<(), &'static str> {
    if !world.parts().host_states[host].has_force_flag {
        return Ok(());
    }
    let is_forcing =
        matches!(output, Output::Note(Note::Forced { .. } | Note::ForceDeclined { .. }));
    // An ordinary restart with `-auto-join` asks its peers too, but a repair only for confirmed lists.
    let is_asking =
        matches!(output, Output::Http { request, .. } if request.url.ends_with("/members"));
    let is_left = (is_forcing || is_asking) && is_flag_left(world.files(host));
    let WorldParts { host_states, in_liveness, .. } = world.parts();
    let watch = &mut host_states[host].split;
    match output {
        _ if is_forcing && is_left => {
            return Err("a -force-new-cluster that was left in place takes effect again");
        }
        Output::Note(Note::BootDecided { .. }) => {
            (watch.has_decided, watch.is_asking) = (true, false);
        }
        Output::Note(Note::Forced { removed }) if !removed.is_empty() && !in_liveness => {
            return Err("-force-new-cluster removes members without waiting for their responses");
        }
        Output::Http { .. } if watch.has_seen_quorum && watch.is_asking => {
            return Err("-force-new-cluster continues, although a peer has reported a quorum");
        }
        _ if is_asking && !is_left && !watch.has_decided && !watch.is_asking => {
            watch.is_asking = true;
            world.schedule_fault(FORCE_PATIENCE_US, FaultEvent::CheckForce(host));
        }
        _ => {}
    }
    Ok(())
}
