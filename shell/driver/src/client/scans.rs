//! Runs scans, sorts and reads from the disk on a few threads that serve no connections.
//!
//! Each scan is one slice of work, so all have the same cost in their fair queue.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use quorate_core::api::fair_queue::ClientKey;
use quorate_core::api::v3::{GrpcCode, Status};
use quorate_core::base::thresholds::Threshold;
use tokio::sync::oneshot;

use super::ClientPort;
use crate::platform::Platform;

/// Resolves to the result of a scan, and the time that it waited for its turn. Dropping it cancels a
/// scan that has not begun.
pub(super) struct Scan<T>(oneshot::Receiver<(T, Duration)>);

/// The error of a read that has met a damaged value.
pub(super) fn damaged_value() -> Status {
    let message = "etcdserver: a value is damaged on this member; retry, or use another member";
    Status::new(GrpcCode::Unavailable, message)
}

impl<P: Platform> ClientPort<P> {
    pub(super) fn scan<T: Send + 'static>(
        &self,
        client: ClientKey,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Scan<T> {
        let port = self.clone();
        let (mut sender, result) = oneshot::channel();
        // In a task of its own, the turn ends with the work, however slowly the client reads.
        self.tasks.spawn(&self.platform, async move {
            let since = port.platform.mono();
            let turn = port.scans.join(client, 1);
            port.shared.thresholds.mark_if(Threshold::ClientScans, !turn.is_immediate);
            tokio::select! {
                biased;
                () = sender.closed() => return,
                () = turn.wait() => {}
            }
            let waited = port.platform.mono().since(since);
            drop(sender.send((port.platform.run_blocking(work).await, waited)));
        });
        Scan(result)
    }
}

impl<T> Future for Scan<T> {
    type Output = Result<(T, Duration), Status>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        // A damaged value ends the task with a panic.
        Pin::new(&mut self.0).poll(cx).map_err(|_| damaged_value())
    }
}
