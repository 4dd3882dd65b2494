//! Notices that an HTTP/1 client no longer waits for its write.
//!
//! A client that gives up closes its connection. But some clients close their sending side right
//! after the request, and still read the response. Both look the same to the server, apart from
//! their timing. HTTP/2 needs none of this, because a reset drops the call.

use futures_util::FutureExt as _;
use quorate_core::interface::{RequestFailure, Response, View};

use super::ClientPort;
use crate::http::{Incoming, MAX_HALF_CLOSE_DELAY};
use crate::platform::Platform;

impl<P: Platform> ClientPort<P> {
    /// Whether the client has left while its request waited for the member's start. It may have written
    /// a newer value at another member since, which this write must not replace.
    pub(super) fn has_left(&self, request: &mut Incoming<'_>) -> bool {
        let is_long = |since| self.platform.mono().since(since) > MAX_HALF_CLOSE_DELAY;
        request.held_since.is_some_and(is_long) && request.closed().now_or_never().is_some()
    }

    /// Resolves when the write that has just arrived in `request` must be given up.
    pub(super) async fn hung_up(&self, request: &mut Incoming<'_>) {
        let published = &self.shared.published;
        let (arrived, term) = (self.platform.mono(), published.with_view(|view| view.term));
        request.closed().await;
        if self.platform.mono().since(arrived) <= MAX_HALF_CLOSE_DELAY {
            // The client may still wait, so the current leader gets the write. It may also have
            // gone, so the next leader does not.
            let is_deposed = move |view: &View| view.leader.is_none() || Some(view.term) != term;
            Box::pin(published.wait_for(is_deposed)).await;
        }
    }

    /// Awaits the response to a v2 write, which times out if its client hangs up.
    pub(super) async fn while_client_waits(
        &self,
        request: &mut Incoming<'_>,
        write: impl Future<Output = Response> + Unpin,
    ) -> Response {
        if self.has_left(request) {
            return Response::Failed(RequestFailure::TimedOut);
        }
        tokio::select! {
            biased;
            response = write => response,
            () = self.hung_up(request) => Response::Failed(RequestFailure::TimedOut),
        }
    }
}
