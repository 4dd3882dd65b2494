//! The v3 keyspace: keys with all their versions since the last compaction, and leases.
//!
//! [`Keyspace`] is a deterministic state machine with etcd's semantics, down to the bytes that
//! [`KeyspaceImage::hash_kv`] covers. Each request that changes keys takes one revision. Readers
//! use an immutable [`KeyspaceImage`].
//!
//! ```text
//! keys     an ordered tree: key ──▶ its latest record
//! history  all changes since the last compaction, each with the key's previous record
//! leases   an ordered tree: ID ──▶ TTLs and keys
//! ```
//!
//! All three are persistent structures that share the records. Old versions of a key are found
//! through the history, so a compaction takes effect for readers at once. [`Keyspace::sweep`] then
//! frees the memory in small steps. A checkpoint (an incremental snapshot) writes the records into
//! segment files. From then on, long values are read from those files and take no heap.
//!
//! Watch streams ([`watch`]) are local to a member, and read the history directly. [`watch_index`]
//! finds the streams that a change affects.
//!
//! # Invariants
//!
//! These are asserted, some only in debug builds. Decoders report a violation in their input as an
//! error instead.
//!
//! - The compacted revision is at most the current revision. Only compacted changes are swept.
//! - The history is ordered by revision, and each record in it stores its own position.
//! - A change links to an earlier record of the same key.
//! - A tombstone has neither a value nor a lease.
//! - A key is stored inline only if its length fits in the record's length byte.
//! - When a keyspace is built from segments or from etcd's database, all records older than the
//!   history are added before the first change.
//! - The history is stored in a radix tree, in which the position of a change determines its slot.
//! - Every watcher in a stream's read queue is marked as unsynced.

mod builder;
mod change;
mod compaction;
pub(crate) mod copies;
mod cost;
mod deletion;
mod digest;
mod dropped;
mod encode;
mod error;
mod estimate;
mod growth;
mod hash;
mod history;
pub mod lease;
mod prefetch;
mod range;
mod range_index;
mod record;
pub mod remap;
mod rows;
mod sample;
pub(crate) mod scan;
pub(crate) mod segment;
mod sequence;
mod sorter;
mod txn;
mod value;
pub mod watch;
pub mod watch_index;
mod work;
mod write;
mod write_work;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use crate::base::thresholds::Thresholds;
use crate::state::tree::Tree;
use compaction::Residue;
use history::ChangeHistory;
use record::KeyRecord;

pub use change::KeyChange;
pub(crate) use dropped::{DroppedRecord, DroppedRecords};
pub(crate) use encode::{KEYSPACE_VERSION, KeyspaceEncoder};
pub use encode::{KeyspaceDecodeError, RecordError, RecordImporter};
pub use error::KeyspaceError;
pub(crate) use estimate::estimate_size;
pub use hash::KvHash;
pub use lease::Lease;
pub use prefetch::Prefetch;
pub(crate) use record::RecordId;
pub use rows::{KeyRow, KeyRows};
pub(crate) use work::WorkLimit;

/// The estimated memory of a lease, including the leader's timers.
const LEASE_BYTES: u64 = 320;

/// Returns the memory that is kept free for deleting keys whose index has `bytes`.
///
/// Tombstones can double the index. The memory limit leaves room for that, except on a small machine,
/// where the log and the allocator need much of the rest.
pub(crate) fn deletion_reserve(bytes: u64) -> u64 {
    (bytes / 2).min(64 << 20)
}

/// The mutable v3 keyspace of a member.
#[derive(Clone, Debug)]
pub struct Keyspace {
    /// The live state. It is copy-on-write, so a clone of it serves as a snapshot.
    image: KeyspaceImage,
}

/// The result of a successful write request.
#[derive(Clone, Debug)]
pub struct WriteResult<T> {
    /// The response, without a header. The operations in a transaction do have headers.
    pub response: T,
    /// The changes in order, all at the same revision. If empty, the request took no revision.
    pub changes: Vec<KeyChange>,
}

