//! The state machine that the `lockstep` world drives: the core's [`Node`](quorate_core::Node), or
//! a toy with the same inputs and outputs, which serves to test the world and its oracles.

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

/// The answer to a plain read: an event or an error of the store, with its indexes.
#[derive(Clone, Debug)]
pub struct ReadResponse {
    /// The event or the error.
    pub result: Result<store::StoreEvent, store::StoreError>,
    /// The indexes.
    pub stamp: IndexStamp,
}

/// How a member answers another member's GET.
#[derive(Clone, Debug)]
pub enum PeerReply {
    /// At once, with this answer.
    Ready(CallResponse),
    /// Once the node has answered [`Request::Confirm`](quorate_core::interface::Request).
    Confirm,
}

/// Where a member stands in Raft.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RaftStatus {
    /// Its term.
    pub term: u64,
    /// The member that it voted for in that term; may be itself.
    pub vote: Option<MemberId>,
    /// Whether it leads.
    pub is_leader: bool,
    /// The index up to which it knows its log to be durable.
    pub durable: u64,
    /// The highest index that it knows to be committed.
    pub commit: u64,
    /// The highest index that it has applied.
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

    /// Answers a plain read from the published view; `None` while plain reads are refused.
    fn read(&self, view: Option<&View>, request: &Command) -> Option<ReadResponse>;

    /// Answers another member's GET from the published view; `None` if the path is not served.
    fn serve(view: &View, call: &Call) -> Option<PeerReply>;

    /// Answers a GET that a quorum has confirmed, from the view published at that time.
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

    /// Its Raft status; `None` without a log to inspect.
    fn raft_status(&self) -> Option<RaftStatus>;

    /// The bounds that it has reached since its start.
    fn limits_reached(&self) -> BoundsReached {
        BoundsReached::default()
    }

    /// The voters by its configuration; `None` if it does not say.
    fn voters(&self) -> Option<&BTreeSet<MemberId>>;

    /// How far a learner has come and what keeps it from becoming a voter, if this member leads and
    /// can tell.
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
