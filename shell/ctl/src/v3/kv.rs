//! `put`, `get`, `del` and `compaction`. `txn` builds its requests with the same functions.

use bytes::Bytes;
use quorate_core::api::v3::{GrpcCode, RpcRequest};
use quorate_core::proto::kv::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, PutRequest, RangeRequest,
    RangeResponse, RangeStreamResponse, SortOrder, SortTarget,
};
use quorate_shell::Platform;

use super::client::{CallError, Client};
use super::error::{FAILED, UNSUPPORTED, bad_arguments, error};
use super::key_range::{open_range, prefix_range};
use super::report::Report;
use super::settings::WriteOut;
use super::{CommandLine, Context, go, lookup, process};
use crate::ProgramName;
use crate::args::ParsedArgs;
use crate::failure::CliError;

const PUT_USAGE: &str = "put command needs 1 argument and input from stdin or 2 arguments";

pub(super) async fn put<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let line = context.line;
    let mut input = None;
    if line.arguments.len() == 1 && !line.flags.is_set("ignore-value") {
        input = Some(process::read_input().await?).filter(|value| !value.is_empty());
    }
    let request = put_request(line, input)?;
    let response = context.client.call(RpcRequest::Put(request)).await?;
    context.printer.print(&Report::Put(&response))
}

/// Builds a put. `input` is the value if the line has none.
pub(super) fn put_request(
    line: &CommandLine,
    input: Option<Bytes>,
) -> Result<PutRequest, CliError> {
    let flags = &line.flags;
    let ignore_value = flags.is_set("ignore-value");
    let (key, value) = match (line.arguments.as_slice(), ignore_value) {
        ([], _) => return Err(bad_arguments(PUT_USAGE)),
        ([key], true) => (key, Bytes::new()),
        ([key], false) => (key, input.ok_or_else(|| bad_arguments(PUT_USAGE))?),
        ([key, value], false) => (key, value.clone()),
        (_, false) => {
            return Err(bad_arguments(PUT_USAGE).hint("put quotes around a value that has spaces"));
        }
        (_, true) => {
            let cause = "put command needs only 1 argument when 'ignore-value' is set";
            return Err(bad_arguments(cause));
        }
    };
    let lease = go::parse_i64(flags.value("lease").unwrap_or("0"), 16)
        .map_err(|cause| bad_arguments(format!("bad lease ID ({cause}), expecting ID in Hex")))?;
    Ok(PutRequest {
        key: key.clone(),
        value,
        lease,
        prev_kv: flags.is_set("prev-kv"),
        ignore_value,
        ignore_lease: flags.is_set("ignore-lease"),
    })
}

pub(super) async fn get<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let request = range_request(context.line)?;
    let values_only = context.line.flags.is_set("print-value-only");
    let format = context.printer.format;
    if request.count_only && format != WriteOut::Fields {
        return Err(bad_arguments("--count-only is only for `--write-out=fields`"));
    }
    if values_only && format != WriteOut::Simple {
        return Err(bad_arguments("print-value-only is only for `--write-out=simple`"));
    }
    let response = read_range(&context.client, request).await?;
    if context.line.is_api_implied
        && response.count == 0
        && let Some(key) = context.line.arguments.first()
        && lookup::has_v2_key(context.client.platform().clone(), &context.settings.common, key)
            .await
    {
        context.printer.console.warn(
            "a flag selected the v3 API, but only the v2 API has this key: use 'quorate ctl --api 2 get'",
        );
    }
    context.printer.print(&Report::Range { response: &response, values_only })
}

/// Reads a range, in batches if the server can. A single message is limited to 2 GiB, and must
/// arrive within the timeout; batches are not.
///
/// The whole range is read before anything is printed. So a slow reader of the output does not hold
/// up the member, and a member that fails midway causes neither gaps nor repeats.
async fn read_range<P: Platform>(
    client: &Client<P>,
    request: RangeRequest,
) -> Result<RangeResponse, CallError> {
    let is_in_key_order = request.sort_target() == SortTarget::Key;
    if !request.range_end.is_empty() && is_in_key_order {
        match client.collect::<RangeStreamResponse>(RpcRequest::RangeStream(request.clone())).await
        {
            Ok(batches) => {
                let batches = batches.into_iter().filter_map(|batch| batch.range_response);
                // Only the last batch has the header and the count.
                return Ok(batches.fold(RangeResponse::default(), |mut all, batch| {
                    all.kvs.extend(batch.kvs);
                    RangeResponse { kvs: all.kvs, ..batch }
                }));
            }
            Err(error) if error.has_code(GrpcCode::Unimplemented) => {}
            Err(error) => return Err(error),
        }
    }
    client.call(RpcRequest::Range(request)).await
}

