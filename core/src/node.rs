//! A Quorate process as a pure state machine: inputs in, outputs out. A node boots, then runs as a
//! member or as a proxy.
//!
//! ```text
//!                    ┌──────────────────────────── Node ───────────────────────────┐
//!   Input ──handle──▶│ Boot ──▶ Running: clients → raft → log file → state machine │──▶ Outputs
//!                    └─────────────────────────────────────────────────────────────┘
//! ```
//!
//! A driver passes all inputs that are ready to [`Node::handle`], then an [`Input::Wake`], and
//! executes the outputs in order. Without new inputs, the driver wakes the node at its
//! [`deadline`](Node::deadline).

pub mod boot;
mod copy;
mod early_requests;
mod inspect;
pub mod proxy;
mod rejoin;
pub mod replica;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

pub use crate::compat::node::*;
pub use copy::MemberCopy;
pub use inspect::Inspection;

pub use crate::base::timer::Timer;
pub use crate::interface::{Exit, Input, Output};

use self::boot::{Boot, BootResult};
use crate::base::corruption::CheckEvent;
use crate::base::disk::DiskOps;
use crate::base::id::LogOwner;
use crate::base::note::Note;
use crate::base::repair::RepairEvent;
use crate::base::time::{Instant, Now};
use crate::config::Config;
use crate::interface::effects::Effects;
use crate::node::proxy::Proxy;
use crate::node::replica::Replica;
use crate::raft::Message;
use early_requests::EarlyRequests;

/// One process: starting, a member, or a proxy.
#[derive(Debug)]
pub struct Node {
    config: Arc<Config>,
    seed: [u8; 32],
    phase: NodePhase,
    ops: DiskOps,
    last_call: u64,
    /// Whether there is work for the next wake.
    dirty: bool,
}

#[derive(Debug)]
enum NodePhase {
    Booting(Box<Boot>, EarlyRequests),
    Running(Box<Replica>),
    Proxying(Box<Proxy>),
    /// The node has halted. Its replica is kept for [`Node::inspect`].
    Halted(Option<Box<Replica>>),
}

impl Node {
    /// Creates a node; the first [`Input::Wake`] starts it. `seed` is used for timer jitter, never
    /// for secrets. Each restart needs a new seed.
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
        let first_output = out.len();
        let mut fx = Effects::new(&mut self.ops, &mut self.last_call, out);
        let next = match &mut self.phase {
            NodePhase::Booting(boot, early) => {
                handle_booting(boot, early, &self.config, self.seed, now, input, &mut fx)
            }
            NodePhase::Running(replica) => handle_running(replica, now, input, &mut fx),
            NodePhase::Proxying(proxy) => handle_proxying(proxy, now.mono, input, &mut fx),
            NodePhase::Halted(_) => return,
        };
        let mut exit = None;
        match next {
            Transition::Stay => {}
            Transition::Enter(phase) => self.phase = phase,
            Transition::Exit(cause) => exit = Some(cause),
        }
        self.dirty = !is_wake
            || matches!(&self.phase, NodePhase::Running(replica) if replica.has_to_apply());
        out.extend(self.ops.drain().map(Output::Disk));
        if let Some(exit) = exit {
            let previous = core::mem::replace(&mut self.phase, NodePhase::Halted(None));
            if let NodePhase::Running(replica) = previous {
                self.phase = NodePhase::Halted(Some(replica));
            }
            out.push(Output::Halt(exit));
        }
        // The decoders of files do not know the layout.
        for text in out[first_output..].iter_mut().flat_map(texts_with_paths) {
            self.config.layout().map_message(text);
        }
    }

    /// The latest time for the next [`Input::Wake`], and its reason. `None` once the node has
    /// halted, or has lost its data directory.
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

    /// The member ID and cluster ID of a running member.
    pub(crate) const fn local_ids(&self) -> Option<LogOwner> {
        match &self.phase {
            NodePhase::Running(replica) => Some(replica.cx.owner),
            _ => None,
        }
    }

    /// Whether the node has booted and runs as a member or a proxy.
    pub(crate) const fn has_started(&self) -> bool {
        matches!(self.phase, NodePhase::Running(_) | NodePhase::Proxying(_))
    }
}

