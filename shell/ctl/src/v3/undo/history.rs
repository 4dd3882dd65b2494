//! `quorate history`: watches keys from the compacted revision up to the current one.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::{KeyValue, RangeRequest};
use quorate_core::proto::maintenance::{StatusRequest, StatusResponse};
use quorate_core::proto::watch::{
    WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchRequestUnion, WatchResponse,
};
use quorate_shell::Platform;
use serde_json::json;
use tokio::time::timeout;

use super::pages::{KeyPages, KeySource};
use super::{current_revision, selected_keys};
use crate::failure::CliError;
use crate::v3::Context;
use crate::v3::error::{FAILED, INTERRUPTED, error};
use crate::v3::go::quote;
use crate::v3::report::Printer;
use crate::v3::settings::Format;

const SHOWN_VALUE_BYTES: usize = 60;
/// How many bytes of the lines from before the compaction are sorted at a time.
const SORTED_BYTES: usize = 32 << 20;

/// After this silence, the server is asked whether it has sent all events.
const QUIET_TIME: Duration = Duration::from_millis(50);
/// etcd before 3.4.31 and 3.5.13 may say yes too early. It sends old events every 100 ms.
const OLD_ETCD_QUIET_TIME: Duration = Duration::from_secs(2);

pub(in crate::v3) async fn run<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let Context { client, printer, line, .. } = context;
    let keys = selected_keys(context, &[Format::Simple, Format::Json])?;
    let end = current_revision(context, &keys).await?;
    let first = line.flags.number("rev").max(1);
    if first > end {
        return Err(error(
            FAILED,
            format!("--rev is {first}, but the cluster is at revision {end}"),
        ));
    }
    let status = client.try_call::<StatusResponse>(RpcRequest::Status(StatusRequest {})).await;
    let is_exact = status.is_some_and(|status| reports_exact_progress(&status.version));
    let quiet_time = if is_exact { QUIET_TIME } else { OLD_ETCD_QUIET_TIME };
    let Some(compacted) = print_events(context, &keys, [first, end], quiet_time).await? else {
        return Ok(());
    };
    printer.console.hint(format!(
        "the history before revision {compacted} is compacted: of those changes, only the last PUT \
         of each remaining key is known"
    ));
    let mut pages = KeyPages::new(KeySource::Cluster(client), &keys, compacted);
    let mut is_done = false;
    while !is_done {
        let (mut lines, mut bytes) = (Vec::new(), 0);
        while !is_done && bytes < SORTED_BYTES {
            let next = pages.next().await?;
            is_done = next.is_none();
            if let Some(kv) = next.filter(|kv| (first..compacted).contains(&kv.mod_revision)) {
                let line = describe(*printer, &kv);
                bytes += line.len();
                lines.push((kv.mod_revision, line));
            }
        }
        lines.sort_by_key(|(revision, _)| *revision);
        lines.into_iter().try_for_each(|(_, line)| printer.line(line))?;
    }
    let compacted = print_events(context, &keys, [compacted, end], quiet_time).await?;
    compacted.map_or(Ok(()), |_| Err(incomplete("it was compacted meanwhile")))
}

/// Prints the events of these revisions. Returns the compacted revision instead, if it is later.
async fn print_events<P: Platform>(
    context: &Context<'_, P>,
    keys: &RangeRequest,
    [start_revision, end]: [i64; 2],
    quiet_time: Duration,
) -> Result<Option<i64>, CliError> {
    let message = |request| RpcRequest::Watch(WatchRequest { request_union: Some(request) });
    let RangeRequest { key, range_end, .. } = keys.clone();
    let create =
        WatchCreateRequest { key, range_end, start_revision, fragment: true, ..Default::default() };
    let create = message(WatchRequestUnion::CreateRequest(create));
    let (mut response, mut stream) = context.client.open::<WatchResponse>(&create).await?;
    let mut has_printed = false;
    loop {
        match response.compact_revision {
            0 if response.canceled => return Err(incomplete(&response.cancel_reason)),
            0 => {}
            _ if has_printed => return Err(incomplete("it was compacted meanwhile")),
            compacted => return Ok(Some(compacted)),
        }
        let kvs = || response.events.iter().filter_map(|event| event.kv.as_ref());
        let wanted = kvs().filter(|kv| kv.mod_revision <= end);
        let lines: Vec<String> = wanted.map(|kv| describe(context.printer, kv)).collect();
        if !lines.is_empty() {
            context.printer.line(lines.join("\n"))?;
            has_printed = true;
        }
        let progress = response.header.unwrap_or_default().revision;
        let reached = kvs().next_back().map_or(progress, |kv| kv.mod_revision);
        if reached >= end && !response.created && !response.fragment {
            return Ok(None);
        }
        response = loop {
            match timeout(quiet_time, stream.next()).await {
                Ok(Ok(Some(response))) => break response,
                Ok(Ok(None)) => return Err(incomplete("the member canceled the watch")),
                Ok(Err(cause)) => return Err(incomplete(&cause.summary())),
                Err(_) => {
                    stream
                        .send(&message(WatchRequestUnion::ProgressRequest(WatchProgressRequest {})))
                        .await;
                }
            }
        };
    }
}

fn incomplete(cause: &str) -> CliError {
    error(INTERRUPTED, format!("the history is incomplete: {cause}")).hint("run the command again")
}

fn reports_exact_progress(version: &str) -> bool {
    let numbers: Vec<u32> = version.split(['.', '-']).map_while(|part| part.parse().ok()).collect();
    matches!(numbers[..], [3, 4, patch] if patch >= 31) || numbers >= vec![3, 5, 13]
}

fn describe(printer: Printer, kv: &KeyValue) -> String {
    let KeyValue { key, value, mod_revision: revision, version, lease, .. } = kv;
    let kind = if *version == 0 { "DELETE" } else { "PUT" };
    if printer.format == Format::Json {
        let [key, value] = [key, value].map(|bytes| STANDARD.encode(bytes));
        let object = json!({
            "revision": revision, "type": kind, "key": key, "value": value,
            "version": version, "lease": lease,
        });
        return object.to_string();
    }
    let value = match value.len() {
        _ if *version == 0 => String::new(),
        ..=SHOWN_VALUE_BYTES => format!(" {}", quote(value)),
        len => format!(" {}... ({len} bytes)", quote(&value[..SHOWN_VALUE_BYTES])),
    };
    let lease = if *lease == 0 { String::new() } else { format!(" with lease {lease:x}") };
    format!("{revision} {kind} {}{value}{lease}", quote(key))
}
