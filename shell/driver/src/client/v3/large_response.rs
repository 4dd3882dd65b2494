//! Large v3 responses, which are encoded chunk by chunk as the client reads them.

use std::mem;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::HeaderMap;
use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::v3::cost::PinnedHistory;

use super::throttle::Throttle;
use crate::client::ClientPort;
use crate::client::pinned::HistoryPin;
use crate::http::{BodyError, BodyStream};
use crate::platform::Platform;

/// Free budget that the client needs before a chunk is read from the store.
const CHUNK_BYTES: usize = 512 << 10;

/// The body of a large response. Its chunks are always ready, so it yields between them to let the
/// loop and other tasks run.
pub(super) struct LargeResponse<P: Platform, I> {
    chunks: I,
    source: ChunkSource<P>,
    trailers: Option<HeaderMap>,
    /// Whether the last poll returned a chunk.
    should_yield: bool,
}

/// Where the keys of a large response come from.
enum ChunkSource<P: Platform> {
    Memory { _reservation: Reservation },
    Store { account: Account, pinned: HistoryPin, throttle: Throttle<P> },
}

impl<P: Platform, I> LargeResponse<P, I> {
    /// Streams a response that is already built, and whose memory is reserved.
    pub(super) const fn from_memory(chunks: I, reservation: Reservation) -> Self {
        let source = ChunkSource::Memory { _reservation: reservation };
        Self { chunks, source, trailers: None, should_yield: false }
    }

    /// Streams a response that is read from one version of the store.
    pub(super) fn from_store(
        chunks: I,
        port: &ClientPort<P>,
        history: PinnedHistory,
        account: Account,
    ) -> Self {
        let pinned = HistoryPin::new(&port.shared.published, history, &account);
        let source = ChunkSource::Store { account, pinned, throttle: Throttle::new(port) };
        Self { chunks, source, trailers: None, should_yield: false }
    }

    pub(super) fn with_trailers(self, trailers: HeaderMap) -> Self {
        Self { trailers: Some(trailers), ..self }
    }
}

impl<P: Platform, I: Iterator<Item = Bytes> + Send> BodyStream for LargeResponse<P, I> {
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        if mem::take(&mut self.should_yield) {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        if let ChunkSource::Store { account, pinned, throttle } = &mut self.source {
            let attempt = || match account.fits(CHUNK_BYTES) {
                true => Some(Ok(())),
                false => pinned.check_budget().err().map(Err),
            };
            let checked = ready!(throttle.poll(cx, attempt)).map_err(|_| BodyError::too_slow())?;
            checked.map_err(BodyError::from)?;
        }
        self.should_yield = true;
        Poll::Ready(self.chunks.next().map(Ok))
    }

    fn check_budget(&mut self) -> Result<(), BodyError> {
        match &mut self.source {
            ChunkSource::Store { pinned, .. } => Ok(pinned.check_budget()?),
            ChunkSource::Memory { .. } => Ok(()),
        }
    }

    fn trailers(&mut self) -> Option<HeaderMap> {
        self.trailers.take()
    }
}
