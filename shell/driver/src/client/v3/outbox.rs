//! The messages of a streamed response, each once the client's budget has room for its encoding.

use std::task::{Context, Poll, ready};

use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::v3::{Answer, Status, cost, timeout};

use super::throttle::{Throttle, no_room};
use super::{Answers, Terms};
use crate::alarm::Alarm;
use crate::client::pinned::Pinned;
use crate::client::port::Port;
use crate::http::Broken;
use crate::platform::Platform;

/// A streamed response.
pub(super) struct Outbox<P: Platform> {
    answers: Box<dyn Answers>,
    platform: P,
    account: Account,
    /// A message whose encoding did not fit, and its own memory.
    waiting: Option<(Box<Answer>, Reservation)>,
    throttle: Throttle<P>,
    pinned: Option<Pinned>,
    deadline: Alarm<P>,
}

impl<P: Platform> Outbox<P> {
    pub(super) fn new(port: &Port<P>, terms: &Terms, answers: Box<dyn Answers>) -> Self {
        let account = terms.account.responses();
        let published = &port.shared.published;
        let pinned = answers.pinned().map(|history| Pinned::new(published, history, &account));
        let mut deadline = Alarm::new();
        deadline.set(terms.deadline);
        let (platform, throttle) = (port.platform.clone(), Throttle::new(port));
        Self { answers, platform, account, waiting: None, throttle, pinned, deadline }
    }

    /// An empty reservation for [`poll_next`](Self::poll_next).
    pub(super) fn batch(&self) -> Reservation {
        self.account.charge(0)
    }

    /// As [`Answers::poll_answer`]. Adds the memory for encoding the message to `batch`.
    pub(super) fn poll_next(
        &mut self,
        cx: &mut Context<'_>,
        batch: &mut Reservation,
    ) -> Poll<Option<Result<Answer, Status>>> {
        if self.deadline.poll(&self.platform, cx).is_ready() {
            return Poll::Ready(Some(Err(timeout::exceeded())));
        }
        if self.waiting.is_none() {
            // A message that was read from the store cannot be put back.
            ready!(self.throttle.poll(cx, || self.account.has_room().then_some(())))?;
            let Some(answer) = ready!(self.answers.poll_answer(cx)).transpose()? else {
                return Poll::Ready(None);
            };
            if batch.grow(cost::encoding(&answer)).is_ok() {
                return Poll::Ready(Some(Ok(answer)));
            }
            // An error if it can never fit.
            if cost::encoding(&answer) > self.account.share() {
                drop(self.account.reserve(cost::encoding(&answer)).map_err(Status::from)?);
            }
            let held = self.account.reserve(cost::unencoded(&answer)).map_err(|_| no_room())?;
            self.waiting = Some((Box::new(answer), held));
        }
        let bytes = self.waiting.as_ref().map_or(0, |(answer, _)| cost::encoding(answer));
        ready!(self.throttle.poll(cx, || self.account.fits(bytes).then(|| batch.charge(bytes))))?;
        Poll::Ready(self.waiting.take().map(|(answer, _)| Ok(*answer)))
    }

    /// As [`Parts::review`](crate::http::Parts::review).
    pub(super) fn review(&mut self) -> Result<(), Broken> {
        Ok(self.pinned.as_mut().map_or(Ok(()), Pinned::review)?)
    }
}
