//! Produces the chunks of a long response on another thread, one batch ahead of the client.
//!
//! Reading stored values may block on the disk. On a thread that serves connections, that would
//! delay other clients and the event loop.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use std::vec;

use crate::channels::published::PublishedView;
use crate::platform::Platform;

/// Chunks per batch. With chunks of 32 or 64 KiB, this amortizes the thread switch.
const BATCH_CHUNKS: usize = 16;

/// The pause before a batch while clients write. Without it, encoding and encryption take two CPUs.
const PAUSE: Duration = Duration::from_millis(3);

/// Resolves to the next batch, and to the iterator unless it is exhausted.
type BatchFuture<I> = Pin<Box<dyn Future<Output = (Vec<<I as Iterator>::Item>, Option<I>)> + Send>>;

/// Polls a blocking iterator. At most two batches of its items are in memory.
pub(crate) struct ReadAhead<P, I: Iterator> {
    platform: P,
    ready: vec::IntoIter<I::Item>,
    next: Option<BatchFuture<I>>,
    /// Set if writes have priority, with the applied index at the last batch.
    writes: Option<(Arc<PublishedView>, u64)>,
}

impl<P: Platform, I: Iterator<Item: Send> + Send + 'static> ReadAhead<P, I> {
    pub(crate) fn new(platform: P, chunks: I) -> Self {
        let next = Some(produce(&platform, chunks));
        Self { platform, ready: Vec::new().into_iter(), next, writes: None }
    }

    /// Pauses between batches while the member applies writes.
    pub(crate) fn yielding_to_writes(self, published: Arc<PublishedView>) -> Self {
        Self { writes: Some((published, 0)), ..self }
    }

    fn has_new_writes(&mut self) -> bool {
        let Some((published, seen)) = &mut self.writes else { return false };
        published.with_view(|view| std::mem::replace(seen, view.applied) < view.applied)
            == Some(true)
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
        self.next = rest.map(|rest| {
            if !self.has_new_writes() {
                return produce(&self.platform, rest);
            }
            let platform = self.platform.clone();
            Box::pin(async move {
                platform.sleep(PAUSE).await;
                produce(&platform, rest).await
            })
        });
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
