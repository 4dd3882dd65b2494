//! Executes the v3 calls of clients at a member, step by step, as the driver does.

use bytes::Bytes;
use quorate_core::Config;
use quorate_core::api::v3::call::{CallContext, CallStep, Continuation, begin};
use quorate_core::api::v3::caller::{Credentials, Identification};
use quorate_core::api::v3::frame::FrameReader;
use quorate_core::api::v3::large_range::LargeRange;
use quorate_core::api::v3::renewals::SessionRenewals;
use quorate_core::api::v3::{Caller, RpcMethod, RpcRequest, RpcResponse, Status, V3Settings};
use quorate_core::base::id::ClientId;
use quorate_core::interface::v3::NodeRequest;
use quorate_core::interface::{Input, Request, Response};

use super::{Event, MS, Machine, Outcome, V3Event, World};
use crate::etcd::fake_hash;
use crate::lockstep::event::Process;

/// The state that the calls of one process share.
#[derive(Debug)]
pub(in crate::lockstep) struct CallServer {
    settings: V3Settings,
    renewals: SessionRenewals,
}

/// A call that is suspended until its next step.
#[derive(Debug)]
pub(in crate::lockstep) struct PendingCall {
    origin: CallOrigin,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    /// The client's login may be newer than the view.
    Identifying {
        token: String,
        request: RpcRequest,
    },
    Running {
        caller: Caller,
        next: Continuation,
    },
    /// The renewal of sessions, which no client waits for.
    Renewing,
}

/// The process that runs a call, and the client request that it serves.
#[derive(Clone, Copy, Debug)]
pub(super) struct CallOrigin {
    pub(super) process: Process,
    pub(super) client: usize,
    pub(super) seq: u64,
}

impl CallServer {
    pub(in crate::lockstep) fn new(config: &Config) -> Self {
        Self { settings: V3Settings::of(config), renewals: SessionRenewals::default() }
    }
}

impl<M: Machine> World<M> {
    pub(super) fn begin_call(&mut self, origin: CallOrigin, request: RpcRequest) {
        self.step_call(origin, Caller::default(), |context| begin(request, context));
    }

    /// Begins the call of a client that presents a token.
    pub(super) fn begin_call_as(&mut self, origin: CallOrigin, token: String, request: RpcRequest) {
        let Some(Identification { caller, is_early, .. }) = self.identify(origin, &token) else {
            return;
        };
        if is_early {
            let stage = Stage::Identifying { token, request };
            return self.ask_node(origin, Box::new(NodeRequest::Latest), stage);
        }
        self.step_call(origin, caller, |context| begin(request, context));
    }

    /// Identifies a client, and renews its session if that is due. Refuses the call unless the
    /// member is ready.
    fn identify(&mut self, origin: CallOrigin, token: &str) -> Option<Identification> {
        let host = &mut self.hosts[origin.process.host];
        let now = host.clock.now(self.time);
        let running = host.process(origin.process)?;
        let Some(view) = running.view.clone().filter(|view| view.ready) else {
            self.finish_later_v3(origin.client, origin.seq, Outcome::Refused(None));
            return None;
        };
        let CallServer { settings, renewals } = &mut running.call_server;
        let ttl = settings.session_ttl;
        let credentials = Credentials { token: Some(token), ..Credentials::default() };
        let identified = credentials.identify(&view, now, ttl);
        let time = view.clock.read(now);
        if let Some(request) = identified.renews.and_then(|login| renewals.add(login, time, ttl)) {
            self.ask_node(origin, request, Stage::Renewing);
        }
        let admission = &mut self.oracles.v3().admission;
        let verdict = admission.on_identify(origin.process.host, token, &view, now, &identified);
        self.check(verdict);
        Some(identified)
    }

    /// Proposes the renewals that have waited for the last proposal.
    fn renew_sessions(&mut self, origin: CallOrigin) {
        let host = &mut self.hosts[origin.process.host];
        let now = host.clock.now(self.time);
        let Some(running) = host.process(origin.process) else { return };
        let Some(view) = &running.view else { return };
        let CallServer { settings, renewals } = &mut running.call_server;
        if let Some(request) = renewals.next(view.clock.read(now), settings.session_ttl) {
            self.ask_node(origin, request, Stage::Renewing);
        }
    }

