//! Notices that an HTTP/1 client no longer waits for its write.
//!
//! A client that gives up closes its connection. But some clients close their sending side right
//! after the request, and still read the response. Both look the same to the server, apart from
//! their timing. HTTP/2 needs none of this, because a reset drops the call.

use quorate_core::interface::{RequestFailure, Response, View};

use super::ClientPort;
use crate::http::{Incoming, MAX_HALF_CLOSE_DELAY};
use crate::platform::Platform;

impl<P: Platform> ClientPort<P> {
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
        tokio::select! {
            biased;
            response = write => response,
            () = self.hung_up(request) => Response::Failed(RequestFailure::TimedOut),
        }
    }
}
