//! A gRPC client with several endpoints that retries only as etcd's Go client does.
//!
//! The rules are those of `client/v3` in etcd 3.5, and of grpc-go below it. There is one difference:
//! this client reconnects without backoff, so it meets a member in its first moments.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::api::v3::{RpcRequest, RpcResponse};
use tokio::time::{sleep, timeout};

use super::grpc::{CallError, GrpcCall, GrpcClient, Metadata};

/// Go's `defaultUnaryMaxRetries`.
const MAX_ATTEMPTS: usize = 100;
/// Go's `defaultBackoffWaitBetween`.
const BACKOFF: Duration = Duration::from_millis(25);
/// After this time, an endpoint that has not accepted the connection loses its turn.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

const API_VERSION: (&str, &str) = ("client-api-version", "3.5");
const UNARY_METADATA: Metadata = &[API_VERSION, ("grpc-timeout", "60S")];
const STREAM_METADATA: Metadata = &[API_VERSION, ("hasleader", "true")];

const OK: u8 = 0;
const CANCELED: u8 = 1;
const INTERNAL: u8 = 13;
const UNAVAILABLE: u8 = 14;
const NOT_FOR_LEARNERS: &str = "etcdserver: rpc not supported for learner";
const NO_LEADER: &str = "etcdserver: no leader";

/// Sends each call to the next endpoint that has a ready connection.
pub(crate) struct GoClient {
    endpoints: Vec<Endpoint>,
    current: usize,
}

struct Endpoint {
    url: String,
    connection: Option<GrpcClient>,
}

impl GoClient {
    /// Creates a client whose first call goes to `urls[first]`.
    pub(crate) fn new(urls: &[String], first: usize) -> Self {
        let endpoints = urls.iter().map(|url| Endpoint { url: url.clone(), connection: None });
        Self { endpoints: endpoints.collect(), current: (first + urls.len() - 1) % urls.len() }
    }

    /// The index of the endpoint that got the latest attempt.
    pub(crate) fn endpoint(&self) -> usize {
        self.current
    }

    /// Makes a unary call, with the retries of `retry_interceptor.go`.
    pub(crate) async fn call(&mut self, request: &RpcRequest) -> Result<RpcResponse, CallError> {
        let quorum = self.endpoints.len() / 2 + 1;
        for attempts in 1..MAX_ATTEMPTS {
            match self.attempt(request).await {
                Err(error) if is_safe_retry(request, &error) => {}
                result => return result,
            }
            if attempts.is_multiple_of(quorum) {
                sleep(BACKOFF).await;
            }
        }
        self.attempt(request).await
    }

    /// Opens a stream that requires a leader, and sends its first request.
    pub(crate) async fn stream(&mut self, request: &RpcRequest) -> GrpcCall {
        self.start(request, STREAM_METADATA).await
    }

    /// grpc-go repeats an unprocessed call by itself, but only once.
    async fn attempt(&mut self, request: &RpcRequest) -> Result<RpcResponse, CallError> {
        match self.exchange(request).await {
            Err(CallError::Unprocessed(_)) => self.exchange(request).await,
            result => result,
        }
    }

    async fn exchange(&mut self, request: &RpcRequest) -> Result<RpcResponse, CallError> {
        let mut call = self.start(request, UNARY_METADATA).await;
        let is_last = true;
        call.send_bytes(Bytes::new(), is_last);
        let response = call.receive().await?;
        match call.receive().await.expect_err("a unary call has one response") {
            CallError::Status { code: OK, .. } => Ok(response),
            error => Err(error),
        }
    }

    /// Waits for a ready connection, as `grpc.WaitForReady` does.
    async fn start(&mut self, request: &RpcRequest, metadata: Metadata) -> GrpcCall {
        loop {
            for _ in 0..self.endpoints.len() {
                self.current = (self.current + 1) % self.endpoints.len();
                if let Some(call) = self.endpoints[self.current].start(request, metadata).await {
                    return call;
                }
            }
            sleep(BACKOFF).await;
        }
    }
}

impl Endpoint {
    /// Begins a call, unless the connection is refused, is closed or has received GOAWAY.
    async fn start(&mut self, request: &RpcRequest, metadata: Metadata) -> Option<GrpcCall> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => timeout(CONNECT_TIMEOUT, GrpcClient::connect_and_ping(&self.url))
                .await
                .ok()?
                .ok()?,
        };
        let connection = connection.with_metadata(metadata);
        let call = connection.start(request).await.ok()?;
        self.connection = Some(connection);
        Some(call)
    }
}

/// Whether `watch.go` resumes a watch after this error. Otherwise, it closes the watch's channel.
pub(crate) fn resumes_watch(error: &CallError) -> bool {
    let status = status(error);
    matches!(status, (UNAVAILABLE | INTERNAL, _)) && status != (UNAVAILABLE, NO_LEADER)
}

fn is_safe_retry(request: &RpcRequest, error: &CallError) -> bool {
    let is_repeatable = matches!(request, RpcRequest::Range(_) | RpcRequest::LeaseGrant(_));
    let (code, message) = status(error);
    code == UNAVAILABLE && (is_repeatable || message == NOT_FOR_LEARNERS)
}

/// The code that grpc-go gives to an error, and the server's message.
fn status(error: &CallError) -> (u8, &str) {
    match error {
        CallError::Status { code, message } => (*code, message),
        CallError::Transport(error) if error.reason() == Some(h2::Reason::CANCEL) => (CANCELED, ""),
        CallError::Transport(error) if error.is_reset() => (INTERNAL, ""),
        CallError::Transport(_) | CallError::Unprocessed(_) => (UNAVAILABLE, ""),
        CallError::Malformed(_) => (INTERNAL, ""),
    }
}
