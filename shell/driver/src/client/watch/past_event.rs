//! Serves a v2 watch whose event is in the history already.
//!
//! Long values are escaped while the client reads them, so slow clients share the history's copy.

use std::task::{Context, Poll};

use bytes::Bytes;
use quorate_core::api::Rendered;
use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::v2::read::past_event;
use quorate_core::api::v2::render::{self, ChunkedBody};
use quorate_core::api::watch_guard::WatchGuard;
use quorate_core::interface::{Response, View};
use quorate_core::state::v2::store::Watch;

use crate::client::ClientPort;
use crate::http::{BodyError, BodyStream, ServerResponse};
use crate::platform::Platform;

struct PastEventBody<P: Platform> {
    port: ClientPort<P>,
    index: u64,
    chunks: ChunkedBody,
    /// Covers the unsent values, once the history has dropped them.
    pinned: Reservation,
}

impl<P: Platform> BodyStream for PastEventBody<P> {
    fn poll_chunk(
        &mut self,
        _: &mut Context<'_>,
        _: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>> {
        Poll::Ready(self.chunks.next().map(Ok))
    }

    fn check_budget(&mut self) -> Result<(), BodyError> {
        let is_dropped = |view: &View| self.index < view.store.history().start();
        if self.port.shared.published.with_view(is_dropped) == Some(true) {
            self.pinned.grow(self.chunks.unescaped_len().saturating_sub(self.pinned.bytes()))?;
        }
        Ok(())
    }
}

/// Returns the response, or `None` if the watch must go to the node.
pub(super) fn respond<P: Platform>(
    port: &ClientPort<P>,
    watch: &Watch,
    guard: &mut WatchGuard,
    account: &Account,
) -> Option<ServerResponse> {
    // The client may have lost its permission while its password was checked.
    let shared = &port.shared;
    let find =
        |view: &View| past_event(view, watch).filter(|_| guard.allows(&shared.exposure, view));
    let past = shared.published.with_view(find)??;
    let (first @ Response::Watching { stamp }, Response::Event(event)) = past else { return None };
    let Rendered::Head(head) = port.render(&first) else { return None };
    let index = event.index;
    // A watch's body is that of the write which caused its event.
    let write = Response::Keys { result: Ok(event), stamp };
    let reply = render::success(&write, None, false, || port.cluster_time(), Vec::new)?;
    let chunks = ChunkedBody::new(reply.body, reply.omitted);
    let body =
        PastEventBody { port: port.clone(), index, chunks, pinned: account.pins().charge(0) };
    Some(ServerResponse::long_poll(head, body))
}
