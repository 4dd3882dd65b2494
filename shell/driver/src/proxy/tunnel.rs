//! Relays the bytes of a WebSocket between a client and a member.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::http::{BodyError, BodyStream};

/// Maximum size of one read from the member.
const READ_BYTES: usize = 16 << 10;

/// The member's side of an upgraded connection. It holds at most one read in each direction, so the
/// slower side sets the pace.
pub(super) struct Tunnel<S> {
    member: S,
    /// The client's bytes that the member has not taken yet.
    input: Bytes,
    is_flushed: bool,
    /// The member's bytes that arrived with its response.
    received: Bytes,
}

impl<S: AsyncWrite + Unpin> Tunnel<S> {
    pub(super) const fn new(member: S, received: Bytes) -> Self {
        Self { member, input: Bytes::new(), is_flushed: true, received }
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.input.is_empty() {
            match ready!(Pin::new(&mut self.member).poll_write(cx, &self.input))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.input.advance(written),
            }
            self.is_flushed = false;
        }
        if !self.is_flushed {
            ready!(Pin::new(&mut self.member).poll_flush(cx))?;
            self.is_flushed = true;
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> BodyStream for Tunnel<S> {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        _room: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>> {
        if let Poll::Ready(Err(_)) = self.poll_send(cx) {
            // The member has closed the connection. Its last message may say why.
            self.input.clear();
        }
        if !self.received.is_empty() {
            return Poll::Ready(Some(Ok(std::mem::take(&mut self.received))));
        }
        let mut buffer = [0; READ_BYTES];
        let mut buffer = ReadBuf::new(&mut buffer);
        ready!(Pin::new(&mut self.member).poll_read(cx, &mut buffer))?;
        let read = buffer.filled();
        Poll::Ready((!read.is_empty()).then(|| Ok(Bytes::copy_from_slice(read))))
    }

    fn upgrade_input(&mut self) -> Option<&mut Bytes> {
        self.input.is_empty().then_some(&mut self.input)
    }
}
