//! Passes the calls of the front end to a real discovery service.

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::Request;
use quorate_core::base::http::{Call, CallResponse, Method};
use quorate_core::proto::call::{GrpcCall, GrpcFailure, encode_result};
use quorate_shell::Endpoint;
use quorate_shell::grpc_client::{ChannelOptions, GrpcChannel, GrpcError};

use super::super::http::{CONNECT_TIMEOUT, connect};
use super::super::platform::SimPlatform;
use crate::environment::discovery::split_url;

/// The path in the v2 API for a path of the front end. A public service hides its directory.
pub(in super::super) fn v2_path(path: &str) -> String {
    let directory = if path.starts_with("/v2/keys/") { "" } else { "/v2/keys/_etcd/registry" };
    format!("{directory}{path}")
}

/// Returns the response of the service, or `None` if the connection fails.
pub(super) async fn forward(
    platform: &SimPlatform,
    to: &Endpoint,
    call: &Call,
) -> Option<CallResponse> {
    let Some(call) = GrpcCall::from_call(call) else { return forward_v2(platform, to, call).await };
    let options = ChannelOptions::new(CONNECT_TIMEOUT);
    let channel = GrpcChannel::connect(platform, to, &options).await.ok()?;
    Some(encode_result(match forward_v3(&channel, &call).await {
        Ok(message) => Ok(message?),
        Err(GrpcError::Status { code, message }) => {
            // The message must fit into a header again.
            Err(GrpcFailure::new(code, message.escape_default().to_string()))
        }
        Err(_) => return None,
    }))
}

async fn forward_v2(platform: &SimPlatform, to: &Endpoint, call: &Call) -> Option<CallResponse> {
    let (path, query) = split_url(&call.url);
    let mut request = Request::builder()
        .method(if call.method == Method::Put { "PUT" } else { "GET" })
        .uri(format!("{}?{query}", v2_path(path)));
    for (name, value) in call.headers.iter().filter(|(name, _)| name != "grpc-timeout") {
        request = request.header(name, value);
    }
    let request = request.body(Full::new(call.body.clone())).expect("the request was valid before");
    let mut connection = connect(platform, to).await?;
    let (head, body) = connection.send_request(request).await.ok()?.into_parts();
    let header = |name: &str| Some((name.into(), head.headers.get(name)?.to_str().ok()?.into()));
    let headers = ["content-type", "x-etcd-index"].into_iter().filter_map(header).collect();
    let body = body.collect().await.ok()?.to_bytes();
    Some(CallResponse { status: head.status.as_u16(), headers, body })
}

async fn forward_v3(channel: &GrpcChannel, call: &GrpcCall) -> Result<Option<Bytes>, GrpcError> {
    if !call.is_stream() {
        return channel.unary(call.method, &[], call.message.clone()).await.map(Some);
    }
    let (mut sender, mut receiver) = channel.call(call.method, &[]).await?;
    sender.send(call.message.clone()).await;
    loop {
        let message = receiver.receive().await?;
        if message.as_ref().is_none_or(|message| call.is_response(message)) {
            return Ok(message);
        }
    }
}
