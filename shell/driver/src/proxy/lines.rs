//! Restores the chunks of a JSON stream. A member sends each message as one HTTP chunk, but the proxy
//! reads them in pieces of any size.

use std::task::{Context, Poll, ready};

use bytes::Bytes;
use quorate_core::api::budget::{Account, Reservation};

use crate::http::{BodyError, BodyStream};

/// A body whose chunks are the lines of another one.
pub(super) struct LineBody<B> {
    /// `None` once it has ended.
    source: Option<B>,
    /// The rest of the last piece.
    unread: Bytes,
    /// The beginning of the next line, which the reservation covers.
    partial: Vec<u8>,
    reservation: Reservation,
}

impl<B> LineBody<B> {
    pub(super) fn new(source: B, account: &Account) -> Self {
        let reservation = account.charge(0);
        Self { source: Some(source), unread: Bytes::new(), partial: Vec::new(), reservation }
    }

    fn take_partial(&mut self) -> Bytes {
        self.reservation.release(usize::MAX);
        std::mem::take(&mut self.partial).into()
    }
}

impl<B: BodyStream> BodyStream for LineBody<B> {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        room: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>> {
        loop {
            let end = self.unread.iter().position(|byte| *byte == b'\n');
            let piece = self.unread.split_to(end.map_or(self.unread.len(), |at| at + 1));
            if end.is_some() && self.partial.is_empty() {
                return Poll::Ready(Some(Ok(piece)));
            }
            // An aborted stream makes the client reconnect, but a cut message can end it silently.
            self.reservation.grow(piece.len()).map_err(|it| BodyError::other(it.to_string()))?;
            self.partial.extend_from_slice(&piece);
            if end.is_some() {
                return Poll::Ready(Some(Ok(self.take_partial())));
            }
            let Some(source) = &mut self.source else {
                return Poll::Ready((!self.partial.is_empty()).then(|| Ok(self.take_partial())));
            };
            match ready!(source.poll_chunk(cx, room)) {
                Some(piece) => self.unread = piece?,
                None => self.source = None,
            }
        }
    }

    fn check_budget(&mut self) -> Result<(), BodyError> {
        self.source.as_mut().map_or(Ok(()), B::check_budget)
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use quorate_core::api::budget::Budget;

    use super::*;

    struct Pieces(std::vec::IntoIter<Bytes>);

    impl BodyStream for Pieces {
        fn poll_chunk(
            &mut self,
            _: &mut Context<'_>,
            _: usize,
        ) -> Poll<Option<Result<Bytes, BodyError>>> {
            Poll::Ready(self.0.next().map(Ok))
        }
    }

    fn chunks(pieces: Vec<Bytes>) -> Result<Vec<Bytes>, BodyError> {
        let connection = Budget::new(1 << 20).connect(0).unwrap();
        let mut body = LineBody::new(Pieces(pieces.into_iter()), &connection.account().responses());
        let cx = &mut Context::from_waker(Waker::noop());
        std::iter::from_fn(|| match body.poll_chunk(cx, 1) {
            Poll::Ready(chunk) => chunk,
            Poll::Pending => unreachable!("all pieces are ready"),
        })
        .collect()
    }

    #[test]
    fn each_chunk_is_one_line() {
        let pieces = ["a\nb", "", "c", "\nd\ne\n", "f"].map(Bytes::from);
        assert_eq!(chunks(pieces.into()).unwrap(), ["a\n", "bc\n", "d\n", "e\n", "f"]);
    }

    #[test]
    fn line_beyond_the_budget_aborts_the_body() {
        assert!(chunks(vec![Bytes::from(vec![b'a'; 1 << 16]); 64]).is_err());
    }
}
