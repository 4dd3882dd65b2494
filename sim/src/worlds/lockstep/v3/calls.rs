//! Executes the v3 calls of clients at a member, step by step, as the driver does.

use quorate_core::Config;
use quorate_core::api::v3::call::{CallContext, CallStep, Continuation, begin};
use quorate_core::api::v3::caller::{Credentials, Identification};
use quorate_core::api::v3::renewals::SessionRenewals;
use quorate_core::api::v3::{Caller, GrpcCode, RpcRequest, RpcResponse, Status, V3Settings};
use quorate_core::base::id::ClientId;
use quorate_core::interface::v3::NodeRequest;
use quorate_core::interface::{Input, Request, Response};

use super::{Event, MS, Outcome, V3Event, World};
use crate::worlds::lockstep::Process;
use crate::worlds::lockstep::call_steps::{CallProgress, run_steps};

/// The state that the calls of one process share.
#[derive(Debug, Default)]
pub(in crate::worlds::lockstep) struct CallServer {
    settings: V3Settings,
    renewals: SessionRenewals,
}

/// A call that is suspended until its next step.
#[derive(Debug)]
pub(in crate::worlds::lockstep) struct PendingCall {
    process: Process,
    stage: Stage,
}

#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly all calls are running")]
enum Stage {
    /// The client's login may be newer than the view.
    Identifying {
        client: RpcClient,
        token: Option<String>,
        request: RpcRequest,
    },
    Running {
        client: RpcClient,
        caller: Caller,
        next: Continuation,
    },
    /// The renewal of sessions, which no client waits for.
    Renewing,
}

/// The process that runs a call, and the client request that it serves.
#[derive(Clone, Copy, Debug)]
pub(in crate::worlds::lockstep) struct CallOrigin {
    pub(in crate::worlds::lockstep) process: Process,
    pub(in crate::worlds::lockstep) client: RpcClient,
}

/// Who waits for the result of a call.
#[derive(Clone, Copy, Debug)]
pub(in crate::worlds::lockstep) enum RpcClient {
    /// A v3 client of this world, and the sequence number of its request.
    V3 { number: usize, seq: u64 },
    /// A client of the `migration` world, by the ID of its request.
    Migration(ClientId),
}

impl CallServer {
    pub(in crate::worlds::lockstep) fn new(config: &Config) -> Self {
        Self { settings: V3Settings::of(config), renewals: SessionRenewals::default() }
    }
}

impl World {
    pub(super) fn begin_call(&mut self, origin: CallOrigin, request: RpcRequest) {
        self.step_call(origin, Caller::default(), |context| begin(request, context));
    }

    /// Begins the call of a client that may present a token.
    pub(in crate::worlds::lockstep) fn begin_call_as(
        &mut self,
        origin: CallOrigin,
        token: Option<String>,
        request: RpcRequest,
    ) {
        let CallOrigin { process, client } = origin;
        match self.identify(process, token.as_deref()) {
            None => self.end_call(client, None),
            Some(Identification { is_early: true, .. }) => {
                let stage = Stage::Identifying { client, token, request };
                self.ask_node(process, Request::V3(Box::new(NodeRequest::Latest)), stage);
            }
            Some(it) => self.step_call(origin, it.caller, |context| begin(request, context)),
        }
    }

    /// Identifies a client, and renews its session if that is due. Returns `None` unless the member
    /// is ready.
    pub(in crate::worlds::lockstep) fn identify(
        &mut self,
        process: Process,
        token: Option<&str>,
    ) -> Option<Identification> {
        let host = &mut self.hosts[process.host];
        let now = host.clock.now(self.time);
        let running = host.process(process)?;
        let view = running.view.clone().filter(|view| view.ready)?;
        let CallServer { settings, renewals } = &mut running.call_server;
        let ttl = settings.session_ttl;
        let identified = Credentials { token, ..Credentials::default() }.identify(&view, now, ttl);
        let time = view.clock.read(now);
        if let Some(request) = identified.renews.and_then(|login| renewals.add(login, time, ttl)) {
            self.ask_node(process, Request::V3(request), Stage::Renewing);
        }
        if let Some(token) = token {
            let admission = &mut self.oracles.v3().admission;
            let verdict = admission.on_identify(process.host, token, &view, now, &identified);
            self.check(verdict);
        }
        Some(identified)
    }

    /// Proposes the renewals that have waited for the last proposal.
    fn renew_sessions(&mut self, process: Process) {
        let host = &mut self.hosts[process.host];
        let now = host.clock.now(self.time);
        let Some(running) = host.process(process) else { return };
        let Some(view) = &running.view else { return };
        let CallServer { settings, renewals } = &mut running.call_server;
        if let Some(request) = renewals.next(view.clock.read(now), settings.session_ttl) {
            self.ask_node(process, Request::V3(request), Stage::Renewing);
        }
    }

