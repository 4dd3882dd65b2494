//! A host of the `lockstep` world: its clocks, its disk and its process.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quorate_core::api::peer::leases::LeaseQuery;
use quorate_core::base::id::{CallId, ClientId, MemberId};
use quorate_core::interface::{Input, View};

use super::event::{PeerAddr, Process, QueuedOp};
use super::v3::{CallServer, PendingCall};
use crate::clock::Clock;
use crate::disk::Disk;
use crate::hosts::{ExitReasons, PendingCrash};
use crate::plan::Moment;
use crate::renewal_batch::BatchedRenewal;

/// One host. Everything except [`LiveProcess`] survives a restart.
#[derive(Debug)]
pub(super) struct Host<M> {
    pub(super) boot: u32,
    pub(super) running: Option<LiveProcess<M>>,
    pub(super) clock: Clock,
    pub(super) disk: Disk,
    pub(super) full: bool,
    /// The duration of each sync while the disk is slow, in nanoseconds.
    pub(super) slow_sync: Option<u64>,
    /// The host whose `-name` a script has given to this one.
    pub(super) named_after: Option<usize>,
    /// Whether the next process starts with `-force-new-cluster`.
    pub(super) forces_new_cluster: bool,
}

/// The volatile state of a running process.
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
    /// The time of the earliest scheduled deadline check.
    pub(super) deadline_at: Option<u64>,
    pub(super) disk_queue: VecDeque<QueuedOp>,
    pub(super) disk_free_at: u64,
    /// The pending v2 requests, each as a client and its sequence number.
    pub(super) requests: BTreeMap<ClientId, (usize, u64)>,
    /// The pending v3 requests, in the same form.
    pub(super) requests_v3: BTreeMap<ClientId, (usize, u64)>,
    /// Multi-step v3 calls that wait for the node.
    pub(super) calls_v3: BTreeMap<ClientId, PendingCall>,
    pub(super) call_server: CallServer,
    /// The numbers of the pending membership changes.
    pub(super) member_changes: BTreeMap<ClientId, usize>,
    /// The pending requests of a script.
    pub(super) script_requests: BTreeMap<ClientId, ScriptRequest>,
    /// Pending calls from other members.
    pub(super) peer_calls: BTreeMap<ClientId, PeerCall>,
    /// If an operator requested a stop: the delay until the next start, in microseconds.
    pub(super) downtime_after_stop_us: Option<u64>,
    pub(super) exit_reasons: ExitReasons,
    /// An armed crash, and the moment that triggers it.
    pub(super) armed_crash: Option<(Moment, PendingCrash)>,
    /// The term of the member's leadership, according to its log events.
    pub(super) leader_term: Option<u64>,
}

/// A request of a script that waits for the node's response.
#[derive(Clone, Copy, Debug)]
pub(super) enum ScriptRequest {
    Write {
        called: u64,
        ttl_s: Option<u64>,
    },
    /// A quorum read, and the highest store index that any member had served before it.
    Read {
        min_index: u64,
    },
}

/// A call from another member that waits for the node's response.
#[derive(Debug)]
pub(super) struct PeerCall {
    pub(super) from: Process,
    pub(super) call: CallId,
    pub(super) query: PeerQuery,
}

/// What a call from another member asks the node.
#[derive(Debug)]
pub(super) enum PeerQuery {
    Members,
    Lease(LeaseQuery),
    Renewal(BatchedRenewal),
}

/// A connection to a peer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Link {
    pub(super) peer: MemberId,
    pub(super) host: Option<usize>,
    /// Whether the URL has the name of that host, or its address.
    pub(super) by_name: bool,
    /// Whether the last attempt to reach the peer succeeded.
    pub(super) up: bool,
    /// When the last message arrives, if the link keeps the order.
    pub(super) last_at: u64,
}

impl<M> LiveProcess<M> {
    /// The link to a peer, if the peer is still listed at that host.
    pub(super) fn link(&mut self, to: PeerAddr) -> Option<&mut Link> {
        self.peers.iter_mut().find(|link| link.peer == to.peer && link.host == Some(to.host))
    }

    pub(super) const fn is_leader(&self) -> bool {
        self.leader_term.is_some()
    }

    pub(super) const fn new(machine: M, reasons: ExitReasons, call_server: CallServer) -> Self {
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
            call_server,
            member_changes: BTreeMap::new(),
            script_requests: BTreeMap::new(),
            peer_calls: BTreeMap::new(),
            downtime_after_stop_us: None,
            exit_reasons: reasons,
            armed_crash: None,
            leader_term: None,
        }
    }
}

impl<M> Host<M> {
    pub(super) fn new(clock: Clock) -> Self {
        Self {
            boot: 0,
            running: None,
            clock,
            disk: Disk::default(),
            full: false,
            slow_sync: None,
            named_after: None,
            forces_new_cluster: false,
        }
    }

    /// The last view that the process published.
    pub(super) fn view(&self) -> Option<&View> {
        self.running.as_ref()?.view.as_deref()
    }

    /// The state of `process`, if it is still running.
    pub(super) fn process(&mut self, process: Process) -> Option<&mut LiveProcess<M>> {
        if self.boot == process.boot { self.running.as_mut() } else { None }
    }
}
