//! The body of an HTTP/2 request, and the memory reservation of its stream.

use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::RecvStream;
use quorate_core::api::budget::{Account, BudgetExhausted, Reservation};

use crate::concurrency::sync::lock;
use crate::concurrency::timer::yield_now;
use crate::http::BodyError;

/// The body of a request. While the service reads it, the stream's task uses a clone to move unread
/// data out of h2 and into the budget.
#[derive(Clone)]
pub(crate) struct RequestBody(Arc<Mutex<BodyState>>);

struct BodyState {
    stream: RecvStream,
    /// Data that the service has not read. It still counts toward the flow-control window.
    buffer: Vec<u8>,
    /// The length of the last data that the service has read. The client may send as much again only
    /// when the service asks for more, so a request that waits for memory holds one window.
    unreleased: usize,
    /// Set once the body has ended or failed.
    end: Option<Result<(), h2::Error>>,
    /// Covers the stream itself and `buffer`.
    reservation: Reservation,
    /// Whether the stream needs a task of its own.
    is_detached: bool,
}

impl RequestBody {
    pub(super) fn new(stream: RecvStream, reservation: Reservation) -> Self {
        let state = BodyState {
            stream,
            buffer: Vec::new(),
            unreleased: 0,
            end: None,
            reservation,
            is_detached: false,
        };
        Self(Arc::new(Mutex::new(state)))
    }

    pub(crate) fn account(&self) -> Account {
        lock(&self.0).reservation.account().clone()
    }

    /// Moves the stream into the budget share of anonymous clients or of logins.
    ///
    /// # Errors
    /// That share is exhausted.
    pub(crate) fn move_to(&self, account: &Account) -> Result<(), BudgetExhausted> {
        lock(&self.0).reservation.move_to(account)
    }

    /// Continues in a task of its own. A service calls this before work that may take long, because
    /// a gRPC call starts in the task of its connection.
    pub(crate) async fn detach(&self) {
        self.mark_detached();
        yield_now().await;
    }

    pub(super) fn mark_detached(&self) {
        lock(&self.0).is_detached = true;
    }

    pub(super) fn is_detached(&self) -> bool {
        lock(&self.0).is_detached
    }

    pub(super) fn is_end_stream(&self) -> bool {
        let state = lock(&self.0);
        state.buffer.is_empty() && state.stream.is_end_stream()
    }

    /// Returns the next data, or `None` at the end.
    pub(crate) fn poll_data(&self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        let state = &mut *lock(&self.0);
        if let len @ 1.. = std::mem::take(&mut state.unreleased) {
            // This fails only if the stream is gone, which the poll reports.
            let _ = state.stream.flow_control().release_capacity(len);
        }
        let data = if state.buffer.is_empty() {
            ready!(state.poll_stream(cx))
        } else {
            state.reservation.release(buffer_cost(state.buffer.len()));
            Some(std::mem::take(&mut state.buffer).into())
        };
        let Some(data) = data else {
            let end = state.end.replace(Ok(()));
            return Poll::Ready(end.and_then(Result::err).map(|error| Err(error.into())));
        };
        state.unreleased = data.len();
        Poll::Ready(Some(Ok(data)))
    }

    /// Buffers all received data, which would otherwise pile up in h2, outside the budget.
    ///
    /// # Errors
    /// The client's budget is exhausted.
    pub(super) fn fill_buffer(&self, cx: &mut Context<'_>) -> Result<(), BudgetExhausted> {
        let state = &mut *lock(&self.0);
        while let Poll::Ready(Some(data)) = state.poll_stream(cx) {
            let len = state.buffer.len();
            let capacity = buffer_cost(len + data.len());
            state.reservation.grow(capacity - buffer_cost(len))?;
            state.buffer.reserve_exact(capacity - len);
            state.buffer.extend_from_slice(&data);
        }
        Ok(())
    }
}

impl BodyState {
    /// Returns the next non-empty data from h2.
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
    if len == 0 { 0 } else { len.next_power_of_two() }
}
