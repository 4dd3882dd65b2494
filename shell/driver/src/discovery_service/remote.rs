//! Keeps tokens in another cluster.
//!
//! Each request begins with a read. The member that answers it also gets the rest of the request. A
//! write that may have been carried out is never repeated: the client would be told that its own
//! registration belongs to another.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use quorate_core::api::discovery_service::Backend;
use quorate_core::api::{LocalRead, discovery_service as service};
use quorate_core::base::http::{Call, CallResponse, Reply};
use quorate_core::state::v2::store::{Command, Watch};
use tracing::warn;

use super::{TokenStore, WaitResult, store_index};
use crate::outbound;
use crate::platform::Platform;
use crate::shutdown::TaskGroup;

/// How long the head of a poll may take.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// A client of that cluster.
#[derive(Clone)]
pub(super) struct RemoteStore<P: Platform> {
    platform: P,
    tasks: TaskGroup,
    backend: Arc<Backend>,
    /// The member that has answered last.
    preferred: Arc<AtomicUsize>,
}

impl<P: Platform> RemoteStore<P> {
    pub(super) fn new(platform: P, tasks: TaskGroup, backend: Arc<Backend>) -> Self {
        Self { platform, tasks, backend, preferred: Arc::default() }
    }

    async fn call(&self, call: Call) -> Result<CallResponse, String> {
        outbound::call(&self.platform, &self.tasks, call).await
    }

    /// Sends `call` to one member after the other, and returns the first answer that is no server
    /// error. If there is none, returns the last error.
    async fn try_members(&self, call: impl Fn(usize) -> Call) -> CallResponse {
        let start = self.preferred.load(Ordering::Relaxed);
        let mut failed = None;
        for member in (start..).take(self.backend.members()) {
            match self.call(call(member)).await {
                Ok(response) if response.status < 500 => {
                    self.preferred.store(member % self.backend.members(), Ordering::Relaxed);
                    if matches!(response.status, 401 | 403) {
                        warn!(
                            "the cluster that keeps the tokens refused access: check the user and \
                             password in -endpoints"
                        );
                    }
                    return response;
                }
                Ok(response) => failed = Some(response),
                Err(cause) => warn!("no answer from the cluster that keeps the tokens: {cause}"),
            }
        }
        failed.unwrap_or_else(no_response)
    }
}

impl<P: Platform> TokenStore for RemoteStore<P> {
    async fn read(&self, read: &LocalRead) -> CallResponse {
        self.try_members(|member| self.backend.read(member, read)).await
    }

    async fn write(&self, request: Command) -> CallResponse {
        let member = self.preferred.load(Ordering::Relaxed);
        self.call(self.backend.write(member, &request)).await.unwrap_or_else(|cause| {
            warn!("no answer to a write from the cluster that keeps the tokens: {cause}");
            no_response()
        })
    }

    async fn watch(&self, watch: &Watch, timeout: Duration) -> WaitResult {
        let member = self.preferred.load(Ordering::Relaxed);
        let call = self.backend.wait(member, watch, HEADER_TIMEOUT);
        let pending = tokio::select! {
            biased;
            pending = outbound::send(&self.platform, &self.tasks, &call) => pending,
            () = self.platform.sleep(HEADER_TIMEOUT) => return WaitResult::Interrupted,
        };
        let Ok(pending) = pending else { return WaitResult::Interrupted };
        let head = pending.head();
        tokio::select! {
            biased;
            result = pending.collect() => match result {
                // A member that stops ends a poll like this.
                Ok(response) if response.status == 200 && response.body.is_empty() => WaitResult::Interrupted,
                Ok(response) if response.status < 500 => WaitResult::Response(response),
                Ok(_) | Err(_) => WaitResult::Interrupted,
            },
            () = self.platform.sleep(timeout) => WaitResult::TimedOut(store_index(&head)),
        }
    }

    async fn health(&self) -> Reply {
        service::health(&self.try_members(|member| self.backend.health(member)).await)
    }

    async fn metrics(&self) -> String {
        String::new()
    }
}

fn no_response() -> CallResponse {
    service::to_response(service::unavailable("the cluster that keeps the tokens does not answer"))
}
