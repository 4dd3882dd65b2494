//! Read-only access to the internal state of a node, for tests and the simulator.

use super::{Node, NodePhase};
use crate::base::thresholds::Thresholds;
use crate::interface::progress::Progress;
use crate::raft::{LimitsReached, Raft};
use crate::state::cluster::Cluster;
use crate::state::v2::store::StoreImage;
use crate::state::v3::keyspace;

/// The internal state of a running member, for oracles. Nothing in production depends on it.
#[derive(Clone, Copy, Debug)]
pub struct Inspection<'a> {
    /// Term, log, commit index and configuration.
    pub raft: &'a Raft,
    /// The state as of the last applied entry.
    pub store: &'a StoreImage,
    /// The keyspace of the v3 API as of the last applied entry.
    pub keys: &'a keyspace::KeyspaceImage,
    /// The members as of the last applied entry.
    pub cluster: &'a Cluster,
    /// Whether the member serves serializable (v3) and non-quorum (v2) reads.
    pub ready: bool,
    /// Which limits of Raft the member has reached since it started.
    pub reached: LimitsReached,
}

impl Thresholds {
    /// The thresholds of a node, in any phase.
    pub fn of_node(node: &Node) -> &Self {
        &node.config.thresholds
    }
}

impl Node {
    /// The member's internal state, even after it has halted. `None` while booting, or for a proxy.
    pub fn inspect(&self) -> Option<Inspection<'_>> {
        match &self.phase {
            NodePhase::Running(replica) | NodePhase::Halted(Some(replica)) => Some(Inspection {
                raft: &replica.cx.raft,
                store: replica.cx.state.store.as_image(),
                keys: replica.cx.state.keys.as_image(),
                cluster: &replica.cx.state.cluster,
                ready: replica.cx.ready,
                reached: replica.cx.raft.limits_reached(),
            }),
            NodePhase::Booting(..) | NodePhase::Proxying(_) | NodePhase::Halted(None) => None,
        }
    }

    /// The replication progress of all members, if this member is the leader.
    pub fn progress(&self) -> Option<Progress> {
        match &self.phase {
            NodePhase::Running(replica) => replica.progress(),
            _ => None,
        }
    }
}

/// Compares each total and index of a running member with what it really holds. That takes time in
/// proportion to its state, so only the simulator does it.
///
/// # Panics
/// If one is wrong.
pub fn recount(node: &Node) {
    if let NodePhase::Running(replica) = &node.phase {
        replica.recount();
    }
}
