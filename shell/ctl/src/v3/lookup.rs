//! Quick queries for hints and completions. They try each endpoint once, and fail silently.

use bytes::Bytes;
use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::auth::{EmptyRequest, RoleListResponse, UserListResponse};
use quorate_core::proto::cluster::{MemberListRequest, MembersResponse};
use quorate_core::proto::kv::{RangeRequest, RangeResponse};
use quorate_core::proto::lease::{LeaseLeasesRequest, LeaseLeasesResponse};
use quorate_shell::Platform;

use super::client::{Client, Limits};
use super::key_range::{prefix_end, prefix_range};
use crate::args::ArgKind;
use crate::console::Console;
use crate::keys::KeyAction;
use crate::net::{ClusterClient, discovery};
use crate::settings::Settings;
use crate::store::KeysClient;

/// The keys that one query of a completion reads.
const PAGE_KEYS: i64 = 200;
/// The queries of one completion.
const MAX_PAGES: usize = 50;

fn client<P: Platform>(platform: P, settings: Settings) -> Client<P> {
    let settings = Settings { total_timeout: settings.timeout, debug: false, ..settings };
    Client::new(platform, settings, Limits::default(), Console::new())
}

/// Counts a v3 key without a login. Returns `None` if the cluster refuses that.
pub(crate) async fn count_anonymously<P: Platform>(
    platform: P,
    settings: Settings,
    key: &str,
) -> Option<i64> {
    let key = key.to_owned().into();
    let request = RangeRequest { key, serializable: true, count_only: true, ..Default::default() };
    let client = client(platform, Settings { user: None, ..settings });
    let response = client.try_call::<RangeResponse>(RpcRequest::Range(request)).await;
    response.map(|response| response.count)
}

/// Whether the v2 API shows this key or directory to a client without a login.
pub(super) async fn has_v2_key<P: Platform>(platform: P, settings: &Settings, key: &[u8]) -> bool {
    let settings = Settings { total_timeout: settings.timeout, debug: false, ..settings.clone() };
    let Ok(cluster) = ClusterClient::new(platform, &settings, None, Console::new()).await else {
        return false;
    };
    let key = String::from_utf8_lossy(key).into_owned();
    let get = KeyAction::Get { key, sorted: false, quorum: false };
    let response = KeysClient::V2(&cluster).execute(&get).await;
    // The root directory always exists.
    response.is_ok_and(|it| !it.node.dir || it.node.nodes.is_some_and(|nodes| !nodes.is_empty()))
}

/// Returns the candidates for an argument that begins with `prefix`.
pub(crate) async fn candidates<P: Platform>(
    platform: P,
    mut settings: Settings,
    kind: ArgKind,
    prefix: &str,
) -> Option<Vec<String>> {
    if let Some(domain) = &settings.domain {
        let found = discovery::endpoints(&platform, Console::new(), domain, &settings).await;
        settings.endpoints = found.ok()?;
    }
    let client = client(platform, settings);
    Some(match kind {
        ArgKind::Member => {
            let request = RpcRequest::MemberList(MemberListRequest::default());
            let MembersResponse { members, .. } = client.try_call(request).await?;
            members.iter().map(|member| format!("{:x}", member.id)).collect()
        }
        ArgKind::Lease => {
            let request = RpcRequest::LeaseLeases(LeaseLeasesRequest {});
            let LeaseLeasesResponse { leases, .. } = client.try_call(request).await?;
            leases.iter().map(|lease| format!("{:016x}", lease.id)).collect()
        }
        ArgKind::User => {
            client.try_call::<UserListResponse>(RpcRequest::UserList(EmptyRequest {})).await?.users
        }
        ArgKind::Role => {
            client.try_call::<RoleListResponse>(RpcRequest::RoleList(EmptyRequest {})).await?.roles
        }
        _ => keys(&client, prefix).await?,
    })
}

/// Lists the keys that begin with `prefix`, each up to its next slash.
async fn keys<P: Platform>(client: &Client<P>, prefix: &str) -> Option<Vec<String>> {
    let (mut key, range_end) = prefix_range(&prefix.to_owned().into());
    let mut names: Vec<Bytes> = Vec::new();
    for _ in 0..MAX_PAGES {
        let request = RangeRequest {
            key,
            range_end: range_end.clone(),
            limit: PAGE_KEYS,
            serializable: true,
            keys_only: true,
            ..RangeRequest::default()
        };
        let page: RangeResponse = client.try_call(RpcRequest::Range(request)).await?;
        let mut is_cut = false;
        for kv in page.kvs {
            let slash = kv.key.iter().skip(prefix.len()).position(|byte| *byte == b'/');
            is_cut = slash.is_some();
            names.push(
                slash.map_or_else(|| kv.key.clone(), |at| kv.key.slice(..=prefix.len() + at)),
            );
        }
        key = match names.last().filter(|_| page.more) {
            None => break,
            // The keys below the last name would all give that name again.
            Some(last) if is_cut => prefix_end(last),
            Some(last) => [last, &[0][..]].concat().into(),
        };
    }
    names.dedup();
    Some(names.iter().filter_map(|name| String::from_utf8(name.to_vec()).ok()).collect())
}
