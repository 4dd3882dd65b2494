//! Applies `-max-concurrent-streams` to the JSON gateway.
//!
//! etcd's gateway is one gRPC client, so its calls share the streams of one connection. An HTTP/1
//! client opens a connection for each call, so a limit for each connection would never apply.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The limit on the open calls of all gateway clients together.
pub(in crate::client) struct GatewayLimit {
    /// `None` without a limit.
    streams: Option<Arc<Semaphore>>,
    /// While auth is enabled, clients without a login must not take the streams of the others.
    anonymous_streams: Option<Arc<Semaphore>>,
}

/// Counts a call as open until it is dropped.
pub(super) struct StreamPermit {
    _permit: Option<OwnedSemaphorePermit>,
}

impl GatewayLimit {
    /// `u32::MAX` means no limit.
    pub(in crate::client) fn new(streams: u32) -> Self {
        let permits = (streams < u32::MAX).then(|| Semaphore::MAX_PERMITS.min(streams as usize));
        let semaphore = || permits.map(Semaphore::new).map(Arc::new);
        Self { streams: semaphore(), anonymous_streams: semaphore() }
    }

    /// Waits until a stream is free. Calls get streams in the order of their arrival.
    pub(super) async fn acquire(&self, is_anonymous: bool) -> StreamPermit {
        let streams = if is_anonymous { &self.anonymous_streams } else { &self.streams };
        let Some(streams) = streams else { return StreamPermit { _permit: None } };
        StreamPermit { _permit: Arc::clone(streams).acquire_owned().await.ok() }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    fn try_acquire(limit: &GatewayLimit, is_anonymous: bool) -> Option<StreamPermit> {
        match pin!(limit.acquire(is_anonymous)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(permit) => Some(permit),
            Poll::Pending => None,
        }
    }

    #[test]
    fn anonymous_clients_take_no_streams_of_other_clients() {
        let limit = GatewayLimit::new(1);
        let open = [true, false].map(|is_anonymous| try_acquire(&limit, is_anonymous));
        assert!(open.iter().all(Option::is_some));
        assert!(try_acquire(&limit, true).is_none() && try_acquire(&limit, false).is_none());
    }
}
