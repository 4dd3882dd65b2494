//! A host of the `lockstep` world: its clocks, its disk and its process.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::Node;
use quorate_core::api::peer::join::{JoinAdmission, JoinPolicy};
use quorate_core::api::peer::leases::LeaseQuery;
use quorate_core::base::disk::FileId;
use quorate_core::base::http::RequestHead;
use quorate_core::base::id::{CallId, ClientId, ClusterId, MemberId};
use quorate_core::base::links::StreamDirection;
use quorate_core::base::member::Member;
use quorate_core::base::peer_secret::PeerSecret;
use quorate_core::base::time::{Instant, Now};
use quorate_core::config::Settings;
use quorate_core::interface::stats::MemberStats;
use quorate_core::interface::{Exit, Input, Output, Task, View};
use quorate_core::peer::etcd_transfer::TransferRequest;
use quorate_core::raft::Raft;
use quorate_core::state::cluster::Cluster;

use super::v3::{CallServer, PendingCall};
use super::{PeerAddr, Process, QueuedOp};
use crate::environment::clock::Clock;
use crate::environment::disk::Disk;
use crate::environment::etcd::{EtcdMember, EtcdStorage, Implementation};
use crate::scenario::plan::Moment;
use crate::worlds::hosts::{ExitReasons, PendingCrash};
use crate::worlds::renewal_batch::BatchedRenewal;

/// One host. Everything except [`LiveProcess`] survives a restart.
pub(crate) struct Host {
    pub(super) boot: u32,
    pub(super) running: Option<LiveProcess>,
    pub(super) clock: Clock,
    pub(super) disk: Disk,
    pub(super) full: bool,
    /// The duration of each sync while the disk is slow, in nanoseconds.
    pub(super) slow_sync: Option<u64>,
    /// The host whose `-name` a script has given to this one.
    pub(super) named_after: Option<usize>,
    /// The flags of a process that is not a member of the simulated cluster.
    pub(super) flags: Option<Settings>,
    /// Whether the next process starts with `-force-new-cluster`.
    pub(super) forces_new_cluster: bool,
    /// Which processes the last node admits with `-auto-join`.
    pub(super) join_policy: JoinPolicy,
    /// The member of this host, in the `migration` world.
    pub(crate) installation: Option<Installation>,
    /// The directory of an etcd member that is down.
    pub(super) etcd_storage: Option<EtcdStorage>,
    /// Whether the conversion of etcd's directory has begun, but not completed.
    pub(super) is_taking_over: bool,
    /// The last process that has begun such a conversion.
    pub(super) converting_boot: Option<u32>,
    /// The paths and contents of the files that etcd had left for the last takeover.
    pub(super) etcd_files: Vec<(String, Bytes)>,
    /// Why the last process exited by itself.
    pub(crate) last_exit: Option<Exit>,
}

/// The member that the operator has set up on a host.
#[derive(Clone, Debug)]
pub(crate) struct Installation {
    pub(crate) implementation: Implementation,
    pub(crate) member: Member,
    pub(crate) cluster: ClusterId,
    /// The other members of `--initial-cluster`.
    pub(crate) peers: Vec<Member>,
    pub(crate) takeover: Option<TakeoverAttempt>,
    /// Whether the command is `quorate join`. Until it has added the member, the ID is provisional.
    pub(crate) adds_itself: bool,
}

/// How the operator starts Quorate in the place of a stopped etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TakeoverAttempt {
    Correct,
    /// With `-strict-reconfig-check=false`.
    Unchecked,
    WithoutFlag,
    /// While etcd only hangs, and so still holds the lock of its database.
    BesideEtcd,
    /// On an empty directory, with the flags of a member that has founded its cluster alone.
    WrongMount,
}

/// The state machine of a process.
pub(super) enum Server {
    Quorate(Box<Node>),
    Etcd(Box<EtcdMember>),
}

/// Intercepts the inputs of a node.
pub trait NodeWrapper {
    /// Passes an input to the node.
    fn handle(&mut self, node: &mut Node, now: Now, input: Input, out: &mut Vec<Output>);
}

/// The volatile state of a running process.
pub(super) struct LiveProcess {
    pub(super) server: Server,
    pub(super) wrapper: Option<Box<dyn NodeWrapper>>,
    pub(super) view: Option<Arc<View>>,
    /// The statistics that the driver keeps for the status.
    pub(super) member_stats: Option<MemberStats>,
    pub(super) listening: bool,
    /// Whether the node has got the description of its peer port.
    pub(super) has_reported_port: bool,
    /// Whether the stranger has made its first call with a wrong peer secret.
    pub(super) has_met_stranger: bool,
    pub(super) peers: Vec<Link>,
    pub(super) streams: BTreeSet<(MemberId, StreamDirection)>,
    /// Inputs that wait while the process is paused.
    pub(super) paused: Option<VecDeque<Input>>,
    /// When the last pause ends. An earlier one may have been cut short, and its event still be due.
    pub(super) resume_at: u64,
    /// Whether the end of a batch is scheduled.
    pub(super) batch_open: bool,
    /// The time of the earliest scheduled deadline check.
    pub(super) deadline_at: Option<u64>,
    /// The tasks that wait for a retry, each with the time of its first failure.
    pub(super) failed_tasks: BTreeMap<CallId, (Task, u64)>,
    pub(super) disk_queue: VecDeque<QueuedOp>,
    pub(super) disk_free_at: u64,
    /// The file of the last queued sync and when that sync begins, while only writes of that file follow it.
    pub(super) last_sync: Option<(FileId, u64)>,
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
    /// The snapshots with a database whose last chunk waits for the node.
    pub(super) downloads: BTreeMap<ClientId, Download>,
    /// The pending requests to finish a migration.
    pub(super) finish_requests: BTreeSet<ClientId>,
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
    pub(super) head: RequestHead,
    pub(super) body: Bytes,
    pub(super) query: PeerQuery,
}

