//! Compacts the v3 history, and sweeps the compacted records from memory.

use alloc::vec::Vec;
use core::ops::Range;

use super::dropped::DroppedRecord;
use super::record::KeyRecord;
use super::{Keyspace, KeyspaceError, KeyspaceImage, KeyspaceState};
use crate::proto::kv::{CompactionRequest, CompactionResponse};

/// The records that the changes of the compacted revision keep, in bytes. No range can read them.
/// The limits ignore them, or a store whose keys were all deleted and compacted would stay full.
#[derive(Clone, Copy, Default)]
pub(super) struct Residue {
    latest: ResidueBytes,
    /// The residue of earlier compactions, less what the sweep has freed since. If it counted again, a
    /// compaction could fill the store until its sweep.
    earlier: ResidueBytes,
    /// The part of the latest replaced records that can be [purged](Keyspace::purge_deleted).
    deleted: u64,
    /// The position at which a purge continues.
    purge_from: Option<u64>,
}

#[derive(Clone, Copy, Default)]
struct ResidueBytes {
    /// The records that the changes have overwritten or deleted.
    replaced: u64,
    /// The part of `replaced` that is in the index.
    replaced_index: u64,
    tombstones: u64,
}

impl ResidueBytes {
    fn remove_replaced(&mut self, record: &KeyRecord) {
        let in_index = record.bytes() - record.disk_bytes();
        self.replaced = self.replaced.saturating_sub(record.bytes());
        self.replaced_index = self.replaced_index.saturating_sub(in_index);
    }
}

impl Residue {
    pub(super) fn of(state: &KeyspaceState) -> Self {
        let mut residue = Self::default();
        let changes = state.history.since(state.compacted);
        for change in changes.take_while(|change| change.revision() == state.compacted) {
            if let Some(before) = change.before().filter(|before| before.is_live()) {
                residue.latest.replaced += before.bytes();
                residue.latest.replaced_index += before.bytes() - before.disk_bytes();
            }
            if change.is_deletion() {
                residue.latest.tombstones += change.after().bytes();
                residue.deleted += change.deleted().map_or(0, KeyRecord::bytes);
            }
        }
        residue
    }

    const fn total(&self) -> ResidueBytes {
        let Self { latest, earlier, .. } = self;
        ResidueBytes {
            replaced: latest.replaced + earlier.replaced,
            replaced_index: latest.replaced_index + earlier.replaced_index,
            tombstones: latest.tombstones + earlier.tombstones,
        }
    }
}

impl Keyspace {
    /// Compacts the history before a revision. This takes effect for readers at once, and
    /// [`sweep`](Self::sweep) frees the memory.
    ///
    /// # Errors
    /// The revision is in the future, or not after the compacted revision.
    pub fn compact(
        &mut self,
        request: &CompactionRequest,
    ) -> Result<CompactionResponse, KeyspaceError> {
        if request.revision <= self.image.compacted() {
            return Err(KeyspaceError::Compacted);
        }
        if request.revision > self.image.revision() {
            return Err(KeyspaceError::FutureRevision);
        }
        let before = self.image.quota_bytes();
        let state = self.image.state_mut();
        state.previous_compacted = Some(state.compacted);
        state.compacted = request.revision;
        state.residue = Residue { earlier: state.residue.total(), ..Residue::of(state) };
        debug_assert!(self.image.quota_bytes() <= before, "a compaction makes no store larger");
        Ok(CompactionResponse::default())
    }

    /// Continues from a higher revision, and compacts the history up to it.
    pub fn raise_to(&mut self, revision: i64) {
        let state = self.image.state_mut();
        state.revision = revision;
        // An open watch may have delivered writes that are lost now, so it must not skip ahead as after
        // an ordinary compaction.
        state.swept_revision = revision - 1;
        // That fails only if the revision has reached its maximum, and is compacted already.
        let _ = self.compact(&CompactionRequest { revision, physical: false });
    }

    /// Frees at most `steps` compacted changes, and returns whether more remain. Sweeping does not
    /// affect responses or hashes.
    ///
    /// Watches can still read unswept changes, so give them time to catch up after a compaction.
    pub fn sweep(&mut self, steps: usize) -> bool {
        self.sweep_before(self.image.compacted(), steps, drop)
    }

    /// Like [`sweep`](Self::sweep), but only for changes before `revision`. Calls `on_drop` for
    /// each record that checkpoints no longer need.
    pub(crate) fn sweep_before(
        &mut self,
        revision: i64,
        steps: usize,
        mut on_drop: impl FnMut(DroppedRecord),
    ) -> bool {
        let revision = revision.min(self.image.compacted());
        for _ in 0..steps {
            if !self.image.has_changes_before(revision) {
                break;
            }
            self.image.state_mut().sweep_first(&mut on_drop);
        }
        let ResidueBytes { replaced, replaced_index, tombstones } =
            self.image.state().residue.earlier;
        debug_assert!(
            self.image.needs_sweep() || replaced + replaced_index + tombstones == 0,
            "the sweep frees all earlier residue"
        );
        self.image.has_changes_before(revision)
    }

