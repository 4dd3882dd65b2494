//! An inactivity timeout for HTTP bodies.
//!
//! A large body takes long on a slow link, so a timeout for the whole body would be wrong. But a
//! sender that stalls would hold its connection and the received data forever.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};

use super::body::BodyError;
use crate::platform::Platform;

/// A body that fails when no data arrives for `timeout`, unless that is `None`.
pub(crate) struct TimeoutBody<B, P: Platform> {
    body: B,
    platform: P,
    timeout: Option<Duration>,
    sleep: Option<Pin<Box<P::Sleep>>>,
}

impl<B, P: Platform> TimeoutBody<B, P> {
    pub(crate) const fn new(body: B, platform: P, timeout: Option<Duration>) -> Self {
        Self { body, platform, timeout, sleep: None }
    }
}

// Only the sleep is pinned, and it is boxed.
impl<B: Unpin, P: Platform> Unpin for TimeoutBody<B, P> {}

impl<B, P> Body for TimeoutBody<B, P>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Into<BodyError>,
    P: Platform,
{
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) {
            self.sleep = None;
            return Poll::Ready(frame.map(|frame| frame.map_err(Into::into)));
        }
        let this = &mut *self;
        let Some(timeout) = this.timeout else { return Poll::Pending };
        let sleep = this.sleep.get_or_insert_with(|| Box::pin(this.platform.sleep(timeout)));
        sleep.as_mut().poll(cx).map(|()| Some(Err(BodyError::timed_out())))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;
    use crate::http::{CollectedBody, collect_body};
    use crate::testing::{MemoryPlatform, Network};

    const TIMEOUT: Duration = Duration::from_secs(30);

    /// A body whose chunks arrive through a channel.
    struct ChannelBody(mpsc::UnboundedReceiver<Bytes>);

    impl Body for ChannelBody {
        type Data = Bytes;
        type Error = BodyError;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            cx: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
            self.0.poll_recv(cx).map(|chunk| chunk.map(|chunk| Ok(Frame::data(chunk))))
        }
    }

    fn body() -> (mpsc::UnboundedSender<Bytes>, TimeoutBody<ChannelBody, MemoryPlatform>) {
        let (sender, body) = mpsc::unbounded_channel();
        let platform = MemoryPlatform::new(Network::default());
        (sender, TimeoutBody::new(ChannelBody(body), platform, Some(TIMEOUT)))
    }

    #[tokio::test(start_paused = true)]
    async fn slow_body_is_read_to_its_end() {
        let (sender, body) = body();
        let read = tokio::spawn(collect_body(body, 100));
        for _ in 0..10 {
            tokio::time::sleep(TIMEOUT.mul_f32(0.9)).await;
            sender.send(Bytes::from_static(b"part")).unwrap();
        }
        drop(sender);
        assert!(matches!(read.await.unwrap(), CollectedBody::Bytes(bytes) if bytes.len() == 40));
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_body_times_out() {
        let (sender, body) = body();
        sender.send(Bytes::from_static(b"part")).unwrap();
        assert!(matches!(collect_body(body, 100).await, CollectedBody::Failed(_)));
        assert!(sender.is_closed());
    }
}
