//! A low-level gRPC client. It reads and sends only when called, so tests can act as a slow client.

use std::future::poll_fn;

use bytes::Bytes;
use h2::client::{Builder, ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use hyper::HeaderMap;
use quorate_core::api::v3::frame::FrameReader;
use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};
use tokio::net::TcpStream;

/// One connection. Clones share it.
#[derive(Clone)]
pub(crate) struct GrpcClient {
    sender: SendRequest<Bytes>,
    url: String,
    token: String,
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

/// A message in its gRPC frame.
pub(crate) fn frame(message: &[u8]) -> Bytes {
    let len = u32::try_from(message.len()).expect("a message is short");
    [&[0], &len.to_be_bytes()[..], message].concat().into()
}

impl GrpcClient {
    /// Connects to an `http` URL. `token` is empty for a client without a login.
    pub(crate) async fn connect(url: &str, token: &str) -> Result<Self, String> {
        let stream =
            TcpStream::connect(url.trim_start_matches("http://")).await.map_err(to_message)?;
        stream.set_nodelay(true).map_err(to_message)?;
        let mut builder = Builder::new();
        builder.initial_connection_window_size(1 << 30).data_frame_budget(1 << 30);
        let (sender, connection) = builder.handshake(stream).await.map_err(to_message)?;
        tokio::spawn(connection);
        Ok(Self { sender, url: url.to_owned(), token: token.to_owned() })
    }

    /// Begins a call.
    pub(crate) async fn open(&self, method: RpcMethod) -> Result<GrpcCall, String> {
        let mut head = hyper::Request::post(format!("{}{}", self.url, method.path()))
            .header("content-type", "application/grpc");
        if !self.token.is_empty() {
            head = head.header("token", &self.token);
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
        if let Some(response) = self.response.take() {
            let (head, body) = response.await.map_err(to_message)?.into_parts();
            if head.headers.contains_key("grpc-status") {
                return Err(status(&head.headers));
            }
            self.body = Some(body);
        }
        Ok(())
    }

    /// The next response.
    pub(crate) async fn next(&mut self) -> Result<RpcResponse, String> {
        self.head().await?;
        let body = self.body.as_mut().ok_or("the call has failed")?;
        loop {
            if let Some(message) = self.reader.read(&mut self.data).map_err(to_message)? {
                return RpcResponse::decode(self.method, message).map_err(to_message);
            }
            let Some(data) = poll_fn(|cx| body.poll_data(cx)).await else {
                return Err(status(
                    &body.trailers().await.map_err(to_message)?.unwrap_or_default(),
                ));
            };
            self.data = data.map_err(to_message)?;
            body.flow_control().release_capacity(self.data.len()).map_err(to_message)?;
        }
    }
}

fn status(headers: &HeaderMap) -> String {
    let value = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    format!("{} {}", value("grpc-status"), value("grpc-message"))
}

#[allow(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn to_message(error: impl ToString) -> String {
    error.to_string()
}
