//! The body of a request, and the memory of its stream.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use h2::RecvStream;
use quorate_core::api::budget::{Account, BudgetExhausted, Reservation};

use crate::http::BodyError;

/// The body of a request. The service reads it. Meanwhile, the stream's task moves what the service does not
/// take out of h2 and into the budget, through a clone.
#[derive(Clone)]
pub(crate) struct RequestBody(Arc<Mutex<BodyState>>);

struct BodyState {
    stream: RecvStream,
    /// Data that the service has not taken. It still counts towards the stream's flow-control window.
    buffer: BytesMut,
    /// How the body ends, once that is known.
    end: Option<Result<(), h2::Error>>,
    /// The stream itself, and the buffer.
    reservation: Reservation,
}

impl RequestBody {
    pub(super) fn new(stream: RecvStream, reservation: Reservation) -> Self {
        Self(Arc::new(Mutex::new(BodyState {
            stream,
            buffer: BytesMut::new(),
            end: None,
            reservation,
        })))
    }

    /// No code panics while it holds the lock, so the data is always valid.
    fn lock(&self) -> MutexGuard<'_, BodyState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The account of the client.
    pub(crate) fn account(&self) -> Account {
        self.lock().reservation.account().clone()
    }

    /// Moves the stream into the share of clients without a login.
    ///
    /// # Errors
    /// It does not fit there.
    pub(crate) fn make_anonymous(&self) -> Result<(), BudgetExhausted> {
        self.lock().reservation.make_anonymous()
    }

    /// Whether no more data will come.
    pub(super) fn is_end_stream(&self) -> bool {
        let state = self.lock();
        state.buffer.is_empty() && state.stream.is_end_stream()
    }

    /// Returns the next data, or `None` at the end.
    pub(crate) fn poll_data(&self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        let state = &mut *self.lock();
        let data = if state.buffer.is_empty() {
            ready!(state.poll_stream(cx))
        } else {
            state.reservation.release(buffer_cost(state.buffer.len()));
            Some(std::mem::take(&mut state.buffer).freeze())
        };
        let Some(data) = data else {
            let end = state.end.replace(Ok(()));
            return Poll::Ready(end.and_then(Result::err).map(|error| Err(error.into())));
        };
        // This fails only if the stream is gone, which the next poll reports.
        let _ = state.stream.flow_control().release_capacity(data.len());
        Poll::Ready(Some(Ok(data)))
    }

    /// Buffers all that has arrived. Otherwise it would pile up in h2, outside the budget.
    ///
    /// # Errors
    /// It does not fit.
    pub(super) fn fill_buffer(&self, cx: &mut Context<'_>) -> Result<(), BudgetExhausted> {
        let state = &mut *self.lock();
        while let Poll::Ready(Some(data)) = state.poll_stream(cx) {
            state.reservation.grow(buffer_cost(data.len()))?;
            state.buffer.extend_from_slice(&data);
        }
        Ok(())
    }
}

impl BodyState {
    /// Returns the next data from h2, which is never empty.
    fn poll_stream(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        while self.end.is_none() {
            match ready!(self.stream.poll_data(cx)) {
                Some(Ok(data)) if data.is_empty() => {}
                Some(Ok(data)) => return Poll::Ready(Some(data)),
                Some(Err(error)) => self.end = Some(Err(error)),
                None => self.end = Some(Ok(())),
            }
        }
        Poll::Ready(None)
    }
}

/// The buffer doubles when it grows.
const fn buffer_cost(len: usize) -> usize {
    2 * len
}
