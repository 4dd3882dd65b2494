//! Raft's messages, as the algorithm sees them.
//!
//! `wire` converts them to and from etcd's flat protobuf message. Where etcd tells messages apart
//! by combinations of fields, there are variants here.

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
    /// The sender's term. In a pre-vote, and in an answer that grants one, the term that the
    /// candidate would campaign for. 0 in messages that are forwarded for a client.
    pub term: u64,
    /// The content.
    pub body: Body,
}

/// The content of a message.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Body {
    /// A follower hands entries (data and kind only) to the leader. etcd's MsgProp.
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
        /// The last index that agrees with the leader's log.
        index: u64,
    },
    /// A follower that has lost acknowledged data holds everything up to `index`, durably. It does
    /// not count towards a commit. MsgAppResp with the context `Behind`, which etcd ignores.
    Held {
        /// The last index that agrees with the leader's log.
        index: u64,
    },
    /// A follower lacks the entry before those sent. MsgAppResp with `reject`.
    AppendRejected {
        /// The index refused (`prev.index` of the request).
        index: u64,
        /// Where the leader should look next: the follower's best guess of the last position at
        /// which the logs may agree. `term` is 0 if the sender gives none (etcd before 3.5).
        hint: LogId,
    },
    /// A candidate asks for a vote. MsgVote, or MsgPreVote if `pre`.
    Vote {
        /// Whether this is a pre-vote: the sender only asks whether it would win.
        pre: bool,
        /// The candidate's last entry.
        last: LogId,
        /// Whether the leader asked for this election. If so, voters answer even if they still hear
        /// a leader (context `CampaignTransfer`).
        transfer: bool,
    },
    /// The answer to a vote. MsgVoteResp, or MsgPreVoteResp if `pre`.
    VoteResponse {
        /// Whether it answers a pre-vote.
        pre: bool,
        /// Whether the vote was given.
        granted: bool,
    },
    /// The leader sends its applied state to a follower whose next entry is compacted. MsgSnap.
    Snapshot(Snapshot),
    /// The leader is alive. MsgHeartbeat.
    Heartbeat {
        /// The leader's commit index, never above what the follower is known to hold.
        commit: u64,
        /// Echoed in the response. Identifies a round of read index.
        context: Bytes,
    },
    /// A follower heard a heartbeat. MsgHeartbeatResp.
    HeartbeatResponse {
        /// Echo of the heartbeat's context.
        context: Bytes,
    },
    /// Asks the leader to hand over to the member `from`. MsgTransferLeader.
    TransferLeader,
    /// The leader tells the member to campaign at once. MsgTimeoutNow.
    TimeoutNow,
    /// Asks the leader for an index from which a read is linearizable. MsgReadIndex.
    ReadIndex {
        /// Chosen by the asker.
        context: Bytes,
    },
    /// The answer to [`Body::ReadIndex`]. MsgReadIndexResp.
    ReadIndexResponse {
        /// The index that must be applied before the read.
        index: u64,
        /// The asker's context.
        context: Bytes,
    },
}

impl Message {
    /// Shows the data of each entry to `change`, which must keep its length. A snapshot becomes
    /// zeros.
    pub(crate) fn for_each_data(&mut self, change: &mut dyn FnMut(&mut Bytes)) {
        match &mut self.body {
            Body::Append { entries, .. } | Body::Propose { entries } => {
                entries.iter_mut().for_each(|entry| change(&mut entry.data));
            }
            Body::Snapshot(snapshot) => {
                snapshot.data = alloc::vec![0; snapshot.data.len()].into();
            }
            _ => {}
        }
    }
}

/// The applied state of a member at one index, on its way to another or on disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Snapshot {
    /// The entry up to which the state was applied.
    pub last: LogId,
    /// The configuration as of that entry.
    pub conf: ConfState,
    /// The state, or in a message an offer to fetch it. Raft does not look at it.
    #[serde(with = "crate::base::sparse")]
    pub data: Bytes,
}

/// The voters and learners of a cluster, as of some index. Both lists ascend.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ConfState {
    /// Members that vote and count for a quorum.
    pub voters: Vec<MemberId>,
    /// Members that only receive the log.
    pub learners: Vec<MemberId>,
}
