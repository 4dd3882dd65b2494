//! gRPC calls over simulated connections, with the HTTP/2 client that `ctl` and the proxy use.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};
use quorate_core::base::http::prefer::PREFER_NO_WAIT;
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

/// How a client uses a new connection. `tests/failover/` shows this for the real ones.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Library {
    /// gRPC for Go, C and Node.js waits for the handshake, and repeats a call that a GOAWAY excludes.
    Grpc,
    /// tonic calls at once.
    Tonic,
    /// Quorate's client and proxies ping first, and ask for a refusal.
    Quorate,
}

/// New connections take these in turn.
const LIBRARIES: [Library; 5] =
    [Library::Grpc, Library::Tonic, Library::Grpc, Library::Quorate, Library::Grpc];

#[derive(Default)]
struct Connections {
    by_host: BTreeMap<usize, (GrpcChannel, Library)>,
    attempts: usize,
}

/// The connections that all clients share, one to each member.
#[derive(Clone)]
pub(super) struct Channels {
    platform: SimPlatform,
    options: ChannelOptions,
    open: Arc<Mutex<Connections>>,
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
        let call = async |(channel, library): (GrpcChannel, Library)| {
            let mut metadata: Vec<_> =
                headers.iter().map(|(name, value)| (*name, &**value)).collect();
            if library == Library::Quorate {
                metadata.push(PREFER_NO_WAIT);
            }
            let (sender, receiver) = channel.call(method.path(), &metadata).await.ok()?;
            Some(GrpcStream { method, sender: Some(sender), receiver })
        };
        let known = self.lock().by_host.get(&options.host).cloned();
        if let Some(connection) = known
            && let Some(stream) = call(connection).await
        {
            return Ok(stream);
        }
        let connection = self.connect(options.host).await.ok_or(RpcFailure::Unsent)?;
        call(connection).await.ok_or(RpcFailure::Unsent)
    }

    async fn connect(&self, host: usize) -> Option<(GrpcChannel, Library)> {
        self.lock().attempts += 1;
        let library = LIBRARIES[self.lock().attempts % LIBRARIES.len()];
        let mut options = self.options.clone();
        match library {
            Library::Grpc => options.awaits_handshake = true,
            Library::Tonic => {}
            Library::Quorate => options.confirms = true,
        }
        let to = client_endpoint(host_name(host));
        let channel = GrpcChannel::connect(&self.platform, &to, &options).await.ok()?;
        self.lock().by_host.insert(host, (channel.clone(), library));
        Some((channel, library))
    }

    /// Stops using the connection to a host, which may be half-open. Its calls continue.
    pub(super) fn forget(&self, host: usize) {
        self.lock().by_host.remove(&host);
    }

    fn lock(&self) -> MutexGuard<'_, Connections> {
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
        GrpcError::Unsent(_) => RpcFailure::SentAway,
        GrpcError::Status { code, message } => status::parse(method, code.into(), &message),
        GrpcError::Broken(cause) if PROTOCOL_ERRORS.iter().any(|part| cause.contains(part)) => {
            RpcFailure::Malformed(cause)
        }
        _ => RpcFailure::Lost,
    }
}
