//! One process as a pure state machine: inputs in, outputs out. It starts, and then is a member or
//! a proxy.
//!
//! ```text
//!                    ┌──────────────────────────── Node ───────────────────────────┐
//!   Input ──handle──▶│ Boot ──▶ Running: clients → raft → log file → state machine │──▶ Outputs
//!                    └─────────────────────────────────────────────────────────────┘
//! ```
//!
//! A driver passes all inputs that are ready to [`Node::handle`], then an [`Input::Wake`], and
//! carries out the outputs in order. Without new inputs, it wakes the node at its
//! [`deadline`](Node::deadline).

pub mod boot;
mod copy;
mod early_requests;
mod inspect;
pub mod proxy;
pub mod replica;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

pub use crate::compat::node::*;
pub use copy::MemberCopy;
pub use inspect::Inspection;

pub use crate::base::timer::Timer;
pub use crate::interface::{Exit, Input, Output};

use self::boot::Boot;
use crate::base::disk::DiskOps;
use crate::base::id::LogOwner;
use crate::base::time::{Instant, Now};
use crate::config::Config;
use crate::interface::View;
use crate::interface::effects::Effects;
use crate::node::proxy::Proxy;
use crate::node::replica::Replica;
use crate::raft::Message;
use crate::state::cluster::identity::Introduction;
use crate::state::v3::auth::Users;
use early_requests::EarlyRequests;

/// One process: starting, a member, or a proxy.
#[derive(Debug)]
pub struct Node {
    config: Arc<Config>,
    seed: [u8; 32],
    phase: NodePhase,
    ops: DiskOps,
    last_call: u64,
    /// Whether something has happened since the last wake.
    dirty: bool,
}

#[derive(Debug)]
enum NodePhase {
    Booting(Box<Boot>, EarlyRequests),
    Running(Box<Replica>),
    /// A proxy, which forwards requests to a cluster.
    Proxying(Box<Proxy>),
    /// The node has halted. Its replica is kept for [`Node::inspect`].
    Halted(Option<Box<Replica>>),
}

impl Node {
    /// A node that has not started yet: the first [`Input::Wake`] starts it. `seed` feeds the
    /// jitter of its timers, and no secrets; each restart needs a new seed.
    pub fn new(config: Config, seed: [u8; 32], _now: Now) -> Self {
        let config = Arc::new(config);
        let boot = Box::new(Boot::new(config.clone(), seed));
        let phase = NodePhase::Booting(boot, EarlyRequests::new(&config));
        Self { config, seed, phase, ops: DiskOps::default(), last_call: 0, dirty: true }
    }

    /// Handles one input and pushes the resulting outputs, in order. After [`Output::Halt`], inputs
    /// are ignored.
    pub fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let is_wake = matches!(input, Input::Wake);
        let mut fx = Effects::new(&mut self.ops, &mut self.last_call, out);
        let next = match &mut self.phase {
            NodePhase::Booting(boot, early) => {
                handle_booting(boot, early, &self.config, self.seed, now, input, &mut fx)
            }
            NodePhase::Running(replica) => handle_running(replica, now, input, &mut fx),
            NodePhase::Proxying(proxy) => handle_proxying(proxy, now.mono, input, &mut fx),
            NodePhase::Halted(_) => return,
        };
        let exit = match next {
            Transition::Stay => None,
            Transition::Run(replica) => {
                self.phase = NodePhase::Running(replica);
                None
            }
            Transition::Proxy(proxy) => {
                self.phase = NodePhase::Proxying(proxy);
                None
            }
            Transition::Exit(exit) => Some(exit),
        };
        self.dirty = !is_wake || self.has_pending_work();
        out.extend(self.ops.drain().map(Output::Disk));
        if let Some(exit) = exit {
            self.phase = match core::mem::replace(&mut self.phase, NodePhase::Halted(None)) {
                NodePhase::Running(replica) => NodePhase::Halted(Some(replica)),
                NodePhase::Booting(..) | NodePhase::Proxying(_) | NodePhase::Halted(_) => {
                    NodePhase::Halted(None)
                }
            };
            out.push(Output::Halt(exit));
        }
    }

    /// The latest time for the next [`Input::Wake`], and its reason. `None` once the node has
    /// halted.
    pub fn deadline(&self) -> Option<(Instant, Timer)> {
        if self.dirty && !matches!(self.phase, NodePhase::Halted(_)) {
            return Some((Instant::default(), Timer::Flush));
        }
        match &self.phase {
            NodePhase::Booting(boot, early) => {
                let boot_timer = boot.deadline().map(|at| (at, Timer::Ask));
                let request_timer = early.deadline().map(|at| (at, Timer::Request));
                boot_timer.into_iter().chain(request_timer).min_by_key(|(at, _)| *at)
            }
            NodePhase::Running(replica) => replica.deadline(),
            NodePhase::Proxying(proxy) => proxy.deadline().map(|at| (at, Timer::Refresh)),
            NodePhase::Halted(_) => None,
        }
    }

    /// The member and its cluster, once it runs.
    pub(crate) const fn owner(&self) -> Option<LogOwner> {
        match &self.phase {
            NodePhase::Running(replica) => Some(replica.owner()),
            _ => None,
        }
    }

    /// Whether the start is over, and the node is a member or a proxy.
    pub(crate) const fn has_started(&self) -> bool {
        matches!(self.phase, NodePhase::Running(_) | NodePhase::Proxying(_))
    }

    fn has_pending_work(&self) -> bool {
        matches!(&self.phase, NodePhase::Running(replica) if replica.has_pending_work())
    }
}

/// What becomes of the node after an input.
enum Transition {
    Stay,
    Run(Box<Replica>),
    Proxy(Box<Proxy>),
    Exit(Exit),
}

