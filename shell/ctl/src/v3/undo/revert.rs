//! `quorate revert`: compares the keys with their earlier state, asks, and writes the difference.
//!
//! The plan is kept in a temporary file. So the command writes exactly what it has shown, and a
//! compaction can no longer stop it.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::io::{self, BufReader, BufWriter, Read, Seek as _, Write as _};

use bytes::Bytes;
use prost::Message as _;
use quorate_core::api::v3::RpcRequest;
use quorate_core::base::error::Refusal;
use quorate_core::proto::kv::KeyValue;
use quorate_core::proto::lease::{LeaseTimeToLiveRequest, LeaseTimeToLiveResponse};
use quorate_core::tools::backup::continuous::RestorePoint;
use quorate_shell::Platform;
use tempfile::{SpooledTempFile, spooled_tempfile_in};

use super::pages::{KeyPages, KeySource};
use super::writer::{Change, GuardedWriter, describe_skip, lease_is_gone};
use super::{current_revision, selected_keys};
use crate::Host;
use crate::failure::CliError;
use crate::progress::{Progress, Unit};
use crate::v3::Context;
use crate::v3::confirm::confirm;
use crate::v3::error::{FAILED, bad_arguments, error};
use crate::v3::go::quote;
use crate::v3::settings::Format;

/// The exit status if some keys were not reverted.
const SKIPPED: u8 = 3;
/// How many changes of each kind are listed without `--dry-run`.
const SHOWN_CHANGES: u64 = 20;
const IN_MEMORY_BYTES: usize = 8 << 20;
const CACHED_LEASES: usize = 1 << 16;
const ACTIONS: [&str; 3] = ["create", "update", "delete"];

struct Plan<'a, P> {
    context: &'a Context<'a, P>,
    changes: BufWriter<SpooledTempFile>,
    /// For each of [`ACTIONS`].
    counts: [u64; 3],
    /// The keys that are skipped because their lease is gone.
    orphans: u64,
    /// Whether a lease exists.
    leases: BTreeMap<i64, bool>,
}

pub(in crate::v3) async fn run<P: Platform>(
    context: &Context<'_, P>,
    host: &impl Host,
) -> Result<(), CliError> {
    let Context { client, printer, line, .. } = context;
    let keys = selected_keys(context, &[Format::Simple])?;
    let point =
        RestorePoint::parse(line.flags.value("rev"), line.flags.value("time")).map_err(refused)?;
    let revision = if let RestorePoint::Revision(revision) = point { revision } else { 0 };
    let source = match line.flags.value("from") {
        Some(path) => {
            // Loading may take minutes, so a wrong endpoint or password must fail first.
            current_revision(context, &keys).await?;
            let (description, image) = host.read_backup(path, point).map_err(refused)?;
            printer.line(description)?;
            KeySource::Backup(image)
        }
        None if revision > 0 => KeySource::Cluster(client),
        None => {
            return Err(bad_arguments("revert needs --rev, or a backup in --from")
                .hint("'quorate history' lists the revisions; use the one before the mistake")
                .hint("--time needs the directory of a continuous backup in --from"));
        }
    };
    let before = current_revision(context, &keys).await?;
    let changes = BufWriter::new(spooled_tempfile_in(IN_MEMORY_BYTES, host.temp_dir()));
    let mut plan = Plan { context, changes, counts: [0; 3], orphans: 0, leases: BTreeMap::new() };
    let current = KeyPages::new(KeySource::Cluster(client), &keys, before);
    plan.compare(KeyPages::new(source, &keys, revision), current).await?;
    let Plan { changes, counts: [create, update, delete], orphans, .. } = plan;
    printer.line(format!(
        "{create} to create, {update} to update, {delete} to delete, {orphans} to skip"
    ))?;
    if orphans > 0 {
        printer.console.hint("--drop-leases writes the skipped keys without a lease");
    } else if create + update + delete == 0 {
        printer.console.hint(
            "the keys have that state already; to undo a mistake, give a --rev or --time before it",
        );
    }
    if line.flags.is_set("dry-run") {
        return Ok(());
    }
    let (total, mut skipped) = (create + update + delete, orphans);
    if total > 0 {
        let mut changes = changes.into_inner().map_err(|it| spool_error(it.error()))?;
        changes.rewind().map_err(|cause| spool_error(&cause))?;
        confirm(context, "Write these changes?").await?;
        let written =
            write_all(context, BufReader::new(changes), total).await.map_err(|cause| {
                cause.hint("some keys may have been reverted; the same command reverts the rest")
            })?;
        skipped += total - written;
        printer.line(format!(
            "reverted {written} of {total} keys; their previous state is at revision {before}"
        ))?;
    }
    if skipped == 0 { Ok(()) } else { Err(error(SKIPPED, format!("keys were skipped: {skipped}"))) }
}