/// Like [`WriteResult`], but only counts the changes, of which there may be millions.
#[derive(Clone, Debug)]
pub(crate) struct WriteSummary<T> {
    pub(crate) response: T,
    pub(crate) puts: u64,
    pub(crate) deletions: u64,
}

impl Keyspace {
    /// Creates the keyspace of a new cluster, at revision 1.
    pub fn new() -> Self {
        Self { image: KeyspaceImage::new(KeyspaceState::new()) }
    }

    /// Creates a keyspace that continues from `image`.
    pub fn from_image(image: KeyspaceImage) -> Self {
        Self { image }
    }

    /// Returns an image of the current state in O(1). Later writes do not affect it.
    pub fn image(&self) -> KeyspaceImage {
        self.image.clone()
    }

    /// Borrows the current state.
    pub fn as_image(&self) -> &KeyspaceImage {
        &self.image
    }

    /// Sets the thresholds of this keyspace and its later images.
    pub(crate) fn set_thresholds(&mut self, thresholds: &Thresholds) {
        self.image.state_mut().thresholds = thresholds.clone();
    }
}

impl Default for Keyspace {
    fn default() -> Self {
        Self::new()
    }
}

/// An immutable version of a keyspace, which shares its structure. Cloning is O(1).
#[derive(Clone)]
pub struct KeyspaceImage {
    state: Arc<KeyspaceState>,
}

#[derive(Clone)]
struct KeyspaceState {
    /// The latest record of each key. A tombstone stays until it is swept.
    keys: Tree<KeyRecord>,
    history: ChangeHistory,
    leases: Tree<Lease>,
    /// The seconds that have elapsed for leases, according to the log. Only differences matter:
    /// snapshots store remaining TTLs, and the clock restarts at 0 when one is loaded.
    lease_clock: i64,
    revision: i64,
    /// The oldest readable revision.
    compacted: i64,
    /// What `compacted` was before the last compaction, if this process has applied it.
    previous_compacted: Option<i64>,
    /// The sweep has physically removed compacted changes up to this revision, so the history is
    /// incomplete up to it. At most `compacted`.
    swept_revision: i64,
    /// Deletions up to this revision may have been [purged](Keyspace::purge_deleted), and no later ones.
    purged_revision: i64,
    size: SizeStats,
    residue: Residue,
    /// Set only in the copy of a reader that may wait for the disk.
    prefetch: Option<Prefetch>,
    /// Those of this process. Reads and writes both depend on them, and each has an image.
    thresholds: Thresholds,
}

/// The size of all records, in bytes.
#[derive(Clone, Copy, Default)]
struct SizeStats {
    total: u64,
    /// The part of `total` that is the latest records of the live keys.
    live: u64,
    /// The part of `total` that can stay on disk.
    on_disk: u64,
    /// The heap usage of all removed records. Older images may still hold that memory.
    freed: u64,
}

impl SizeStats {
    /// Returns the size of the index, with the [`deletion_reserve`] of its live keys.
    fn memory(&self) -> u64 {
        let index = self.total.saturating_sub(self.on_disk);
        index + deletion_reserve(index.min(self.live))
    }

    /// Counts a record, which supersedes `before` as the latest of its key.
    fn add(&mut self, record: &KeyRecord, before: Option<&KeyRecord>) {
        let bytes = record.bytes();
        let replaced = before.filter(|before| before.is_live()).map_or(0, KeyRecord::bytes);
        self.live = (self.live + if record.is_live() { bytes } else { 0 }).saturating_sub(replaced);
        self.total += bytes;
        self.on_disk += record.disk_bytes();
    }

    /// Like [`add`](Self::add), for the tombstone of a live record.
    fn add_tombstone(&mut self, before: &KeyRecord) {
        self.live = self.live.saturating_sub(before.bytes());
        self.total += before.tombstone_bytes();
    }

    fn remove(&mut self, record: &KeyRecord) {
        self.freed += record.heap_bytes();
        self.total = self.total.saturating_sub(record.bytes());
        self.on_disk = self.on_disk.saturating_sub(record.disk_bytes());
    }
}