    /// Continues a call with the node's response.
    pub(in crate::lockstep) fn continue_call(&mut self, call: PendingCall, response: Response) {
        let PendingCall { origin, stage } = call;
        match (stage, response) {
            (Stage::Running { caller, next }, response) => {
                self.step_call(origin, caller, |context| next.answered(response, context));
            }
            (Stage::Identifying { .. }, Response::Failed(_)) => {
                self.finish_later_v3(origin.client, origin.seq, Outcome::Refused(None));
            }
            (Stage::Identifying { token, request }, _) => {
                if let Some(identified) = self.identify(origin, &token) {
                    self.step_call(origin, identified.caller, |context| begin(request, context));
                }
            }
            (Stage::Renewing, _) => self.renew_sessions(origin),
        }
    }

    /// Wakes a call that waits for a key.
    pub(super) fn wake_call(&mut self, call: PendingCall) {
        let CallOrigin { process, client, seq } = call.origin;
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if running.paused.is_some() {
            return self.wake_call_later(call);
        }
        let Stage::Running { caller, next } = call.stage else { return };
        let client = &self.v3.clients[client];
        let is_gone = client.seq != seq || client.pending.is_none();
        if is_gone && self.v3.rng.below(4) == 0 {
            if let Some(request) = next.abandoned() {
                let id = self.next_request_id();
                self.submit_request(process, id, request);
            }
        } else {
            // Tell the call that the key has changed, so that it checks the key again.
            self.step_call(call.origin, caller, |context| next.changed(context));
        }
    }

    fn wake_call_later(&mut self, call: PendingCall) {
        let at = self.time + self.v3.rng.exp_delay(200 * MS);
        self.queue.push(at, Event::V3(V3Event::Wake(Box::new(call))));
    }

    /// Suspends a call until the node has responded to `request`.
    fn ask_node(&mut self, origin: CallOrigin, request: Box<NodeRequest>, stage: Stage) {
        let id = self.next_request_id();
        if let Some(running) = self.hosts[origin.process.host].process(origin.process) {
            running.calls_v3.insert(id, PendingCall { origin, stage });
        }
        self.submit_request(origin.process, id, request);
    }

    fn submit_request(&mut self, process: Process, id: ClientId, request: Box<NodeRequest>) {
        let input = Input::Client { id, request: Request::V3(request) };
        self.queue.push(self.time, Event::Input(process, Box::new(input)));
    }

    /// Runs a call until it completes, or has to wait.
    fn step_call(
        &mut self,
        origin: CallOrigin,
        caller: Caller,
        first: impl FnOnce(CallContext<'_>) -> CallStep,
    ) {
        let CallOrigin { process, client, seq } = origin;
        let now = self.hosts[process.host].clock.now(self.time);
        let running = self.hosts[process.host].process(process);
        let served = running.and_then(|it| Some((it.view.clone()?, it.call_server.settings)));
        let Some((view, settings)) = served.filter(|(view, _)| view.ready) else {
            return self.finish_later_v3(client, seq, Outcome::Refused(None));
        };
        let context = CallContext {
            view: &view,
            settings: &settings,
            needs_leader: false,
            chance: self.lease_seeds.draw(self.time),
            caller: &caller,
        };
        let mut step = first(context);
        loop {
            step = match step {
                CallStep::Done(result) => {
                    return self.finish_later_v3(client, seq, Outcome::of_call(result));
                }
                CallStep::Ask(request, next) => {
                    return self.ask_node(origin, request, Stage::Running { caller, next });
                }
                CallStep::Wait(_, next) => {
                    let stage = Stage::Running { caller, next };
                    return self.wake_call_later(PendingCall { origin, stage });
                }
                CallStep::List(range) => CallStep::Done(read_large_range(*range)),
                CallStep::Compute(task, next) => next.computed(task.run(), context),
                CallStep::Hash(password, next) => next.hashed(&fake_hash(&password), context),
                CallStep::Verify(claim, next) => {
                    let is_valid = claim.hash == fake_hash(&claim.password);
                    next.verified(is_valid, self.v3.rng.seed(), now, context)
                }
                other => unreachable!("no workload makes a call with the step {other:?}"),
            };
        }
    }
}

/// Encodes a streamed range as the driver does, and decodes it as a client does.
fn read_large_range(mut range: LargeRange) -> Result<RpcResponse, Status> {
    while range.measure() {}
    let (len, chunks) = range.framed()?;
    let mut frame = Bytes::from(chunks.collect::<Vec<_>>().concat());
    assert_eq!(frame.len(), len, "a large range announces its length");
    let message = FrameReader::new(usize::MAX).read(&mut frame)?.expect("the frame is complete");
    RpcResponse::decode(RpcMethod::Range, message)
}
