//! The size limits of the store.
//!
//! The quota limits the whole store, including v3 history and leases. A second limit, which no flag
//! lifts, applies to the data on the heap: the v2 store and the index of the v3 keys. Without it, a
//! member could run out of memory, and again at each restart.
//!
//! The member that receives a write checks the limits before it proposes the write. All members
//! apply a logged write whatever their own limits are, or their stores would diverge. Internal
//! proposals are always allowed, and so are requests that do not grow the store or that lead to a
//! compaction.

use prost::Message as _;
use serde::{Deserialize, Serialize};

use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::config::store_memory_limit;
use crate::interface::Output;
use crate::proto::log::Proposal;
use crate::state::machine::{has_put, may_grow};
use crate::state::v2::store::{Command, StoreImage, Verb};

/// Stands in for the name that the store generates for an in-order key.
const PLACEHOLDER_NAME: &str = "/00000000000000000000";

/// How often Kubernetes may write its compaction key to a full store between two compactions. Each
/// API server writes it once in five minutes.
const COMPACTION_KEY_WRITES: u32 = 1000;

/// The minimum interval between two reports of a filling store, whose size may fluctuate.
const REPORT_INTERVAL: Duration = Duration::from_secs(3600);

/// The same for a store that is full.
const FULL_REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// The limits of one member, and whether one was reached.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Quota {
    limit: Option<u64>,
    /// The heap usage as of the last loop iteration. `None` if the usable memory is unknown.
    heap: Option<QuotaUsage>,
    state: QuotaState,
    /// When the largest prefixes were last reported: for any reason, and for a full store.
    reported_at: Option<Instant>,
    full_reported_at: Option<Instant>,
    /// The last compacted revision, and the writes of Kubernetes' compaction key since then.
    compaction_key_writes: (i64, u32),
}

/// The limits of a store. Their remedies differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LimitKind {
    /// `-quota-backend-bytes`, for all keys and values.
    Quota,
    /// The limit for the part of the store that stays in memory.
    Memory,
}

/// A size and its limit, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct QuotaUsage {
    pub(super) bytes: u64,
    pub(super) limit: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum QuotaState {
    Within,
    /// A write was refused, which is not logged yet.
    Reached,
    Reported,
}

impl Quota {
    pub(super) const fn new(limit: Option<u64>) -> Self {
        let state = QuotaState::Within;
        Self {
            limit,
            heap: None,
            state,
            reported_at: None,
            full_reported_at: None,
            compaction_key_writes: (0, 0),
        }
    }

    pub(super) const fn set_limit(&mut self, limit: Option<u64>) {
        self.limit = limit;
    }

    /// Records the `bytes` of the store on the heap, and the `memory` that the process may use.
    ///
    /// `tombstone_bytes` of them are tombstones of the compacted revision. Only a later write and
    /// compaction can free those, so they are discounted just enough to admit that write.
    pub(super) fn observe_heap(&mut self, bytes: u64, tombstone_bytes: u64, memory: Option<u64>) {
        self.heap = memory.map(|memory| {
            let limit = store_memory_limit(memory);
            QuotaUsage { bytes: bytes.saturating_sub(tombstone_bytes.min(limit / 5)), limit }
        });
    }

    /// Each limit and its usage. `bytes` is the size of all keys.
    fn limits(&self, bytes: u64) -> impl Iterator<Item = (LimitKind, QuotaUsage)> {
        let quota = self.limit.map(|limit| (LimitKind::Quota, QuotaUsage { bytes, limit }));
        quota.into_iter().chain(self.heap.map(|usage| (LimitKind::Memory, usage)))
    }

    fn usages(&self, bytes: u64) -> impl Iterator<Item = QuotaUsage> {
        self.limits(bytes).map(|(_, usage)| usage)
    }

    /// The limit with the highest utilization.
    pub(super) fn fullest_limit(&self, bytes: u64) -> Option<(LimitKind, QuotaUsage)> {
        let share =
            |usage: &QuotaUsage| (u128::from(usage.bytes) << 32) / u128::from(usage.limit.max(1));
        self.limits(bytes).max_by_key(|(_, usage)| share(usage))
    }

