//! Passes each input to the current phase of a node, and moves the node to its next phase.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::boot::{self, BootResult, BootSequence};
use super::early_requests::{self, EarlyRequests};
use super::proxy::Proxy;
use super::replica::Replica;
use super::{Node, NodePhase};
use crate::base::time::{Duration, Instant, Now};
use crate::base::timer::Timer;
use crate::base::tls::TlsRole;
use crate::config::Config;
use crate::interface::{Effects, Exit, Input, Output, StopCause};
use crate::raft::Message;

impl Node {
    /// Handles one input and pushes the resulting outputs, in order. After [`Output::Halt`], inputs
    /// are ignored.
    pub fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        if matches!(self.phase, NodePhase::Halted(_)) {
            return;
        }
        let is_wake = matches!(input, Input::Wake);
        let first_output = out.len();
        let mut fx = Effects::new(&mut self.ops, &mut self.last_call, out);
        let task_exit = match &input {
            Input::TaskFailed { call, remedy, .. } => {
                self.failed_tasks.handle_failure(*call, remedy)
            }
            Input::Computed { call, .. } => {
                self.failed_tasks.handle_success(*call);
                None
            }
            _ => None,
        };
        let next = match (task_exit, &mut self.phase) {
            (Some(exit), _) => Transition::Exit(exit),
            (None, NodePhase::Booting(boot, early)) => {
                handle_booting(boot, early, self.seed, now, input, &mut fx)
            }
            (None, NodePhase::Running(replica)) => {
                replica.set_blocking_value(self.failed_tasks.blocking_value());
                handle_running(replica, now, input, &mut fx)
            }
            (None, NodePhase::Proxying(proxy)) => handle_proxying(proxy, now.mono, input, &mut fx),
            (None, NodePhase::Halted(_)) => Transition::Stay,
        };
        let mut exit = None;
        match next {
            Transition::Stay => {}
            Transition::Enter(phase) => self.phase = phase,
            Transition::Exit(cause) => exit = Some(cause),
        }
        self.dirty = !is_wake
            || matches!(&self.phase, NodePhase::Running(replica) if replica.has_to_apply());
        extend_peer_calls(&self.config, &mut out[first_output..]);
        out.extend(self.ops.drain().map(Output::Disk));
        if let Some(exit) = exit {
            let previous = core::mem::replace(&mut self.phase, NodePhase::Halted(None));
            if let NodePhase::Running(replica) = previous {
                self.phase = NodePhase::Halted(Some(replica));
            }
            out.push(Output::Halt(exit));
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
                let boot_timer = boot.deadline().map(|at| (at, Timer::Boot));
                let request_timer = early.deadline().map(|at| (at, Timer::Request));
                let stall_timer = early.progress.deadline().map(|at| (at, Timer::StartStall));
                [boot_timer, request_timer, stall_timer]
                    .into_iter()
                    .flatten()
                    .min_by_key(|(at, _)| *at)
            }
            NodePhase::Running(replica) => replica.deadline(),
            NodePhase::Proxying(proxy) => proxy.deadline().map(|at| (at, Timer::Proxy)),
            NodePhase::Halted(_) => None,
        }
    }
}

/// Gives each call to a peer the time that the distance between the members needs.
fn extend_peer_calls(config: &Config, outputs: &mut [Output]) {
    for output in outputs {
        if let Output::Http { request, .. } = output
            && request.role == TlsRole::Peer
        {
            request.timeout += config.peer_slack();
            plant!(AssumeLan, request.timeout = request.timeout.min(Duration::from_secs(1)));
        }
    }
}

/// The phase change that an input causes.
enum Transition {
    Stay,
    Enter(NodePhase),
    Exit(Exit),
}

fn handle_booting(
    boot: &mut BootSequence,
    early: &mut EarlyRequests,
    seed: [u8; 32],
    now: Now,
    input: Input,
    fx: &mut Effects<'_>,
) -> Transition {
    early.progress.record_input(&input);
    let first_output = fx.out.len();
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
        Input::Abandoned { id } => {
            early.abandon(id, fx);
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
        Input::ForeignCall { from, urls } => {
            boot.record_foreign_call(now.mono, from, &urls);
            Ok(())
        }
        Input::SecretLoan(loan) => {
            boot.secret.borrow(loan);
            Ok(())
        }
        // These concern only a running member or a proxy.
        Input::Stranger { .. }
        | Input::PeerPort { .. }
        | Input::Link { .. }
        | Input::Stream { .. }
        | Input::ClientPort { .. }
        | Input::UrlTried { .. }
        | Input::EndpointFailed { .. }
        | Input::TaskFailed { .. }
        | Input::DamagedValue(_) => Ok(()),
        Input::Stop => {
            early.reject_all(fx);
            return Transition::Exit(Exit::Stopped(StopCause::Requested));
        }
    };
    early.progress.advance(now.mono, boot, &fx.out[first_output..]);
    let result = result.map(|()| boot.take_result());
    let config = boot.config();
    match result {
        Ok(None) => {
            early.publish(boot, fx);
            Transition::Stay
        }
        Err(_) if boot.is_removed() => stay_out(early, fx),
        Ok(Some(BootResult::StayOut)) => stay_out(early, fx),
        Err(failure) => {
            early.reject_all(fx);
            let failure = boot::directory::lost_files::with_commands(config, failure);
            Transition::Exit(Exit::failed(failure, config.layout()))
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
            if early.has_published_id() {
                replica.expect_early_handshakes();
            }
            replica.set_port_open(early.progress.is_port_open);
            replica.set_outage_evidence(early.progress.outage);
            for (id, request) in early.drain() {
                replica.handle_request(now, id, request);
            }
            Transition::Enter(NodePhase::Running(Box::new(replica)))
        }
    }
}

/// Halts the [successor](super::succession) of a removed or damaged member.
fn stay_out(early: &mut EarlyRequests, fx: &mut Effects<'_>) -> Transition {
    early.reject_all(fx);
    Transition::Exit(Exit::Stopped(StopCause::NotReadmitted))
}

fn handle_running(
    replica: &mut Replica,
    now: Now,
    input: Input,
    fx: &mut Effects<'_>,
) -> Transition {
    let first_output = fx.out.len();
    replica.handle(now, input, fx);
    debug_assert!(
        !(fx.out[first_output..].iter())
            .skip_while(|output| !matches!(output, Output::Reply { .. }))
            .any(|output| matches!(output, Output::Publish(_))),
        "a view precedes the responses that reflect it"
    );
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
        Input::Stop => return Transition::Exit(Exit::Stopped(StopCause::Requested)),
        // These concern only a member. Some may be left over from the boot phase.
        Input::Peer { .. }
        | Input::Met { .. }
        | Input::SecretLoan(_)
        | Input::PeerPort { .. }
        | Input::Stranger { .. }
        | Input::Unlisted { .. }
        | Input::UnlistedAt { .. }
        | Input::Stream { .. }
        | Input::ClientPort { .. }
        | Input::UrlTried { .. }
        | Input::ForeignCall { .. }
        | Input::Link { .. }
        | Input::Computed { .. }
        | Input::TaskFailed { .. }
        | Input::DamagedValue(_)
        | Input::Gone { .. }
        | Input::Abandoned { .. }
        | Input::Listening { .. } => {}
    }
    proxy.exit.take().map_or(Transition::Stay, Transition::Exit)
}
