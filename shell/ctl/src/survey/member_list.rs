//! Lists the members of an etcd cluster over gRPC, which is the only API that etcd always serves.

use std::time::Duration;

use quorate_core::api::v3::{RpcRequest, RpcResponse};
use quorate_core::base::http::prefer::PREFER_NO_WAIT;
use quorate_core::base::server_url::ServerUrl;
use quorate_core::base::tls::TlsRole;
use quorate_core::proto::auth::AuthenticateRequest;
use quorate_core::proto::cluster::{MemberListRequest, MembersResponse};
use quorate_shell::grpc_client::{ChannelOptions, GrpcChannel};
use quorate_shell::{Endpoint, Platform};
use tokio::time::timeout;

use crate::settings::Settings;

/// Asks the member at `url`, which needs no quorum for that. If it refuses, logs in as `user`.
pub(super) async fn fetch<P: Platform>(
    platform: &P,
    settings: &Settings,
    url: &str,
    user: Option<(&str, &str)>,
) -> Result<MembersResponse, String> {
    // 0 means no limit.
    let limit = Some(settings.total_timeout).filter(|limit| !limit.is_zero());
    let limit = limit.unwrap_or(Duration::from_secs(86_400));
    let listing = async {
        let (ServerUrl { scheme, host, port, .. }, _) = ServerUrl::parse(url)?;
        let endpoint = Endpoint { role: TlsRole::Client, scheme, host, port };
        let mut options = ChannelOptions::new(limit);
        options.server_name = settings.domain.clone().filter(|_| !settings.insecure_discovery);
        let channel = GrpcChannel::connect(platform, &endpoint, &options).await;
        let channel = channel.map_err(|error| error.to_string())?;
        let list = RpcRequest::MemberList(MemberListRequest::default());
        let response = match (call(&channel, &list, &[]).await, user) {
            (Err(_), Some((name, password))) => {
                let token = log_in(&channel, name, password).await?;
                call(&channel, &list, &[("token", &token)]).await?
            }
            (response, _) => response?,
        };
        let RpcResponse::Members(list) = response else { return Err(unexpected()) };
        Ok(list)
    };
    timeout(limit, listing).await.unwrap_or_else(|_| Err("context deadline exceeded".into()))
}

async fn log_in(channel: &GrpcChannel, name: &str, password: &str) -> Result<String, String> {
    let login = AuthenticateRequest { name: name.into(), password: password.into() };
    match call(channel, &RpcRequest::Authenticate(login), &[]).await? {
        RpcResponse::Authenticate(response) => Ok(response.token),
        _ => Err(unexpected()),
    }
}

async fn call(
    channel: &GrpcChannel,
    request: &RpcRequest,
    metadata: &[(&str, &str)],
) -> Result<RpcResponse, String> {
    let method = request.method();
    let metadata = [metadata, &[PREFER_NO_WAIT]].concat();
    let response = channel.unary(method.path(), &metadata, request.encode().into()).await;
    RpcResponse::decode(method, response.map_err(|error| error.to_string())?)
        .map_err(|_| unexpected())
}

fn unexpected() -> String {
    "its response is malformed".into()
}