    /// Frees the records that the compacted revision itself has deleted, for at most `steps`
    /// changes. Returns whether more remain. All earlier changes must have been swept.
    ///
    /// The tombstones stay, because a watch may start at that revision. As in etcd, their events
    /// have no `prev_kv`. Overwritten records stay too: snapshots derive versions from them.
    pub(crate) fn purge_deleted(
        &mut self,
        steps: usize,
        mut on_drop: impl FnMut(DroppedRecord),
    ) -> bool {
        assert!(!self.image.has_changes_before(self.image.compacted()), "the sweep comes first");
        let state = self.image.state_mut();
        state.purged_revision = state.purged_revision.max(state.compacted);
        let KeyspaceState { keys, history, compacted, size, residue, .. } = state;
        let first = residue.purge_from.unwrap_or_else(|| history.position_of(*compacted));
        for position in (first..).take(steps) {
            let Some(change) = history.get(position).filter(|it| it.revision() == *compacted)
            else {
                (residue.deleted, residue.purge_from) = (0, None);
                return false;
            };
            residue.purge_from = Some(position + 1);
            // A lazy node keeps the deleted records until it is written.
            keys.get_mut(change.raw_key());
            if change.deleted().is_some()
                && let Some(record) = history.take_before(position)
            {
                residue.latest.remove_replaced(&record);
                size.remove(&record);
                on_drop(DroppedRecord::of(&record));
            }
        }
        true
    }

    /// Replaces the live records with these ranks by equal copies, which the allocator places together.
    ///
    /// A record that is still in the history stays, because a long value must have a single owner.
    pub(crate) fn repack(&mut self, ranks: Range<usize>) {
        let state = self.image.state_mut();
        let is_swept = |it: &&KeyRecord| state.history.get(it.position).is_none();
        // All copies are made first, or each would take the place of the previous original.
        let originals = ranks.map_while(|rank| state.keys.nth_live(rank)).filter(is_swept);
        let copies = Vec::from_iter(originals.map(|it| it.with_same_value(**it, it.lease())));
        for copy in copies {
            state.attach(&copy, copy.lease());
            state.keys.insert(copy);
        }
    }
}

impl KeyspaceImage {
    /// Bumps the revision by `by`, and compacts the keyspace to the new revision.
    #[must_use]
    pub(crate) fn with_bumped_revision(mut self, by: i64) -> Self {
        let state = self.state_mut();
        state.revision = state.revision.saturating_add(by);
        state.compacted = state.revision;
        state.residue = Residue::of(state);
        while self.needs_sweep() {
            self.state_mut().sweep_first(drop);
        }
        self
    }

    /// Returns the compacted revision before the last compaction, if this process has applied it.
    pub(crate) fn previous_compacted(&self) -> Option<i64> {
        self.state().previous_compacted
    }

    /// Returns this keyspace as if its last compaction had been to `revision`, or `None` if the
    /// history since then is no longer in memory.
    pub(crate) fn before_compaction(&self, revision: i64) -> Option<Self> {
        let next = revision.saturating_add(1);
        let mut changes = self.changes(next).take_while(|change| change.revision() == next);
        // The search would build all tombstones of a large deletion.
        let is_purged = next <= self.state().purged_revision
            && changes.any(|change| change.is_deletion() && change.before().is_none());
        (self.state().swept_revision <= revision && !is_purged)
            .then(|| Self::new(KeyspaceState { compacted: revision, ..self.state().clone() }))
    }

    /// Returns the size that counts towards the quota: with the leases, without the [`Residue`].
    pub(crate) fn quota_bytes(&self) -> u64 {
        let ResidueBytes { replaced, tombstones, .. } = self.state().residue.total();
        self.bytes().saturating_sub(replaced + tombstones) + self.lease_bytes()
    }

    /// Returns the size that counts towards the memory limit.
    pub(crate) fn memory_bytes(&self) -> u64 {
        let KeyspaceState { size, residue, .. } = self.state();
        size.memory().saturating_sub(residue.total().replaced_index) + self.lease_bytes()
    }

    /// Returns the part of [`memory_bytes`](Self::memory_bytes) that is the tombstones of the
    /// [`Residue`].
    pub(crate) fn compacted_tombstone_bytes(&self) -> u64 {
        self.state().residue.total().tombstones
    }

    /// Returns the size of the records that a [purge](Keyspace::purge_deleted) frees, until it ends.
    pub(crate) fn purgeable_bytes(&self) -> u64 {
        self.state().residue.deleted
    }

    /// Whether compacted changes remain, or a purge is incomplete.
    pub(crate) fn needs_sweep(&self) -> bool {
        self.has_changes_before(self.compacted()) || self.state().residue.purge_from.is_some()
    }

    pub(crate) fn has_changes_before(&self, revision: i64) -> bool {
        self.state().history.first().is_some_and(|change| change.revision() < revision)
    }
}

impl KeyspaceState {
    /// Removes the oldest change from the history.
    fn sweep_first(&mut self, mut on_drop: impl FnMut(DroppedRecord)) {
        let Some(change) = self.history.first().cloned() else { return };
        assert!(change.revision() < self.compacted, "only compacted changes are swept");
        self.history.pop_front();
        self.swept_revision = self.swept_revision.max(change.revision());
        // A tombstone is dropped with its own change, even if a later one still points to it. So the
        // size equals that of a keyspace that is loaded from a snapshot.
        if let Some(before) = change.before().filter(|before| before.is_live()) {
            self.size.remove(before);
            self.residue.earlier.remove_replaced(before);
            on_drop(DroppedRecord::of(before));
        }
        let after = change.after();
        let is_latest = |latest: &KeyRecord| latest.position == after.position;
        if !change.is_deletion() {
            plant!(SweepNewest if self.keys.get(change.raw_key()).is_some_and(is_latest), {
                self.keys.remove(change.raw_key());
            });
            return;
        }
        self.size.remove(after);
        let ResidueBytes { tombstones, .. } = &mut self.residue.earlier;
        *tombstones = tombstones.saturating_sub(after.bytes());
        // A tombstone stays in the tree until its change is swept.
        if self.keys.get(change.raw_key()).is_some_and(is_latest) {
            self.keys.remove(change.raw_key());
        }
        plant!(KeepSweptDeletion, return);
        on_drop(DroppedRecord::of(after));
    }
}
