//! Chooses the stream or HTTP request that carries a Raft message to a peer.

use crate::raft::Body;

/// A channel to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Channel {
    /// The stream of appends, which the peer has dialled.
    MsgApp,
    /// The stream of all other messages, which the peer has dialled.
    Message,
    /// `POST /raft`, one message per request.
    Pipeline,
    /// `POST /raft/snapshot`
    Snapshot,
}

/// The streams that are currently open to a peer. The pipeline is always available.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenStreams {
    /// Whether the append stream is open.
    pub msgapp: bool,
    /// Whether the stream for all other messages is open.
    pub message: bool,
}

impl Channel {
    /// Chooses the channel for a message. etcd 2.3 accepts snapshots only through the pipeline
    /// (`snapshots_by_pipeline`), whereas etcd 3.4 crashes if one arrives there.
    pub const fn choose(body: &Body, open: OpenStreams, snapshots_by_pipeline: bool) -> Self {
        match body {
            Body::Snapshot(_) if snapshots_by_pipeline => Self::Pipeline,
            Body::Snapshot(_) => Self::Snapshot,
            Body::Append { .. } if open.msgapp => Self::MsgApp,
            _ if open.message => Self::Message,
            _ => Self::Pipeline,
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use bytes::Bytes;

    use super::*;
    use crate::base::id::LogId;
    use crate::raft::{ConfState, Snapshot};

    #[test]
    fn channel_depends_on_message_type_and_open_streams() {
        let append = Body::Append { prev: LogId::default(), entries: Vec::new(), commit: 0 };
        let other = Body::TimeoutNow;
        let snapshot = Body::Snapshot(Snapshot {
            last: LogId::default(),
            conf: ConfState::default(),
            data: Bytes::new(),
        });
        let table = [
            (true, true, Channel::MsgApp, Channel::Message),
            (true, false, Channel::MsgApp, Channel::Pipeline),
            (false, true, Channel::Message, Channel::Message),
            (false, false, Channel::Pipeline, Channel::Pipeline),
        ];
        for (msgapp, message, for_append, for_other) in table {
            let open = OpenStreams { msgapp, message };
            assert_eq!(Channel::choose(&append, open, false), for_append);
            assert_eq!(Channel::choose(&other, open, false), for_other);
            assert_eq!(Channel::choose(&snapshot, open, false), Channel::Snapshot);
            assert_eq!(Channel::choose(&snapshot, open, true), Channel::Pipeline);
        }
    }
}
