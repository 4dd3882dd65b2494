//! `quorate revert`: compares the keys with their earlier state, asks, and writes the difference.
//!
//! The plan is kept in a temporary file. So the command writes exactly what it has shown, and a
//! compaction can no longer stop it.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::KeyValue;
use quorate_core::proto::lease::{LeaseTimeToLiveRequest, LeaseTimeToLiveResponse};
use quorate_core::tools::backup::continuous::RestorePoint;
use quorate_shell::Platform;

use super::pages::{KeyPages, KeySource};
use super::plan_file::{PlanFile, Slot};
use super::writer::{Change, GuardedWriter, describe_skip, lease_is_gone};
use super::{current_header, has_segment, origin, quote, refused, selected_keys, verify};
use crate::Host;
use crate::failure::CliError;
use crate::progress::{Progress, Unit};
use crate::v3::Context;
use crate::v3::confirm::confirm;
use crate::v3::error::{FAILED, bad_arguments, error};
use crate::v3::settings::WriteOut;

/// The exit status if some keys were not reverted, or have not stayed so.
const SKIPPED: u8 = 3;
/// How many changes of each kind are listed without `--dry-run`.
const SHOWN_CHANGES: u64 = 20;
const CACHED_LEASES: usize = 1 << 16;
/// The revision of the last write to a key that does not exist.
const ABSENT: i64 = 0;
const NO_LEASE: i64 = 0;

/// How a key gets its earlier state back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    /// The key has been deleted since.
    Create,
    /// The key exists in both states.
    Update,
    /// The key has been created since.
    Delete,
}

impl Action {
    const fn verb(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
        }
    }
}

/// The number of planned changes of each kind.
#[derive(Default)]
struct Counts {
    create: u64,
    update: u64,
    delete: u64,
}

impl Counts {
    /// Counts a change, and returns the new count of its kind.
    const fn add(&mut self, action: Action) -> u64 {
        let count = match action {
            Action::Create => &mut self.create,
            Action::Update => &mut self.update,
            Action::Delete => &mut self.delete,
        };
        *count += 1;
        *count
    }
}

/// One key, and the states in which it exists.
#[derive(Clone, Copy, Debug)]
enum ComparedKey<'a> {
    OnlyEarlier(&'a KeyValue),
    OnlyCurrent(&'a KeyValue),
    Both { earlier: &'a KeyValue, current: &'a KeyValue },
}

impl<'a> ComparedKey<'a> {
    /// The lower of the next keys of both states. Each state is read in the order of its keys, so
    /// a state whose next key is higher does not have the lower one.
    fn lowest(earlier: Option<&'a KeyValue>, current: Option<&'a KeyValue>) -> Option<Self> {
        match (earlier, current) {
            (None, None) => None,
            (Some(earlier), None) => Some(Self::OnlyEarlier(earlier)),
            (None, Some(current)) => Some(Self::OnlyCurrent(current)),
            (Some(earlier), Some(current)) => Some(match earlier.key.cmp(&current.key) {
                Ordering::Less => Self::OnlyEarlier(earlier),
                Ordering::Greater => Self::OnlyCurrent(current),
                Ordering::Equal => Self::Both { earlier, current },
            }),
        }
    }

    const fn earlier(self) -> Option<&'a KeyValue> {
        match self {
            Self::OnlyCurrent(_) => None,
            Self::OnlyEarlier(earlier) | Self::Both { earlier, .. } => Some(earlier),
        }
    }

    /// The position among the writes. A key usually refers only to older ones, such as its owner in
    /// Kubernetes. So keys return in the order of their creation, and then the newest go first.
    const fn rank(self) -> i64 {
        match self {
            Self::OnlyCurrent(current) => i64::MAX.saturating_sub(current.create_revision),
            Self::OnlyEarlier(earlier) | Self::Both { earlier, .. } => earlier.create_revision,
        }
    }

    const fn current(self) -> Option<&'a KeyValue> {
        match self {
            Self::OnlyEarlier(_) => None,
            Self::OnlyCurrent(current) | Self::Both { current, .. } => Some(current),
        }
    }

    /// The change that restores the earlier state. Its guard is the current state, so it cannot
    /// overwrite what another client writes after the comparison.
    fn revert(self) -> (Action, Change) {
        let put = |earlier: &KeyValue, guard| Change {
            key: earlier.key.clone(),
            value: Some(earlier.value.clone()),
            lease: earlier.lease,
            guard,
        };
        match self {
            Self::OnlyEarlier(earlier) => (Action::Create, put(earlier, ABSENT)),
            Self::Both { earlier, current } => (Action::Update, put(earlier, current.mod_revision)),
            Self::OnlyCurrent(current) => {
                let (key, guard) = (current.key.clone(), current.mod_revision);
                (Action::Delete, Change { key, value: None, lease: NO_LEASE, guard })
            }
        }
    }
}

