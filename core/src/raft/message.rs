//! Raft's typed messages. [`crate::peer::message`] converts them to and from etcd's protobuf.

use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Entry;
use crate::base::id::{LogId, MemberId};

/// A message from one member to another.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The sender.
    pub from: MemberId,
    /// The receiver.
    pub to: MemberId,
    /// The sender's term. In a pre-vote, and in a response that grants one, the term that the
    /// candidate would campaign for. 0 in messages that are forwarded for a client, unless a
    /// proposal is meant only for the leader of one term.
    pub term: u64,
    /// The content.
    pub body: Body,
}

/// The content of a message.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Body {
    /// A follower forwards proposals to the leader. etcd's MsgProp.
    Propose {
        /// Entries without term and index.
        entries: Vec<Entry>,
    },
    /// The leader replicates entries. MsgApp.
    Append {
        /// The entry before the first one sent.
        prev: LogId,
        /// Consecutive entries, possibly none.
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit: u64,
    },
    /// A follower holds everything up to `index`, durably. MsgAppResp.
    Appended {
        /// The last index that matches the leader's log.
        index: u64,
    },
    /// A follower that has lost acknowledged data holds everything up to `index`, durably. It does
    /// not count towards a commit. MsgAppResp with the context `Behind`, which etcd ignores.
    Held {
        /// The last index that matches the leader's log.
        index: u64,
    },
    /// A follower lacks the entry before those sent. MsgAppResp with `reject`.
    AppendRejected {
        /// The rejected index (`prev.index` of the request).
        index: u64,
        /// The last position at which the logs may match, where the leader should probe next.
        /// `term` is 0 if the sender gives none (etcd before 3.5).
        hint: LogId,
    },
    /// A candidate asks for a vote. MsgVote, or MsgPreVote if `pre`.
    Vote {
        /// Whether this is a pre-vote: the sender only asks whether it would win.
        pre: bool,
        /// The candidate's last entry.
        last: LogId,
        /// Whether this is a leadership transfer (context `CampaignTransfer`). If so, voters
        /// respond even if they have a live leader.
        transfer: bool,
    },
    /// The response to a vote request. MsgVoteResp, or MsgPreVoteResp if `pre`.
    VoteResponse {
        /// Whether this responds to a pre-vote.
        pre: bool,
        /// Whether the vote was granted.
        granted: bool,
        /// Whether the voter has lost data, so that the winner may lack acknowledged writes. The
        /// node sets and reads this (context `Behind`, which etcd ignores).
        despite_loss: bool,
    },
    /// The leader sends its applied state to a follower whose next entry is compacted. MsgSnap.
    Snapshot(Snapshot),
    /// The leader is alive. MsgHeartbeat.
    Heartbeat {
        /// The leader's commit index, never above what the follower is known to hold.
        commit: u64,
        /// Identifies a read index round, and is echoed in the response.
        context: Bytes,
    },
    /// The response to a heartbeat. MsgHeartbeatResp.
    HeartbeatResponse {
        /// Echo of the heartbeat's context.
        context: Bytes,
    },
    /// Asks the leader to transfer leadership to the member `from`. MsgTransferLeader.
    ///
    /// Among Quorate members, the leader also sends it to the successor that a client has chosen,
    /// and to the learners when it hands over.
    TransferLeader,
    /// The leader tells the member to campaign at once. MsgTimeoutNow.
    TimeoutNow,
    /// Asks the leader for an index from which a read is linearizable. MsgReadIndex.
    ReadIndex {
        /// Identifies the request; chosen by the requester.
        context: Bytes,
    },
    /// The response to [`Body::ReadIndex`]. MsgReadIndexResp.
    ReadIndexResponse {
        /// The index that must be applied before the read.
        index: u64,
        /// The context of the request.
        context: Bytes,
    },
}

impl Body {
    /// Whether the message is forwarded for a client, and so has no term.
    pub(crate) const fn is_forwarded(&self) -> bool {
        matches!(self, Self::Propose { .. } | Self::ReadIndex { .. } | Self::TransferLeader)
    }
}

impl Message {
    /// Passes each entry's data to `visit`, which must preserve its length. A snapshot is zeroed.
    pub(crate) fn for_each_data(&mut self, visit: &mut dyn FnMut(&mut Bytes)) {
        match &mut self.body {
            Body::Append { entries, .. } | Body::Propose { entries } => {
                for entry in entries {
                    visit(&mut entry.data);
                }
            }
            Body::Snapshot(snapshot) => snapshot.data = alloc::vec![0; snapshot.data.len()].into(),
            _ => {}
        }
    }
}

/// The applied state of a member at one index, in a message or on disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Snapshot {
    /// The entry up to which the state was applied.
    pub last: LogId,
    /// The configuration as of that entry.
    pub conf: ConfState,
    /// The encoded state or, in a message, an offer to fetch it. Opaque to Raft.
    #[serde(with = "crate::base::sparse")]
    pub data: Bytes,
}

/// The voters and learners of a cluster as of some index. Both lists are sorted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ConfState {
    /// Members that vote and count for a quorum.
    pub voters: Vec<MemberId>,
    /// Members that only receive the log.
    pub learners: Vec<MemberId>,
}