    /// The size at which a store of `bytes` fills the memory or the disk, if that is below the quota.
    /// Each counts once it is half used: a small store says little about its later mix of keys.
    pub(super) fn nearer_limit(&self, bytes: u64, disk_capacity: Option<u64>) -> Option<u64> {
        let disk = disk_capacity.map(|limit| QuotaUsage { bytes, limit });
        let size_when_full = |usage: QuotaUsage| {
            let free = u128::from(usage.limit.saturating_sub(usage.bytes));
            let growth = free * u128::from(bytes.max(usage.bytes)) / u128::from(usage.bytes);
            bytes.saturating_add(u64::try_from(growth).unwrap_or(u64::MAX))
        };
        let near = self.heap.into_iter().chain(disk).filter(|it| it.bytes > it.limit / 2);
        near.map(size_when_full).min().filter(|size| self.limit.is_none_or(|limit| *size < limit))
    }

    fn fits(&self, bytes: u64, growth: u64) -> bool {
        self.usages(bytes).all(|usage| usage.bytes.saturating_add(growth) <= usage.limit)
    }

    /// Whether `bytes` exceed the quota.
    pub(super) fn is_exceeded(&self, bytes: u64) -> bool {
        self.limit.is_some_and(|limit| bytes > limit)
    }

    /// Whether the store uses at most 90 % of each limit.
    pub(super) fn has_room(&self, bytes: u64) -> bool {
        self.usages(bytes).all(|usage| usage.bytes <= usage.limit / 10 * 9)
    }

    /// Whether to report the largest prefixes, because the store has just become full or has
    /// reached 80 % of a limit. Must be called before [`take_event`](Self::take_event).
    pub(super) fn should_report(&mut self, now: Instant, bytes: u64) -> bool {
        let is_due =
            |last: Option<Instant>, interval| last.is_none_or(|last| now.since(last) >= interval);
        let is_full = matches!(self.state, QuotaState::Reached) && !self.has_room(bytes);
        let reports_full = is_full && is_due(self.full_reported_at, FULL_REPORT_INTERVAL);
        let is_near = self.usages(bytes).any(|usage| usage.bytes >= usage.limit / 10 * 8);
        let reports = reports_full || is_near && is_due(self.reported_at, REPORT_INTERVAL);
        if reports {
            self.reported_at = Some(now);
        }
        if reports_full {
            self.full_reported_at = Some(now);
        }
        reports
    }

    /// Whether a v2 request may be proposed. `v3_bytes` is the size of the v3 keys.
    pub(super) fn admits_v2(
        &mut self,
        store: &StoreImage,
        v3_bytes: u64,
        command: &Command,
    ) -> bool {
        let value: &[u8] = if command.dir { &[] } else { &command.value };
        let bytes = store.bytes().saturating_add(v3_bytes);
        if self.fits(
            bytes,
            StoreImage::max_growth(command.path.len() + PLACEHOLDER_NAME.len(), value.len()),
        ) {
            // The common case needs no lookup of the existing key.
            return true;
        }
        let growth = growth(store, command);
        self.record_result(growth == 0 || self.fits(bytes, growth))
    }

    /// Whether a possibly anonymous v2 request leaves room for v3 users. The v2 store gets half of
    /// each limit, and cannot take the whole store above four fifths.
    pub(super) fn leaves_room_for_v3(
        &self,
        store: &StoreImage,
        v3_bytes: u64,
        command: &Command,
    ) -> bool {
        let growth = growth(store, command);
        let v2_bytes = store.bytes().saturating_add(growth);
        let bytes = store.bytes().saturating_add(v3_bytes);
        growth == 0
            || self.usages(bytes).all(|QuotaUsage { bytes, limit }| {
                v2_bytes <= limit / 2 && bytes.saturating_add(growth) <= limit / 5 * 4
            })
    }

    /// Whether a v3 request may be proposed. `bytes` is the size of all keys.
    pub(super) fn admits_v3(&mut self, bytes: u64, proposal: &Proposal) -> bool {
        // Long values count on the heap too: they are there until the next checkpoint.
        let growth = || match proposal {
            Proposal::Put(request) => request.encoded_len(),
            Proposal::Txn(request) => request.encoded_len(),
            _ => 0,
        };
        self.record_result(!may_grow(proposal) || self.fits(bytes, growth() as u64))
    }

