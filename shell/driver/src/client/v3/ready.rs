//! Answers that are all ready.

use std::task::{Context, Poll};

use quorate_core::api::v3::cost::PinnedHistory;
use quorate_core::api::v3::{Answer, Status};

use super::{Answers, Ending};

/// Answers that need not be waited for. They are made when the client takes them.
pub(super) struct Ready<I> {
    answers: I,
    history: PinnedHistory,
    ending: Ending,
    /// Whether the last poll had an answer.
    has_answered: bool,
}

impl<I> Ready<I> {
    pub(super) const fn new(answers: I, history: PinnedHistory, ending: Ending) -> Self {
        Self { answers, history, ending, has_answered: false }
    }
}

impl<I: Iterator<Item = Answer> + Send> Answers for Ready<I> {
    fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Answer, Status>>> {
        // Other tasks, such as the loop, get their turn between the answers.
        if self.has_answered {
            self.has_answered = false;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        self.has_answered = true;
        if let Poll::Ready(status) = self.ending.poll(cx) {
            return Poll::Ready(Some(Err(status)));
        }
        Poll::Ready(self.answers.next().map(Ok))
    }

    fn pinned(&self) -> Option<PinnedHistory> {
        Some(self.history)
    }
}
