//! `quorate history` and `quorate revert`. They use only etcd's API, so they work on etcd too.

pub(super) mod history;
mod listing;
mod origin;
mod pages;
mod plan_file;
pub(super) mod revert;
mod verify;
mod writer;

use quorate_core::api::v3::RpcRequest;
use quorate_core::base::error::Refusal;
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::kv::{RangeRequest, RangeResponse};
use quorate_shell::Platform;

use super::error::{FAILED, UNSUPPORTED, bad_arguments, error};
use super::key_range::prefix_range;
use super::report::Printer;
use super::settings::WriteOut;
use super::{CommandLine, Context, go};
use crate::failure::CliError;

/// The keys that the command line selects.
fn selected_keys(
    line: &CommandLine,
    format: WriteOut,
    formats: &[WriteOut],
) -> Result<RangeRequest, CliError> {
    let name = line.name();
    if !formats.contains(&format) {
        let message = format!("{name} has no output format {}", format.name());
        return Err(error(UNSUPPORTED, message).hint("use -w simple"));
    }
    if segment(line).is_some_and(|it| it.is_empty() || it.contains('/')) {
        return Err(bad_arguments("--segment needs one name, without a slash"));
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

fn segment(line: &CommandLine) -> Option<&str> {
    line.flags.value("segment").map(|text| text.trim().trim_matches('/'))
}

/// Whether `--segment` allows a key.
fn has_segment(line: &CommandLine, key: &[u8]) -> bool {
    segment(line).is_none_or(|it| key.split(|byte| *byte == b'/').any(|part| part == it.as_bytes()))
}

/// The cluster's ID and its current revision.
async fn current_header<P: Platform>(
    context: &Context<'_, P>,
    keys: &RangeRequest,
) -> Result<ResponseHeader, CliError> {
    let count = RangeRequest { count_only: true, ..keys.clone() };
    let response: RangeResponse = context.client.call(RpcRequest::Range(count)).await?;
    Ok(response.header.unwrap_or_default())
}

/// Quotes a key or a value, and with `--hex` escapes each byte.
fn quote(printer: Printer, bytes: &[u8]) -> String {
    if !printer.hex {
        return go::quote(bytes);
    }
    bytes.iter().fold("\"".to_owned(), |text, byte| text + &format!("\\x{byte:02x}")) + "\""
}

fn refused(refusal: Refusal) -> CliError {
    let Refusal { message, hints, syntax } = refusal;
    let error = if syntax { bad_arguments(message) } else { error(FAILED, message) };
    hints.into_iter().fold(error, CliError::hint)
}
