//! Why the server ends a stream.

use std::pin::Pin;
use std::task::{Context, Poll};

use quorate_core::api::v3::{RpcError, Status};

use crate::client::port::ClientPort;
use crate::platform::Platform;

/// Ends when the stream must end: this server stops, or there is no leader for too long.
pub(super) struct StreamCloser(Pin<Box<dyn Future<Output = RpcError> + Send>>);

impl StreamCloser {
    pub(super) fn new<P: Platform>(port: &ClientPort<P>, needs_leader: bool) -> Self {
        let port = port.clone();
        Self(Box::pin(async move {
            let timeout = port.shared.options.v3.without_leader;
            let published = &port.shared.published;
            tokio::select! {
                biased;
                () = port.tasks.draining() => RpcError::Stopped,
                () = published.wait_leaderless(&port.platform, timeout), if needs_leader => {
                    RpcError::NoLeader
                }
            }
        }))
    }

    /// Returns the error that ends the stream. Not to be polled again after that.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Status> {
        self.0.as_mut().poll(cx).map(Status::from)
    }
}
