//! One request on its own connection, whose response is read without a background task.
//!
//! hyper passes a body between tasks one chunk at a time, and other tasks run after each. The event
//! loop would then write and replicate each forwarded proposal on its own.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming};
use hyper::client::conn::http1::{Connection, SendRequest, handshake};
use hyper::{Request, Response};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{ClientBody, HttpClientError, Io};

/// A response body that drives its connection. It is pending only if the socket is.
pub(crate) struct Download<S: AsyncRead + AsyncWrite + Unpin> {
    connection: Option<Connection<Io<S>, ClientBody>>,
    body: Incoming,
    _sender: SendRequest<ClientBody>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Download<S> {
    /// Sends a request, and waits for the response head.
    pub(crate) async fn start(
        stream: S,
        request: Request<ClientBody>,
    ) -> Result<Response<Self>, HttpClientError> {
        let (mut sender, connection) =
            handshake(Io::new(stream)).await.map_err(HttpClientError::Http)?;
        let mut connection = Some(connection);
        let mut response = pin!(sender.send_request(request));
        let response = poll_fn(|cx| {
            drive(&mut connection, cx);
            response.as_mut().poll(cx)
        });
        let response = response.await.map_err(HttpClientError::Http)?;
        Ok(response.map(|body| Self { connection, body, _sender: sender }))
    }
}

/// Drops the connection once it has ended. The response or its body reports any failure.
fn drive(connection: &mut Option<impl Future + Unpin>, cx: &mut Context<'_>) {
    connection.take_if(|it| Pin::new(it).poll(cx).is_ready());
}

impl<S: AsyncRead + AsyncWrite + Unpin> Body for Download<S> {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        drive(&mut self.connection, cx);
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;

    #[tokio::test]
    async fn received_chunks_are_read_without_yielding() {
        let (client, mut server) = duplex(4096);
        let respond = async move {
            server.read_u8().await.unwrap();
            let head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n".to_owned();
            server.write_all((head + &"1\r\nx\r\n".repeat(50)).as_bytes()).await.unwrap();
        };
        let (response, ()) =
            tokio::join!(Download::start(client, Request::new(ClientBody::empty())), respond);
        let mut body = pin!(response.unwrap().into_body());
        let mut next = || body.as_mut().poll_frame(&mut Context::from_waker(Waker::noop()));
        for _ in 0..50 {
            assert!(matches!(next(), Poll::Ready(Some(Ok(_)))));
        }
        assert!(matches!(next(), Poll::Ready(Some(Err(_)))), "the body is truncated");
    }
}
