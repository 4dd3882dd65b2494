//! Large v3 responses, which are encoded chunk by chunk as the client reads them.

use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::HeaderMap;
use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::fair_queue::ClientKey;
use quorate_core::api::v3::chunks::RangeChunks;
use quorate_core::api::v3::cost::PinnedHistory;
use quorate_core::api::v3::{GrpcCode, Status};

use crate::client::ClientPort;
use crate::client::pinned::HistoryPin;
use crate::client::scans::ScannedChunks;
use crate::http::{BodyError, BodyStream};
use crate::platform::Platform;

/// Chunks that are read from one version of the store.
pub(super) struct StoredChunks<P: Platform, T> {
    chunks: ScannedChunks<P, T>,
    pub(super) pinned: HistoryPin,
}

impl<P: Platform, T: Send + 'static> StoredChunks<P, T> {
    pub(super) fn new(
        port: &ClientPort<P>,
        client: ClientKey,
        account: &Account,
        history: PinnedHistory,
        chunks: impl Iterator<Item = T> + Send + 'static,
    ) -> Self {
        let account = account.responses();
        let pinned = HistoryPin::new(&port.shared.published, history, &account);
        Self { chunks: ScannedChunks::new(port, client, account, chunks), pinned }
    }

    pub(super) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<T, Status>>> {
        let chunk = self.chunks.poll_next(cx);
        if chunk.is_pending() && self.chunks.is_throttled() {
            // Clients resume a watch after this code.
            self.pinned
                .check_budget()
                .map_err(|error| Status { code: GrpcCode::Unavailable, ..error.into() })?;
        }
        chunk
    }
}

/// The body of a large response.
pub(super) struct LargeResponse<P: Platform> {
    source: ChunkSource<P>,
    trailers: Option<HeaderMap>,
}

enum ChunkSource<P: Platform> {
    /// These chunks are always ready, so the body yields between them.
    Memory {
        chunks: RangeChunks,
        should_yield: bool,
        _reservation: Reservation,
    },
    Store(StoredChunks<P, Bytes>),
}

impl<P: Platform> LargeResponse<P> {
    /// Streams a response that is already built, and whose memory is reserved.
    pub(super) const fn from_memory(chunks: RangeChunks, reservation: Reservation) -> Self {
        let source = ChunkSource::Memory { chunks, should_yield: false, _reservation: reservation };
        Self { source, trailers: None }
    }

    pub(super) const fn from_store(chunks: StoredChunks<P, Bytes>) -> Self {
        Self { source: ChunkSource::Store(chunks), trailers: None }
    }

    pub(super) fn with_trailers(self, trailers: HeaderMap) -> Self {
        Self { trailers: Some(trailers), ..self }
    }
}

impl<P: Platform> BodyStream for LargeResponse<P> {
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        match &mut self.source {
            ChunkSource::Store(chunks) => chunks.poll_next(cx).map_err(|_| BodyError::truncated()),
            ChunkSource::Memory { chunks, should_yield, .. } => {
                if std::mem::replace(should_yield, !*should_yield) {
                    cx.waker().wake_by_ref();
                    return Poll::Pending;
                }
                Poll::Ready(chunks.next().map(Ok))
            }
        }
    }

    fn check_budget(&mut self) -> Result<(), BodyError> {
        match &mut self.source {
            ChunkSource::Store(chunks) => Ok(chunks.pinned.check_budget()?),
            ChunkSource::Memory { .. } => Ok(()),
        }
    }

    fn trailers(&mut self) -> Option<HeaderMap> {
        self.trailers.take()
    }
}