impl KeyspaceState {
    fn new() -> Self {
        Self {
            keys: Tree::new(),
            history: ChangeHistory::from_changes(sequence::PersistentQueue::new()),
            leases: Tree::new(),
            lease_clock: 0,
            revision: 1,
            compacted: -1,
            previous_compacted: None,
            swept_revision: -1,
            purged_revision: -1,
            size: SizeStats::default(),
            residue: Residue::default(),
            prefetch: None,
            thresholds: Thresholds::DEFAULT,
        }
    }
}

impl KeyspaceImage {
    /// See [`recount`](crate::node::inspect::recount).
    pub(crate) fn recount(&self) {
        let KeyspaceState { keys, size, .. } = &*self.state;
        let live = keys.iter().filter(|record| record.is_live());
        let (count, bytes) =
            live.fold((0, 0), |(count, bytes), it| (count + 1, bytes + it.bytes()));
        assert_eq!((keys.live_count(), size.live), (count, bytes), "the live keys are counted");
        assert!(size.live.max(size.on_disk) <= size.total, "no part exceeds the total");
    }

    fn new(mut state: KeyspaceState) -> Self {
        assert!(state.compacted <= state.revision, "the compacted revision is in the future");
        state.residue = Residue::of(&state);
        state.purged_revision = state.revision;
        Self { state: Arc::new(state) }
    }

    fn state(&self) -> &KeyspaceState {
        &self.state
    }

    /// Copies the state first if another image shares it.
    fn state_mut(&mut self) -> &mut KeyspaceState {
        Arc::make_mut(&mut self.state)
    }

    pub(crate) fn thresholds(&self) -> &Thresholds {
        &self.state.thresholds
    }

    /// Returns a copy that requests mapped values before it reads them.
    pub(crate) fn with_prefetch(&self, prefetch: Option<Prefetch>) -> Self {
        Self { state: Arc::new(KeyspaceState { prefetch, ..self.state().clone() }) }
    }

    /// Returns the revision of the latest change, or 1 before the first change.
    pub fn revision(&self) -> i64 {
        self.state.revision
    }

    /// Returns the revision of the last compaction, which is the oldest readable one, or −1.
    pub fn compacted(&self) -> i64 {
        self.state.compacted
    }

    /// Returns the number of live keys.
    pub fn len(&self) -> usize {
        self.state.keys.live_count()
    }

    /// Whether no key exists.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the approximate size of the keys, values and history. Compacted records count until
    /// they are swept, so members can differ for a while.
    pub fn bytes(&self) -> u64 {
        self.state.size.total
    }

    /// Returns the part of [`bytes`](Self::bytes) that is the current keys. The rest is history.
    pub(crate) fn live_bytes(&self) -> u64 {
        self.state.size.live
    }

    /// Returns the part of [`bytes`](Self::bytes) that always stays in memory: keys, short values
    /// and the index. The rest is long values, which checkpoints move to disk.
    pub fn index_bytes(&self) -> u64 {
        self.state.size.total.saturating_sub(self.state.size.on_disk)
    }

    /// Returns the approximate size of the leases. They count towards the quota, as in etcd.
    pub(crate) fn lease_bytes(&self) -> u64 {
        self.state.leases.live_count() as u64 * LEASE_BYTES
    }

    /// Returns the heap bytes that compactions have freed since this keyspace was loaded.
    pub(crate) fn freed_bytes(&self) -> u64 {
        self.state.size.freed
    }

    /// Returns the changes from `revision` on, in order. Changes before the compacted revision are
    /// available only until they are swept.
    pub fn changes(&self, revision: i64) -> impl Iterator<Item = &KeyChange> {
        self.state.history.since(revision)
    }
}

impl fmt::Debug for KeyspaceImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyspaceImage")
            .field("revision", &self.state.revision)
            .field("compacted", &self.state.compacted)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
pub(crate) mod tests;
