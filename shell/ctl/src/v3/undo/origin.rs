//! Finds evidence that a backup is not from the past of the cluster that it is to revert.
//!
//! A cluster that has formed again has the same ID, and a snapshot of etcd names none. etcd's API
//! does not show the nonce, so the histories are compared too.

use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::kv::{KeyValue, RangeRequest, RangeResponse};
use quorate_core::state::v3::keyspace::KeyspaceImage;
use quorate_core::tools::backup::BackupHeader;
use quorate_shell::Platform;

use crate::v3::client::Client;

const SAMPLED_KEYS: i64 = 16;

/// Compares the IDs, and the selected `keys` at the backup's revision if the cluster still has it.
pub(super) async fn difference<P: Platform>(
    client: &Client<P>,
    cluster: ResponseHeader,
    keys: &RangeRequest,
    (header, image): &(BackupHeader, KeyspaceImage),
) -> Option<String> {
    let (id, revision) = (cluster.cluster_id, image.revision());
    if ![0, id].contains(&header.cluster.0) {
        return Some(format!(
            "it has the cluster ID {}, and the members have {id:x}",
            header.cluster
        ));
    }
    if revision > cluster.revision {
        return Some(format!(
            "it has revision {revision}, and the members have only {}",
            cluster.revision
        ));
    }
    let sample = RangeRequest { revision, limit: SAMPLED_KEYS, ..keys.clone() };
    let saved = image.range(&sample).ok()?;
    let live: RangeResponse = client.try_call(RpcRequest::Range(sample)).await?;
    (saved.kvs != live.kvs).then(|| other_keys(revision))
}

/// Compares a current key with its `saved` state at `revision`. This works after a compaction too.
pub(super) fn key_difference(
    revision: i64,
    saved: Option<&KeyValue>,
    current: &KeyValue,
) -> Option<String> {
    let is_created_alike = saved.is_some_and(|it| it.create_revision == current.create_revision);
    let differs = current.create_revision <= revision && !is_created_alike
        || current.mod_revision <= revision && saved != Some(current);
    differs.then(|| other_keys(revision))
}

fn other_keys(revision: i64) -> String {
    format!("the members had other keys at revision {revision}")
}
