//! gRPC calls over simulated connections, with the HTTP/2 client that `ctl` and the proxy use.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};
use quorate_shell::grpc_client::{
    ChannelOptions, GrpcChannel, GrpcError, MessageReceiver, MessageSender,
};

use super::super::http::{CONNECT_TIMEOUT, client_endpoint};
use super::super::platform::SimPlatform;
use super::status::RpcFailure;
use super::{RpcOptions, status};
use crate::environment::members::host_name;

/// Parts of the errors that a violation of gRPC or HTTP/2 causes, unlike a broken connection.
const PROTOCOL_ERRORS: [&str; 7] = [
    "the response",
    "grpc: ",
    "unexpected EOF",
    "protocol error",
    "flow-control",
    "invalid size",
    "header compression",
];

/// The connections that all clients share, one to each member.
#[derive(Clone)]
pub(super) struct Channels {
    platform: SimPlatform,
    options: ChannelOptions,
    open: Arc<Mutex<BTreeMap<usize, GrpcChannel>>>,
}

/// Both directions of a call.
pub(super) struct GrpcStream {
    method: RpcMethod,
    /// `None` after the last request.
    sender: Option<MessageSender>,
    receiver: MessageReceiver,
}

impl Channels {
    /// `stream_window` is the flow-control window of each call, in bytes.
    pub(super) fn new(platform: SimPlatform, stream_window: u32) -> Self {
        let mut options = ChannelOptions::new(CONNECT_TIMEOUT);
        options.stream_window = stream_window;
        Self { platform, options, open: Arc::default() }
    }

    /// Starts a call. If the connection to its member is closed, opens a new one.
    pub(super) async fn open(
        &self,
        options: &RpcOptions,
        method: RpcMethod,
    ) -> Result<GrpcStream, RpcFailure> {
        let headers = options.headers();
        let metadata: Vec<_> = headers.iter().map(|(name, value)| (*name, &**value)).collect();
        let stream = |(sender, receiver)| GrpcStream { method, sender: Some(sender), receiver };
        let known = self.lock().get(&options.host).cloned();
        if let Some(channel) = known
            && let Ok(call) = channel.call(method.path(), &metadata).await
        {
            return Ok(stream(call));
        }
        let to = client_endpoint(host_name(options.host));
        let connected = GrpcChannel::connect(&self.platform, &to, &self.options).await;
        let channel = connected.map_err(|_| RpcFailure::Unsent)?;
        self.lock().insert(options.host, channel.clone());
        channel.call(method.path(), &metadata).await.map(stream).map_err(|_| RpcFailure::Unsent)
    }

    /// Stops using the connection to a host, which may be half-open. Its calls continue.
    pub(super) fn forget(&self, host: usize) {
        self.lock().remove(&host);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<usize, GrpcChannel>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl GrpcStream {
    pub(super) async fn send_all(&mut self, requests: &[RpcRequest]) {
        let Some(sender) = &mut self.sender else { return };
        for request in requests {
            sender.send(request.encode().into()).await;
        }
    }

    /// Tells the member that no more requests follow.
    pub(super) fn finish(&mut self) {
        if let Some(sender) = self.sender.take() {
            sender.finish();
        }
    }

    /// See [`RpcStream::receive`](super::rpc::RpcStream::receive).
    pub(super) async fn receive(&mut self) -> Result<Option<RpcResponse>, RpcFailure> {
        let method = self.method;
        let message = self.receiver.receive().await.map_err(|error| failure(method, error))?;
        let response = message.map(|message| RpcResponse::decode(method, message));
        response.transpose().map_err(|error| RpcFailure::Malformed(error.to_string()))
    }
}

fn failure(method: RpcMethod, error: GrpcError) -> RpcFailure {
    match error {
        GrpcError::Unsent(_) => RpcFailure::Unsent,
        GrpcError::Status { code, message } => status::parse(method, code.into(), &message),
        GrpcError::Broken(cause) if PROTOCOL_ERRORS.iter().any(|part| cause.contains(part)) => {
            RpcFailure::Malformed(cause)
        }
        _ => RpcFailure::Lost,
    }
}
