//! Executes the v3 calls of clients at a Quorate node, step by step, as the driver does.

use quorate_core::api::v3::call::{CallContext, CallStep, Continuation, begin};
use quorate_core::api::v3::caller::{Credentials, Identification};
use quorate_core::api::v3::renewals::SessionRenewals;
use quorate_core::api::v3::{Caller, GrpcCode, RpcRequest, Status};
use quorate_core::base::id::ClientId;
use quorate_core::interface::v3::NodeRequest;
use quorate_core::interface::{Request, Response};

use super::driver::Pending;
use super::host::Process;
use super::world::World;
use crate::etcd::fake_hash;

/// A client's call that waits for the node.
pub(super) enum PendingRpc {
    /// The client's login may be newer than the view.
    Identifying {
        id: ClientId,
        token: Option<String>,
        request: RpcRequest,
    },
    Running {
        id: ClientId,
        caller: Caller,
        next: Continuation,
    },
}

impl World {
    /// Identifies a client by its token, and renews its session if that is due. Returns `None`
    /// unless the node is ready.
    pub(super) fn identify(
        &mut self,
        process: Process,
        token: Option<&str>,
    ) -> Option<Identification> {
        let now = self.hosts[process.host].clock.now(self.time);
        let server = self.quorate(process)?;
        let view = server.view.as_ref().filter(|view| view.ready)?;
        let ttl = server.settings.session_ttl;
        let identified = Credentials { token, ..Credentials::default() }.identify(view, now, ttl);
        let renew = |login| SessionRenewals::default().add(login, view.clock.read(now), ttl);
        if let Some(request) = identified.renews.and_then(renew) {
            self.ask_node(process, Request::V3(request), Pending::Background);
        }
        Some(identified)
    }

    pub(super) fn begin_rpc(
        &mut self,
        process: Process,
        id: ClientId,
        token: Option<String>,
        request: RpcRequest,
    ) {
        match self.identify(process, token.as_deref()) {
            Some(Identification { is_early: true, .. }) => {
                let pending =
                    Pending::Rpc(Box::new(PendingRpc::Identifying { id, token, request }));
                self.ask_node(process, Request::V3(Box::new(NodeRequest::Latest)), pending);
            }
            identified => self.run_identified(process, id, identified, request),
        }
    }

    fn run_identified(
        &mut self,
        process: Process,
        id: ClientId,
        identified: Option<Identification>,
        request: RpcRequest,
    ) {
        match identified {
            Some(it) => self.run_steps(process, id, it.caller, |context| begin(request, context)),
            None => {
                self.respond_to_client(id, Err(Status::new(GrpcCode::Unavailable, "not ready")));
            }
        }
    }

    pub(super) fn continue_rpc(&mut self, process: Process, rpc: PendingRpc, response: Response) {
        match (rpc, response) {
            (PendingRpc::Identifying { id, .. }, Response::Failed(failure)) => {
                self.respond_to_client(id, Err(failure.into()));
            }
            (PendingRpc::Identifying { id, token, request }, _) => {
                let identified = self.identify(process, token.as_deref());
                self.run_identified(process, id, identified, request);
            }
            (PendingRpc::Running { id, caller, next }, response) => {
                self.run_steps(process, id, caller, |context| next.answered(response, context));
            }
        }
    }

    /// Runs a call until it completes, or needs the node.
    fn run_steps(
        &mut self,
        process: Process,
        id: ClientId,
        caller: Caller,
        first: impl FnOnce(CallContext<'_>) -> CallStep,
    ) {
        let now = self.hosts[process.host].clock.now(self.time);
        let Some(server) = self.quorate(process) else { return };
        let Some(view) = server.view.clone() else { return };
        let settings = server.settings;
        // `chance` is for new lease IDs, but the clients choose those.
        let context = CallContext {
            view: &view,
            settings: &settings,
            needs_leader: false,
            chance: 0,
            caller: &caller,
        };
        let mut step = first(context);
        let (request, next) = loop {
            step = match step {
                CallStep::Done(result) => return self.respond_to_client(id, result),
                CallStep::Ask(request, next) => break (Request::V3(request), next),
                CallStep::Change(request, next) => break (Request::Members(request), next),
                CallStep::Hash(password, next) => next.hashed(&fake_hash(&password), context),
                CallStep::Verify(claim, next) => {
                    let is_valid = claim.hash == fake_hash(&claim.password);
                    next.verified(is_valid, self.rngs.hosts.seed(), now, context)
                }
                other => unreachable!("no client makes a call with the step {other:?}"),
            };
        };
        let pending = Pending::Rpc(Box::new(PendingRpc::Running { id, caller, next }));
        self.ask_node(process, request, pending);
    }
}