struct Plan<'a, P> {
    context: &'a Context<'a, P>,
    file: PlanFile,
    slots: Vec<Slot>,
    /// The revision of the earlier state, if that is from a backup.
    backup_revision: Option<i64>,
    /// Why that backup is not from this cluster's past.
    foreign: Option<String>,
    counts: Counts,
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
    let keys = selected_keys(line, printer.format, &[WriteOut::Simple])?;
    let point =
        RestorePoint::parse(line.flags.value("rev"), line.flags.value("time")).map_err(refused)?;
    // A backup is loaded up to any other point, so its newest keys are read: those at revision 0.
    let revision = if let RestorePoint::Revision(revision) = point { revision } else { 0 };
    let (mut backup_revision, mut foreign) = (None, None);
    let source = match line.flags.value("from") {
        Some(path) => {
            // Loading may take minutes, so a wrong endpoint or password must fail first.
            current_header(context, &keys).await?;
            let backup = host
                .read_backup(path, &Vec::from_iter(line.flags.values("identity")), point)
                .map_err(refused)?;
            let cluster = current_header(context, &keys).await?;
            foreign = origin::difference(client, cluster, &keys, &backup).await;
            let (header, image) = backup;
            printer.line(format!("{path} is {header}, revision {}", image.revision()))?;
            backup_revision = Some(if revision > 0 { revision } else { image.revision() });
            KeySource::Backup(image)
        }
        None if revision > 0 => KeySource::Cluster(client),
        None => {
            return Err(bad_arguments("revert needs --rev, or a backup in --from")
                .hint("'quorate history' lists the revisions; use the one before the mistake")
                .hint("--time needs the directory of a continuous backup in --from"));
        }
    };
    let before = current_header(context, &keys).await?.revision;
    let (file, (slots, counts, leases)) = (PlanFile::new(&host.temp_dir()), Default::default());
    let mut plan =
        Plan { context, file, slots, backup_revision, foreign, counts, orphans: 0, leases };
    let current = KeyPages::new(KeySource::Cluster(client), &keys, before);
    plan.compare(KeyPages::new(source, &keys, revision), current).await?;
    let Plan {
        mut file,
        mut slots,
        foreign,
        counts: Counts { create, update, delete },
        orphans,
        ..
    } = plan;
    let total = create + update + delete;
    printer.line(format!(
        "{create} to create, {update} to update, {delete} to delete, {orphans} to skip"
    ))?;
    if let Some(evidence) = foreign.filter(|_| !line.flags.is_set("other-cluster")) {
        let cause =
            format!("the backup is of another cluster, or from before a restore: {evidence}");
        if total > 0 && !line.flags.is_set("dry-run") {
            return Err(error(FAILED, cause)
                .hint("nothing was changed; check --from and --endpoints")
                .hint(
                    "if both are right, add --other-cluster; --deleted-only keeps all current keys",
                ));
        }
        printer.console.warn(cause);
    }
    if orphans > 0 {
        printer.console.hint("--drop-leases writes the skipped keys without a lease");
    } else if total == 0 {
        printer.console.hint(
            "the keys have that state already; to undo a mistake, give a --rev or --time before it",
        );
    }
    if line.flags.is_set("dry-run") {
        return Ok(());
    }
    let mut skipped = orphans;
    if total > 0 {
        confirm(context, "Write these changes?").await?;
        slots.sort_unstable();
        let unwritten = write_all(context, &mut file, &slots).await.map_err(|cause| {
            cause.hint("some keys may have been reverted; the same command reverts the rest")
        })?;
        skipped += unwritten.len() as u64;
        let written = total - unwritten.len() as u64;
        printer.line(format!(
            "reverted {written} of {total} keys; their previous state is at revision {before}"
        ))?;
        slots.sort_unstable_by_key(|slot| slot.offset);
        let changes = slots.iter().map(|slot| file.load(*slot));
        let undone = verify::count_undone(context, &keys, changes, &unwritten).await;
        let undone =
            undone.map_err(|it| it.hint("--dry-run shows whether the keys have stayed"))?;
        if undone > 0 {
            return Err(error(
                SKIPPED,
                format!("keys have not stayed: {undone}; keys were skipped: {skipped}"),
            )
            .hint("another client has undone these changes; stop it, and run the command again"));
        }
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
        while let Some(key) = ComparedKey::lowest(old.as_ref(), new.as_ref()) {
            self.add(key).await?;
            match key {
                ComparedKey::OnlyEarlier(_) => old = earlier.next().await?,
                ComparedKey::OnlyCurrent(_) => new = current.next().await?,
                ComparedKey::Both { .. } => {
                    old = earlier.next().await?;
                    new = current.next().await?;
                }
            }
            progress.inc_length(1);
            progress.inc(1);
        }
        progress.finish_and_clear();
        Ok(())
    }

    /// Plans the change for one key, unless the key needs none or the flags exclude it.
    async fn add(&mut self, key: ComparedKey<'_>) -> Result<(), CliError> {
        let Context { line, printer, .. } = self.context;
        if let (Some(revision), Some(current), None) =
            (self.backup_revision, key.current(), &self.foreign)
        {
            self.foreign = origin::key_difference(revision, key.earlier(), current);
        }
        let (action, mut change) = key.revert();
        if change.is_met_by(key.current()) || !has_segment(line, &change.key) {
            return Ok(());
        }
        if line.flags.is_set("deleted-only") && action != Action::Create {
            return Ok(());
        }
        if change.lease != NO_LEASE && !self.has_lease(change.lease).await? {
            // Without its lease the key would never expire, so the user must ask for that.
            if !line.flags.is_set("drop-leases") {
                self.orphans += 1;
                return printer.line(describe_skip(*printer, &change, &lease_is_gone(&change)));
            }
            change.lease = NO_LEASE;
            // The lease may have been the only difference.
            if change.is_met_by(key.current()) {
                return Ok(());
            }
        }
        let is_dry_run = line.flags.is_set("dry-run");
        let count = self.counts.add(action);
        if is_dry_run || count <= SHOWN_CHANGES {
            printer.line(format!("{} {}", action.verb(), quote(*printer, &change.key)))?;
        } else if count == SHOWN_CHANGES + 1 {
            printer.line(format!("{} more keys, which --dry-run lists", action.verb()))?;
        }
        if is_dry_run {
            return Ok(());
        }
        self.slots.push(self.file.store(key.rank(), &change)?);
        Ok(())
    }

    async fn has_lease(&mut self, id: i64) -> Result<bool, CliError> {
        if let Some(exists) = self.leases.get(&id) {
            return Ok(*exists);
        }
        if self.leases.len() == CACHED_LEASES {
            self.leases.clear();
        }
        let request = RpcRequest::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: false });
        let exists = match self.context.client.call::<LeaseTimeToLiveResponse>(request).await {
            // The server reports a TTL of -1 for a lease that has expired or was revoked.
            Ok(response) => response.ttl >= 0,
            // The lease has a key of another user. The write decides whether that matters.
            Err(cause) if cause.is_permission_denied() => true,
            Err(cause) => return Err(cause.into()),
        };
        self.leases.insert(id, exists);
        Ok(exists)
    }
}

