//! Makes the gRPC calls of the core, which it expresses as HTTP calls.

use bytes::Bytes;
use quorate_core::base::http::CallResponse;
use quorate_core::base::http::call_error::CallError;
use quorate_core::base::http::prefer::PREFER_NO_WAIT;
use quorate_core::base::url::Scheme;
use quorate_core::proto::call::{GrpcCall, GrpcFailure, encode_result};

use crate::concurrency::timer::with_timeout;
use crate::grpc_client::{ChannelOptions, GrpcChannel, GrpcError};
use crate::http::error_kind;
use crate::platform::{Endpoint, Platform};

/// Makes a call over a new connection.
pub(super) async fn call<P: Platform>(
    platform: &P,
    to: &Endpoint,
    call: &GrpcCall,
) -> Result<CallResponse, CallError> {
    let channel = GrpcChannel::connect(platform, to, &ChannelOptions::new(call.dial_timeout)).await;
    let channel = channel.map_err(|error| CallError::new(error_kind(&error), error.to_string()))?;
    match with_timeout(platform, call.timeout, exchange(&channel, call)).await {
        None => Err(super::no_response(call.timeout)),
        Some(Ok(message)) => Ok(encode_result(Ok(message))),
        Some(Err(GrpcError::Status { code, message })) => {
            Ok(encode_result(Err(GrpcFailure::new(code, message))))
        }
        // A wrong port shows only here, as an obscure error of HTTP/2.
        Some(Err(error)) if to.scheme == Scheme::Http => {
            Err(format!("{error}; if this persists, check that it is a client port without TLS")
                .into())
        }
        Some(Err(error)) => Err(error.to_string().into()),
    }
}

async fn exchange(channel: &GrpcChannel, call: &GrpcCall) -> Result<Bytes, GrpcError> {
    // A v2 login has HTTP's form, and no v3 token has a blank.
    let header = |token: &str| if token.starts_with("Basic ") { "authorization" } else { "token" };
    let token = call.token.as_deref().map(|token| (header(token), token));
    let metadata = Vec::from_iter(token.into_iter().chain([PREFER_NO_WAIT]));
    let (mut sender, mut receiver) = channel.call(call.method, &metadata).await?;
    sender.send(call.message.clone()).await;
    // etcd's gRPC proxy cancels a watch whose client has finished sending.
    if !call.is_stream() {
        sender.finish();
    }
    while let Some(message) = receiver.receive().await? {
        if call.is_response(&message) {
            return Ok(message);
        }
    }
    Err(GrpcError::Broken("the call ended without a response".into()))
}
