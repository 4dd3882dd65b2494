//! Checks that reverted keys have stayed. A garbage collector may delete them again.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::proto::kv::RangeRequest;
use quorate_shell::Platform;
use tokio::time::sleep;

use super::pages::{KeyPages, KeySource};
use super::quote;
use super::writer::Change;
use crate::failure::CliError;
use crate::v3::Context;

/// How long other clients get to react.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// Lists the written keys that differ again, and returns how many were deleted or created. A new
/// value does not count, because controllers update the status of an object that has returned.
///
/// `changes` are in the order of their keys.
pub(super) async fn count_undone<P: Platform>(
    context: &Context<'_, P>,
    keys: &RangeRequest,
    changes: impl Iterator<Item = Result<Change, CliError>>,
    skipped: &BTreeSet<Bytes>,
) -> Result<u64, CliError> {
    let Context { client, printer, .. } = context;
    sleep(SETTLE_TIME).await;
    // Each page has the newest revision, so that no compaction can stop the check.
    let mut pages = KeyPages::new(KeySource::Cluster(client), keys, 0);
    let (mut next, mut undone) = (pages.next().await?, 0);
    for change in changes {
        let change = change?;
        while next.as_ref().is_some_and(|kv| kv.key < change.key) {
            next = pages.next().await?;
        }
        let found = next.as_ref().filter(|kv| kv.key == change.key);
        let event = match (&change.value, found) {
            _ if change.is_met_by(found) || skipped.contains(&change.key) => continue,
            (Some(_), Some(_)) => "updated since",
            (Some(_), None) => "deleted again",
            (None, _) => "created again",
        };
        undone += u64::from(change.value.is_some() != found.is_some());
        printer.line(format!("{event}: {}", quote(*printer, &change.key)))?;
    }
    Ok(undone)
}
