//! One gRPC connection of a client in a contention run.

use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};
use quorate_core::proto::auth::AuthenticateRequest;
use quorate_shell::grpc_client::{ChannelOptions, GrpcChannel, MessageReceiver, MessageSender};

use super::super::http::{CONNECT_TIMEOUT, client_endpoint};
use super::super::platform::SimPlatform;
use super::super::sleep::Sleep;
use crate::environment::members::host_name;

/// The result of a step, or the violation that it has found.
pub(super) type Verdict<T = ()> = Result<T, String>;

pub(super) fn require(holds: bool, violation: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err(violation()) }
}

#[derive(Clone)]
pub(super) struct Client {
    pub(super) platform: SimPlatform,
    pub(super) token: Option<String>,
    channel: GrpcChannel,
}

/// An open call. Dropping it cancels the call.
pub(super) struct Call {
    method: RpcMethod,
    sender: MessageSender,
    receiver: MessageReceiver,
}

impl Client {
    pub(super) async fn connect(platform: &SimPlatform, token: Option<String>) -> Verdict<Self> {
        let mut options = ChannelOptions::new(CONNECT_TIMEOUT);
        options.stream_window = u16::MAX.into();
        let channel =
            GrpcChannel::connect(platform, &client_endpoint(host_name(0)), &options).await;
        Ok(Self {
            platform: platform.clone(),
            token,
            channel: channel.map_err(|it| it.to_string())?,
        })
    }

    pub(super) fn now(&self) -> u64 {
        self.platform.world.lock().now()
    }

    pub(super) fn sleep(&self, nanos: u64) -> Sleep {
        Sleep::new(self.platform.world.clone(), nanos)
    }

    pub(super) async fn start(&self, request: &RpcRequest) -> Verdict<Call> {
        let method = request.method();
        let token = self.token.as_deref().map(|token| ("token", token));
        let started = self.channel.call(method.path(), token.as_slice()).await;
        let (sender, receiver) = started.map_err(|error| error.to_string())?;
        let mut call = Call { method, sender, receiver };
        call.send(request).await;
        Ok(call)
    }

    /// Returns the first response.
    pub(super) async fn call(&self, request: &RpcRequest) -> Verdict<RpcResponse> {
        self.start(request).await?.next().await?.ok_or_else(|| "there is no response".to_owned())
    }

    /// Returns the token of a user, whose password is its name.
    pub(super) async fn log_in(&self, user: Option<&str>) -> Verdict<Option<String>> {
        let Some(name) = user else { return Ok(None) };
        let login = AuthenticateRequest { name: name.into(), password: name.into() };
        match self.call(&RpcRequest::Authenticate(login)).await? {
            RpcResponse::Authenticate(response) => Ok(Some(response.token)),
            other => Err(format!("a login got {other:?}")),
        }
    }
}

impl Call {
    pub(super) async fn send(&mut self, request: &RpcRequest) {
        self.sender.send(request.encode().into()).await;
    }

    pub(super) async fn next(&mut self) -> Verdict<Option<RpcResponse>> {
        let message = self.receiver.receive().await.map_err(|error| error.to_string())?;
        let response = message.map(|message| RpcResponse::decode(self.method, message));
        response.transpose().map_err(|status| status.to_string())
    }

    /// Reads a watch until it has delivered `count` events.
    pub(super) async fn receive_events(&mut self, mut count: usize) -> Verdict {
        while count > 0 {
            match self.next().await? {
                Some(RpcResponse::Watch(it)) if !it.canceled && it.events.len() <= count => {
                    count -= it.events.len();
                }
                _ => return Err(format!("a watch does not deliver its last {count} events")),
            }
        }
        Ok(())
    }
}
