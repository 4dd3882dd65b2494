//! A host of `world`: its clocks, its disk and its process.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use madsim::runtime::Handle;
use madsim::task::NodeId;
use quorate_core::Node;
use quorate_core::base::id::CallId;
use quorate_core::interface::View;
use quorate_shell::{DamageReporter, Stopper};

use super::{Process, WorldState};
use crate::environment::clock::Clock;
use crate::environment::disk::FileSystem;
use crate::scenario::plan::Moment;
use crate::worlds::hosts::{ExitReasons, PendingCrash};

/// The host of a call, and its process and view at that time.
type CallTarget = (usize, Option<Process>, Option<Arc<View>>);

/// One host. Everything except [`LiveProcess`] survives a restart.
#[derive(Debug)]
pub(super) struct Host {
    /// The runtime's ID of the host.
    pub(super) id: NodeId,
    pub(super) boot: u32,
    pub(super) running: Option<LiveProcess>,
    pub(super) clock: Clock,
    pub(super) files: FileSystem,
    pub(super) full: bool,
    /// The membership changes that were sent to this host, and have no result yet.
    pub(super) pending_changes: usize,
    /// Whether a planned removal has followed the member's start before its peers have redialled it.
    pub(super) was_removed_at_start: bool,
}

/// The process of a member.
pub(super) struct LiveProcess {
    pub(super) node: Arc<Mutex<Node>>,
    pub(super) stopper: Stopper,
    pub(super) damage_reporter: DamageReporter,
    pub(super) view: Option<Arc<View>>,
    /// Since when its views have said that it serves.
    pub(super) serving_since: Option<u64>,
    pub(super) paused: bool,
    /// When the last pause ends. An earlier one may have been cut short, and its event still be due.
    pub(super) resume_at: u64,
    /// The time before which the disk begins no operation.
    pub(super) stalled_until: u64,
    /// When the last work on a blocking thread ends.
    pub(super) busy_until: u64,
    /// If an operator requested a stop: the delay until the next start, in microseconds.
    pub(super) downtime_after_stop_us: Option<u64>,
    pub(super) exit_reasons: ExitReasons,
    /// The pending requests for a member list.
    pub(super) member_calls: BTreeMap<CallId, CallTarget>,
    /// Whether the node has halted. The process is about to exit.
    pub(super) halted: bool,
    /// An armed crash, and the moment that triggers it.
    pub(super) armed_crash: Option<(Moment, PendingCrash)>,
    /// Whether the member is the leader, according to its log events.
    pub(super) is_leader: bool,
}

impl fmt::Debug for LiveProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LiveProcess").finish_non_exhaustive()
    }
}

impl Host {
    pub(super) fn new(runtime: &Handle, name: &str, clock: Clock) -> Self {
        let id = runtime.create_node().name(name).build().id();
        Self {
            id,
            boot: 0,
            running: None,
            clock,
            files: FileSystem::default(),
            full: false,
            pending_changes: 0,
            was_removed_at_start: false,
        }
    }

    /// The last view that the process published.
    pub(super) fn view(&self) -> Option<&Arc<View>> {
        self.running.as_ref()?.view.as_ref()
    }
}

impl LiveProcess {
    pub(super) const fn new(
        node: Arc<Mutex<Node>>,
        stopper: Stopper,
        damage_reporter: DamageReporter,
        reasons: ExitReasons,
    ) -> Self {
        Self {
            node,
            stopper,
            damage_reporter,
            view: None,
            serving_since: None,
            paused: false,
            resume_at: 0,
            stalled_until: 0,
            busy_until: 0,
            downtime_after_stop_us: None,
            exit_reasons: reasons,
            member_calls: BTreeMap::new(),
            halted: false,
            armed_crash: None,
            is_leader: false,
        }
    }

    /// Locks the node. Nothing holds this lock for long.
    pub(super) fn node(&self) -> MutexGuard<'_, Node> {
        self.node.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl WorldState {
    /// The process that is running on a host.
    pub(super) fn process_on(&self, host: usize) -> Option<Process> {
        let sim_host = self.hosts.get(host)?;
        sim_host.running.as_ref().map(|_| Process { host, boot: sim_host.boot })
    }

    /// The state of `process`, if it is still running.
    pub(super) fn running(&mut self, process: Process) -> Option<&mut LiveProcess> {
        let host = self.hosts.get_mut(process.host)?;
        if host.boot == process.boot { host.running.as_mut() } else { None }
    }
}