    /// Limits the writes of Kubernetes' compaction key to a full store. They add history too, so
    /// they must lead to a compaction after the revision `compacted`.
    pub(super) fn admits_compaction_key(
        &mut self,
        bytes: u64,
        proposal: &Proposal,
        compacted: i64,
    ) -> bool {
        let Proposal::Txn(txn) = proposal else { return true };
        if self.fits(bytes, 0) || !has_put(txn, |_| true) {
            return true;
        }
        let (since, writes) = self.compaction_key_writes;
        let writes = if since == compacted { writes.saturating_add(1) } else { 1 };
        self.compaction_key_writes = (compacted, writes);
        self.record_result(writes <= COMPACTION_KEY_WRITES)
    }

    const fn record_result(&mut self, fits: bool) -> bool {
        if !fits && matches!(self.state, QuotaState::Within) {
            self.state = QuotaState::Reached;
        }
        fits
    }

    /// Returns a log event when the store has become full, and when it has room again.
    pub(super) fn take_event(&mut self, bytes: u64) -> Option<Output> {
        match self.state {
            QuotaState::Reached => {
                self.state = QuotaState::Reported;
                // The limit with the fewest free bytes is the one that has refused the write.
                let free = |usage: &QuotaUsage| usage.limit.saturating_sub(usage.bytes);
                let (kind, QuotaUsage { bytes, limit }) =
                    self.limits(bytes).min_by_key(|(_, usage)| free(usage))?;
                Some(match kind {
                    LimitKind::Quota => Output::Note(Note::StoreFull { bytes, limit }),
                    LimitKind::Memory => Output::Note(Note::MemoryFull { bytes, limit }),
                })
            }
            // The margin of 10 % avoids a log event each time a key is deleted and written again.
            QuotaState::Reported if self.has_room(bytes) => {
                self.state = QuotaState::Within;
                Some(Output::Note(Note::StoreHasRoom))
            }
            QuotaState::Reported | QuotaState::Within => None,
        }
    }
}