/// The texts in an output that may name a file in the data directory.
fn texts_with_paths(output: &mut Output) -> impl Iterator<Item = &mut String> {
    let (message, hints) = match output {
        Output::Halt(Exit::Refused(refusal) | Exit::Fault(refusal)) => {
            (Some(&mut refusal.message), Some(&mut refusal.hints))
        }
        Output::Note(
            Note::TornTail { file: text, .. }
            | Note::SegmentDamaged { path: text }
            | Note::CorruptionCheck(CheckEvent::Repair(
                RepairEvent::Damaged { path: text }
                | RepairEvent::Repaired { path: text }
                | RepairEvent::Waiting { cause: text }
                | RepairEvent::Reset { cause: text },
            ))
            | Note::RootUnchanged { cause: text },
        ) => (Some(text), None),
        _ => (None, None),
    };
    message.into_iter().chain(hints.into_iter().flatten())
}

/// The phase change that an input causes.
enum Transition {
    Stay,
    Enter(NodePhase),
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
    let result = match input {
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
            Ok(())
        }
        Input::Gone { id } => {
            early.cancel(id);
            Ok(())
        }
        Input::Peer { message: Message { from, .. }, .. }
        | Input::Met { peer: from, .. }
        | Input::Unlisted { from } => {
            boot.record_contact(now.mono, from, &[]);
            Ok(())
        }
        Input::UnlistedAt { from, urls } => {
            boot.record_contact(now.mono, from, &urls);
            Ok(())
        }
        // These concern only a running member or a proxy.
        Input::Stranger { .. } | Input::Link { .. } | Input::EndpointFailed { .. } => Ok(()),
        Input::Stop => {
            early.reject_all(fx);
            return Transition::Exit(Exit::Stopped { lines: Vec::new() });
        }
    };
    match result.map(|()| boot.take_result()) {
        Ok(None) => {
            early.publish(boot, fx);
            Transition::Stay
        }
        Err(_) if boot.is_removed() => stay_out(early, fx),
        Ok(Some(BootResult::StayOut)) => stay_out(early, fx),
        Err(refusal) => {
            early.reject_all(fx);
            Transition::Exit(Exit::Refused(boot::lost_files::with_remedies(config, refusal)))
        }
        Ok(Some(BootResult::Proxy(members))) => {
            early.reject_all(fx);
            let proxy = Proxy::new(config.clone(), seed, &members, fx);
            Transition::Enter(NodePhase::Proxying(Box::new(proxy)))
        }
        Ok(Some(BootResult::Member(booted))) => {
            let mut replica = Replica::new(config.clone(), seed, *booted, now, fx);
            if let Some(exit) = replica.cx.exit.take() {
                // The member exits at once, so drop the replica's first disk operations.
                drop(fx.ops.drain());
                early.reject_all(fx);
                return Transition::Exit(exit);
            }
            for (id, request) in early.drain() {
                replica.handle_request(now, id, request);
            }
            Transition::Enter(NodePhase::Running(Box::new(replica)))
        }
    }
}

/// Halts the [successor](Node::successor) of a removed member.
fn stay_out(early: &mut EarlyRequests, fx: &mut Effects<'_>) -> Transition {
    early.reject_all(fx);
    Transition::Exit(Exit::Stopped { lines: Vec::new() })
}

fn handle_running(
    replica: &mut Replica,
    now: Now,
    input: Input,
    fx: &mut Effects<'_>,
) -> Transition {
    replica.handle(now, input, fx);
    replica.cx.exit.take().map_or(Transition::Stay, Transition::Exit)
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
        // These concern only a member. Some may be left over from the boot phase.
        Input::Peer { .. }
        | Input::Met { .. }
        | Input::Stranger { .. }
        | Input::Unlisted { .. }
        | Input::UnlistedAt { .. }
        | Input::Link { .. }
        | Input::Computed { .. }
        | Input::Gone { .. }
        | Input::Listening { .. } => {}
    }
    proxy.exit.take().map_or(Transition::Stay, Transition::Exit)
}
