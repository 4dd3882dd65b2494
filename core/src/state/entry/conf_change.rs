//! Encodes configuration changes as the data of log entries.

use bytes::Bytes;
use prost::Message as _;
use serde::{Deserialize, Serialize};

use super::error::WireError;
use super::raftpb;
use crate::base::id::MemberId;

/// The kind of a configuration change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfChangeKind {
    /// Adds a voter, or promotes a learner.
    AddNode,
    /// Removes a member permanently.
    RemoveNode,
    /// Changes a member's peer URLs. Raft's own configuration is not affected.
    UpdateNode,
    /// Adds a learner, which receives the log but does not vote.
    AddLearner,
}

/// A configuration change that affects one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfChange {
    /// The ID of the request; 0 in the bootstrap entries of a cluster.
    pub id: u64,
    /// The kind of change.
    pub kind: ConfChangeKind,
    /// The member that changes; 0 for none, as in a refused change.
    pub node: MemberId,
    /// The member as [JSON](crate::state::cluster::json::ConfChangeContext); empty for a removal.
    pub context: Bytes,
}

impl ConfChange {
    /// Encodes the change as the data of an entry.
    pub fn encode(&self) -> Bytes {
        let kind = match self.kind {
            ConfChangeKind::AddNode => 0,
            ConfChangeKind::RemoveNode => 1,
            ConfChangeKind::UpdateNode => 2,
            ConfChangeKind::AddLearner => 3,
        };
        let context = (!self.context.is_empty()).then(|| self.context.clone());
        let raw = raftpb::ConfChange { id: self.id, kind, node_id: self.node.0, context };
        raw.encode_to_vec().into()
    }

    /// Decodes the data of an entry.
    ///
    /// # Errors
    /// The data is not a `raftpb.ConfChange`, or its type is unknown.
    pub fn decode(data: Bytes) -> Result<Self, WireError> {
        let raw = raftpb::ConfChange::decode(data)?;
        let kind = match raw.kind {
            0 => ConfChangeKind::AddNode,
            1 => ConfChangeKind::RemoveNode,
            2 => ConfChangeKind::UpdateNode,
            3 => ConfChangeKind::AddLearner,
            other => return Err(WireError::UnknownConfChange(other)),
        };
        let context = raw.context.unwrap_or_default();
        Ok(Self { id: raw.id, kind, node: MemberId(raw.node_id), context })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::message::tests::hex;

    #[test]
    fn conf_changes_are_encoded_like_etcd() {
        let mut change = ConfChange {
            id: 300,
            kind: ConfChangeKind::RemoveNode,
            node: MemberId(5),
            context: Bytes::new(),
        };
        assert_eq!(change.encode(), hex("08 ac02 10 01 18 05"));
        change.context = Bytes::from_static(b"{}");
        change.kind = ConfChangeKind::AddNode;
        assert_eq!(change.encode(), hex("08 ac02 10 00 18 05 22 02 7b7d"));
    }

    #[test]
    fn known_kinds_round_trip_and_unknown_kinds_are_rejected() {
        for kind in [
            ConfChangeKind::AddNode,
            ConfChangeKind::RemoveNode,
            ConfChangeKind::UpdateNode,
            ConfChangeKind::AddLearner,
        ] {
            let context = Bytes::from_static(b"{\"id\":1}");
            let change = ConfChange { id: u64::MAX, kind, node: MemberId(0), context };
            assert_eq!(ConfChange::decode(change.encode()), Ok(change));
        }
        assert_eq!(ConfChange::decode(hex("10 04")), Err(WireError::UnknownConfChange(4)));
    }
}
