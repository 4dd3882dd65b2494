//! `quorate history` and `quorate revert`. They use only etcd's API, so they work on etcd too.

pub(super) mod history;
mod pages;
pub(super) mod revert;
mod writer;

use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::{RangeRequest, RangeResponse};
use quorate_shell::Platform;

use super::Context;
use super::error::{UNSUPPORTED, bad_arguments, error};
use super::key_range::prefix_range;
use super::settings::Format;
use crate::failure::CliError;

/// The keys that the command line selects.
fn selected_keys<P>(
    context: &Context<'_, P>,
    formats: &[Format],
) -> Result<RangeRequest, CliError> {
    let (line, format) = (context.line, context.printer.format);
    let name = line.name();
    if !formats.contains(&format) {
        let message = format!("{name} has no output format {}", format.name());
        return Err(error(UNSUPPORTED, message).hint("use -w simple"));
    }
    let (key, range_end) = match line.arguments.as_slice() {
        [key] if line.flags.is_set("prefix") => prefix_range(key),
        [key] if !key.is_empty() => (key.clone(), Default::default()),
        _ => {
            return Err(bad_arguments(format!("{name} needs one key, or --prefix and one prefix"))
                .hint("--prefix '' selects all keys"));
        }
    };
    Ok(RangeRequest { key, range_end, ..RangeRequest::default() })
}

async fn current_revision<P: Platform>(
    context: &Context<'_, P>,
    keys: &RangeRequest,
) -> Result<i64, CliError> {
    let count = RangeRequest { count_only: true, ..keys.clone() };
    let response: RangeResponse = context.client.call(RpcRequest::Range(count)).await?;
    Ok(response.header.unwrap_or_default().revision)
}
