//! The sizes and counts at which a member takes another code path.
//!
//! Production stores reach these thresholds, and simulated ones are too small for that. So the
//! simulator gives each process its own values, and then asks which paths the process has taken.
//!
//! Members with different values must behave correctly together. So a threshold may decide when work
//! is done, in how many steps, and on which thread. It must not change the result of applying an
//! entry, a digest or a stored format.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicBool, AtomicU64};

use serde::{Deserialize, Serialize};

macro_rules! thresholds {
    ($($(#[doc = $doc:literal])+ $name:ident = $value:expr,)+) => {
        /// A size or a count that selects a code path.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Threshold {
            $($(#[doc = $doc])+ $name,)+
        }

        impl Threshold {
            /// All thresholds, in the order of their discriminants.
            pub const ALL: &[Self] = &[$(Self::$name,)+];

            /// The value in production. The unit tests of the core lower some.
            #[inline]
            pub const fn default_value(self) -> usize {
                match self {
                    $(Self::$name => $value,)+
                }
            }
        }
    };
}

thresholds! {
    // The event loop.
    /// The entries that one iteration applies. They take more time than their bytes do.
    ApplyEntries = 128,
    /// The keys that one iteration visits while it applies entries. A task applies the rest.
    ApplyKeys = 1024,
    /// The heartbeat intervals after which renewals overtake that task.
    OvertakeHeartbeats = 1,
    /// The compacted records that one iteration frees, besides its share for the puts that it applies.
    SweepRecords = 1000,
    /// The leases that are revoked in one round, so that mass expiry does not delay other writes.
    RoundRevocations = 500,
    /// The idle leases in one checkpoint entry.
    EntryCheckpoints = 2000,
    /// The inputs that the driver receives at once from the control channel, and from the peers.
    BatchInputs = 4096,
    /// The client requests that the driver receives at once. An iteration receives twice: before and
    /// after yielding. Small batches pipeline the work: the disk and the other CPUs process one batch
    /// while the event loop takes the next. With one large batch, each would wait for the other.
    BatchRequests = 64,
    /// The v2 stream items that one iteration sends. The rest wait for later iterations.
    IterationItems = 1024,
    /// The same for an iteration that starts without a backlog. It is smaller, because the task of the
    /// client that wrote can run only after the iteration. With buffer reuse, this cuts write latency
    /// by a seventh with 1,000 watchers.
    FirstIterationItems = 64,
    /// The v2 stream items that wait. Each further item pushes out the oldest, which is sent at once.
    BacklogItems = 65_536,
    /// Freeing a view after more keys have come or gone would hold up the loop, so a task does it.
    FreedKeys = 10_000,
    /// The same for the bytes by which the v2 store has shrunk.
    FreedV2Bytes = 1 << 20,

    // The keyspace.
    /// The keys in a batch of a large deletion. A sweep frees their records together.
    DeletionBatchKeys = if cfg!(test) { 16 } else { 4096 },
    /// The creations and deletions in a block of the index that counts keys at old revisions.
    CountBlockKeys = if cfg!(test) { 4 } else { 1024 },
    /// The changes in such a block, including updates of existing keys.
    CountBlockChanges = if cfg!(test) { 16 } else { 1 << 16 },
    /// Visiting one key costs about as much as looking up this many changes in that index. A count
    /// visits the keys if that is cheaper.
    ChangesPerKey = if cfg!(test) { 4 } else { 100 },
    /// The bytes of records that one task hashes. A process that exits waits for a running task.
    HashStepBytes = 8 << 20,

    // Requests and responses.
    /// The keys that a client's task visits without yielding. A scan serves a larger request.
    BriefKeys = 128,
    /// The scans of one client that run at a time, if the platform has threads for more.
    ClientScans = usize::MAX,
    /// The keys that a scan or a watch stream visits before it gives up its turn.
    SliceKeys = if cfg!(test) { 7 } else { 16_384 },
    /// In the log's fair queue, visiting a key costs as much as this many bytes.
    KeyCostBytes = 32,
    /// The keys that a write may read while it is applied, however small the store is.
    WriteReadKeys = 10_000_000,
    /// The window of the log's fair queue for each place in the loop's queue. That gives 2 MiB.
    WindowBytesPerInput = 512,
    /// A request of this length waits for its memory before it is received. It takes more than one
    /// HTTP/2 frame, so any number of them can be incomplete at once.
    LargeBodyBytes = 16 << 10,
    /// The approximate size of a batch of a streamed range.
    RangeBatchBytes = if cfg!(test) { 100 } else { 256 << 10 },
    /// Responses up to this size are covered by the reservation of their stream or connection.
    SmallResponseBytes = 2048,
    /// A response without keys whose encoding takes more memory is encoded by a scan.
    InlineEncodingBytes = 4 << 20,
    /// The largest chunk of a response with keys. A smaller response may be encoded at once.
    ResponseChunkBytes = 256 << 10,
    /// The messages of a gRPC stream that are ready together are sent in batches of about this size.
    StreamBatchBytes = 64 << 10,
    /// The concurrent renewals of one stream. They share a round of heartbeats and a log entry. On a
    /// follower, the node itself limits the connections to the leader.
    StreamRenewals = 128,

    // v3 watches.
    /// After more changes, all streams are woken. So a notifier that lags catches up at once.
    MatchedChanges = 1024,
    /// Checking one watch against the tree costs about as much as scanning this many changes. A stream
    /// checks its watches if that is cheaper.
    ChangesPerWatch = 8,
    /// Scanning this many changes costs less than asking the tree whether any concerns a watch.
    RecentChanges = 256,
    /// The scanned changes after which the turn of a watch ends. Also the changes that a watch
    /// scans for its first event, before it searches the tree instead.
    ScannedChanges = 1000,
    /// The revisions in one response.
    WatchRevisions = 1000,
    /// After this many changes of one revision, the rest of it is looked up in the tree.
    RevisionChanges = if cfg!(test) { 3 } else { 256 },
    /// A response of this size gets no further revision. If its last revision has more events, all
    /// its events are deferred to a scan.
    WatchResponseBytes = 1 << 20,
    /// Finding a deferred event through the tree costs about as much as scanning this many changes.
    ChangesPerLookup = 16,
    /// Deferred events are encoded and sent in chunks of about this size.
    EventChunkBytes = if cfg!(test) { 100 } else { 256 << 10 },
    /// A longer response is fragmented if the client allows it.
    FragmentBytes = 2 << 20,
    /// A stream reads no more requests while this many responses to earlier ones are unsent.
    PendingWatchResponses = 8,

    // Peers and repair.
    /// The Raft messages that a stream dequeues at once.
    PeerBatchMessages = 2048,
    /// A stream sends its chunk of Raft messages once that has this size.
    PeerChunkBytes = 1 << 20,
    /// The size of a page of records for a peer's repair.
    RecordPageBytes = 4 << 20,
    /// The damaged values that are fetched at once. They stay on the heap until the next checkpoint.
    FetchedValueBytes = 64 << 20,
    /// No more values are fetched while this many segments wait for a checkpoint to free the heap.
    UnsavedSegments = 16,
    /// The damaged files that one checkpoint replaces. New values stay on the heap until it ends.
    RepairedSegments = 32,

    // Checkpoints.
    /// Writes wait for a checkpoint once this many bytes are unsaved, however large the memory is.
    /// They wait for a whole checkpoint, which must end well before their timeout.
    UnsavedBytes = 256 << 20,
    /// The bytes of applied entries that trigger a snapshot, regardless of the entry count. If the
    /// last snapshot was larger, its size is the threshold, so that snapshots cost no more than the
    /// writes between them. A small host has a lower value.
    LogBytes = 32 << 20,
    /// The size up to which a snapshot is cheap. If the last one was larger, the entry count does not
    /// trigger a new one. Above four times this size, v3 keys go into segments, and followers fetch
    /// snapshots in chunks.
    SmallSnapshotBytes = 64 << 10,
    /// The bytes of applied entries that stay in memory for slightly lagging followers. A small host
    /// has a lower value.
    CatchUpBytes = 32 << 20,
    /// A follower with a larger store restarts to load a checkpoint from the leader, as it does if its
    /// memory has no room for two stores.
    ReplacedStoreBytes = usize::MAX,

    // Queues and timers of the node.
    /// The bytes of entries that one iteration applies. Their clients then get their responses, and
    /// can send new requests while more entries are applied.
    ApplyBytes = 1 << 20,
    /// The client requests that may be pending. More are refused.
    PendingRequests = 16_384,
    /// The peer messages that are held until their senders are known. More are dropped.
    HeldMessages = 256,
    /// The leader logs the remaining TTL of a lease that was not renewed for this long, or longer if
    /// its renewals are usually further apart. A leader change can delay the expiry by that time.
    LeaseCheckpointSeconds = 5,
}

/// The value of each [`Threshold`] in one process, and a mark for each path that it has taken. Clones
/// share the marks.
///
/// Only a small host differs from [`DEFAULT`](Self::DEFAULT), which allocates nothing and keeps no marks.
/// [`Config`](crate::Config) has the table. The keyspace keeps a handle, because its reads and writes
/// also run in tasks, which have nothing but an image.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(from = "Option<Vec<usize>>", into = "Option<Vec<usize>>")]
pub struct Thresholds(Option<Arc<Table>>);

struct Table {
    slots: [ThresholdSlot; Threshold::ALL.len()],
    /// All threads would contend for this counter, so production has none.
    work: Option<AtomicU64>,
}

struct ThresholdSlot {
    value: usize,
    is_marked: AtomicBool,
}

impl Thresholds {
    /// The values of production.
    pub const DEFAULT: Self = Self(None);

    /// Creates a table with other values, for a simulated process. It keeps marks, and counts work.
    pub fn new(value: impl FnMut(Threshold) -> usize) -> Self {
        Self::with_values(value, Some(0.into()))
    }

    fn with_values(mut value: impl FnMut(Threshold) -> usize, work: Option<AtomicU64>) -> Self {
        let slot =
            |at: usize| ThresholdSlot { value: value(Threshold::ALL[at]), is_marked: false.into() };
        Self(Some(Arc::new(Table { slots: core::array::from_fn(slot), work })))
    }

    /// The values for a process that may use `memory` bytes. The recent log, the values since the last
    /// checkpoint and the segment being built are all on the heap, so they scale with memory. The log
    /// since the last two checkpoints must also fit on a `disk` of this size.
    pub(crate) fn for_host(memory: Option<u64>, disk: Option<u64>) -> Self {
        let share = |bytes: Option<u64>, divisor: u64| {
            bytes.and_then(|it| (it / divisor).max(1 << 20).try_into().ok()).unwrap_or(usize::MAX)
        };
        let mut thresholds = Self::DEFAULT;
        let in_memory = Threshold::LogBytes.default_value().min(share(memory, 16));
        thresholds.set(Threshold::LogBytes, in_memory.min(share(disk, 32)));
        thresholds.set(Threshold::CatchUpBytes, in_memory);
        thresholds
    }

    /// Changes one value. Earlier clones keep theirs.
    pub fn set(&mut self, threshold: Threshold, value: usize) {
        if value != self.get(threshold) {
            let work = self.counter().map(|_| 0.into());
            *self =
                Self::with_values(|it| if it == threshold { value } else { self.get(it) }, work);
        }
    }

    #[inline]
    fn counter(&self) -> Option<&AtomicU64> {
        self.0.as_ref()?.work.as_ref()
    }

    #[inline]
    fn slot(&self, threshold: Threshold) -> Option<&ThresholdSlot> {
        Some(&self.0.as_ref()?.slots[threshold as usize])
    }

    /// Returns the value of a threshold.
    #[inline]
    pub fn get(&self, threshold: Threshold) -> usize {
        self.slot(threshold).map_or_else(|| threshold.default_value(), |slot| slot.value)
    }

    /// Returns a threshold that is compared with sizes on disk.
    pub fn bytes(&self, threshold: Threshold) -> u64 {
        self.get(threshold) as u64
    }

    /// The bytes of a snapshot that are encoded and synced at a time. A WAL write may have to wait
    /// for one such chunk.
    pub(crate) fn snapshot_chunk(&self) -> u64 {
        self.bytes(Threshold::SmallSnapshotBytes).saturating_mul(4)
    }

    /// The size of a checkpoint segment, in bytes.
    pub(crate) fn segment_bytes(&self) -> u64 {
        self.bytes(Threshold::LogBytes).div_ceil(4)
    }

    /// The bytes of a segment that are synced at a time; also the smallest chunk of a transfer.
    pub(crate) fn segment_chunk(&self) -> u64 {
        self.segment_bytes().div_ceil(32)
    }

    /// Marks the path beyond a threshold if it `is_taken`, and returns that argument.
    #[inline]
    pub fn mark_if(&self, threshold: Threshold, is_taken: bool) -> bool {
        if is_taken && let Some(slot) = self.slot(threshold) {
            slot.is_marked.store(true, Relaxed);
        }
        is_taken
    }

    /// Returns whether `amount` is above a threshold, and marks the path if so.
    #[inline]
    pub fn is_exceeded(&self, threshold: Threshold, amount: usize) -> bool {
        self.mark_if(threshold, amount > self.get(threshold))
    }

    /// Returns whether `amount` is at or above a threshold, and marks the path if so.
    #[inline]
    pub fn is_reached(&self, threshold: Threshold, amount: usize) -> bool {
        self.mark_if(threshold, amount >= self.get(threshold))
    }

    /// Records that this many keys or changes were visited.
    #[inline]
    pub(crate) fn record_work(&self, keys: usize) {
        if let Some(work) = self.counter() {
            work.fetch_add(keys as u64, Relaxed);
        }
    }

    /// Returns the visits of keys and changes so far. Only the simulator reads this, as its measure of
    /// CPU time.
    pub fn work(&self) -> u64 {
        self.counter().map_or(0, |work| work.load(Relaxed))
    }

    /// Returns the thresholds whose paths were taken. Only the simulator reads them: any thread may
    /// set a mark, so a decision that depended on one could not be replayed.
    pub fn marked(&self) -> impl Iterator<Item = Threshold> {
        let is_marked =
            move |it: &Threshold| self.slot(*it).is_some_and(|it| it.is_marked.load(Relaxed));
        Threshold::ALL.iter().copied().filter(is_marked)
    }
}

impl From<Option<Vec<usize>>> for Thresholds {
    fn from(values: Option<Vec<usize>>) -> Self {
        let Some(values) = values else { return Self::DEFAULT };
        Self::new(|it| values.get(it as usize).copied().unwrap_or_else(|| it.default_value()))
    }
}

impl From<Thresholds> for Option<Vec<usize>> {
    fn from(thresholds: Thresholds) -> Self {
        thresholds.0.map(|table| table.slots.iter().map(|slot| slot.value).collect())
    }
}

/// The marks are not compared.
impl PartialEq for Thresholds {
    fn eq(&self, other: &Self) -> bool {
        Threshold::ALL.iter().all(|it| self.get(*it) == other.get(*it))
    }
}

impl Eq for Thresholds {}

/// Prints the values that differ from those of production.
impl fmt::Debug for Thresholds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let values = Threshold::ALL.iter().map(|it| (it, self.get(*it)));
        f.debug_map().entries(values.filter(|(it, value)| *value != it.default_value())).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::Threshold::{ApplyKeys, SweepRecords};
    use super::*;

    #[test]
    fn clones_share_the_marks_of_the_paths_that_were_taken() {
        let thresholds = Thresholds::new(|_| 2);
        let clone = thresholds.clone();
        assert!(!clone.is_exceeded(ApplyKeys, 2) && clone.is_reached(SweepRecords, 2));
        assert!(thresholds.marked().eq([SweepRecords]));
        assert!(Thresholds::DEFAULT.is_exceeded(ApplyKeys, 1025));
        assert_eq!(Thresholds::DEFAULT.marked().count(), 0);
    }

    #[test]
    fn only_a_small_host_lowers_the_sizes_of_the_log() {
        assert!(Thresholds::for_host(Some(512 << 20), Some(1 << 30)).0.is_none());
        let small = Thresholds::for_host(Some(128 << 20), Some(128 << 20));
        let sizes = [Threshold::LogBytes, Threshold::CatchUpBytes].map(|it| small.get(it));
        assert_eq!(sizes, [4 << 20, 8 << 20]);
        assert!(small.counter().is_none());
    }

    #[test]
    fn values_survive_a_recording() {
        for thresholds in [Thresholds::DEFAULT, Thresholds::new(|it| it as usize)] {
            let bytes = postcard::to_vec(&thresholds).unwrap();
            assert_eq!(postcard::from_bytes::<Thresholds>(&bytes).unwrap(), thresholds);
        }
    }
}
