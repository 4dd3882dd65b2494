//! Holds a call until the member can serve it, or refuses it, as the core decides.

use std::sync::Arc;

use quorate_core::api::v2::read::not_ready;
use quorate_core::api::v3::{RpcError, Status};
use quorate_core::base::http::Reply;
use quorate_core::base::time::Instant;
use quorate_core::interface::View;
use quorate_core::internal::{CallNeeds, CallVerdict};

use super::ClientPort;
use crate::platform::Platform;
use crate::timer::with_timeout;

impl<P: Platform> ClientPort<P> {
    pub(super) fn can_serve(&self, needs: CallNeeds) -> bool {
        self.shared.published.with_view(|view| needs.verdict(view)) == Some(CallVerdict::Serve)
    }

    /// Waits until this member can serve a v3 call, whose client gives up at `deadline`.
    pub(super) async fn await_v3(
        &self,
        needs: CallNeeds,
        deadline: Option<Instant>,
    ) -> Result<(), Status> {
        if self.can_serve(needs) {
            return Ok(());
        }
        let view = Box::pin(self.deciding_view(needs, deadline)).await.ok_or(RpcError::TimedOut)?;
        if needs.verdict(&view) == CallVerdict::Serve { Ok(()) } else { Err(needs.refusal(&view)) }
    }

    /// Waits until this member can serve a v2 request. Returns the view that can.
    pub(crate) async fn await_v2(&self, needs: CallNeeds) -> Result<Arc<View>, Reply> {
        let view =
            Box::pin(self.deciding_view(needs, None)).await.ok_or_else(|| not_ready(None))?;
        if needs.verdict(&view) == CallVerdict::Serve {
            Ok(view)
        } else {
            Err(needs.v2_refusal(&view))
        }
    }

    /// Returns the view with which a call is served or refused. `None` if none has been published.
    async fn deciding_view(
        &self,
        needs: CallNeeds,
        deadline: Option<Instant>,
    ) -> Option<Arc<View>> {
        let (platform, published) = (&self.platform, &self.shared.published);
        let time_left = deadline.map(|deadline| deadline.since(platform.mono()));
        let phase = published.with_view(View::phase);
        let max_wait = needs.max_wait(phase, time_left, self.shared.options.request_timeout);
        let deciding = async {
            let mut last = CallVerdict::Wait;
            let mut only_waiter = None;
            loop {
                let view = published.wait_for(|it| needs.verdict(it) != last).await;
                last = needs.verdict(&view);
                match last {
                    CallVerdict::Wait => {}
                    CallVerdict::WaitAlone => {
                        only_waiter = only_waiter.or_else(|| self.long_wait.try_acquire().ok());
                        if only_waiter.is_none() {
                            return view;
                        }
                    }
                    CallVerdict::RefuseAfter(pause) if !pause.is_zero() => {
                        let changed = published.wait_for(|it| needs.verdict(it) != last);
                        if with_timeout(platform, pause, changed).await.is_none() {
                            return view;
                        }
                    }
                    CallVerdict::RefuseAfter(_) | CallVerdict::Serve => return view,
                }
            }
        };
        tokio::select! {
            biased;
            view = deciding => Some(view),
            () = platform.sleep(max_wait) => published.view(),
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
