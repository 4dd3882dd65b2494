//! A Quorate process as a pure state machine: inputs in, outputs out. A node boots, then runs as a
//! member or as a proxy.
//!
//! ```text
//!                    ┌──────────────────────────── Node ───────────────────────────┐
//!   Input ──handle──▶│ Boot ──▶ Running: clients → raft → log file → state machine │──▶ Outputs
//!                    └─────────────────────────────────────────────────────────────┘
//! ```
//!
//! A driver passes all inputs that are ready to [`Node::handle`], then an [`Input::Wake`](crate::Input::Wake), and
//! executes the outputs in order. Without new inputs, the driver wakes the node at its
//! [`deadline`](Node::deadline).

pub mod boot;
mod boot_progress;
mod copy;
mod early_requests;
mod failed_tasks;
pub mod inspect;
pub(crate) mod join_versions;
pub mod panic_restart;
mod peer_activity;
pub mod proxy;
mod repair_calls;
pub mod replica;
mod step;
pub mod succession;

use alloc::boxed::Box;
use alloc::sync::Arc;

pub use copy::MemberCopy;
pub use inspect::Inspection;

use self::boot::BootSequence;
use crate::base::disk::DiskOps;
use crate::base::id::LogOwner;
use crate::base::time::Now;
use crate::config::Config;
use crate::node::proxy::Proxy;
use crate::node::replica::Replica;
use crate::state::machine::State;
use early_requests::EarlyRequests;
use failed_tasks::FailedTasks;

/// One process: starting, a member, or a proxy.
#[derive(Debug)]
pub struct Node {
    config: Arc<Config>,
    seed: [u8; 32],
    phase: NodePhase,
    ops: DiskOps,
    last_call: u64,
    failed_tasks: FailedTasks,
    /// Whether there is work for the next wake.
    dirty: bool,
}

#[derive(Debug)]
enum NodePhase {
    Booting(Box<BootSequence>, Box<EarlyRequests>),
    Running(Box<Replica>),
    Proxying(Box<Proxy>),
    /// The node has halted. Its replica is kept for [`Node::inspect`].
    Halted(Option<Box<Replica>>),
}

impl Node {
    /// Creates a node; the first [`Input::Wake`](crate::Input::Wake) starts it. `seed` is used for timer jitter, never
    /// for secrets. Each restart needs a new seed.
    pub fn new(config: Config, seed: [u8; 32], now: Now) -> Self {
        let config = Arc::new(config);
        let boot = Box::new(BootSequence::new(config.clone(), seed));
        let phase = NodePhase::Booting(boot, Box::new(EarlyRequests::new(&config, now.mono)));
        Self {
            config,
            seed,
            phase,
            ops: DiskOps::default(),
            last_call: 0,
            failed_tasks: FailedTasks::default(),
            dirty: true,
        }
    }

    /// The member ID and cluster ID of a running member.
    pub(crate) const fn local_ids(&self) -> Option<LogOwner> {
        match &self.phase {
            NodePhase::Running(replica) => Some(replica.cx.owner),
            _ => None,
        }
    }

    /// The state of a running member once its whole log is applied. The commit index on disk lags, so
    /// the applied state may lack the latest changes. `None` if the log is empty or malformed.
    pub(crate) fn state_at_log_end(&self) -> Option<State> {
        let NodePhase::Running(replica) = &self.phase else { return None };
        let (raft, mut state) = (&replica.cx.raft, replica.cx.state.clone());
        let last = raft.log().last().index;
        for index in raft.applied_index() + 1..=last {
            state.apply(raft.log().get(index)?.clone(), |_, _, _| false).ok()?;
        }
        (last > 0).then_some(state)
    }

    /// Why a booting node has not started yet.
    pub(crate) fn boot_wait(&self) -> Option<&boot::BootWait> {
        if let NodePhase::Booting(boot, _) = &self.phase { boot.wait() } else { None }
    }

    /// Whether a booting node is in a wait that ends by itself.
    pub(crate) fn is_wait_bounded(&self) -> bool {
        matches!(&self.phase, NodePhase::Booting(boot, _) if boot.is_wait_bounded())
    }

    /// Whether the node has booted and runs as a member or a proxy.
    pub(crate) const fn has_started(&self) -> bool {
        matches!(self.phase, NodePhase::Running(_) | NodePhase::Proxying(_))
    }
}
