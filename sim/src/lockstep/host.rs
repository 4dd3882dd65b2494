//! One host: its process if one runs, its clocks, and its disk.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quorate_core::base::id::{ClientId, MemberId};
use quorate_core::interface::{Input, View};

use super::event::{Process, Queued, To};
use super::v3::{Call, Question};
use crate::clock::Clock;
use crate::disk::Disk;
use crate::hosts::{Doom, Reasons};
use crate::plan::Moment;

/// One host. [`Running`] holds what is lost when its process ends.
#[derive(Debug)]
pub(super) struct Host<M> {
    pub(super) boot: u32,
    pub(super) running: Option<Running<M>>,
    pub(super) clock: Clock,
    pub(super) disk: Disk,
    /// Whether the disk is full.
    pub(super) full: bool,
}

/// A process.
#[derive(Debug)]
pub(super) struct Running<M> {
    pub(super) machine: M,
    pub(super) view: Option<Arc<View>>,
    pub(super) listening: bool,
    pub(super) peers: Vec<Link>,
    /// Inputs that wait while the process is paused.
    pub(super) paused: Option<VecDeque<Input>>,
    /// Whether the end of a batch is scheduled.
    pub(super) batch: bool,
    /// The time of the earliest scheduled check of the deadline.
    pub(super) look_at: Option<u64>,
    pub(super) disk_queue: VecDeque<Queued>,
    pub(super) disk_free_at: u64,
    /// The clients that wait for an answer, each with the number of its request.
    pub(super) requests: BTreeMap<ClientId, (usize, u64)>,
    /// The same for clients of the v3 API.
    pub(super) requests_v3: BTreeMap<ClientId, (usize, u64)>,
    /// Calls of the v3 API with several steps that wait for the node.
    pub(super) calls_v3: BTreeMap<ClientId, Call>,
    /// The numbers of the requested changes of the membership.
    pub(super) operations: BTreeMap<ClientId, usize>,
    /// Calls of other members that its loop answers.
    pub(super) questions: BTreeMap<ClientId, Question>,
    /// If an operator asked it to stop: the time until the next start, in microseconds.
    pub(super) stopping: Option<u64>,
    /// What can explain its end.
    pub(super) reasons: Reasons,
    /// A delayed crash, and the moment for which it waits.
    pub(super) doomed: Option<(Moment, Doom)>,
    /// The term in which it is the leader, by its own notes.
    pub(super) leads_in: Option<u64>,
}

/// A connection to a peer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Link {
    pub(super) peer: MemberId,
    pub(super) host: Option<usize>,
    /// Whether the last attempt to reach it succeeded.
    pub(super) up: bool,
    /// When the last message arrives, if the link keeps the order.
    pub(super) last: u64,
}

impl<M> Running<M> {
    /// The link to a peer, if the peer is still listed at that host.
    pub(super) fn link(&mut self, to: To) -> Option<&mut Link> {
        self.peers.iter_mut().find(|link| link.peer == to.peer && link.host == Some(to.host))
    }

    /// Whether it is the leader, by its own notes.
    pub(super) const fn leads(&self) -> bool {
        self.leads_in.is_some()
    }

    pub(super) const fn new(machine: M, reasons: Reasons) -> Self {
        Self {
            machine,
            view: None,
            listening: false,
            peers: Vec::new(),
            paused: None,
            batch: false,
            look_at: None,
            disk_queue: VecDeque::new(),
            disk_free_at: 0,
            requests: BTreeMap::new(),
            requests_v3: BTreeMap::new(),
            calls_v3: BTreeMap::new(),
            operations: BTreeMap::new(),
            questions: BTreeMap::new(),
            stopping: None,
            reasons,
            doomed: None,
            leads_in: None,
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
    pub(super) fn process(&mut self, process: Process) -> Option<&mut Running<M>> {
        if self.boot == process.boot { self.running.as_mut() } else { None }
    }
}