/// What a call from another member asks the node.
#[derive(Debug)]
pub(super) enum PeerQuery {
    Members,
    Lease(LeaseQuery),
    Renewal(BatchedRenewal),
    /// The latest users, to authorize a promotion.
    Authorization,
    Promotion,
    /// A step of a request for a place.
    Join(Box<JoinAdmission>),
    /// Nothing: the call is served from the view, or by the model of etcd.
    Direct,
}

/// A snapshot with a database that is being streamed to a node.
#[derive(Debug)]
pub(super) struct Download {
    pub(super) sender: Process,
    pub(super) receiver: PeerAddr,
    pub(super) transfer: Option<u64>,
    /// The requests that the node has not got yet.
    pub(super) steps: VecDeque<TransferRequest>,
    pub(super) is_aborted: bool,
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
    /// The secret that an unlisted peer has shown.
    pub(super) echo: Option<PeerSecret>,
}

impl LiveProcess {
    /// Whether the stream that this process has dialled to a peer is open.
    pub(super) fn has_dialed(&self, peer: MemberId) -> bool {
        self.streams.contains(&(peer, StreamDirection::Outgoing))
    }

    /// The link to a peer, if the peer is still listed at that host.
    pub(super) fn link(&mut self, to: PeerAddr) -> Option<&mut Link> {
        self.peers.iter_mut().find(|link| link.peer == to.peer && link.host == Some(to.host))
    }

    pub(super) const fn is_leader(&self) -> bool {
        self.leader_term.is_some()
    }

    pub(super) fn node(&self) -> Option<&Node> {
        match &self.server {
            Server::Quorate(node) => Some(node),
            Server::Etcd(_) => None,
        }
    }

    /// When the process must be woken.
    pub(super) fn deadline(&self) -> Option<Instant> {
        match &self.server {
            Server::Quorate(node) => node.deadline().map(|(at, _)| at),
            Server::Etcd(member) => member.deadline(),
        }
    }

    pub(super) const fn new(server: Server, reasons: ExitReasons, call_server: CallServer) -> Self {
        Self {
            server,
            wrapper: None,
            view: None,
            member_stats: None,
            listening: false,
            peers: Vec::new(),
            streams: BTreeSet::new(),
            has_reported_port: false,
            has_met_stranger: false,
            paused: None,
            resume_at: 0,
            batch_open: false,
            deadline_at: None,
            failed_tasks: BTreeMap::new(),
            disk_queue: VecDeque::new(),
            disk_free_at: 0,
            last_sync: None,
            requests: BTreeMap::new(),
            requests_v3: BTreeMap::new(),
            calls_v3: BTreeMap::new(),
            call_server,
            member_changes: BTreeMap::new(),
            script_requests: BTreeMap::new(),
            peer_calls: BTreeMap::new(),
            downloads: BTreeMap::new(),
            finish_requests: BTreeSet::new(),
            downtime_after_stop_us: None,
            exit_reasons: reasons,
            armed_crash: None,
            leader_term: None,
        }
    }
}

impl Host {
    pub(super) fn new(clock: Clock) -> Self {
        Self {
            boot: 0,
            running: None,
            clock,
            disk: Disk::default(),
            full: false,
            slow_sync: None,
            named_after: None,
            flags: None,
            forces_new_cluster: false,
            join_policy: JoinPolicy::default(),
            installation: None,
            etcd_storage: None,
            is_taking_over: false,
            converting_boot: None,
            etcd_files: Vec::new(),
            last_exit: None,
        }
    }

    pub(super) fn node(&self) -> Option<&Node> {
        self.running.as_ref()?.node()
    }

    pub(crate) fn etcd(&self) -> Option<&EtcdMember> {
        match &self.running.as_ref()?.server {
            Server::Quorate(_) => None,
            Server::Etcd(member) => Some(member),
        }
    }

    pub(crate) fn raft(&self) -> Option<&Raft> {
        self.etcd().map(EtcdMember::raft).or_else(|| Some(self.node()?.inspect()?.raft))
    }

    /// The members according to the process.
    pub(crate) fn cluster(&self) -> Option<&Cluster> {
        self.etcd().map(|member| member.state().cluster()).or_else(|| Some(&self.view()?.cluster))
    }

    pub(super) fn cluster_id(&self) -> Option<ClusterId> {
        let etcd = self.etcd().and(self.installation.as_ref());
        etcd.map(|etcd| etcd.cluster).or_else(|| self.view()?.cluster_id)
    }

    pub(crate) fn member_id(&self) -> Option<MemberId> {
        self.installation.as_ref().map(|installation| installation.member.id)
    }

    pub(crate) fn implementation(&self) -> Option<Implementation> {
        self.installation.as_ref().map(|installation| installation.implementation)
    }

    pub(crate) fn is_listening(&self) -> bool {
        self.running.as_ref().is_some_and(|running| running.listening)
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.running.as_ref().is_some_and(|running| running.paused.is_some())
    }

    /// The last view that the process published.
    pub(crate) fn view(&self) -> Option<&View> {
        self.running.as_ref()?.view.as_deref()
    }

    /// The state of `process`, if it is still running.
    pub(super) fn process(&mut self, process: Process) -> Option<&mut LiveProcess> {
        if self.boot == process.boot { self.running.as_mut() } else { None }
    }
}
