//! One host: its process if one runs, its clocks, and its disk.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use madsim::runtime::Handle;
use madsim::task::NodeId;
use quorate_core::Node;
use quorate_core::base::id::CallId;
use quorate_core::interface::View;
use quorate_shell::Stopper;

use super::process::Process;
use super::state::WorldState;
use crate::clock::Clock;
use crate::disk::FileSystem;
use crate::hosts::{ExitReasons, PendingCrash};
use crate::members::DISCOVERY_HOST;
use crate::plan::Moment;

/// One host. [`LiveProcess`] holds what is lost when its process ends.
#[derive(Debug)]
pub(super) struct Host {
    /// The runtime's ID of the host.
    pub(super) id: NodeId,
    pub(super) boot: u32,
    pub(super) running: Option<LiveProcess>,
    pub(super) clock: Clock,
    pub(super) files: FileSystem,
    /// Whether the disk is full.
    pub(super) full: bool,
}

/// The process of a member.
pub(super) struct LiveProcess {
    pub(super) node: Arc<Mutex<Node>>,
    pub(super) stopper: Stopper,
    pub(super) view: Option<Arc<View>>,
    pub(super) paused: bool,
    /// If an operator asked it to stop: the time until the next start, in microseconds.
    pub(super) stopping: Option<u64>,
    pub(super) reasons: ExitReasons,
    /// Its calls for the list of members: the host that it asked, and that host's view at the time.
    pub(super) member_calls: BTreeMap<CallId, (usize, Option<Arc<View>>)>,
    /// Whether its node has halted. The process is about to end.
    pub(super) halted: bool,
    /// A delayed crash, and the moment for which it waits.
    pub(super) armed_crash: Option<(Moment, PendingCrash)>,
    /// Whether it is the leader, by its own notes.
    pub(super) is_leader: bool,
}

impl fmt::Debug for LiveProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Running").finish_non_exhaustive()
    }
}

impl Host {
    /// The host of a member.
    pub(super) fn member(runtime: &Handle, host: usize, clock: Clock) -> Self {
        Self::named(runtime, &format!("n{host}"), clock)
    }

    /// The host of all clients. Faults never strike it.
    pub(super) fn for_clients(runtime: &Handle) -> Self {
        Self::named(runtime, "clients", Clock::new(0, 0))
    }

    /// The host of the discovery service, if that is a cluster of its own.
    pub(super) fn for_discovery(runtime: &Handle, clock: Clock) -> Self {
        Self::named(runtime, DISCOVERY_HOST, clock)
    }

    /// The last published view of its process.
    pub(super) fn view(&self) -> Option<&Arc<View>> {
        self.running.as_ref()?.view.as_ref()
    }

    fn named(runtime: &Handle, name: &str, clock: Clock) -> Self {
        Self {
            id: runtime.create_node().name(name).build().id(),
            boot: 0,
            running: None,
            clock,
            files: FileSystem::default(),
            full: false,
        }
    }
}

impl LiveProcess {
    pub(super) const fn new(
        node: Arc<Mutex<Node>>,
        stopper: Stopper,
        reasons: ExitReasons,
    ) -> Self {
        Self {
            node,
            stopper,
            view: None,
            paused: false,
            stopping: None,
            reasons,
            member_calls: BTreeMap::new(),
            halted: false,
            armed_crash: None,
            is_leader: false,
        }
    }
}

impl LiveProcess {
    /// The node. Nothing holds this lock for long.
    pub(super) fn node(&self) -> MutexGuard<'_, Node> {
        self.node.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl WorldState {
    /// The process that is running on a host.
    pub(super) fn process_on(&self, host: usize) -> Option<Process> {
        let here = self.hosts.get(host)?;
        here.running.as_ref().map(|_| Process { host, boot: here.boot })
    }

    /// A process, if it still runs.
    pub(super) fn running(&mut self, process: Process) -> Option<&mut LiveProcess> {
        let host = self.hosts.get_mut(process.host)?;
        if host.boot == process.boot { host.running.as_mut() } else { None }
    }
}