/// Returns the keys that were skipped.
async fn write_all<P: Platform>(
    context: &Context<'_, P>,
    file: &mut PlanFile,
    slots: &[Slot],
) -> Result<BTreeSet<Bytes>, CliError> {
    let mut writer = GuardedWriter::new(context);
    let progress = Progress::new("reverting", Unit::Keys, slots.len() as u64);
    // Keys that one transaction has created, such as an earlier revert, have no order among them.
    for together in slots.chunk_by(|a, b| a.rank == b.rank) {
        writer.make_room(together.len(), together.iter().map(|slot| slot.len).sum()).await?;
        for slot in together {
            writer.push(file.load(*slot)?).await?;
            progress.inc(1);
        }
    }
    writer.flush().await?;
    progress.finish_and_clear();
    Ok(writer.skipped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowest_key_is_reverted_under_the_guard_of_its_current_state() {
        let kv = |key: &'static str, value: &'static str, mod_revision| KeyValue {
            key: key.into(),
            value: value.into(),
            lease: 9,
            mod_revision,
            ..KeyValue::default()
        };
        let revert = |earlier: &KeyValue, current: &KeyValue| {
            let key = ComparedKey::lowest(Some(earlier), Some(current)).unwrap();
            let (action, Change { key, value, lease, guard }) = key.revert();
            (action, key, value, lease, guard)
        };
        let (earlier, old) = (kv("b", "old", 2), Some(Bytes::from("old")));
        let [lower, same, higher] = ["a", "b", "c"].map(|key| kv(key, "new", 5));
        assert_eq!(revert(&earlier, &lower), (Action::Delete, "a".into(), None, 0, 5));
        assert_eq!(revert(&earlier, &same), (Action::Update, "b".into(), old.clone(), 9, 5));
        assert_eq!(revert(&earlier, &higher), (Action::Create, "b".into(), old, 9, 0));
    }
}
