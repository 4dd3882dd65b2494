//! `endpoint`, `defrag` and `alarm`: the condition of the members.

use prost::Message;
use quorate_core::api::v3::{GrpcCode, RpcRequest};
use quorate_core::base::secret::redact;
use quorate_core::base::time::go_duration;
use quorate_core::proto::cluster::MembersResponse;
use quorate_core::proto::kv::{RangeRequest, RangeResponse};
use quorate_core::proto::maintenance::{
    AlarmAction, AlarmRequest, AlarmResponse, DefragmentRequest, HashKvRequest, HeaderResponse,
    StatusRequest,
};
use quorate_shell::Platform;
use quorate_shell::join::join_all;
use tokio::time::Instant;

use super::Context;
use super::client::{CallError, Client};
use super::error::{FAILED, error, silent};
use super::report::{EndpointHealth, Layout, Report, alarm_name};
use crate::failure::CliError;

/// Returns the name of each endpoint, or with `--cluster` of each client URL, and a client for it.
async fn endpoints<P: Platform>(
    context: &Context<'_, P>,
) -> Result<Vec<(String, Client<P>)>, CliError> {
    let Context { settings, client, .. } = context;
    let endpoint = |name: &str, url: &str| (redact(name).to_string(), client.for_endpoint(url));
    if !context.line.flags.is_set("cluster") {
        if settings.common.endpoints.is_empty() {
            return Err(error(FAILED, "there are no endpoints"));
        }
        let given = settings.endpoint_names.iter().zip(&settings.common.endpoints);
        return Ok(given.map(|(name, url)| endpoint(name, url)).collect());
    }
    let listed = client.members(false).await;
    let MembersResponse { members, .. } = listed
        .map_err(|error| error.within("failed to fetch endpoints from etcd cluster member list"))?;
    let urls = members.iter().flat_map(|member| client.usable_urls(&member.client_ur_ls));
    Ok(urls.map(|url| endpoint(&url, &url)).collect())
}

pub(super) async fn health<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let endpoints = endpoints(context).await?;
    let checks = endpoints.iter().map(|(name, client)| check_health(context, name, client));
    let checks = join_all(checks).await;
    context.printer.print(&Report::Health(&checks))?;
    let is_healthy = checks.iter().all(|check| check.error.is_empty());
    if is_healthy { Ok(()) } else { Err(error(FAILED, "unhealthy cluster")) }
}

/// An endpoint is healthy if it serves a linearizable read, and has no alarms.
async fn check_health<P: Platform>(
    context: &Context<'_, P>,
    endpoint: &str,
    client: &Client<P>,
) -> EndpointHealth {
    let start = Instant::now();
    let request = RangeRequest { key: "health".into(), ..RangeRequest::default() };
    let read = client.call::<RangeResponse>(RpcRequest::Range(request)).await;
    let took = go_duration(start.elapsed());
    let error = match read {
        // A member checks the permission only after it has reached a quorum.
        Err(error) if !error.has_code(GrpcCode::PermissionDenied) => {
            context.printer.console.eprint(error.hints());
            error.to_string()
        }
        _ => match list_alarms(client).await {
            Ok(AlarmResponse { alarms, .. }) if alarms.is_empty() => String::new(),
            Ok(AlarmResponse { alarms, .. }) => {
                let names = alarms.iter().map(alarm_name);
                names.fold("Active Alarm(s): ".to_owned(), |text, name| text + name + " ")
            }
            Err(_) => "Unable to fetch the alarm list".to_owned(),
        },
    };
    EndpointHealth { endpoint: endpoint.to_owned(), took, error }
}

pub(super) async fn status<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let (statuses, failure) =
        query(context, &RpcRequest::Status(StatusRequest {}), "status").await?;
    context.printer.print(&Report::Status(&statuses, Layout::of(context.line.program)))?;
    failure.map_or(Ok(()), |_| Err(silent(FAILED)))
}

pub(super) async fn hash<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let request = RpcRequest::HashKv(HashKvRequest { revision: context.line.flags.number("rev") });
    let (hashes, failure) = query(context, &request, "hash").await?;
    context.printer.print(&Report::Hashes(&hashes, Layout::of(context.line.program)))?;
    failure.map_or(Ok(()), |failure| Err(error(FAILED, failure)))
}

/// Sends a request to all endpoints at once. Prints each failure, and returns the last one too.
async fn query<P: Platform, R: Message + Default>(
    context: &Context<'_, P>,
    request: &RpcRequest,
    subject: &str,
) -> Result<(Vec<(String, R)>, Option<CallError>), CliError> {
    let endpoints = endpoints(context).await?;
    let results = join_all(endpoints.iter().map(|(_, client)| client.call(request.clone()))).await;
    let mut responses = Vec::new();
    let mut failure = None;
    for ((name, _), result) in endpoints.into_iter().zip(results) {
        match result {
            Ok(response) => responses.push((name, response)),
            Err(error) => {
                let hints = error.hints();
                let text =
                    format!("Failed to get the {subject} of endpoint {name} ({error})\n{hints}");
                context.printer.console.eprint(text);
                failure = Some(error);
            }
        }
    }
    Ok((responses, failure))
}

/// Defragments one endpoint at a time, because an etcd member serves no request meanwhile.
pub(super) async fn defragment<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    if context.line.flags.value("data-dir").is_some_and(|dir| !dir.is_empty()) {
        let cause = format!("{} does not support defrag --data-dir", context.line.program.as_str());
        return Err(error(FAILED, cause).hint(
            "Quorate reclaims space automatically; for a directory of etcd, use 'etcdutl defrag' \
             from a release of etcd",
        ));
    }
    let mut result = Ok(());
    for (name, client) in endpoints(context).await? {
        match client.call::<HeaderResponse>(RpcRequest::Defragment(DefragmentRequest {})).await {
            Ok(_) => context.printer.line(format!("Finished defragmenting etcd member[{name}]"))?,
            Err(error) => {
                let hints = error.hints();
                let text = format!("Failed to defragment etcd member[{name}] ({error})\n{hints}");
                context.printer.console.eprint(text);
                result = Err(silent(FAILED));
            }
        }
    }
    result
}

pub(super) async fn alarm<P: Platform>(
    context: &Context<'_, P>,
    command: &str,
) -> Result<(), CliError> {
    let [] = context.line.texts(&format!("alarm {command} command accepts no arguments"))?;
    let mut response = list_alarms(&context.client).await?;
    if command == "disarm" {
        for alarm in std::mem::take(&mut response).alarms {
            let action = AlarmAction::Deactivate.into();
            let request = AlarmRequest { action, member_id: alarm.member_id, alarm: alarm.alarm };
            let disarmed: AlarmResponse = context.client.call(RpcRequest::Alarm(request)).await?;
            response.alarms.extend(disarmed.alarms);
        }
    }
    context.printer.print(&Report::Alarms(&response))
}

async fn list_alarms<P: Platform>(client: &Client<P>) -> Result<AlarmResponse, CallError> {
    client.call_repeatable(&RpcRequest::Alarm(AlarmRequest::default())).await
}