pub(super) fn range_request(line: &CommandLine) -> Result<RangeRequest, CliError> {
    let flags = &line.flags;
    let (key, range_end) = key_range(line)?;
    let (keys_only, count_only) = (flags.is_set("keys-only"), flags.is_set("count-only"));
    if keys_only && count_only {
        return Err(exclusive("keys-only", "count-only"));
    }
    let order = flags.value("order").unwrap_or_default();
    let order = match order.to_uppercase().as_str() {
        "" => SortOrder::None,
        "ASCEND" => SortOrder::Ascend,
        "DESCEND" => SortOrder::Descend,
        _ => return Err(error(UNSUPPORTED, format!("bad sort order {order}"))),
    };
    let target = flags.value("sort-by").unwrap_or_default();
    let target = match target.to_uppercase().as_str() {
        "" | "KEY" => SortTarget::Key,
        "CREATE" => SortTarget::Create,
        "MODIFY" => SortTarget::Mod,
        "VALUE" => SortTarget::Value,
        "VERSION" => SortTarget::Version,
        _ => return Err(error(UNSUPPORTED, format!("bad sort target {target}"))),
    };
    // Keys are stored in this order, and etcd would read the whole range to sort it.
    let is_natural = (target, order) == (SortTarget::Key, SortOrder::Ascend);
    let (min_create_revision, max_create_revision) = revision_bounds(flags, "create")?;
    let (min_mod_revision, max_mod_revision) = revision_bounds(flags, "mod")?;
    Ok(RangeRequest {
        key,
        range_end,
        limit: flags.number("limit"),
        revision: flags.number("rev").max(0),
        sort_order: if is_natural { SortOrder::None } else { order }.into(),
        sort_target: target.into(),
        serializable: is_serializable(flags)?,
        keys_only,
        count_only,
        min_mod_revision,
        max_mod_revision,
        min_create_revision,
        max_create_revision,
    })
}

fn revision_bounds(flags: &ParsedArgs, kind: &str) -> Result<(i64, i64), CliError> {
    let [min, max] = ["min", "max"].map(|end| flags.number(&format!("{end}-{kind}-rev")).max(0));
    if max > 0 && min > max {
        let cause = format!("--min-{kind}-rev {min} is greater than --max-{kind}-rev {max}");
        return Err(error(UNSUPPORTED, cause));
    }
    Ok((min, max))
}

pub(super) fn is_serializable(flags: &ParsedArgs) -> Result<bool, CliError> {
    match flags.value("consistency") {
        None | Some("l") => Ok(false),
        Some("s") => Ok(true),
        Some(other) => Err(error(UNSUPPORTED, format!("unknown consistency flag {other:?}"))),
    }
}

pub(super) async fn delete<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let line = context.line;
    let request = delete_request(line)?;
    if line.arguments.len() == 2 && !line.flags.is_set("range") {
        let (start, end) = (go::quote(&request.key), go::quote(&request.range_end));
        // In the v2 syntax, `ctl del` removes one key, and a connection flag may have selected v3.
        if line.program == ProgramName::QuorateCtl && !line.has_dash_3 {
            return Err(bad_arguments("'quorate ctl del' takes one key")
                .hint("delete each key with a command of its own")
                .hint(format!("--range deletes all v3 keys from {start} to before {end}")));
        }
        let hint =
            format!("this deletes all keys from {start} to before {end}; --range confirms it");
        context.printer.console.hint(hint);
    }
    let response = context.client.call(RpcRequest::DeleteRange(request)).await?;
    context.printer.print(&Report::Delete(&response))
}

pub(super) fn delete_request(line: &CommandLine) -> Result<DeleteRangeRequest, CliError> {
    let (key, range_end) = key_range(line)?;
    Ok(DeleteRangeRequest { key, range_end, prev_kv: line.flags.is_set("prev-kv") })
}

pub(super) async fn compact<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let [revision] = context.line.texts("compaction command needs 1 argument")?;
    let revision = go::parse_i64(&revision, 10).map_err(|cause| error(FAILED, cause))?;
    let request = CompactionRequest { revision, physical: context.line.flags.is_set("physical") };
    context.client.call::<CompactionResponse>(RpcRequest::Compact(request)).await?;
    context.printer.line(format!("compacted revision {revision}"))
}

/// Returns the start and the end of the range that the arguments and flags select.
fn key_range(line: &CommandLine) -> Result<(Bytes, Bytes), CliError> {
    let flags = &line.flags;
    match (line.arguments.as_slice(), flags.is_set("prefix"), flags.is_set("from-key")) {
        ([] | [_, _, _, ..], ..) => Err(needs_key(line)),
        (_, true, true) => Err(exclusive("prefix", "from-key")),
        ([key], true, _) => Ok(prefix_range(key)),
        ([key], _, true) => Ok(open_range(key)),
        ([key], ..) => Ok((key.clone(), Bytes::new())),
        ([key, end], false, false) => Ok((key.clone(), end.clone())),
        _ => Err(bad_arguments(
            "too many arguments, only accept one argument when `--prefix` or `--from-key` is set",
        )),
    }
}

fn needs_key(line: &CommandLine) -> CliError {
    let name = line.name();
    bad_arguments(format!(
        "{name} command needs one argument as key and an optional argument as range_end"
    ))
}

fn exclusive(one: &str, other: &str) -> CliError {
    bad_arguments(format!("`--{one}` and `--{other}` cannot be set at the same time, choose one"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn get_filters_by_revisions() {
        let request = |line| range_request(&CommandLine::of(line).unwrap());
        let all = "get a --min-create-rev 1 --max-create-rev 2 --min-mod-rev 3 --max-mod-rev 4";
        let it = request(all).unwrap();
        assert_eq!((it.min_create_revision, it.max_create_revision), (1, 2));
        assert_eq!((it.min_mod_revision, it.max_mod_revision), (3, 4));
        assert_eq!(request("get a --min-mod-rev 5 --max-mod-rev 4").unwrap_err().status, 4);
    }
}