/// The bytes that a v2 request adds to the store.
fn growth(store: &StoreImage, command: &Command) -> u64 {
    let value: &[u8] = if command.dir { &[] } else { &command.value };
    match command.verb {
        Verb::Put if command.refresh == Some(true) => 0,
        Verb::Put => store.growth(&command.path, value),
        Verb::Post => store.growth(&[&command.path, PLACEHOLDER_NAME].concat(), value),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::proto::kv::{
        CompactionRequest, DeleteRangeRequest, Operation, PutRequest, RequestOp, TxnRequest,
    };
    use crate::state::v2::store::{Store, Ttl};
    use crate::state::v3::keyspace::Keyspace;

    fn command(verb: Verb, path: &str, len: usize) -> Command {
        Command { value: Bytes::from(alloc::vec![b'x'; len]), ..Command::new(verb, path) }
    }

    impl Quota {
        fn take_note(&mut self, bytes: u64) -> Option<Note> {
            match self.take_event(bytes)? {
                Output::Note(note) => Some(note),
                other => panic!("{other:?} is not about the quota"),
            }
        }
    }

    #[test]
    fn full_store_refuses_only_requests_that_grow_it() {
        let mut store = Store::new();
        store.set("/1/there", Some(&[b'x'; 5000]), Ttl::default()).unwrap();
        let mut quota = Quota::new(Some(store.image().bytes()));
        let mut admits = |command: &Command| quota.admits_v2(store.as_image(), 0, command);
        assert!(!admits(&command(Verb::Put, "/1/new", 0)));
        assert!(!admits(&command(Verb::Post, "/1", 0)));
        assert!(!admits(&command(Verb::Put, "/1/there", 5001)));
        assert!(admits(&command(Verb::Put, "/1/there", 5000)));
        assert!(admits(&command(Verb::Get, "/1/new", 0)));
        assert!(admits(&command(Verb::Delete, "/1/there", 0)));
        let refresh = Some(true);
        assert!(admits(&Command { refresh, ..command(Verb::Put, "/1/new", 0) }));
        assert!(Quota::new(None).admits_v2(
            store.as_image(),
            0,
            &command(Verb::Put, "/1/new", 1 << 20)
        ));
    }

    #[test]
    fn full_store_refuses_v3_puts() {
        let put = |len| {
            let value = Bytes::from(alloc::vec![b'x'; len]);
            PutRequest { key: "a".into(), value, ..PutRequest::default() }
        };
        let txn = |operation| {
            let failure = alloc::vec![RequestOp { request: Some(operation) }];
            Proposal::Txn(TxnRequest { failure, ..TxnRequest::default() })
        };
        let delete = DeleteRangeRequest { key: "a".into(), ..DeleteRangeRequest::default() };
        let mut quota = Quota::new(Some(10_000));
        assert!(quota.admits_v3(9000, &Proposal::Put(put(900))));
        assert!(quota.admits_v3(9_999_999, &Proposal::DeleteRange(delete.clone())));
        assert!(quota.admits_v3(9_999_999, &txn(Operation::DeleteRange(delete))));
        assert_eq!(quota.take_note(9000), None);
        assert!(!quota.admits_v3(9000, &txn(Operation::Put(put(1000)))));
        assert!(!quota.admits_v3(9000, &Proposal::Put(put(1000))));
        let full = Note::StoreFull { bytes: 9000, limit: 10_000 };
        assert_eq!(quota.take_note(9000), Some(full));
        let mut store = Store::new();
        store.set("/1/there", Some(b"x"), Ttl::default()).unwrap();
        let command = command(Verb::Put, "/1/new", 0);
        assert!(quota.admits_v2(store.as_image(), 0, &command));
        assert!(!quota.admits_v2(store.as_image(), 10_000, &command));
    }

    #[test]
    fn kubernetes_can_always_compact() {
        let txn = |key: &'static str, len| {
            let value = Bytes::from(alloc::vec![b'1'; len]);
            let put = PutRequest { key: key.into(), value, ..PutRequest::default() };
            let success = alloc::vec![RequestOp { request: Some(Operation::Put(put)) }];
            Proposal::Txn(TxnRequest { success, ..TxnRequest::default() })
        };
        assert!(!may_grow(&txn("compact_rev_key", 5)));
        assert!(may_grow(&txn("compact_rev_key", 500)));
        assert!(may_grow(&txn("another_key", 5)));

        let mut quota = Quota::new(Some(1000));
        let write = txn("compact_rev_key", 5);
        for compacted in [-1, 7] {
            let admitted =
                (0..5000).filter(|_| quota.admits_compaction_key(2000, &write, compacted));
            assert_eq!(admitted.count(), COMPACTION_KEY_WRITES as usize);
        }
        assert!(quota.admits_compaction_key(500, &write, 7));
    }

    #[test]
    fn filling_store_is_reported_hourly_and_when_full() {
        let at = |seconds: u64| Instant::from_nanos(seconds * 1_000_000_000);
        let mut quota = Quota::new(Some(1000));
        assert!(!quota.should_report(at(1), 799));
        assert!(quota.should_report(at(2), 800));
        assert!(!quota.should_report(at(3), 700));
        assert!(!quota.should_report(at(4), 900));
        assert!(!quota.record_result(false));
        assert!(quota.should_report(at(5), 1000));
        assert!(quota.take_note(1000).is_some());
        assert!(!quota.should_report(at(6), 1000));
        assert_eq!(quota.take_note(500), Some(Note::StoreHasRoom));
        assert!(!quota.record_result(false));
        assert!(!quota.should_report(at(7), 1000), "a full store was reported just before");
        assert!(!quota.should_report(at(70), 500), "one large write did not fit");
        assert!(quota.should_report(at(3605), 900));
        assert!(!Quota::new(None).should_report(at(1), u64::MAX));
    }

    #[test]
    fn full_and_recovered_store_are_each_reported_once() {
        let mut store = Store::new();
        store.set("/1/there", Some(&[b'x'; 5000]), Ttl::default()).unwrap();
        let limit = store.image().bytes();
        let mut quota = Quota::new(Some(limit));
        assert_eq!(quota.take_note(store.as_image().bytes()), None);
        for _ in 0..2 {
            assert!(!quota.admits_v2(store.as_image(), 0, &command(Verb::Put, "/1/new", 0)));
        }
        assert_eq!(
            quota.take_note(store.as_image().bytes()),
            Some(Note::StoreFull { bytes: limit, limit })
        );
        assert!(!quota.admits_v2(store.as_image(), 0, &command(Verb::Put, "/1/new", 0)));
        assert_eq!(quota.take_note(store.as_image().bytes()), None);
        store.delete("/1/there", false, false).unwrap();
        assert!(quota.admits_v2(store.as_image(), 0, &command(Verb::Put, "/1/new", 0)));
        assert_eq!(quota.take_note(store.as_image().bytes()), Some(Note::StoreHasRoom));
        assert_eq!(quota.take_note(store.as_image().bytes()), None);
    }

    #[test]
    fn memory_limit_refuses_writes_regardless_of_quota() {
        let put = Proposal::Put(PutRequest { key: "a".into(), ..PutRequest::default() });
        let delete = Proposal::DeleteRange(DeleteRangeRequest::default());
        let store = Store::new().image();
        let memory = Some(100_000);
        let total = 5_000_000;
        for limit in [None, Some(1 << 40)] {
            let mut quota = Quota::new(limit);
            quota.observe_heap(30_000, 0, memory);
            assert!(quota.admits_v3(total, &put), "values on disk do not count");
            assert!(!quota.should_report(Instant::default(), total));

            quota.observe_heap(40_000, 0, memory);
            assert!(!quota.admits_v3(total, &put) && !quota.has_room(total));
            assert!(!quota.admits_v2(&store, total, &command(Verb::Put, "/1/new", 0)));
            assert!(quota.admits_v3(total, &delete));
            assert!(quota.should_report(Instant::default(), total));
            let usage = QuotaUsage { bytes: 40_000, limit: 40_000 };
            assert_eq!(quota.fullest_limit(total), Some((LimitKind::Memory, usage)));
            assert!(matches!(
                quota.take_event(total),
                Some(Output::Note(Note::MemoryFull { bytes: 40_000, limit: 40_000 }))
            ));

            quota.observe_heap(36_000, 0, memory);
            assert_eq!(quota.take_note(total), Some(Note::StoreHasRoom));
        }
    }

    #[test]
    fn reported_limit_is_the_one_that_the_store_reaches_first() {
        let limit = |quota, heap, disk| {
            let mut quota = Quota::new(quota);
            quota.observe_heap(heap, 0, Some(100_000));
            quota.nearer_limit(80_000, Some(disk))
        };
        assert_eq!(limit(Some(1 << 30), 10_000, 1 << 20), None);
        assert_eq!(limit(Some(1 << 30), 32_000, 1 << 20), Some(100_000));
        assert_eq!(limit(None, 41_000, 1 << 20), Some(80_000));
        assert_eq!(limit(None, 32_000, 90_000), Some(90_000));
        assert_eq!(limit(Some(85_000), 32_000, 90_000), None);
    }

    #[test]
    fn full_index_has_room_after_its_keys_are_deleted_and_compacted() {
        let mut keys = Keyspace::new();
        for byte in 1..=100 {
            let key = alloc::vec![byte].into();
            keys.put(&PutRequest { key, ..PutRequest::default() }).unwrap();
        }
        let memory = Some(keys.as_image().index_bytes() * 100 / store_memory_limit(100));
        let (key, range_end) = ("\0".into(), "\0".into());
        keys.delete_range(&DeleteRangeRequest { key, range_end, ..DeleteRangeRequest::default() });
        keys.compact(&CompactionRequest { revision: 102, physical: false }).unwrap();
        while keys.sweep(100) {}
        let keys = keys.as_image();
        assert_eq!(keys.quota_bytes(), 0);
        let mut quota = Quota::new(None);
        quota.observe_heap(keys.memory_bytes(), keys.compacted_tombstone_bytes(), memory);
        assert!(quota.has_room(0));
    }

    #[test]
    fn records_of_a_compacted_deletion_do_not_count_again_at_the_next_compactions() {
        let put = |key: u8| PutRequest { key: alloc::vec![key].into(), ..PutRequest::default() };
        let compact = |keys: &mut Keyspace| {
            let revision = keys.as_image().revision();
            keys.compact(&CompactionRequest { revision, physical: false }).unwrap();
        };
        let sizes = |keys: &Keyspace| {
            let keys = keys.as_image();
            (keys.quota_bytes(), keys.memory_bytes() - keys.compacted_tombstone_bytes())
        };
        let (mut keys, mut never_full) = (Keyspace::new(), Keyspace::new());
        (1..=100).for_each(|key| drop(keys.put(&put(key)).unwrap()));
        let (key, range_end) = ("\0".into(), "\0".into());
        keys.delete_range(&DeleteRangeRequest { key, range_end, ..DeleteRangeRequest::default() });
        compact(&mut keys);
        while keys.sweep(100) {}
        for key in [201, 202] {
            for keys in [&mut keys, &mut never_full] {
                keys.put(&put(key)).unwrap();
                compact(keys);
            }
            assert_eq!(sizes(&keys), sizes(&never_full));
        }
        while keys.sweep(1) {
            assert_eq!(sizes(&keys), sizes(&never_full));
        }
        assert_eq!(keys.as_image().bytes(), never_full.as_image().bytes());
    }
}
