//! Starts the successor of a removed or damaged node, as the daemon does, and checks how it sets the
//! old files aside. Both checks belong to the `auto_join` oracle.

use quorate_core::Config;
use quorate_core::base::disk::Op;
use quorate_core::base::http::Method;
use quorate_core::base::note::Note;
use quorate_core::interface::{Exit, Output, StopCause};
use quorate_core::node::succession::{AfterExit, Succession};

use super::admissions::fail;
use super::exit::ExitAction;
use super::interface::{Hosts, WorldParts};
use super::membership::listed_at;
use super::{DataLoss, HostState};
use crate::environment::disk::set_aside::FileList;

/// The nodes of the current process of a host.
#[derive(Debug, Default)]
pub(super) struct ProcessNodes {
    succession: Option<Succession>,
    /// The configuration of the successor that is about to start.
    next: Option<Box<Config>>,
    stage: SetAsideStage,
    /// The files that a successor last began to move, in this process or an earlier one.
    last_move: Option<FileList>,
}

#[derive(Debug, Default)]
enum SetAsideStage {
    /// The node is no successor, or has set the files aside.
    #[default]
    None,
    /// The successor waits for a place.
    Waiting,
    /// It moves these files.
    Moving(FileList),
}

impl ProcessNodes {
    /// Whether the node is a successor that has not changed the directory.
    pub(super) const fn is_waiting(&self) -> bool {
        matches!(self.stage, SetAsideStage::Waiting)
    }

    /// Whether it is, and its member was removed.
    pub(super) fn follows_removal(&self) -> bool {
        let cause = self.succession.as_ref().and_then(Succession::cause);
        self.is_waiting() && cause == Some(&Exit::Stopped(StopCause::Removed))
    }
}

impl HostState {
    /// The configuration of the node that starts now: a successor, or else the first node of a new
    /// process, which has `config`.
    pub(crate) fn begin_node(&mut self, config: Config) -> Config {
        if let Some(mut next) = self.nodes.next.take() {
            if self.nodes.succession.as_ref().and_then(Succession::cause).is_some() {
                self.nodes.stage = SetAsideStage::Waiting;
            }
            next.entropy = config.entropy;
            return *next;
        }
        let succession = Some(Succession::new(config.clone()));
        let last_move = self.nodes.last_move.take();
        self.nodes = ProcessNodes { succession, last_move, ..Default::default() };
        config
    }
}

/// Starts a successor after an exit that is explained. Returns what remains to be done of `action`.
pub(crate) fn on_exit(
    world: &mut impl Hosts,
    host: usize,
    exit: &Exit,
    stop_requested: bool,
    mut action: ExitAction,
) -> ExitAction {
    let WorldParts { options, host_states, oracles, stats, in_liveness, .. } = world.parts();
    if options.successors == 0 {
        return action;
    }
    stats.stayed_out += u64::from(*exit == Exit::Stopped(StopCause::NotReadmitted));
    if host_states.is_pod(host) {
        // A pod is out only while it has the files of a removed member, and no place to return to.
        let is_listed = listed_at(host, oracles.committed_log().configurations()).is_some();
        let may_return = !in_liveness || host_states.can_rejoin(host);
        action.removed &= !may_return || !is_listed && matches!(exit, Exit::Stopped(_));
        action.restart |= !action.removed;
        // The flag would prevent every successor.
        host_states[host].has_force_flag &= stop_requested || matches!(exit, Exit::Fault(_));
    }
    let nodes = &mut host_states[host].nodes;
    nodes.stage = SetAsideStage::None;
    // The entropy is drawn when the node starts.
    let next =
        nodes.succession.as_mut().map(|it| it.after_exit(exit.clone(), stop_requested, [0; 32]));
    let Some(AfterExit::Successor(next)) = next else { return action };
    // The host leaves the healthy ones, and so starts nothing any more.
    if in_liveness && action.removed {
        return action;
    }
    nodes.next = Some(next);
    stats.successors += 1;
    if let Exit::Refused(refusal, _) = exit {
        on_damage(world, host, &refusal.message);
    }
    if host.is_multiple_of(2) {
        world.files(host).leave_earlier_copy();
    }
    world.schedule_start(host, 0);
    ExitAction { restart: false, ..action }
}

/// Checks that a member that gives its files up has a reason.
fn on_damage(world: &mut impl Hosts, host: usize, message: &str) {
    let is_damaged = world.files(host).may_refuse_start();
    let state = &world.parts().host_states[host];
    // An interrupted reset, or an interrupted move of the files, leaves no log.
    if !is_damaged && !state.data_lost && state.permanent_loss.is_none() {
        fail(world, host, format!("asks to be replaced, but its files are intact: {message}"));
    }
}

pub(super) fn on_output(world: &mut impl Hosts, host: usize, output: &Output) {
    let is_change = matches!(output, Output::Disk(Op::Rename { .. } | Op::Remove { .. }));
    let is_first_start = match output {
        Output::Note(note) => matches!(note, Note::BootDecided { .. }),
        Output::Http { request, .. } => request.method == Method::Post,
        _ => false,
    };
    if !is_change && !is_first_start {
        return;
    }
    let stage = &mut world.parts().host_states[host].nodes.stage;
    match stage {
        SetAsideStage::Waiting if is_change => begin_move(world, host),
        SetAsideStage::Waiting => {
            fail(world, host, "starts as a new member beside its old files".to_owned());
        }
        SetAsideStage::Moving(_) if is_first_start => {
            let SetAsideStage::Moving(before) = std::mem::take(stage) else { return };
            world.parts().stats.set_aside += 1;
            if let Some(detail) = world.files(host).misplaced_file(&before) {
                fail(world, host, detail);
            }
        }
        _ => {}
    }
}

/// Whether a crash has interrupted the move of the files, so that the log really has gaps, or is missing.
pub(super) fn has_partly_moved_log(world: &mut impl Hosts, host: usize) -> bool {
    let before = world.parts().host_states[host].nodes.last_move.clone();
    before.is_some_and(|before| world.files(host).is_partly_set_aside(&before))
}

/// Checks a successor that begins to move the files, and counts them as lost.
fn begin_move(world: &mut impl Hosts, host: usize) {
    let before = world.files(host).file_list();
    world.files(host).forget_missing_files();
    let WorldParts { host_states, oracles, .. } = world.parts();
    let has_orchestrator = host_states.orchestrator.is_some();
    let state = &mut host_states[host];
    let objection = state.search.objection(state.nodes.follows_removal(), has_orchestrator);
    state.nodes.last_move = Some(before.clone());
    state.nodes.stage = SetAsideStage::Moving(before);
    (state.permanent_loss, state.backup) = (Some(DataLoss::Wiped), None);
    oracles.on_set_aside(host);
    if let Some(objection) = objection {
        fail(world, host, format!("sets its files aside, although {objection}"));
    }
}
