//! The state machine that the `lockstep` world drives: the core's [`Node`](quorate_core::Node), or
//! a toy with the same inputs and outputs, which tests the world and its oracles.

use std::collections::BTreeSet;

use quorate_core::Config;
use quorate_core::base::http::{Call, CallResponse};
use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::time::{Instant, Now};
use quorate_core::base::timer::Timer;
use quorate_core::config::BoundsReached;
use quorate_core::interface::{IndexStamp, Input, Output, Response, View};
use quorate_core::raft::{Entry, Message};
use quorate_core::state::v2::store::{self, Command, StoreHistory, StoreImage};
use quorate_core::state::v3::keyspace;
use quorate_core::storage::dump::StateSnapshot;

/// The response to a non-quorum v2 read: a store event or error, with its indexes.
#[derive(Clone, Debug)]
pub struct ReadResponse {
    /// The event or the error.
    pub result: Result<store::StoreEvent, store::StoreError>,
    /// The indexes.
    pub stamp: IndexStamp,
}

/// How a member responds to a peer's GET.
#[derive(Clone, Debug)]
pub enum PeerReply {
    /// At once, with this response.
    Ready(CallResponse),
    /// Later, once the node has confirmed its member list with a quorum, or served a lease query.
    Deferred,
}

/// The Raft state of a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RaftStatus {
    /// The current term.
    pub term: u64,
    /// The vote in that term; may be for the member itself.
    pub vote: Option<MemberId>,
    /// Whether the member is the leader.
    pub is_leader: bool,
    /// The index up to which the log is known to be durable.
    pub durable: u64,
    /// The commit index.
    pub commit: u64,
    /// The applied index.
    pub applied: u64,
}

/// One member: a pure state machine, the pure functions that a driver calls, and the state that the
/// oracles inspect.
pub trait Machine: Sized {
    /// Whether a leader sends entries again only if they may be lost.
    const AVOIDS_RESENDS: bool = true;

    /// See [`Node::new`](quorate_core::Node::new).
    fn new(config: Config, seed: [u8; 32], now: Now) -> Self;

    /// See [`Node::handle`](quorate_core::Node::handle).
    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>);

    /// See [`Node::deadline`](quorate_core::Node::deadline).
    fn deadline(&self) -> Option<(Instant, Timer)>;

    /// Serves a non-quorum v2 read from the published view; `None` while such reads are refused.
    fn read(&self, view: Option<&View>, request: &Command) -> Option<ReadResponse>;

    /// Serves a peer's GET from the published view; `None` if the path is not served.
    fn serve(view: &View, call: &Call) -> Option<PeerReply>;

    /// Serves a peer's GET for a quorum-confirmed member list. `response` is the node's response to
    /// `Request::Confirm`, and `view` the view published at that time.
    fn serve_confirmed(view: &View, response: &Response) -> CallResponse;

    /// Encodes and decodes a message, as the wire does.
    fn recode(message: Message) -> Message {
        message
    }

    /// Whether the member has a log to inspect: not while it starts, and not after it has halted.
    fn has_log(&self) -> bool {
        true
    }

    /// The position before the first entry that the log holds; everything up to it is committed.
    fn base(&self) -> LogId;

    /// The last position of the log, durable or not.
    fn last(&self) -> LogId;

    /// The entry at an index, if the log holds it.
    fn entry(&self, index: u64) -> Option<&Entry>;

    /// The Raft status; `None` without a log to inspect.
    fn raft_status(&self) -> Option<RaftStatus>;

    /// The core's node, if this is one. The rule oracles check only that.
    fn as_node(&self) -> Option<&quorate_core::Node> {
        None
    }

    /// An independent copy of the running member, if one can be made now.
    fn fork(&self) -> Option<Self> {
        None
    }

    /// A copy of the running member with a changed state, if one can be made now.
    fn with_state(&self, _change: &dyn Fn(StateSnapshot) -> StateSnapshot) -> Option<Self> {
        None
    }

    /// The limits that the member has reached since its start.
    fn limits_reached(&self) -> BoundsReached {
        BoundsReached::default()
    }

    /// The voters in the member's configuration; `None` if it does not expose them.
    fn voters(&self) -> Option<&BTreeSet<MemberId>>;

    /// Describes the lag of a learner and what blocks its promotion, if this member is the leader.
    fn promotion_blocker(&self, _learner: MemberId) -> Option<String> {
        None
    }

    /// The applied state; `None` without a log to inspect.
    fn image(&self) -> Option<&StoreImage>;

    /// The last events of the applied state.
    fn history(&self) -> Option<&StoreHistory> {
        self.image().map(StoreImage::history)
    }

    /// The applied keyspace of the v3 API; `None` without a log to inspect, or without that API.
    fn keys(&self) -> Option<&keyspace::KeyspaceImage> {
        None
    }
}
