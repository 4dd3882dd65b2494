//! Runs scans, sorts and reads from the disk on a few threads that serve no connections.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::fair_queue::ClientKey;
use quorate_core::api::v3::{GrpcCode, Status};
use quorate_core::internal::Threshold;
use tokio::sync::oneshot;

use super::ClientPort;
use super::throttle::Throttle;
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

type Chunks<T> = Box<dyn Iterator<Item = T> + Send>;

/// A chunk with the rest of its iterator, unless that is exhausted.
type Step<T> = Option<(T, Chunks<T>)>;

/// Polls an iterator that reads from the store. Each chunk is a scan, and first waits for memory.
pub(super) struct ScannedChunks<P: Platform, T> {
    port: ClientPort<P>,
    client: ClientKey,
    account: Account,
    throttle: Throttle<P>,
    idle: Option<Chunks<T>>,
    running: Option<(Scan<Step<T>>, Reservation)>,
}

impl<P: Platform, T: Send + 'static> ScannedChunks<P, T> {
    pub(super) fn new(
        port: &ClientPort<P>,
        client: ClientKey,
        account: Account,
        chunks: impl Iterator<Item = T> + Send + 'static,
    ) -> Self {
        let (port, throttle) = (port.clone(), Throttle::new(port));
        Self { port, client, account, throttle, idle: Some(Box::new(chunks)), running: None }
    }

    /// Whether a pending poll waits for memory.
    pub(super) const fn is_throttled(&self) -> bool {
        self.idle.is_some()
    }

    pub(super) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<T, Status>>> {
        if self.idle.is_some() {
            let thresholds = &self.port.shared.thresholds;
            let bytes = thresholds.get(Threshold::ScanChunkBytes);
            let waits = || thresholds.mark_if(Threshold::ScanChunkBytes, !self.account.fits(bytes));
            ready!(self.throttle.poll(cx, || (!waits()).then_some(())))?;
            self.running = self.idle.take().map(|mut chunks| {
                let scan = self.port.scan(self.client, move || Some((chunks.next()?, chunks)));
                (scan, self.account.charge(bytes))
            });
        }
        let Some((scan, _)) = &mut self.running else { return Poll::Ready(None) };
        let scanned = ready!(Pin::new(scan).poll(cx));
        self.running = None;
        let (chunk, rest) = scanned?.0.unzip();
        self.idle = rest;
        Poll::Ready(chunk.map(Ok))
    }
}
