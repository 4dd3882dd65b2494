//! Executes unary v3 calls, by running the steps that the core chooses.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::task::Poll;

use bytes::Bytes;
use quorate_core::api::audit::{AuditOutcome, AuditedRequest};
use quorate_core::api::readiness::CallNeeds;
use quorate_core::api::usage::RequestRecord;
use quorate_core::api::v3::call::{CallContext, CallStep, Continuation, PasswordClaim, begin};
use quorate_core::api::v3::defragment::is_defragmented;
use quorate_core::api::v3::pull::SlicedRead;
use quorate_core::api::v3::{GrpcCode, RpcError, RpcMethod, RpcRequest, RpcResponse, Status, cost};
use quorate_core::base::damage::DamagedValue;
use quorate_core::interface::v3::NodeRequest;
use quorate_core::interface::{Request, Response, View};
use quorate_core::proto::watch::WatchCreateRequest;

use super::CallMetadata;
use crate::channels::audit::AuditGuard;
use crate::channels::published::KeyListener;
use crate::client::ClientPort;
use crate::client::scans::damaged_value;
use crate::client::trace::RequestTrace;
use crate::client::turns::WriteDemand;
use crate::platform::Platform;

pub(super) enum UnaryResponse {
    Complete(RpcResponse),
    /// A response whose keys are still to be read.
    Sliced(Box<SlicedRead>),
}

impl UnaryResponse {
    /// Unwraps the response to a request that returns no keys.
    pub(super) fn into_complete(self) -> Result<RpcResponse, Status> {
        match self {
            Self::Complete(response) => Ok(response),
            Self::Sliced(_) => Err(Status::new(GrpcCode::Internal, "the request reads no range")),
        }
    }
}

impl<P: Platform> ClientPort<P> {
    /// Executes a request as a step of a streaming call.
    pub(super) async fn unary(
        &self,
        request: RpcRequest,
        metadata: &CallMetadata,
    ) -> Result<UnaryResponse, Status> {
        self.traced_unary(request, metadata, &mut RequestTrace::disabled(self)).await
    }

    /// Executes a request that has just been received.
    pub(super) async fn traced_unary(
        &self,
        request: RpcRequest,
        metadata: &CallMetadata,
        trace: &mut RequestTrace<'_, P>,
    ) -> Result<UnaryResponse, Status> {
        trace.update(|record| record.set_request(&request));
        let method = request.method();
        let audit = AuditGuard::start(self.shared.audit.as_deref(), &self.platform, || {
            AuditedRequest::v3(&request, metadata.caller.name(), metadata.address)
        });
        let outcome = self.execute_call(request, metadata, trace).await;
        match (audit, &outcome) {
            (Some(mut audit), Ok(UnaryResponse::Complete(response))) => {
                audit.finish(&AuditOutcome::Response(response));
            }
            (Some(mut audit), Ok(UnaryResponse::Sliced(read))) => {
                audit.finish(&AuditOutcome::Response(read.head()));
            }
            (Some(mut audit), Err(status)) => audit.finish(&AuditOutcome::Failure(status)),
            _ => {}
        }
        let metrics = &self.shared.metrics.registry;
        match &outcome {
            Ok(UnaryResponse::Complete(response)) => {
                metrics.keys.ranges.inc_by(response.ranges());
                metrics.server.record_response(method, response);
            }
            Ok(UnaryResponse::Sliced(_)) => {}
            Err(status) => {
                metrics.server.record_refusal(method, status);
                if method == RpcMethod::Authenticate && status.code == GrpcCode::InvalidArgument {
                    self.shared
                        .metrics
                        .refusals
                        .record_login(self.platform.mono(), metadata.address);
                }
            }
        }
        outcome.map_err(|status| status.for_method(method))
    }