    /// Continues a call with the node's response.
    pub(in crate::worlds::lockstep) fn continue_call(
        &mut self,
        call: PendingCall,
        response: Response,
    ) {
        let PendingCall { process, stage } = call;
        let origin = |client| CallOrigin { process, client };
        match (stage, response) {
            (Stage::Running { client, caller, next }, response) => {
                self.step_call(origin(client), caller, |context| next.answered(response, context));
            }
            (Stage::Identifying { client, .. }, Response::Failed(_)) => self.end_call(client, None),
            (Stage::Identifying { client, token, request }, _) => {
                match self.identify(process, token.as_deref()) {
                    Some(it) => self.step_call(origin(client), it.caller, |cx| begin(request, cx)),
                    None => self.end_call(client, None),
                }
            }
            (Stage::Renewing, _) => self.renew_sessions(process),
        }
    }

    /// Wakes a call that waits for a key.
    pub(super) fn wake_call(&mut self, call: PendingCall) {
        let process = call.process;
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if running.paused.is_some() {
            return self.wake_call_later(call);
        }
        let Stage::Running { client, caller, next } = call.stage else { return };
        let is_gone = matches!(client, RpcClient::V3 { number, seq }
            if self.v3.clients[number].seq != seq || self.v3.clients[number].pending.is_none());
        if is_gone && self.v3.rng.below(4) == 0 {
            if let Some(request) = next.abandoned() {
                self.submit_request(process, Request::V3(request));
            }
        } else {
            // Tell the call that the key has changed, so that it checks the key again.
            self.step_call(CallOrigin { process, client }, caller, |context| next.changed(context));
        }
    }

    fn wake_call_later(&mut self, call: PendingCall) {
        let at = self.time + self.v3.rng.exp_delay(200 * MS);
        self.queue.push(at, Event::V3(V3Event::Wake(Box::new(call))));
    }

    /// Suspends a call until the node has responded to `request`.
    fn ask_node(&mut self, process: Process, request: Request, stage: Stage) {
        let id = self.submit_request(process, request);
        if let Some(running) = self.hosts[process.host].process(process) {
            running.calls_v3.insert(id, PendingCall { process, stage });
        }
    }

    /// Queues a request for a node. Returns the ID of the response.
    pub(in crate::worlds::lockstep) fn submit_request(
        &mut self,
        process: Process,
        request: Request,
    ) -> ClientId {
        let id = self.next_request_id();
        self.queue.push(self.time, Event::Input(process, Box::new(Input::Client { id, request })));
        id
    }

    /// Runs a call until it completes, or has to wait.
    fn step_call(
        &mut self,
        CallOrigin { process, client }: CallOrigin,
        caller: Caller,
        first: impl FnOnce(CallContext<'_>) -> CallStep,
    ) {
        let now = self.hosts[process.host].clock.now(self.time);
        let running = self.hosts[process.host].process(process);
        let served = running.and_then(|it| Some((it.view.clone()?, it.call_server.settings)));
        let Some((view, settings)) = served.filter(|(view, _)| view.ready) else {
            return self.end_call(client, None);
        };
        let context = CallContext {
            view: &view,
            settings: &settings,
            needs_leader: false,
            chance: self.lease_seeds.draw(self.time),
            caller: &caller,
        };
        let run = |world: &mut Self| run_steps(first(context), context, now, &mut world.v3.rng);
        let damaged = || CallProgress::Done(Err(Status::new(GrpcCode::Unavailable, "damaged")));
        match self.read_values(process.host, run).unwrap_or_else(damaged) {
            CallProgress::Done(result) => self.end_call(client, Some(result)),
            CallProgress::Ask(request, next) => {
                self.ask_node(process, request, Stage::Running { client, caller, next });
            }
            CallProgress::Wait(next) => {
                let stage = Stage::Running { client, caller, next };
                self.wake_call_later(PendingCall { process, stage });
            }
        }
    }

    /// Sends the result of a call to its client; `None` if the member was not ready for the call.
    fn end_call(&mut self, client: RpcClient, result: Option<Result<RpcResponse, Status>>) {
        match client {
            RpcClient::V3 { number, seq } => {
                let outcome = result.map_or(Outcome::Refused(None), Outcome::of_call);
                self.finish_later_v3(number, seq, outcome);
            }
            RpcClient::Migration(id) => {
                let not_ready = || Err(Status::new(GrpcCode::Unavailable, "not ready"));
                self.finish_rpc(id, result.unwrap_or_else(not_ready));
            }
        }
    }
}
