//! A version of the keyspace, for readers and for snapshots.

use alloc::sync::Arc;
use core::fmt;

use super::KeyChange;
use super::history::ChangeHistory;
use super::lease::Lease;
use super::record::KeyRecord;
use crate::base::transfer::Transfers;
use crate::state::tree::Tree;

/// The memory of a lease, with the leader's timers for it. It is an estimate.
const LEASE_BYTES: u64 = 320;

/// A version of the keyspace, structurally shared with the keyspace that it was taken from. It never
/// changes. Cloning is O(1).
#[derive(Clone)]
pub struct KeyspaceImage {
    state: Arc<KeyspaceState>,
    /// In a published view, the member's checkpoint transfers. They travel here because the view cannot
    /// get another field: programs for earlier releases build it with a struct literal.
    pub(crate) transfers: Option<Arc<Transfers>>,
}

/// The content of an image.
#[derive(Clone)]
pub(super) struct KeyspaceState {
    /// The last record of each key. That of a deleted key stays until its deletion is swept.
    pub(super) keys: Tree<KeyRecord>,
    pub(super) history: ChangeHistory,
    pub(super) leases: Tree<Lease>,
    /// The seconds that have passed for leases, by the log. Only differences matter: snapshots hold
    /// remaining TTLs, and the clock starts at 0 when one is loaded.
    pub(super) lease_clock: i64,
    /// The revision of the last change.
    pub(super) revision: i64,
    /// The first revision that can be read.
    pub(super) compacted: i64,
    /// Up to this revision, changes are missing in the history. It is below `compacted`.
    pub(super) swept: i64,
    pub(super) size: SizeStats,
}

/// The size of all records, in bytes.
#[derive(Clone, Copy, Default)]
pub(super) struct SizeStats {
    total: u64,
    /// The part of it that can stay on disk.
    on_disk: u64,
    /// The heap that all removed records had. Older images may still hold it.
    freed: u64,
}

impl SizeStats {
    pub(super) fn add(&mut self, record: &KeyRecord) {
        self.total += record.bytes();
        self.on_disk += record.disk_bytes();
    }

    pub(super) fn remove(&mut self, record: &KeyRecord) {
        self.freed += record.heap_bytes();
        self.total = self.total.saturating_sub(record.bytes());
        self.on_disk = self.on_disk.saturating_sub(record.disk_bytes());
    }
}

impl KeyspaceImage {
    /// The keyspace of a new cluster.
    pub(super) fn initial() -> Self {
        Self::new(KeyspaceState {
            keys: Tree::new(),
            history: ChangeHistory::new(),
            leases: Tree::new(),
            lease_clock: 0,
            revision: 1,
            compacted: -1,
            swept: -1,
            size: SizeStats::default(),
        })
    }

    pub(super) fn new(state: KeyspaceState) -> Self {
        Self { state: Arc::new(state), transfers: None }
    }

    pub(super) fn state(&self) -> &KeyspaceState {
        &self.state
    }

    /// The state, for writing in place. If other images share it, it is copied first.
    pub(super) fn state_mut(&mut self) -> &mut KeyspaceState {
        Arc::make_mut(&mut self.state)
    }

    /// The revision of the last change; 1 before the first one.
    pub fn revision(&self) -> i64 {
        self.state.revision
    }

    /// The first revision that can be read: that of the last compaction. −1 before the first one.
    pub fn compacted(&self) -> i64 {
        self.state.compacted
    }

    /// How many keys exist.
    pub fn len(&self) -> usize {
        self.state.keys.live_count()
    }

    /// Whether no key exists.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// About how many bytes the keys take, with their values and history. What a compaction has
    /// freed counts until it is swept. So members can differ for a while.
    pub fn bytes(&self) -> u64 {
        self.state.size.total
    }

    /// The part of [`bytes`](Self::bytes) that always stays in memory: keys, short values, and the
    /// structures that find them. The rest are long values, which checkpoints move to the disk.
    pub fn index_bytes(&self) -> u64 {
        self.state.size.total.saturating_sub(self.state.size.on_disk)
    }

    /// About how many bytes the leases take. They count towards the quota, as in etcd.
    pub(crate) fn lease_bytes(&self) -> u64 {
        self.state.leases.live_count() as u64 * LEASE_BYTES
    }

    /// The heap that compactions have freed since this keyspace was loaded, in bytes.
    pub(crate) fn freed_bytes(&self) -> u64 {
        self.state.size.freed
    }

    /// The [index bytes](Self::index_bytes) that only the next compaction frees: those among the
    /// [`unreadable_bytes`](Self::unreadable_bytes), and those of the compacted revision's deletions.
    pub(crate) fn lingering_index_bytes(&self) -> (u64, u64) {
        let compacted = self.compacted();
        let last = || self.changes(compacted).take_while(|change| change.revision() == compacted);
        let in_index = |record: &KeyRecord| record.bytes() - record.disk_bytes();
        let deletions = last().map(KeyChange::after).filter(|after| !after.is_live());
        (last().filter_map(KeyChange::before).map(in_index).sum(), deletions.map(in_index).sum())
    }

    /// The changes from a revision on, in their order. Those from the compacted revision on are
    /// always there. Older ones are there until they are swept.
    pub fn changes(&self, revision: i64) -> impl Iterator<Item = &KeyChange> {
        self.state.history.since(revision)
    }
}

impl fmt::Debug for KeyspaceImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (revision, compacted) = (&self.state.revision, &self.state.compacted);
        f.debug_struct("Image")
            .field("revision", revision)
            .field("compacted", compacted)
            .finish_non_exhaustive()
    }
}
