//! One host: its process if one runs, its clocks, and its disk.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quorate_core::base::id::{ClientId, MemberId};
use quorate_core::interface::{Input, View};

use super::event::{PeerAddr, Process, QueuedOp};
use super::v3::{PeerCall, PendingCall};
use crate::clock::Clock;
use crate::disk::Disk;
use crate::hosts::{ExitReasons, PendingCrash};
use crate::plan::Moment;

/// One host. [`LiveProcess`] holds what is lost when its process ends.
#[derive(Debug)]
pub(super) struct Host<M> {
    pub(super) boot: u32,
    pub(super) running: Option<LiveProcess<M>>,
    pub(super) clock: Clock,
    pub(super) disk: Disk,
    /// Whether the disk is full.
    pub(super) full: bool,
}

/// A process.
#[derive(Debug)]
pub(super) struct LiveProcess<M> {
    pub(super) machine: M,
    pub(super) view: Option<Arc<View>>,
    pub(super) listening: bool,
    pub(super) peers: Vec<Link>,
    /// Inputs that wait while the process is paused.
    pub(super) paused: Option<VecDeque<Input>>,
    /// Whether the end of a batch is scheduled.
    pub(super) batch_open: bool,
    /// The time of the earliest scheduled check of the deadline.
    pub(super) deadline_at: Option<u64>,
    pub(super) disk_queue: VecDeque<QueuedOp>,
    pub(super) disk_free_at: u64,
    /// The clients that wait for an answer, each with the number of its request.
    pub(super) requests: BTreeMap<ClientId, (usize, u64)>,
    /// The same for clients of the v3 API.
    pub(super) requests_v3: BTreeMap<ClientId, (usize, u64)>,
    /// Calls of the v3 API with several steps that wait for the node.
    pub(super) calls_v3: BTreeMap<ClientId, PendingCall>,
    /// The numbers of the requested changes of the membership.
    pub(super) operations: BTreeMap<ClientId, usize>,
    /// Calls of other members that its loop answers.
    pub(super) peer_calls: BTreeMap<ClientId, PeerCall>,
    /// If an operator asked it to stop: the time until the next start, in microseconds.
    pub(super) stopping: Option<u64>,
    /// What can explain its end.
    pub(super) reasons: ExitReasons,
    /// A delayed crash, and the moment for which it waits.
    pub(super) armed_crash: Option<(Moment, PendingCrash)>,
    /// The term in which it is the leader, by its own notes.
    pub(super) leader_term: Option<u64>,
}

/// A connection to a peer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Link {
    pub(super) peer: MemberId,
    pub(super) host: Option<usize>,
    /// Whether the last attempt to reach it succeeded.
    pub(super) up: bool,
    /// When the last message arrives, if the link keeps the order.
    pub(super) last_at: u64,
}

impl<M> LiveProcess<M> {
    /// The link to a peer, if the peer is still listed at that host.
    pub(super) fn link(&mut self, to: PeerAddr) -> Option<&mut Link> {
        self.peers.iter_mut().find(|link| link.peer == to.peer && link.host == Some(to.host))
    }

    /// Whether it is the leader, by its own notes.
    pub(super) const fn is_leader(&self) -> bool {
        self.leader_term.is_some()
    }

    pub(super) const fn new(machine: M, reasons: ExitReasons) -> Self {
        Self {
            machine,
            view: None,
            listening: false,
            peers: Vec::new(),
            paused: None,
            batch_open: false,
            deadline_at: None,
            disk_queue: VecDeque::new(),
            disk_free_at: 0,
            requests: BTreeMap::new(),
            requests_v3: BTreeMap::new(),
            calls_v3: BTreeMap::new(),
            operations: BTreeMap::new(),
            peer_calls: BTreeMap::new(),
            stopping: None,
            reasons,
            armed_crash: None,
            leader_term: None,
        }
    }
}

impl<M> Host<M> {
    pub(super) fn new(clock: Clock) -> Self {
        let disk = Disk::default();
        Self { boot: 0, running: None, clock, disk, full: false }
    }

    /// The last published view of its process.
    pub(super) fn view(&self) -> Option<&View> {
        self.running.as_ref()?.view.as_deref()
    }

    /// This process, if it still runs.
    pub(super) fn process(&mut self, process: Process) -> Option<&mut LiveProcess<M>> {
        if self.boot == process.boot { self.running.as_mut() } else { None }
    }
}
