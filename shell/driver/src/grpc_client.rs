//! A gRPC client for one server, on any platform. It carries encoded messages, and leaves retries,
//! deadlines and the choice of a server to its caller.

pub(crate) mod call;
#[cfg(test)]
mod tests;

use std::io;
use std::time::Duration;

use bytes::Bytes;
use h2::client::{Builder, ResponseFuture, SendRequest};
use h2::{Ping, PingPong, SendStream};
use hyper::header::{CONTENT_TYPE, TE};
use hyper::{Method, Request, Uri};
use quorate_core::api::v3::frame;
use quorate_core::base::url::Scheme;

use crate::concurrency::timer::with_timeout;
use crate::http::authority;
use crate::platform::{Endpoint, Platform};
pub use call::{GrpcError, MessageReceiver, MessageSender};

/// The default flow-control window of a stream, in bytes.
const STREAM_WINDOW: u32 = 1 << 20;

/// The flow-control window of a connection, in bytes. A stalled stream must not block the others.
const CONNECTION_WINDOW: u32 = i32::MAX as u32;

/// How to connect.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ChannelOptions {
    /// The time limit for connecting, and again for each handshake.
    pub timeout: Duration,
    /// The name to verify in the server's certificate, if it differs from the host.
    pub server_name: Option<String>,
    /// The interval between pings, and how long the server may take to acknowledge one. etcd closes
    /// a connection that pings more often than its `--grpc-keepalive-min-time`, 5 s by default.
    pub keepalive: Option<(Duration, Duration)>,
    /// Whether connecting waits until the server has acknowledged a ping. The system accepts
    /// connections even for a process that hangs. A starting member of Quorate acknowledges it at once.
    pub confirms: bool,
    /// The flow-control window of a stream, in bytes. It bounds the memory of a stalled reader.
    pub stream_window: u32,
    /// Whether calls are sent only after the server's SETTINGS frame, as gRPC's own libraries do.
    pub awaits_handshake: bool,
}

impl ChannelOptions {
    /// Creates options with a time limit, and without pings.
    pub const fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            server_name: None,
            keepalive: None,
            confirms: false,
            stream_window: STREAM_WINDOW,
            awaits_handshake: false,
        }
    }
}

/// An HTTP/2 connection that carries any number of concurrent calls. It closes when its last clone
/// and its last call are dropped.
#[derive(Clone, Debug)]
pub struct GrpcChannel {
    requests: SendRequest<Bytes>,
    /// The scheme and authority of every request.
    origin: String,
}

impl GrpcChannel {
    /// Connects to `to`.
    ///
    /// # Errors
    /// The server cannot be reached in time, or a handshake fails.
    pub async fn connect<P: Platform>(
        platform: &P,
        to: &Endpoint,
        options: &ChannelOptions,
    ) -> io::Result<Self> {
        let plain = Endpoint { scheme: Scheme::Http, ..to.clone() };
        let mut stream = platform.connect(&plain, options.timeout).await?;
        let mut scheme = "http";
        if to.scheme == Scheme::Https {
            let host = options.server_name.as_ref().unwrap_or(&to.host).clone();
            let named = Endpoint { host, ..to.clone() };
            stream = platform.secure_http2(stream, &named, options.timeout).await?;
            scheme = "https";
        }
        let mut builder = Builder::new();
        builder
            .enable_push(false)
            .initial_window_size(options.stream_window)
            .initial_connection_window_size(CONNECTION_WINDOW)
            // A watch may fill its window with small frames, which h2 would take for an attack.
            .data_frame_budget(usize::MAX / 2);
        if options.awaits_handshake {
            builder.initial_max_send_streams(0);
        }
        let handshake = with_timeout(platform, options.timeout, builder.handshake(stream)).await;
        let handshake = handshake.ok_or(io::ErrorKind::TimedOut)?;
        let (requests, mut connection) = handshake.map_err(io::Error::other)?;
        let mut pings = connection.ping_pong();
        if let Some(pings) = pings.as_mut().filter(|_| options.confirms) {
            tokio::select! {
                biased;
                pong = pings.ping(Ping::opaque()) => {
                    pong.map_err(io::Error::other)?;
                }
                closed = &mut connection => {
                    closed.map_err(io::Error::other)?;
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                () = platform.sleep(options.timeout) => return Err(io::ErrorKind::TimedOut.into()),
            }
        }
        let pings = pings.zip(options.keepalive);
        let clock = platform.clone();
        platform.spawn(async move {
            // The calls in flight report any failure.
            tokio::select! {
                biased;
                _ = connection => {}
                () = until_unresponsive(&clock, pings) => {}
            }
        });
        // The name of a Unix socket need not be a valid authority.
        let origin = format!("{scheme}://{}", authority(&to.host, to.port));
        let origin = if origin.parse::<Uri>().is_ok_and(|uri| uri.port().is_some()) {
            origin
        } else {
            format!("{scheme}://localhost")
        };
        Ok(Self { requests, origin })
    }

    /// Starts a call of the method at `path`, with `metadata` as additional headers. Dropping both
    /// halves cancels the call.
    ///
    /// # Errors
    /// [`GrpcError::Unsent`]: the connection is closed, or the metadata is invalid.
    pub async fn call(
        &self,
        path: &str,
        metadata: &[(&str, &str)],
    ) -> Result<(MessageSender, MessageReceiver), GrpcError> {
        let head = Request::builder().method(Method::POST).uri(path);
        let head = head.header(CONTENT_TYPE, frame::CONTENT_TYPE).header(TE, "trailers");
        let head = metadata.iter().fold(head, |head, &(name, value)| head.header(name, value));
        let (response, body) = self.request(head.body(()).map_err(GrpcError::unsent)?).await?;
        Ok((MessageSender::new(body), MessageReceiver::new(response)))
    }

    /// Sends one message, and waits for the only response.
    ///
    /// # Errors
    /// The call failed.
    pub async fn unary(
        &self,
        path: &str,
        metadata: &[(&str, &str)],
        message: Bytes,
    ) -> Result<Bytes, GrpcError> {
        let (mut sender, mut receiver) = self.call(path, metadata).await?;
        sender.send(message).await;
        sender.finish();
        let response = receiver.receive().await?;
        match (response, receiver.receive().await?) {
            (Some(response), None) => Ok(response),
            _ => Err(GrpcError::Broken("the server did not send exactly one response".into())),
        }
    }

    /// Starts any HTTP/2 request. Only the path and query of its URI count.
    pub(crate) async fn request(
        &self,
        mut head: Request<()>,
    ) -> Result<(ResponseFuture, SendStream<Bytes>), GrpcError> {
        let path = head.uri().path_and_query().map_or("/", |path| path.as_str());
        *head.uri_mut() = format!("{}{path}", self.origin).parse().map_err(GrpcError::unsent)?;
        let mut requests = self.requests.clone().ready().await.map_err(GrpcError::unsent)?;
        requests.send_request(head, false).map_err(GrpcError::unsent)
    }
}

/// Resolves when the server misses a ping. Stays pending without pings.
async fn until_unresponsive(
    platform: &impl Platform,
    pings: Option<(PingPong, (Duration, Duration))>,
) {
    let Some((mut pings, (interval, timeout))) = pings else { return std::future::pending().await };
    loop {
        platform.sleep(interval).await;
        if !matches!(with_timeout(platform, timeout, pings.ping(Ping::opaque())).await, Some(Ok(_)))
        {
            return;
        }
    }
}
