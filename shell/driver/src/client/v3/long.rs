//! Long answers, which are written as the client takes them.

use std::future::poll_fn;
use std::mem;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::HeaderMap;
use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::v3::cost::PinnedHistory;

use super::throttle::Throttle;
use crate::client::pinned::Pinned;
use crate::client::port::Port;
use crate::http::{Broken, Parts};
use crate::platform::Platform;

/// The room that the client's budget must have before a chunk is read from the store, in bytes.
const CHUNK_BYTES: usize = 512 << 10;

/// A long response. All its chunks can be written at any time. So other tasks, such as the loop, get their
/// turn between them.
pub(super) struct Long<P: Platform, I> {
    chunks: I,
    source: Source<P>,
    trailers: Option<HeaderMap>,
    /// Whether the last poll had a chunk.
    has_written: bool,
}

/// Where the keys of a long response are.
enum Source<P: Platform> {
    Memory { _reservation: Reservation },
    Store { account: Account, pinned: Pinned, throttle: Throttle<P> },
}

impl<P: Platform, I> Long<P, I> {
    /// A response that is built, and whose memory is reserved.
    pub(super) const fn built(chunks: I, reservation: Reservation) -> Self {
        let source = Source::Memory { _reservation: reservation };
        Self { chunks, source, trailers: None, has_written: false }
    }

    /// A response that is read from a version of the store.
    pub(super) fn stored(
        chunks: I,
        port: &Port<P>,
        history: PinnedHistory,
        account: Account,
    ) -> Self {
        let pinned = Pinned::new(&port.shared.published, history, &account);
        let source = Source::Store { account, pinned, throttle: Throttle::new(port) };
        Self { chunks, source, trailers: None, has_written: false }
    }

    pub(super) fn with_trailers(self, trailers: HeaderMap) -> Self {
        Self { trailers: Some(trailers), ..self }
    }
}

impl<P: Platform, I: Iterator<Item = Bytes> + Send> Parts for Long<P, I> {
    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Broken>>> {
        if mem::take(&mut self.has_written) {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        if let Source::Store { account, pinned, throttle } = &mut self.source {
            let attempt = || match account.fits(CHUNK_BYTES) {
                true => Some(Ok(())),
                false => pinned.review().err().map(Err),
            };
            let reviewed = ready!(throttle.poll(cx, attempt)).map_err(|_| Broken::too_slow())?;
            reviewed.map_err(Broken::from)?;
        }
        self.has_written = true;
        Poll::Ready(self.chunks.next().map(Ok))
    }

    fn review(&mut self) -> Result<(), Broken> {
        match &mut self.source {
            Source::Store { pinned, .. } => Ok(pinned.review()?),
            Source::Memory { .. } => Ok(()),
        }
    }

    fn trailers(&mut self) -> Option<HeaderMap> {
        self.trailers.take()
    }
}

/// Lets the other tasks run once.
pub(super) async fn let_others() {
    let mut has_waited = false;
    poll_fn(|cx| {
        if mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
