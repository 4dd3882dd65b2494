//! Calls that take several steps, as the driver carries them out.
//!
//! A call outlives its client's patience: the member notices only later that the client is gone. By
//! then, the client may have repeated the call elsewhere.

use quorate_core::api::v3::call::{Next, Scene, Step, begin};
use quorate_core::api::v3::{self as api, Caller, Settings};
use quorate_core::base::id::ClientId;
use quorate_core::interface::v3::Ask;
use quorate_core::interface::{Input, Request, Response};

use super::{Event, Happening, MS, Machine, Outcome, World};
use crate::lockstep::event::Process;

/// A call between two steps.
#[derive(Debug)]
pub(in crate::lockstep) struct Call {
    origin: Origin,
    next: Next,
}

/// Where a call runs, and for which request of which client.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin {
    pub(super) process: Process,
    pub(super) client: usize,
    pub(super) turn: u64,
}

impl<M: Machine> World<M> {
    pub(super) fn begin_call(&mut self, origin: Origin, request: api::Request) {
        self.step_call(origin, |scene| begin(request, scene));
    }

    /// Continues a call with the node's response.
    pub(in crate::lockstep) fn continue_call(&mut self, call: Call, response: Response) {
        self.step_call(call.origin, |scene| call.next.answered(response, scene));
    }

    /// Wakes a call that waits for a key.
    pub(super) fn wake_call(&mut self, call: Call) {
        let Origin { process, client, turn } = call.origin;
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if running.paused.is_some() {
            return self.wake_call_later(call);
        }
        let client = &self.v3.clients[client];
        let is_gone = client.turn != turn || client.waits.is_none();
        if is_gone && self.v3.chance.below(4) == 0 {
            if let Some(ask) = call.next.abandoned() {
                let id = self.next_request();
                self.ask_node(process, id, ask);
            }
        } else {
            self.step_call(call.origin, |scene| call.next.changed(scene));
        }
    }

    fn wake_call_later(&mut self, call: Call) {
        let at = self.time + self.v3.chance.wait(200 * MS);
        self.queue.push(at, Event::V3(Happening::Wake(Box::new(call))));
    }

    fn ask_node(&mut self, process: Process, id: ClientId, ask: Box<Ask>) {
        let input = Input::Client { id, request: Request::V3(ask) };
        self.queue.push(self.time, Event::Input(process, Box::new(input)));
    }

    fn step_call(&mut self, origin: Origin, step: impl FnOnce(Scene<'_>) -> Step) {
        let Origin { process, client, turn } = origin;
        let running = self.hosts[process.host].process(process);
        let Some(view) = running.and_then(|running| running.view.clone()).filter(|it| it.ready)
        else {
            return self.end_soon_v3(client, turn, Outcome::Refused(None));
        };
        let (settings, caller) = (&Settings::default(), &Caller::default());
        match step(Scene { view: &view, settings, needs_leader: false, chance: 0, caller }) {
            Step::Done(Ok(answer)) => {
                self.end_soon_v3(client, turn, Outcome::Answered(Box::new(answer)));
            }
            Step::Done(Err(_)) => self.end_soon_v3(client, turn, Outcome::Unknown),
            Step::Ask(ask, next) => {
                let id = self.next_request();
                if let Some(running) = self.hosts[process.host].process(process) {
                    running.calls_v3.insert(id, Call { origin, next });
                }
                self.ask_node(process, id, ask);
            }
            Step::Wait(_, next) => self.wake_call_later(Call { origin, next }),
            other => unreachable!("no workload makes a call with the step {other:?}"),
        }
    }
}
