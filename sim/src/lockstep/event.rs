//! The events of the `lockstep` world.

use quorate_core::base::disk::Op;
use quorate_core::base::http::Call;
use quorate_core::base::id::{CallId, MemberId};
use quorate_core::interface::{Input, LinkEvent};
use quorate_core::raft::{Body, Message};
use quorate_core::state::cluster::identity::Introduction;

use super::v3::V3Event;
use crate::hosts::{FaultEvent, PendingCrash};
use crate::workload::{Outcome, V2Op};
use quorate_core::base::digest::Digest;

/// Identifies a process by its host and boot count, so that its events never reach a successor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) host: usize,
    pub(super) boot: u32,
}

/// A peer, and the host of its URL. Two members may be listed at the same host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PeerAddr {
    pub(super) peer: MemberId,
    pub(super) host: usize,
}

/// A scheduled event.
#[derive(Debug)]
pub(super) enum Event {
    /// Time to check the node's deadline.
    Deadline(Process),
    /// The end of a batch of inputs.
    BatchEnd(Process),
    /// A message reaches a host. `sent` is the time at which it was sent, and `intro` identifies
    /// the sender's data directory and cluster.
    Deliver { from: Process, to: usize, sent: u64, message: Message, intro: Box<Introduction> },
    /// The first operations in a disk's queue complete.
    DiskDone(Process),
    /// An input reaches the node: anything except messages and results of disk operations.
    Input(Process, Box<Input>),
    /// The state of a connection changes.
    Link { process: Process, to: PeerAddr, event: LinkEvent },
    /// A process first tries to connect to a peer.
    Connect { process: Process, to: PeerAddr },
    /// A node's call reaches its server.
    Call { from: Process, to: Option<usize>, call: CallId, request: Box<Call> },
    /// A client sends its next request.
    ClientSend(usize),
    /// A client's request reaches a host.
    Request { client: usize, seq: u64, host: usize, op: Box<V2Op> },
    /// A client receives a response, or learns that none will come.
    Response { client: usize, seq: u64, outcome: Box<Outcome> },
    /// A client receives an event of its watch.
    WatchItem { client: usize, seq: u64, event: Box<quorate_core::state::v2::store::StoreEvent> },
    /// A client's request times out.
    Timeout { client: usize, seq: u64 },
    /// Clients send a burst of requests to a host.
    Burst(usize),
    /// An event of a v3 client.
    V3(V3Event),
    /// A crash that was delayed until a sync or an election.
    Crash(Process, PendingCrash),
    /// A process starts.
    Start(Process),
    /// A process resumes after a pause.
    Resume(Process),
    /// A graceful stop times out.
    StopDeadline(Process),
    /// A fault starts or ends.
    Fault(FaultEvent),
    /// The script or the operator may have waited long enough.
    Timer,
    /// The faults end.
    BeginLiveness,
    /// Time to check whether the healthy quorum has converged.
    CheckLiveness,
}

impl Event {
    /// Adds the event to the digest of the run.
    pub(super) fn add_to_digest(&self, digest: &mut Digest) {
        match self {
            Self::Deadline(p) => add_event(digest, 1, p.host),
            Self::BatchEnd(p) => add_event(digest, 2, p.host),
            Self::Deliver { from, to, message, .. } => {
                add_event(digest, 3, from.host * 64 + to);
                digest.add(message.term);
                digest.add(body_digest(&message.body));
            }
            Self::DiskDone(p) => add_event(digest, 4, p.host),
            Self::Input(p, _) => add_event(digest, 5, p.host),
            Self::Link { process, to, event } => {
                add_event(digest, 6, process.host * 64 + to.host);
                digest.add(*event as u64);
            }
            Self::Connect { process, to } => add_event(digest, 7, process.host * 64 + to.host),
            Self::Call { from, .. } => add_event(digest, 8, from.host),
            Self::ClientSend(client) => add_event(digest, 9, *client),
            Self::Request { client, host, .. } => add_event(digest, 10, client * 64 + host),
            Self::Response { client, outcome, .. } => {
                add_event(digest, 11, *client);
                if let Outcome::Answered { stamp, .. } = &**outcome {
                    digest.add(stamp.store_index);
                }
            }
            Self::WatchItem { client, event, .. } => {
                add_event(digest, 12, *client);
                digest.add(event.index);
            }
            Self::Timeout { client, .. } => add_event(digest, 13, *client),
            Self::Burst(host) => add_event(digest, 46, *host),
            Self::Fault(event) => {
                let (kind, subject) = event.digest_key();
                add_event(digest, kind, subject);
            }
            Self::Start(p) => add_event(digest, 16, p.host),
            Self::Resume(p) => add_event(digest, 17, p.host),
            Self::StopDeadline(p) => add_event(digest, 18, p.host),
            Self::Timer => add_event(digest, 31, 0),
            Self::BeginLiveness => add_event(digest, 20, 0),
            Self::CheckLiveness => add_event(digest, 21, 0),
            Self::Crash(process, _) => add_event(digest, 22, process.host),
            Self::V3(event) => add_event(digest, 23, event.digest_key()),
        }
    }
}

fn add_event(digest: &mut Digest, kind: u64, subject: usize) {
    digest.add(kind << 32 | subject as u64);
}

/// A number that distinguishes messages of the same term.
const fn body_digest(body: &Body) -> u64 {
    match body {
        Body::Propose { entries } => entries.len() as u64,
        Body::Append { prev, entries, commit } => {
            (1 << 60) + (prev.index << 40) + ((entries.len() as u64) << 24) + *commit
        }
        Body::Appended { index } => (2 << 60) + *index,
        Body::AppendRejected { index, .. } => (3 << 60) + *index,
        Body::Vote { pre, last, .. } => (4 << 60) + (last.index << 1) + *pre as u64,
        Body::VoteResponse { pre, granted } => (5 << 60) + ((*pre as u64) << 1) + *granted as u64,
        Body::Snapshot(snapshot) => (6 << 60) + snapshot.last.index,
        Body::Heartbeat { commit, .. } => (7 << 60) + *commit,
        Body::HeartbeatResponse { .. } => 8 << 60,
        Body::TransferLeader => 9 << 60,
        Body::TimeoutNow => 10 << 60,
        Body::ReadIndex { .. } => 11 << 60,
        Body::ReadIndexResponse { index, .. } => (12 << 60) + *index,
        Body::Held { index } => (13 << 60) + *index,
    }
}

/// A queued disk operation, and the time at which it completes.
#[derive(Debug)]
pub(super) struct QueuedOp {
    pub(super) end: u64,
    pub(super) op: Op,
}
