//! A member as the oracles see it: the core's [`Node`](quorate_core::Node), or a fake in their unit
//! tests.

use std::collections::BTreeSet;

use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::time::Now;
use quorate_core::interface::{IndexStamp, Input, Output, View};
use quorate_core::raft::Entry;
use quorate_core::state::v2::store::{self, Command, StoreHistory, StoreImage};
use quorate_core::state::v3::keyspace;

/// The response to a non-quorum v2 read: a store event or error, with its indexes.
#[derive(Clone, Debug)]
pub struct ReadResponse {
    /// The event or the error.
    pub result: Result<store::StoreEvent, store::StoreError>,
    /// The indexes.
    pub stamp: IndexStamp,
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

/// The state of one member that the oracles inspect.
pub trait Machine: Sized {
    /// See [`Node::handle`](quorate_core::Node::handle).
    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>);

    /// Serves a non-quorum v2 read from the published view; `None` while such reads are refused.
    fn read(&self, view: Option<&View>, request: &Command) -> Option<ReadResponse>;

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

    /// The core's node, if this is one.
    fn as_node(&self) -> Option<&quorate_core::Node> {
        None
    }

    /// An independent copy of the running member, if one can be made now.
    fn fork(&self) -> Option<Self> {
        None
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
