//! Holds a handshake or a call until the member can serve it, or refuses the call, as the core decides.

use std::sync::Arc;

use quorate_core::api::readiness::{CallNeeds, Handshake, Patience, handshake_delay};
use quorate_core::api::v2::read::not_ready;
use quorate_core::api::v3::{RpcError, Status};
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::base::phase::Phase;
use quorate_core::base::time::Instant;
use quorate_core::interface::View;

use super::ClientPort;
use crate::concurrency::timer::with_timeout;
use crate::platform::Platform;

impl<P: Platform> ClientPort<P> {
    pub(super) fn is_serving(&self) -> bool {
        self.shared.published.with_view(View::phase) == Some(Phase::Serving)
    }

    pub(super) fn can_serve(&self, needs: CallNeeds) -> bool {
        self.shared.published.with_view(|view| needs.are_met(view)) == Some(true)
    }

    /// Waits until a new HTTP/2 connection may have its handshake.
    pub(super) async fn await_handshake(&self) -> Handshake {
        let published = &self.shared.published;
        let late = async {
            let delay = handshake_delay(self.rng.next_u64());
            loop {
                published.wait_for(|view| Handshake::of(view) == Handshake::Late).await;
                let changed = published.wait_for(|view| Handshake::of(view) != Handshake::Late);
                if with_timeout(&self.platform, delay, changed).await.is_none() {
                    return;
                }
            }
        };
        tokio::select! {
            biased;
            _ = published.wait_for(|view| Handshake::of(view) == Handshake::Now) => Handshake::Now,
            // A proxy keeps the last view of its boot.
            () = published.wait_for_proxy() => Handshake::Now,
            () = late => Handshake::Late,
        }
    }

    /// Waits until this member can serve a v3 call, whose client gives up at `deadline`.
    pub(super) async fn await_v3(
        &self,
        needs: CallNeeds,
        patience: Patience,
        deadline: Option<Instant>,
    ) -> Result<(), Status> {
        if self.can_serve(needs) {
            return Ok(());
        }
        let view = Box::pin(self.deciding_view(needs, patience, deadline)).await;
        let view = view.ok_or(RpcError::TimedOut)?;
        if needs.are_met(&view) { Ok(()) } else { Err(needs.refusal(&view)) }
    }

    /// Waits until this member can serve a v2 request. Returns the view that can.
    pub(crate) async fn await_v2(
        &self,
        needs: CallNeeds,
        head: &RequestHead,
    ) -> Result<Arc<View>, Reply> {
        let view = Box::pin(self.deciding_view(needs, Patience::of_http(head), None)).await;
        let view = view.ok_or_else(|| not_ready(None))?;
        if needs.are_met(&view) { Ok(view) } else { Err(needs.v2_refusal(&view)) }
    }

    pub(super) async fn delay_version(&self, head: &RequestHead) {
        self.deciding_view(CallNeeds::VERSION, Patience::of_http(head), None).await;
    }

    /// Returns the view with which a call is served or refused. `None` if none has been published.
    async fn deciding_view(
        &self,
        needs: CallNeeds,
        patience: Patience,
        deadline: Option<Instant>,
    ) -> Option<Arc<View>> {
        let (platform, published) = (&self.platform, &self.shared.published);
        let request_timeout = self.shared.options.request_timeout;
        let waiting = async {
            let mut since = platform.mono();
            let mut view =
                with_timeout(platform, request_timeout, published.wait_for(|_| true)).await?;
            while !needs.are_met(&view) {
                let time_left = deadline.map(|deadline| deadline.since(since));
                let max_wait =
                    |view: &View| needs.max_wait(view, patience, time_left, request_timeout);
                let (limit, was_starting) = (max_wait(&view), view.phase().is_starting());
                let rest = limit.map(|limit| limit.saturating_sub(platform.mono().since(since)));
                if rest.is_some_and(|rest| rest.is_zero()) {
                    break;
                }
                // A view that is held during the wait would pin its version of the store.
                drop(view);
                let changed = published.wait_for(|it| needs.are_met(it) || max_wait(it) != limit);
                with_timeout(platform, rest, changed).await;
                view = published.view()?;
                // A call that has outlasted the start has the time of a new call for any further wait.
                if was_starting && !view.phase().is_starting() {
                    since = platform.mono();
                }
            }
            Some(view)
        };
        tokio::select! {
            biased;
            view = waiting => view,
            () = published.wait_for_proxy() => published.view(),
            () = self.tasks.draining() => published.view(),
        }
    }

    /// Resolves when the calls that have no end of their own must end: the member drains, or has halted.
    pub(super) async fn stopping(&self) {
        tokio::select! {
            biased;
            _ = self.shared.published.wait_for(|view| view.phase().is_draining()) => {}
            () = self.tasks.draining() => {}
        }
    }
}