    async fn execute_call(
        &self,
        request: RpcRequest,
        metadata: &CallMetadata,
        trace: &mut RequestTrace<'_, P>,
    ) -> Result<UnaryResponse, Status> {
        let needs = CallNeeds::of_request(&request, metadata.needs_leader);
        if !self.can_serve(needs) {
            trace.stamp(RequestRecord::begin_wait);
            self.await_v3(needs, metadata.patience, metadata.deadline).await?;
            trace.stamp(RequestRecord::end_wait);
        }
        metadata.begin()?;
        if request.method() == RpcMethod::Defragment {
            Box::pin(self.await_sweep(self.with_view(|view| view.keys.compacted())?)).await;
        }
        let physical_compaction = match &request {
            RpcRequest::Compact(request) if request.physical => Some(request.revision),
            _ => None,
        };
        let is_brief = cost::is_brief(&request);
        let mut step = self.with_context(metadata, |context| begin(request, context))?;
        loop {
            step = match step {
                CallStep::Done(outcome) => {
                    if let (Ok(_), Some(revision)) = (&outcome, physical_compaction) {
                        Box::pin(self.await_sweep(revision)).await;
                    }
                    return outcome.map(UnaryResponse::Complete);
                }
                CallStep::List(list) => {
                    trace.stamp(RequestRecord::end_wait);
                    return Ok(UnaryResponse::Sliced(list));
                }
                CallStep::Ask(_, next) if next.is_scan() => {
                    Box::pin(self.scan_step(next, metadata, trace)).await?
                }
                CallStep::Ask(request, next) => {
                    let response = if let Some(len) = cost::queued_len(&request) {
                        self.write(request, len, metadata, trace).await?
                    } else {
                        self.ask_node(Request::V3(request), is_brief, trace).await
                    };
                    self.with_context(metadata, |context| next.answered(response, context))?
                }
                CallStep::Change(change, next) => {
                    let response = self.ask_node(Request::Members(change), is_brief, trace).await;
                    self.with_context(metadata, |context| next.answered(response, context))?
                }
                CallStep::Compute(task, next) => {
                    let computed =
                        Box::pin(self.compute_with_permit(task)).await.ok_or(RpcError::Stopped)?;
                    self.with_context(metadata, |context| next.computed(computed, context))?
                }
                CallStep::Verify(claim, next) => {
                    Box::pin(self.verify_claim(claim, next, metadata)).await?
                }
                CallStep::Sign(text, next) => {
                    let signer = self.shared.options.signer.as_ref();
                    let signature = signer.and_then(|signer| signer.sign(text.as_bytes()));
                    self.with_context(metadata, |context| {
                        next.signed(signature.as_deref(), context)
                    })?
                }
                CallStep::Hash(password, next) => {
                    let hashed = Box::pin(self.hash_new_password(metadata.address, password)).await;
                    let hash = hashed.map_err(|_| RpcError::TooManyRequests)?;
                    self.with_context(metadata, |context| next.hashed(&hash, context))?
                }
                CallStep::Wait(key, next) => {
                    Box::pin(self.wait_for_key(key, next, metadata)).await?
                }
            };
        }
    }

    /// Waits until this member has freed the history before the revision `compacted`.
    async fn await_sweep(&self, compacted: i64) {
        self.shared.published.wait_while_in_service(|view| is_defragmented(view, compacted)).await;
    }

    /// Proposes a write of `len` bytes in its turn, unless it visits too many keys.
    async fn write(
        &self,
        request: Box<NodeRequest>,
        len: usize,
        metadata: &CallMetadata,
        trace: &mut RequestTrace<'_, P>,
    ) -> Result<Response, Status> {
        let (work, refusal) = self.with_view(|view| cost::work(&request, view))?;
        refusal.map_or(Ok(()), Err)?;
        let demand = WriteDemand { client: metadata.client, account: &metadata.account, len, work };
        Ok(self.write_in_turn(self.platform.mono(), Request::V3(request), demand, trace).await)
    }

    /// Runs a read that is not brief, and returns no keys.
    async fn scan_step(
        &self,
        next: Continuation,
        metadata: &CallMetadata,
        trace: &mut RequestTrace<'_, P>,
    ) -> Result<CallStep, Status> {
        trace.stamp(RequestRecord::end_wait);
        let (port, client, metadata) = (self.clone(), metadata.client, metadata.clone());
        let read = move || port.with_context(&metadata, |context| next.scanned(context));
        let (step, waited) = self.scan(client, read).await?;
        trace.update(|record| record.throttled += waited);
        step
    }

