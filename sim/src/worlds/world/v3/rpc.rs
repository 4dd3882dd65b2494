//! The calls of one v3 client, by gRPC or through the JSON gateway.

use std::collections::BTreeMap;

use quorate_core::api::v3::method::Streaming;
use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};

use super::super::http::HttpClient;
use super::super::platform::SimPlatform;
use super::RpcOptions;
use super::gateway::{self, JsonStream};
use super::grpc::{Channels, GrpcStream};
use super::status::RpcFailure;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Grpc,
    Json,
}

/// An open call with streamed responses. Dropping it cancels the call.
pub(super) enum RpcStream {
    Grpc(Box<GrpcStream>),
    Json(JsonStream),
}

/// The connections of one client.
pub(super) struct RpcClient {
    pub(super) channels: Channels,
    http: HttpClient,
    /// The idle `LeaseKeepAlive` streams, by host.
    keep_alives: BTreeMap<usize, GrpcStream>,
    /// When the phase of the run began in which they were opened.
    phase: u64,
}

impl RpcStream {
    /// Returns the next response, or `None` once the call has succeeded. Canceling this loses no
    /// response.
    pub(super) async fn receive(&mut self) -> Result<Option<RpcResponse>, RpcFailure> {
        match self {
            Self::Grpc(stream) => stream.receive().await,
            Self::Json(stream) => stream.receive().await,
        }
    }
}

impl RpcClient {
    pub(super) const fn new(platform: SimPlatform, channels: Channels) -> Self {
        Self { channels, http: HttpClient::new(platform), keep_alives: BTreeMap::new(), phase: 0 }
    }

    /// Closes the idle streams of earlier phases. A real client reads them all the time, and so has long
    /// noticed if a fault has ended one.
    pub(super) fn enter_phase(&mut self, since: u64) {
        if std::mem::replace(&mut self.phase, since) != since {
            self.keep_alives.clear();
        }
    }

    /// Starts a call with streamed responses, and sends its first requests.
    pub(super) async fn open(
        &mut self,
        options: &RpcOptions,
        method: RpcMethod,
        requests: &[RpcRequest],
    ) -> Result<RpcStream, RpcFailure> {
        if options.protocol == Protocol::Json {
            let stream = JsonStream::open(&mut self.http, options, method, requests).await?;
            return Ok(RpcStream::Json(stream));
        }
        let mut stream = self.channels.open(options, method).await?;
        stream.send_all(requests).await;
        Ok(RpcStream::Grpc(Box::new(stream)))
    }

    /// Makes a call with these requests of one method, and returns all its responses.
    pub(super) async fn call(
        &mut self,
        options: &RpcOptions,
        requests: &[RpcRequest],
    ) -> Result<Vec<RpcResponse>, RpcFailure> {
        let method = requests[0].method();
        match (options.protocol, method.streams()) {
            (Protocol::Json, Streaming::None) => {
                return Ok(vec![gateway::unary(&mut self.http, options, &requests[0]).await?]);
            }
            (Protocol::Grpc, Streaming::Both) if options.token.is_none() => {
                return self.keep_alive(options, requests).await;
            }
            _ => {}
        }
        let mut stream = self.open(options, method, requests).await?;
        if let RpcStream::Grpc(stream) = &mut stream {
            stream.finish();
        }
        let mut responses = Vec::new();
        while let Some(response) = stream.receive().await? {
            responses.push(response);
        }
        Ok(responses)
    }

    /// Renews leases on a stream that stays open for the next renewals.
    async fn keep_alive(
        &mut self,
        options: &RpcOptions,
        requests: &[RpcRequest],
    ) -> Result<Vec<RpcResponse>, RpcFailure> {
        let mut stream = match self.keep_alives.remove(&options.host) {
            Some(idle) => idle,
            None => {
                let options = RpcOptions { deadline_ms: None, ..options.clone() };
                self.channels.open(&options, RpcMethod::LeaseKeepAlive).await?
            }
        };
        stream.send_all(requests).await;
        let mut responses = Vec::new();
        for _ in requests {
            let ended = || RpcFailure::Malformed("the stream ends without an error".to_owned());
            responses.push(stream.receive().await?.ok_or_else(ended)?);
        }
        self.keep_alives.insert(options.host, stream);
        Ok(responses)
    }
}