impl<P: Platform> Plan<'_, P> {
    async fn compare(
        &mut self,
        mut earlier: KeyPages<'_, P>,
        mut current: KeyPages<'_, P>,
    ) -> Result<(), CliError> {
        let progress = Progress::new("comparing", Unit::Keys, 0);
        let (mut old, mut new) = (earlier.next().await?, current.next().await?);
        loop {
            let order = match (&old, &new) {
                (Some(old), Some(new)) => old.key.cmp(&new.key),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (None, None) => break,
            };
            self.add(old.take_if(|_| order.is_le()), new.take_if(|_| order.is_ge())).await?;
            if order.is_le() {
                old = earlier.next().await?;
            }
            if order.is_ge() {
                new = current.next().await?;
            }
            progress.inc_length(1);
            progress.inc(1);
        }
        progress.finish_and_clear();
        Ok(())
    }

    async fn add(&mut self, old: Option<KeyValue>, new: Option<KeyValue>) -> Result<(), CliError> {
        let Context { line, printer, .. } = self.context;
        let Some(key) = old.as_ref().or(new.as_ref()).map(|kv| kv.key.clone()) else {
            return Ok(());
        };
        let mut change = Change {
            key,
            guard: new.as_ref().map_or(0, |kv| kv.mod_revision),
            lease: old.as_ref().map_or(0, |kv| kv.lease),
            value: old.map(|kv| kv.value),
        };
        if change.is_met_by(new.as_ref()) || new.is_some() && line.flags.is_set("deleted-only") {
            return Ok(());
        }
        if change.lease != 0 && !self.has_lease(change.lease).await? {
            if !line.flags.is_set("drop-leases") {
                self.orphans += 1;
                return printer.line(describe_skip(&change, &lease_is_gone(&change)));
            }
            change.lease = 0;
            if change.is_met_by(new.as_ref()) {
                return Ok(());
            }
        }
        let kind = usize::from(new.is_some()) + usize::from(change.value.is_none());
        self.counts[kind] += 1;
        if self.counts[kind] <= SHOWN_CHANGES || line.flags.is_set("dry-run") {
            printer.line(format!("{} {}", ACTIONS[kind], quote(&change.key)))?;
        } else if self.counts[kind] == SHOWN_CHANGES + 1 {
            printer.line(format!("{} more keys, which --dry-run lists", ACTIONS[kind]))?;
        }
        if line.flags.is_set("dry-run") {
            return Ok(());
        }
        let encoded = change.encode_to_vec();
        let written = self.changes.write_all(&encoded.len().to_ne_bytes());
        written.and_then(|()| self.changes.write_all(&encoded)).map_err(|cause| spool_error(&cause))
    }

    async fn has_lease(&mut self, id: i64) -> Result<bool, CliError> {
        if let Some(exists) = self.leases.get(&id) {
            return Ok(*exists);
        }
        if self.leases.len() == CACHED_LEASES {
            self.leases.clear();
        }
        let request = RpcRequest::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: false });
        let response: LeaseTimeToLiveResponse = self.context.client.call(request).await?;
        Ok(*self.leases.entry(id).or_insert(response.ttl >= 0))
    }
}

/// Returns how many keys were reverted.
async fn write_all<P: Platform>(
    context: &Context<'_, P>,
    mut changes: impl Read,
    total: u64,
) -> Result<u64, CliError> {
    let mut read = || {
        let mut len = [0; size_of::<usize>()];
        changes.read_exact(&mut len)?;
        let mut encoded = vec![0; usize::from_ne_bytes(len)];
        changes.read_exact(&mut encoded)?;
        Change::decode(Bytes::from(encoded)).map_err(|it| io::Error::other(it.to_string()))
    };
    let mut writer = GuardedWriter::new(context);
    let progress = Progress::new("reverting", Unit::Keys, total);
    for _ in 0..total {
        writer.push(read().map_err(|cause| spool_error(&cause))?).await?;
        progress.inc(1);
    }
    writer.flush().await?;
    progress.finish_and_clear();
    Ok(total - writer.skipped)
}

fn refused(refusal: Refusal) -> CliError {
    let Refusal { message, hints, syntax } = refusal;
    let error = if syntax { bad_arguments(message) } else { error(FAILED, message) };
    hints.into_iter().fold(error, CliError::hint)
}

fn spool_error(cause: &io::Error) -> CliError {
    error(FAILED, format!("cannot keep the changes in a temporary file: {cause}"))
        .hint("set TMPDIR to a directory with space for the values to write")
}
