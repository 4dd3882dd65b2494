//! Stores discovery tokens in another cluster.
//!
//! Each request starts with a read, and the member that responds also gets the request's writes. A
//! write that may have been applied is never retried: the client would be told that its own
//! registration belongs to another member.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use quorate_core::api::discovery_service::Backend;
use quorate_core::api::discovery_service::backend::listing_call;
use quorate_core::api::discovery_service::listing::{DirListing, ListingParser};
use quorate_core::api::{LocalRead, discovery_service as service};
use quorate_core::base::http::{Call, CallResponse, Reply};
use quorate_core::state::v2::store::{Command, Watch};
use tracing::warn;

use super::{TokenStore, WaitResult, store_index};
use crate::concurrency::timer::with_timeout;
use crate::outbound;
use crate::outbound::fetch::{FetchResult, fetch};
use crate::platform::Platform;
use crate::shutdown::TaskGroup;

/// Timeout for the response head of a watch.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// A client of the cluster that stores the tokens.
#[derive(Clone)]
pub(super) struct RemoteStore<P: Platform> {
    platform: P,
    tasks: TaskGroup,
    backend: Arc<Backend>,
    /// The index of the member that responded last.
    preferred: Arc<AtomicUsize>,
}

impl<P: Platform> RemoteStore<P> {
    pub(super) fn new(platform: P, tasks: TaskGroup, backend: Arc<Backend>) -> Self {
        Self { platform, tasks, backend, preferred: Arc::default() }
    }

    async fn call(&self, call: Call) -> Result<CallResponse, String> {
        outbound::call(&self.platform, &self.tasks, call).await.map_err(|error| error.message)
    }

    /// Tries `call` on each member in turn. Returns the first response that is not a server error,
    /// or else the last error.
    async fn try_members(&self, call: impl Fn(usize) -> Call) -> CallResponse {
        let start = self.preferred.load(Ordering::Relaxed);
        let mut failed = None;
        for member in (start..).take(self.backend.members()) {
            match self.call(call(member)).await {
                Ok(response) if response.status < 500 => {
                    self.preferred.store(member % self.backend.members(), Ordering::Relaxed);
                    if matches!(response.status, 401 | 403) {
                        warn!(
                            event = "backend_access_denied",
                            "the discovery backend refused access: check the user and password in \
                             -endpoints"
                        );
                    }
                    return response;
                }
                Ok(response) => failed = Some(response),
                Err(cause) => warn!(
                    event = "backend_read_failed",
                    "read from the discovery backend failed: {cause}"
                ),
            }
        }
        failed.unwrap_or_else(no_response)
    }
}

impl<P: Platform> TokenStore for RemoteStore<P> {
    async fn read(&self, read: &LocalRead) -> CallResponse {
        self.try_members(|member| self.backend.read(member, read)).await
    }

    async fn list(&self, dir: &LocalRead) -> Option<DirListing> {
        // A listing waits long for a silent member, so a short read first finds a healthy one.
        if self.health().await.status != 200 {
            return None;
        }
        let call = listing_call(&self.backend, self.preferred.load(Ordering::Relaxed), dir);
        let mut parser = ListingParser::default();
        let listing = match fetch(&self.platform, &call, |chunk| parser.push(chunk)).await {
            FetchResult::Whole => parser.finish(),
            FetchResult::Refused(response) => DirListing::parse(&response),
            FetchResult::Stopped(cause) | FetchResult::Broken(cause) => Err(cause),
        };
        let log = |cause: &String| {
            warn!(
                event = "backend_read_failed",
                "cannot list the tokens in the discovery backend, so expired ones stay: {cause}"
            );
        };
        listing.inspect_err(log).ok()
    }

    async fn write(&self, request: Command) -> CallResponse {
        let member = self.preferred.load(Ordering::Relaxed);
        self.call(self.backend.write(member, &request)).await.unwrap_or_else(|cause| {
            warn!(event = "backend_write_failed", "write to the discovery backend failed: {cause}");
            no_response()
        })
    }

    async fn watch(&self, watch: &Watch, timeout: Duration) -> WaitResult {
        let member = self.preferred.load(Ordering::Relaxed);
        let call = self.backend.wait(member, watch, HEADER_TIMEOUT);
        let sending = outbound::send(&self.platform, &self.tasks, &call);
        let Some(Ok(mut pending)) = with_timeout(&self.platform, HEADER_TIMEOUT, sending).await
        else {
            return WaitResult::Interrupted;
        };
        let head = pending.head();
        match with_timeout(&self.platform, timeout, pending.collect()).await {
            // A member that shuts down ends its watches with an empty body.
            Some(Ok(end)) if end.status == 200 && end.body.is_empty() => WaitResult::Interrupted,
            Some(Ok(response)) if response.status < 500 => WaitResult::Response(response),
            Some(_) => WaitResult::Interrupted,
            None => WaitResult::TimedOut(store_index(&head)),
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
    service::to_response(service::unavailable("the discovery backend is unreachable"))
}
