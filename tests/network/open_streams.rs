//! Tests that open v3 streams survive the events that do not concern them.

use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};
use quorate_core::proto::lease::LeaseKeepAliveRequest;
use quorate_core::proto::watch::{
    WatchCreateRequest, WatchRequest, WatchRequestUnion, WatchResponse,
};
use serde_json::json;

use super::client_memory::block_on;
use crate::security::v3_users::{enable_auth, log_in};
use crate::support::cluster::Cluster;
use crate::support::grpc::{GrpcCall, GrpcClient};
use crate::support::v3_client::base64;
use crate::support::wait::WAIT_TIMEOUT;

async fn next_message(stream: &mut GrpcCall) -> WatchResponse {
    match tokio::time::timeout(WAIT_TIMEOUT, stream.next()).await {
        Ok(Ok(RpcResponse::Watch(message))) => message,
        other => panic!("{other:?}"),
    }
}

async fn create_watch(stream: &mut GrpcCall, key: &'static str) -> WatchResponse {
    let create = WatchCreateRequest { key: key.into(), ..WatchCreateRequest::default() };
    let request_union = Some(WatchRequestUnion::CreateRequest(create));
    stream.send(&RpcRequest::Watch(WatchRequest { request_union }));
    next_message(stream).await
}

#[test]
fn quiet_watch_survives_a_compaction_while_its_stream_is_stalled() {
    let cluster = Cluster::started(1);
    let put = |key| {
        let put = json!({"key": base64(key), "value": "AAAA".repeat(10_000)});
        cluster.post_v3(0, "kv/put", &put).ok().at("/header/revision")
    };
    block_on(async {
        let client = GrpcClient::connect(&cluster.url(0, ""), "").await.unwrap();
        let mut stream = client.open(RpcMethod::Watch).await.unwrap();
        let busy = create_watch(&mut stream, "busy").await.watch_id;
        let quiet = create_watch(&mut stream, "quiet").await.watch_id;
        let [.., revision] = ["busy"; 20].map(put);
        cluster.post_v3(0, "kv/compaction", &json!({"revision": revision})).ok();
        // This waits for the sweep.
        cluster.post_v3(0, "maintenance/defragment", &json!({})).ok();
        put("quiet");
        let mut canceled = Vec::new();
        loop {
            let message = next_message(&mut stream).await;
            canceled.extend(message.canceled.then_some(message.watch_id));
            if message.watch_id == quiet {
                break;
            }
        }
        assert_eq!(canceled, [busy]);
    });
}

#[test]
fn streams_outlast_only_a_password_that_is_set_again() {
    let cluster = Cluster::new(1).with_flags(&["-bcrypt-cost", "4"]).launch();
    enable_auth(&cluster);
    let [root, user, other_user] = ["root", "u0", "u1"].map(|name| log_in(&cluster, 0, name));
    let as_root = |path, body| drop(cluster.post_v3_as(0, &root, path, &body).ok());
    as_root("lease/grant", json!({"ID": 1, "TTL": 600}));
    block_on(async {
        let client = GrpcClient::connect(&cluster.url(0, ""), &user).await.unwrap();
        let mut watches = client.open(RpcMethod::Watch).await.unwrap();
        assert!(!create_watch(&mut watches, "k").await.canceled);
        let renewal = RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id: 1 });
        let mut renewals = client.start(&renewal).await.unwrap();
        renewals.next().await.unwrap();

        as_root("auth/user/changepw", json!({"name": "u0", "password": "u0"}));
        as_root("kv/put", json!({"key": base64("k"), "lease": 1}));
        assert_eq!(next_message(&mut watches).await.events.len(), 1);
        renewals.send(&renewal);
        renewals.next().await.unwrap();
        assert!(create_watch(&mut watches, "k").await.canceled, "the token is revoked");

        // The stream of renewals sees only the result of these three changes.
        as_root("auth/user/delete", json!({"name": "u0"}));
        as_root("auth/user/add", json!({"name": "u0", "password": "other"}));
        as_root("auth/user/grant", json!({"user": "u0", "role": "r"}));
        assert!(next_message(&mut watches).await.canceled);
        renewals.send(&renewal);
        renewals.next().await.unwrap_err();

        let client = GrpcClient::connect(&cluster.url(0, ""), &other_user).await.unwrap();
        let mut watches = client.open(RpcMethod::Watch).await.unwrap();
        assert!(!create_watch(&mut watches, "k").await.canceled);
        as_root("auth/user/changepw", json!({"name": "u1", "password": "new"}));
        as_root("kv/put", json!({"key": base64("k")}));
        let message = next_message(&mut watches).await;
        assert!(message.canceled && message.events.is_empty(), "{message:?}");
    });
}