fn handle_booting(
    boot: &mut Boot,
    early: &mut EarlyRequests,
    config: &Arc<Config>,
    seed: [u8; 32],
    now: Now,
    input: Input,
    fx: &mut Effects<'_>,
) -> Transition {
    let progress = match input {
        Input::Wake => {
            early.expire(now.mono, fx);
            boot.wake(now.mono, fx)
        }
        Input::Disk(done) => boot.handle_disk(now.mono, done, fx),
        Input::Http { call, result } => boot.handle_http(now.mono, call, result, fx),
        Input::Dns { call, answer } => boot.handle_dns(now.mono, call, answer, fx),
        Input::Computed { call, result } => boot.handle_task_result(now.mono, call, &result, fx),
        Input::Listening { result } => boot.handle_listening(result, fx),
        Input::Client { id, request } => {
            early.add(now.mono, id, request, fx);
            boot::BootProgress::Pending
        }
        Input::Gone { id } => {
            early.cancel(id);
            boot::BootProgress::Pending
        }
        Input::Peer { message: Message { from, .. }, .. }
        | Input::Met { peer: from, .. }
        | Input::Unlisted { from } => {
            boot.record_contact(from);
            boot::BootProgress::Pending
        }
        // These concern only a running member or a proxy.
        Input::Stranger { .. } | Input::Link { .. } | Input::EndpointFailed { .. } => {
            boot::BootProgress::Pending
        }
        Input::Stop => {
            early.reject_all(fx);
            return Transition::Exit(Exit::Stopped { lines: Vec::new() });
        }
    };
    match progress {
        boot::BootProgress::Pending => {
            early.publish(boot, fx);
            Transition::Stay
        }
        boot::BootProgress::Refused(refusal) => {
            early.reject_all(fx);
            Transition::Exit(Exit::Refused(refusal))
        }
        boot::BootProgress::Proxy(members) => {
            early.reject_all(fx);
            Transition::Proxy(Box::new(Proxy::new(config.clone(), seed, &members, fx)))
        }
        boot::BootProgress::Done(booted) => {
            let mut replica = Replica::new(config.clone(), seed, *booted, now, fx);
            if let Some(exit) = replica.exit.take() {
                // The member exits at once, so the first disk operations of the replica are
                // dropped.
                drop(fx.ops.drain());
                early.reject_all(fx);
                return Transition::Exit(exit);
            }
            for (id, request) in early.drain() {
                replica.handle_request(now, id, request);
            }
            Transition::Run(Box::new(replica))
        }
    }
}

fn handle_running(
    replica: &mut Replica,
    now: Now,
    input: Input,
    fx: &mut Effects<'_>,
) -> Transition {
    replica.tick_clock(now);
    match input {
        Input::Wake => replica.wake(now, fx),
        Input::Peer { message, said: intro } => {
            replica.handle_message(now.mono, message, intro, fx)
        }
        Input::Met { peer, said: intro } => {
            replica.record_peer_version(intro);
            replica.record_v3_support(peer, intro);
            replica.handle_intro(now.mono, peer, intro, fx);
        }
        Input::Stranger { from, cause } => replica.refuse_peer(now.mono, from, cause, fx),
        Input::Client { id, request } => replica.handle_request(now, id, request),
        Input::Gone { id } => replica.cancel_client(id),
        Input::Disk(done) => replica.handle_disk(now.mono, &done, fx),
        Input::Http { call, result } => replica.handle_http(now.mono, call, result, fx),
        Input::Computed { call, result } => replica.handle_task_result(now.mono, call, result, fx),
        Input::Link { peer, event } => replica.handle_link_event(now.mono, peer, event),
        Input::Stop => replica.request_stop(now.mono),
        // A running member has no DNS query or listener pending, and forwards nothing.
        Input::Dns { .. } | Input::Listening { .. } | Input::EndpointFailed { .. } => {}
        // The sender may have been added a moment ago. It will try again.
        Input::Unlisted { .. } => {}
    }
    replica.exit.take().map_or(Transition::Stay, Transition::Exit)
}

fn handle_proxying(
    proxy: &mut Proxy,
    now: Instant,
    input: Input,
    fx: &mut Effects<'_>,
) -> Transition {
    match input {
        Input::Wake => proxy.wake(now, fx),
        Input::Disk(done) => proxy.handle_disk(now, done, fx),
        Input::Http { call, result } => proxy.handle_http(now, call, result, fx),
        Input::Dns { call, answer } => proxy.handle_dns(now, call, answer, fx),
        Input::EndpointFailed { endpoint } => proxy.handle_failure(now, &endpoint, fx),
        Input::Client { id, .. } => early_requests::reject(id, fx),
        Input::Stop => return Transition::Exit(Exit::Stopped { lines: Vec::new() }),
        // Leftovers of a start as a member.
        Input::Peer { .. }
        | Input::Met { .. }
        | Input::Stranger { .. }
        | Input::Unlisted { .. }
        | Input::Link { .. }
        | Input::Computed { .. }
        | Input::Gone { .. }
        | Input::Listening { .. } => {}
    }
    proxy.exit.take().map_or(Transition::Stay, Transition::Exit)
}

/// The view of a member that has not started.
fn view_before_start(boot: &Boot) -> View {
    let owner = boot.owner();
    View {
        member: owner.map(|owner| owner.member),
        cluster_id: owner.map(|owner| owner.cluster),
        // A connection from before the start may last. It must not tell for ever that the API is
        // unknown here.
        said: Introduction {
            incarnation: boot.incarnation(),
            knows_v3: true,
            ..Introduction::default()
        },
        formed: boot.has_cluster(),
        unlisted: boot.unlisted(),
        users: Users::new().image().with_provisional(!boot.is_founding()),
        ..View::new(boot.members())
    }
}
