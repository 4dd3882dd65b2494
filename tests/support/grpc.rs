//! A low-level gRPC client. It reads and sends only when called, so tests can act as a slow client.

use std::fmt;
use std::future::poll_fn;

use bytes::Bytes;
use h2::client::{Builder, ResponseFuture, SendRequest};
use h2::{Ping, PingPong, Reason, RecvStream, SendStream};
use hyper::HeaderMap;
use quorate_core::api::v3::frame::FrameReader;
use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};
use tokio::net::TcpStream;

use super::read_gate::ReadGate;

/// The names and values of additional request headers.
pub(crate) type Metadata = &'static [(&'static str, &'static str)];

/// One connection. Clones share it.
#[derive(Clone)]
pub(crate) struct GrpcClient {
    sender: SendRequest<Bytes>,
    url: String,
    token: String,
    metadata: Metadata,
}

/// One call. Its errors are the gRPC status with its message, or the transport error.
pub(crate) struct GrpcCall {
    method: RpcMethod,
    requests: SendStream<Bytes>,
    response: Option<ResponseFuture>,
    body: Option<RecvStream>,
    reader: FrameReader,
    data: Bytes,
}

/// Why a call has ended.
#[derive(Debug)]
pub(crate) enum CallError {
    /// The server has sent a gRPC status.
    Status { code: u8, message: String },
    /// GOAWAY or `REFUSED_STREAM` shows that the server has not processed the call.
    Unprocessed(h2::Error),
    /// The stream or its connection broke, so the outcome is unknown.
    Transport(h2::Error),
    /// The response is not valid gRPC.
    Malformed(String),
}

/// A message in its gRPC frame.
pub(crate) fn frame(message: &[u8]) -> Bytes {
    let len = u32::try_from(message.len()).expect("a message is short");
    [&[0], &len.to_be_bytes()[..], message].concat().into()
}

impl GrpcClient {
    /// Connects to an `http` URL. `token` is empty for a client without a login.
    pub(crate) async fn connect(url: &str, token: &str) -> Result<Self, String> {
        Ok(Self::handshake(url, token, Builder::new()).await?.0)
    }

    /// Connects without a login, and waits until the server has accepted the connection.
    pub(crate) async fn connect_and_ping(url: &str) -> Result<Self, String> {
        let (client, mut pings) = Self::handshake(url, "", Builder::new()).await?;
        pings.ping(Ping::opaque()).await.map_err(to_message)?;
        Ok(client)
    }

    /// Connects without a login. As in gRPC's own libraries, calls wait for the server's handshake.
    pub(crate) async fn connect_like_grpc(url: &str) -> Result<Self, String> {
        let mut builder = Builder::new();
        builder.initial_max_send_streams(0);
        Ok(Self::handshake(url, "", builder).await?.0)
    }

    async fn handshake(
        url: &str,
        token: &str,
        mut builder: Builder,
    ) -> Result<(Self, PingPong), String> {
        let stream =
            TcpStream::connect(url.trim_start_matches("http://")).await.map_err(to_message)?;
        stream.set_nodelay(true).map_err(to_message)?;
        builder.initial_connection_window_size(1 << 30).data_frame_budget(1 << 30);
        let gate = ReadGate::default();
        let (sender, mut connection) =
            builder.handshake(gate.wrap(stream)).await.map_err(to_message)?;
        let pings = connection.ping_pong().expect("the connection is new");
        tokio::spawn(gate.drive(connection));
        let (url, token) = (url.to_owned(), token.to_owned());
        Ok((Self { sender, url, token, metadata: &[] }, pings))
    }

    /// Sets the metadata of every later call.
    pub(crate) fn with_metadata(self, metadata: Metadata) -> Self {
        Self { metadata, ..self }
    }

