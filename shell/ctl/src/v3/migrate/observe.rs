//! Queries a cluster for `quorate migrate check`. No query changes its state, or returns a value.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::auth::{AuthStatusResponse, EmptyRequest};
use quorate_core::proto::cluster::{Member, MembersResponse};
use quorate_core::proto::kv::{RangeRequest, RangeResponse};
use quorate_core::proto::lease::{LeaseLeasesRequest, LeaseLeasesResponse};
use quorate_core::proto::maintenance::{
    DowngradeAction, DowngradeRequest, DowngradeResponse, HashKvRequest, StatusRequest,
};
use quorate_core::tools::migrate::{KeyCounts, Observation, ObservedMember};
use quorate_shell::Platform;
use quorate_shell::join::join_all;

use crate::failure::CliError;
use crate::net::{ClusterClient, Request};
use crate::settings::Settings;
use crate::v3::Context;
use crate::v3::client::{CallError, Client};

/// The number of keys whose mean length stands for that of all.
const SAMPLE_KEYS: i64 = 100;
/// The time limit for a pass over a store assumes this speed, in bytes per second.
const SLOWEST_SCAN: u64 = 10 << 20;

pub(super) async fn cluster<P: Platform>(
    context: &Context<'_, P>,
    compares_hashes: bool,
) -> Result<Observation, CliError> {
    let mut observation = Observation::default();
    let (members, clients): (_, Vec<_>) = members(context).await?.into_iter().unzip();
    observation.members = members;
    let statuses = observation.members.iter().flat_map(|member| &member.status);
    let size = statuses.map(|status| status.db_size.unsigned_abs()).max().unwrap_or(0);
    let scan_time = Duration::from_secs(size / SLOWEST_SCAN);
    let compares_hashes = compares_hashes && observation.members.len() > 1;
    observation.hashed_revision = observation.common_revision().filter(|_| compares_hashes);
    let voters = observation.members.iter_mut().zip(clients);
    let voters = voters.filter(|(member, _)| member.status.is_ok() && !member.listed.is_learner);
    let mut reader = None;
    // One member at a time, because etcd delays writes while it hashes.
    for (member, client) in voters {
        let client = client.with_more_time(scan_time);
        if let Some(revision) = observation.hashed_revision {
            let hash = client.call(RpcRequest::HashKv(HashKvRequest { revision })).await;
            member.hash = Some(hash.map_err(|error| error.summary()));
        }
        reader = Some(client);
    }
    let Some(reader) = reader else { return Ok(observation) };
    observation.keys = count_keys(&reader, observation.compact_revision()).await.ok();
    if observation.may_query_auth() {
        let status = reader.call(RpcRequest::AuthStatus(EmptyRequest {})).await;
        observation.has_auth = match status {
            Ok(AuthStatusResponse { enabled, .. }) => enabled,
            Err(error) => error.needs_login() || error.is_permission_denied(),
        };
    }
    // etcd 3.6 has the downgrade in its status. 3.5 reveals it only by refusing another.
    if observation.oldest_etcd().is_some_and(|oldest| (oldest.major, oldest.minor) == (3, 5)) {
        let action = DowngradeAction::Validate.into();
        let request = RpcRequest::Downgrade(DowngradeRequest { action, version: "3.4".into() });
        let result = reader.call::<DowngradeResponse>(request).await;
        observation.is_downgrading = result.is_err_and(|error| error.is_downgrade_in_progress());
    }
    Ok(observation)
}

/// Lists the members, and queries all at once. Each comes with a client for itself.
pub(super) async fn members<P: Platform>(
    context: &Context<'_, P>,
) -> Result<Vec<(ObservedMember, Client<P>)>, CliError> {
    let listed = context.client.members(false).await;
    let MembersResponse { members, .. } = listed.map_err(|error| {
        error.within("cannot list the members").hint(
            "give --endpoints, and the TLS and login flags, as for etcdctl. etcd 2 has no v3 API, \
             and needs no check",
        )
    })?;
    let http = http_client(context).await?;
    Ok(join_all(members.into_iter().map(|listed| member(context, &http, listed))).await)
}

/// Returns a client for HTTP requests to single URLs, without a login.
pub(super) async fn http_client<P: Platform>(
    context: &Context<'_, P>,
) -> Result<ClusterClient<P>, CliError> {
    let settings: &Settings = &context.settings.common;
    let platform = context.client.platform().clone();
    ClusterClient::new(platform, settings, None, context.printer.console).await
}

async fn member<P: Platform>(
    context: &Context<'_, P>,
    http: &ClusterClient<P>,
    listed: Member,
) -> (ObservedMember, Client<P>) {
    let urls = listed.client_ur_ls.clone();
    let client = context.client.for_member(&urls);
    let status = client.call(RpcRequest::Status(StatusRequest {})).await;
    let mut member = ObservedMember::new(listed, status.map_err(|error| error.summary()));
    if member.status.is_ok() {
        for path in ObservedMember::HTTP_PATHS {
            if let Ok(response) = http.send_to(client.endpoint(), &Request::get(path)).await {
                member.record(path, &response);
            }
        }
    }
    (member, client)
}

/// Counts in the member's index, which reads no values.
async fn count_keys<P: Platform>(
    client: &Client<P>,
    compact_revision: i64,
) -> Result<KeyCounts, CallError> {
    let all = || RangeRequest {
        key: Bytes::from_static(b"\0"),
        range_end: Bytes::from_static(b"\0"),
        serializable: true,
        ..RangeRequest::default()
    };
    let range = |request| client.call::<RangeResponse>(RpcRequest::Range(request));
    let mut counts = KeyCounts::default();
    counts.current = range(RangeRequest { count_only: true, ..all() }).await?.count.unsigned_abs();
    let sample = range(RangeRequest { keys_only: true, limit: SAMPLE_KEYS, ..all() }).await?.kvs;
    let lengths = sample.iter().map(|pair| pair.key.len()).sum::<usize>();
    counts.key_len = lengths.checked_div(sample.len()).unwrap_or(0) as u64;
    if compact_revision > 0 {
        let earlier = range(RangeRequest { count_only: true, revision: compact_revision, ..all() });
        // A compaction may have come between.
        counts.at_compaction = earlier.await.map_or(counts.current, |it| it.count.unsigned_abs());
    }
    let leases: LeaseLeasesResponse =
        client.call(RpcRequest::LeaseLeases(LeaseLeasesRequest {})).await?;
    counts.leases = leases.leases.len() as u64;
    Ok(counts)
}