    /// Sends a request to the node, and traces the wait for its response.
    async fn ask_node(
        &self,
        request: Request,
        is_brief: bool,
        trace: &mut RequestTrace<'_, P>,
    ) -> Response {
        let is_write = matches!(&request, Request::V3(it) if matches!(**it, NodeRequest::Write(_)));
        let now = self.platform.mono();
        trace.update(|record| record.begin_wait(now));
        let response = self.send_to_node_since(now, request).await;
        // If little work follows, the wait may end with the call. That saves a clock read.
        if !is_write && !is_brief {
            trace.stamp(RequestRecord::end_wait);
        }
        response
    }

    /// Verifies the password of a login.
    async fn verify_claim(
        &self,
        claim: PasswordClaim,
        next: Continuation,
        metadata: &CallMetadata,
    ) -> Result<CallStep, Status> {
        // The prefix separates v3 users from v2 users in the password cache and queue.
        let claim = PasswordClaim { user: ["v3/", &claim.user].concat(), ..claim };
        let verified = self.password_matches(metadata.address, claim).await;
        let is_match = verified.map_err(|_| RpcError::TooManyRequests)?;
        let entropy = self.platform.entropy();
        let now = self.platform.now();
        self.with_context(metadata, |context| next.verified(is_match, entropy, now, context))
    }

    /// Calls `f` with the call's context, based on the latest published view.
    pub(super) fn with_context<T>(
        &self,
        metadata: &CallMetadata,
        f: impl FnOnce(CallContext<'_>) -> T,
    ) -> Result<T, Status> {
        let settings = &self.shared.options.v3;
        let CallMetadata { needs_leader, ref caller, lease_seed: chance, .. } = *metadata;
        let call = || {
            self.with_view(|view| f(CallContext { view, settings, needs_leader, chance, caller }))
        };
        // A view is immutable, so the panic for a damaged value concerns only this call.
        catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|panic| {
            if DamagedValue::in_panic(&*panic).is_none() {
                resume_unwind(panic);
            }
            Err(damaged_value())
        })
    }

    /// Calls `f` with the latest published view.
    pub(super) fn with_view<T>(&self, f: impl FnOnce(&View) -> T) -> Result<T, Status> {
        self.shared.published.with_view(f).ok_or_else(|| RpcError::TimedOut.into())
    }

    /// Waits until a change of the watched key lets the call continue.
    async fn wait_for_key(
        &self,
        mut key: Bytes,
        next: Continuation,
        metadata: &CallMetadata,
    ) -> Result<CallStep, Status> {
        let listener = self.shared.published.listeners.add();
        self.listen_to_key(&listener, &key);
        let mut guard = KeyWaitGuard { port: self, next: Some(next) };
        let changed = poll_fn(|cx| {
            listener.register_waker(cx.waker());
            loop {
                let Some(next) = guard.next.take() else { return Poll::Pending };
                match self.with_context(metadata, |context| next.changed(context)) {
                    Ok(CallStep::Wait(next_key, next)) => {
                        guard.next = Some(next);
                        if next_key == key {
                            return Poll::Pending;
                        }
                        self.listen_to_key(&listener, &next_key);
                        key = next_key;
                    }
                    step => return Poll::Ready(step),
                }
            }
        });
        tokio::select! {
            biased;
            step = changed => step,
            () = self.stopping() => Err(RpcError::Stopped.into()),
        }
    }

    fn listen_to_key(&self, listener: &KeyListener, key: &Bytes) {
        let watched = WatchCreateRequest { key: key.clone(), ..WatchCreateRequest::default() };
        self.shared.published.with_view(|view| listener.listen(0, &watched, &view.keys));
    }
}

/// Cleans up through the node if the client abandons a call that waits for a key.
struct KeyWaitGuard<'a, P: Platform> {
    port: &'a ClientPort<P>,
    next: Option<Continuation>,
}

impl<P: Platform> Drop for KeyWaitGuard<'_, P> {
    fn drop(&mut self) {
        let Some(node_request) = self.next.take().and_then(|next| next.abandoned()) else { return };
        let port = self.port.clone();
        self.port.tasks.spawn(&self.port.platform, async move {
            // The client is gone, so the response is discarded.
            drop(port.node.request(None, Request::V3(node_request)).await);
        });
    }
}
