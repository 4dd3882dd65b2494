//! Produces the chunks of a long response on another thread, one batch ahead of the client.
//!
//! Reading stored values may block on the disk. On a thread that serves connections, that would
//! delay other clients and the event loop.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::vec;

use crate::platform::Platform;

/// Chunks per batch. With chunks of 32 or 64 KiB, this amortizes the thread switch.
const BATCH_CHUNKS: usize = 16;

/// Resolves to the next batch, and to the iterator unless it is exhausted.
type BatchFuture<I> = Pin<Box<dyn Future<Output = (Vec<<I as Iterator>::Item>, Option<I>)> + Send>>;

/// Polls a blocking iterator. At most two batches of its items are in memory.
pub(crate) struct ReadAhead<P, I: Iterator> {
    platform: P,
    ready: vec::IntoIter<I::Item>,
    next: Option<BatchFuture<I>>,
}

impl<P: Platform, I: Iterator<Item: Send> + Send + 'static> ReadAhead<P, I> {
    pub(crate) fn new(platform: P, chunks: I) -> Self {
        let next = Some(produce(&platform, chunks));
        Self { platform, ready: Vec::new().into_iter(), next }
    }

    pub(crate) const fn platform(&self) -> &P {
        &self.platform
    }

    pub(crate) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<I::Item>> {
        if let Some(chunk) = self.ready.next() {
            return Poll::Ready(Some(chunk));
        }
        let Some(next) = &mut self.next else { return Poll::Ready(None) };
        let (batch, rest) = ready!(next.as_mut().poll(cx));
        self.ready = batch.into_iter();
        self.next = rest.map(|rest| produce(&self.platform, rest));
        // Yield to other tasks between batches, even if the client always keeps up.
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

fn produce<I: Iterator<Item: Send> + Send + 'static>(
    platform: &impl Platform,
    mut chunks: I,
) -> BatchFuture<I> {
    platform.run_blocking(move || {
        let batch: Vec<_> = chunks.by_ref().take(BATCH_CHUNKS).collect();
        let rest = (batch.len() == BATCH_CHUNKS).then_some(chunks);
        (batch, rest)
    })
}