    /// Begins a call.
    pub(crate) async fn open(&self, method: RpcMethod) -> Result<GrpcCall, String> {
        let mut head = hyper::Request::post(format!("{}{}", self.url, method.path()))
            .header("content-type", "application/grpc");
        if !self.token.is_empty() {
            head = head.header("token", &self.token);
        }
        for (name, value) in self.metadata {
            head = head.header(*name, *value);
        }
        let mut sender = self.sender.clone().ready().await.map_err(to_message)?;
        let (response, requests) =
            sender.send_request(head.body(()).map_err(to_message)?, false).map_err(to_message)?;
        Ok(GrpcCall {
            method,
            requests,
            response: Some(response),
            body: None,
            reader: FrameReader::new(usize::MAX),
            data: Bytes::new(),
        })
    }

    /// Begins a call, and sends its first request.
    pub(crate) async fn start(&self, request: &RpcRequest) -> Result<GrpcCall, String> {
        let mut call = self.open(request.method()).await?;
        call.send(request);
        Ok(call)
    }

    /// Makes a call with one request, and returns the first response.
    pub(crate) async fn call(&self, request: &RpcRequest) -> Result<RpcResponse, String> {
        let mut call = self.start(request).await?;
        call.send_bytes(Bytes::new(), true);
        let response = call.next().await?;
        // Dropping a stream before its end would reset it.
        drop(call.next().await);
        Ok(response)
    }
}

impl GrpcCall {
    /// Queues a request in a separate DATA frame, as Go's client does.
    pub(crate) fn send(&mut self, request: &RpcRequest) {
        self.send_bytes(frame(&request.encode()), false);
    }

    /// Queues raw bytes. If the call has failed, [`next`](Self::next) returns the error.
    pub(crate) fn send_bytes(&mut self, bytes: Bytes, is_last: bool) {
        drop(self.requests.send_data(bytes, is_last));
    }

    /// Waits until the call has a response head, or has failed.
    pub(crate) async fn head(&mut self) -> Result<(), String> {
        self.receive_head().await.map_err(to_message)
    }

    async fn receive_head(&mut self) -> Result<(), CallError> {
        if let Some(response) = self.response.take() {
            let (head, body) = response.await?.into_parts();
            if head.headers.contains_key("grpc-status") {
                return Err(status(&head.headers));
            }
            self.body = Some(body);
        }
        Ok(())
    }

    /// The next response.
    pub(crate) async fn next(&mut self) -> Result<RpcResponse, String> {
        self.receive().await.map_err(to_message)
    }

    /// Like [`Self::next`], with a typed error.
    pub(crate) async fn receive(&mut self) -> Result<RpcResponse, CallError> {
        self.receive_head().await?;
        let body = self.body.as_mut().ok_or_else(|| malformed("the call has failed"))?;
        loop {
            if let Some(message) = self.reader.read(&mut self.data).map_err(malformed)? {
                return RpcResponse::decode(self.method, message).map_err(malformed);
            }
            let Some(data) = poll_fn(|cx| body.poll_data(cx)).await else {
                return Err(status(&body.trailers().await?.unwrap_or_default()));
            };
            self.data = data?;
            body.flow_control().release_capacity(self.data.len())?;
        }
    }
}

impl From<h2::Error> for CallError {
    fn from(error: h2::Error) -> Self {
        // h2 reports a GOAWAY only to the streams after the last one that the server has accepted.
        let is_refused = error.is_go_away() || error.reason() == Some(Reason::REFUSED_STREAM);
        if error.is_remote() && is_refused {
            Self::Unprocessed(error)
        } else {
            Self::Transport(error)
        }
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Status { code, message } => write!(f, "{code} {message}"),
            Self::Unprocessed(error) | Self::Transport(error) => write!(f, "{error}"),
            Self::Malformed(message) => f.write_str(message),
        }
    }
}

fn status(headers: &HeaderMap) -> CallError {
    let value = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    match value("grpc-status").parse() {
        Ok(code) => CallError::Status { code, message: value("grpc-message").to_owned() },
        Err(_) => malformed("the call has ended without a status"),
    }
}

fn malformed(error: impl ToString) -> CallError {
    CallError::Malformed(to_message(error))
}

#[allow(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn to_message(error: impl ToString) -> String {
    error.to_string()
}
