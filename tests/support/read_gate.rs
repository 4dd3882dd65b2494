//! Makes an h2 client send its queued calls before it reads, so that its frames have grpc-go's order.
//!
//! A draining server sends GOAWAY and a ping, and accepts the calls that precede the pong. grpc-go has
//! one queue for both, so each call that it has begun is accepted. h2 reads first, and its pong then
//! overtakes a queued call, which the server refuses.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, Join, ReadBuf, join};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

/// Decides whether a connection sees its input. Clones share that state.
#[derive(Clone, Default)]
pub(super) struct ReadGate {
    is_closed: Arc<AtomicBool>,
}

pub(super) struct GatedReader(OwnedReadHalf, ReadGate);

impl ReadGate {
    pub(super) fn wrap(&self, stream: TcpStream) -> Join<GatedReader, OwnedWriteHalf> {
        let (reader, writer) = stream.into_split();
        join(GatedReader(reader, self.clone()), writer)
    }

    /// Polls the connection without its input, then with it. On a runtime with one worker, no task
    /// can begin a call in between.
    pub(super) async fn drive(self, connection: impl Future) {
        let mut connection = pin!(connection);
        poll_fn(|cx| {
            let has_ended = [true, false].into_iter().any(|is_closed| {
                self.is_closed.store(is_closed, Ordering::Relaxed);
                connection.as_mut().poll(cx).is_ready()
            });
            if has_ended { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

impl AsyncRead for GatedReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.1.is_closed.load(Ordering::Relaxed) {
            // The second poll registers the waker.
            return Poll::Pending;
        }
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}
