//! Multi-step v3 calls, such as locks, executed as the driver executes them.
//!
//! A call outlives its client's timeout: the member notices only later that the client is gone. By
//! then, the client may have retried the call at another member.

use quorate_core::api::v3::call::{CallContext, CallStep, Continuation, begin};
use quorate_core::api::v3::{self as api, Caller, V3Settings};
use quorate_core::base::id::ClientId;
use quorate_core::interface::v3::NodeRequest;
use quorate_core::interface::{Input, Request, Response};

use super::{Event, MS, Machine, Outcome, V3Event, World};
use crate::lockstep::event::Process;

/// A call that is suspended until its next step.
#[derive(Debug)]
pub(in crate::lockstep) struct PendingCall {
    origin: CallOrigin,
    next: Continuation,
}

/// The process that runs a call, and the client request that it serves.
#[derive(Clone, Copy, Debug)]
pub(super) struct CallOrigin {
    pub(super) process: Process,
    pub(super) client: usize,
    pub(super) seq: u64,
}

impl<M: Machine> World<M> {
    pub(super) fn begin_call(&mut self, origin: CallOrigin, request: api::RpcRequest) {
        self.step_call(origin, |context| begin(request, context));
    }

    /// Continues a call with the node's response.
    pub(in crate::lockstep) fn continue_call(&mut self, call: PendingCall, response: Response) {
        self.step_call(call.origin, |context| call.next.answered(response, context));
    }

    /// Wakes a call that waits for a key.
    pub(super) fn wake_call(&mut self, call: PendingCall) {
        let CallOrigin { process, client, seq } = call.origin;
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if running.paused.is_some() {
            return self.wake_call_later(call);
        }
        let client = &self.v3.clients[client];
        let is_gone = client.seq != seq || client.pending.is_none();
        if is_gone && self.v3.rng.below(4) == 0 {
            let cleanup = call.next.abandoned();
            if let Some(request) = cleanup {
                let id = self.next_request_id();
                self.submit_request(process, id, request);
            }
        } else {
            // Tell the call that the key has changed, so that it checks the key again.
            self.step_call(call.origin, |context| call.next.changed(context));
        }
    }

    fn wake_call_later(&mut self, call: PendingCall) {
        let at = self.time + self.v3.rng.exp_delay(200 * MS);
        self.queue.push(at, Event::V3(V3Event::Wake(Box::new(call))));
    }

    fn submit_request(&mut self, process: Process, id: ClientId, request: Box<NodeRequest>) {
        let input = Input::Client { id, request: Request::V3(request) };
        self.queue.push(self.time, Event::Input(process, Box::new(input)));
    }

    fn step_call(&mut self, origin: CallOrigin, step: impl FnOnce(CallContext<'_>) -> CallStep) {
        let CallOrigin { process, client, seq } = origin;
        let running = self.hosts[process.host].process(process);
        let Some(view) = running.and_then(|running| running.view.clone()).filter(|it| it.ready)
        else {
            return self.finish_later_v3(client, seq, Outcome::Refused(None));
        };
        let settings = &V3Settings::default();
        let caller = &Caller::default();
        // `chance` is the random number for new lease IDs.
        match step(CallContext { view: &view, settings, needs_leader: false, chance: 0, caller }) {
            CallStep::Done(Ok(response)) => {
                self.finish_later_v3(client, seq, Outcome::Answered(Box::new(response)));
            }
            CallStep::Done(Err(_)) => self.finish_later_v3(client, seq, Outcome::Unknown),
            CallStep::Ask(request, next) => {
                let id = self.next_request_id();
                if let Some(running) = self.hosts[process.host].process(process) {
                    running.calls_v3.insert(id, PendingCall { origin, next });
                }
                self.submit_request(process, id, request);
            }
            CallStep::Wait(_, next) => self.wake_call_later(PendingCall { origin, next }),
            other => unreachable!("no workload makes a call with the step {other:?}"),
        }
    }
}
