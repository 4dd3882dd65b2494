//! The size limits of the store.
//!
//! The quota limits the whole store. A second limit, which no flag lifts, holds for the part that stays
//! on the heap: the v2 store, and the index of the v3 keys. If a member needs more memory than there is,
//! the system kills it, and again after each start. So writes that would exceed either limit are refused.
//!
//! The member that receives the request decides, by what it has applied, before it proposes the
//! write. Once a write is in the log, all members carry it out, whatever their limits are.
//! Otherwise their stores would differ. What a member proposes by itself is always allowed. So are
//! requests that do not make the store larger: reads, deletions, refreshed times to live, and
//! values that are no longer than before.
//!
//! The keys of the v3 API count too. They keep their history, so each write of one makes the store
//! larger. Only a compaction makes it smaller, so whatever leads to one is always allowed. Leases count too.

use alloc::vec::Vec;

use prost::Message as _;
use serde::{Deserialize, Serialize};

use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::proto::kv::{Operation, PutRequest, RequestOp, TxnRequest};
use crate::proto::log::Proposal;
use crate::state::v2::store::{Command, StoreImage, Verb};

/// Stands for the name that the store makes up for a new key. Any unused name will do.
const PLACEHOLDER_NAME: &str = "/00000000000000000000";

/// The key by which the API servers of Kubernetes agree on the next compaction.
const COMPACTION_KEY: &[u8] = b"compact_rev_key";

/// The longest value of that key that is always allowed. It is a revision.
const MAX_REVISION_LEN: usize = 32;

/// How often that key may be written into a full store between two compactions. Each API server writes it
/// once in five minutes.
const COMPACTION_KEY_WRITES: u32 = 1000;

/// The least time between two reports of a store that is filling. Its size may go up and down.
const REPORT_INTERVAL: Duration = Duration::from_secs(3600);

/// The same for a store that is full.
const FULL_REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// The share of the usable memory that the store may take on the heap. A member that installs a snapshot
/// holds two indexes, and the rest is for the log and for clients.
const HEAP_PERCENT: u64 = 40;

/// The limits of one member, and whether one was reached.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Quota {
    limit: Option<u64>,
    /// The store on the heap, as of the last turn. `None` if the usable memory is unknown.
    heap: Option<Usage>,
    state: QuotaState,
    /// When the largest prefixes were last reported, and when because the store was full.
    reported_at: Option<Instant>,
    full_reported_at: Option<Instant>,
    /// The last compaction, and the writes of [`COMPACTION_KEY`] into the full store since.
    compaction_key_writes: (i64, u32),
}

/// A size and its limit, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Usage {
    pub(super) bytes: u64,
    pub(super) limit: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum QuotaState {
    Within,
    /// A write was refused, and no note says so yet.
    Reached,
    Reported,
}

impl Quota {
    pub(crate) const fn new(limit: Option<u64>) -> Self {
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

    /// Records how many bytes of the store stay on the heap, and how many the process may use.
    ///
    /// `deletions` are the bytes among them that record the deletions of the compacted revision. They take
    /// about as much as the deleted keys did, and the compaction that frees them needs a later write. So
    /// they are discounted, but only enough to leave room for that write.
    pub(super) fn observe_heap(&mut self, bytes: u64, deletions: u64, memory: Option<u64>) {
        self.heap = memory.map(|memory| {
            let limit = memory / 100 * HEAP_PERCENT;
            Usage { bytes: bytes.saturating_sub(deletions.min(limit / 5)), limit }
        });
    }

    /// Each limit, with what counts against it. `bytes` is the size of all keys.
    fn usages(&self, bytes: u64) -> impl Iterator<Item = Usage> {
        self.limit.map(|limit| Usage { bytes, limit }).into_iter().chain(self.heap)
    }

    /// The limit of which the largest share is used.
    pub(super) fn fullest(&self, bytes: u64) -> Option<Usage> {
        let share =
            |usage: &Usage| (u128::from(usage.bytes) << 32) / u128::from(usage.limit.max(1));
        self.usages(bytes).max_by_key(share)
    }

    /// Whether the store can grow by so many bytes.
    fn fits(&self, bytes: u64, growth: u64) -> bool {
        self.usages(bytes).all(|usage| usage.bytes.saturating_add(growth) <= usage.limit)
    }

    /// Whether the store uses at most 90 % of each limit.
    pub(crate) fn has_room(&self, bytes: u64) -> bool {
        self.usages(bytes).all(|usage| usage.bytes <= usage.limit / 10 * 9)
    }

    /// Whether to report the largest prefixes: if the store has just become full, or if it has 80 %
    /// of a limit. Neither is reported often. To be called before [`take_note`](Self::take_note).
    pub(crate) fn should_report(&mut self, now: Instant, bytes: u64) -> bool {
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

    /// Whether a request may be proposed. `v3_bytes` are the bytes of the keys of the v3 API.
    pub(crate) fn admits(&mut self, store: &StoreImage, v3_bytes: u64, command: &Command) -> bool {
        let value: &[u8] = if command.dir { &[] } else { &command.value };
        let bytes = store.bytes().saturating_add(v3_bytes);
        if self.fits(
            bytes,
            StoreImage::max_growth(command.path.len() + PLACEHOLDER_NAME.len(), value.len()),
        ) {
            // Most stores have room, so nobody has to look for what is there now.
            return true;
        }
        let growth = growth(store, command);
        self.record_result(growth == 0 || self.fits(bytes, growth))
    }

    /// Whether a v2 request that may be anonymous leaves room for the users of the v3 API. The v2 store
    /// gets half of each limit, and cannot bring the whole store above four fifths.
    pub(crate) fn leaves_room_for_v3(
        &self,
        store: &StoreImage,
        v3_bytes: u64,
        command: &Command,
    ) -> bool {
        let growth = growth(store, command);
        let (v2_bytes, bytes) =
            (store.bytes().saturating_add(growth), store.bytes().saturating_add(v3_bytes));
        growth == 0
            || self.usages(bytes).all(|Usage { bytes, limit }| {
                v2_bytes <= limit / 2 && bytes.saturating_add(growth) <= limit / 5 * 4
            })
    }

    /// Whether a request of the v3 API may be proposed. `bytes` is the size of all keys.
    pub(crate) fn admits_v3(&mut self, bytes: u64, proposal: &Proposal) -> bool {
        // Most stores have room for the largest request, so its size need not be known.
        let is_half_empty = self.usages(bytes).all(|usage| usage.bytes <= usage.limit / 2);
        // Long values count on the heap too: they are there until the next checkpoint.
        let growth = || match proposal {
            Proposal::Put(request) => request.encoded_len(),
            Proposal::Txn(request) => request.encoded_len(),
            _ => 0,
        };
        self.record_result(
            is_half_empty || !may_grow(proposal) || self.fits(bytes, growth() as u64),
        )
    }

    /// Whether a request that [`admits_v3`](Self::admits_v3) lets into a full store may be proposed. Writes of
    /// [`COMPACTION_KEY`] add history too, so they must lead to a compaction. `compacted` is the last one.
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

    /// Returns a note when the store has become full, and when it has room again. `bytes` is the size
    /// of all keys.
    pub(crate) fn take_note(&mut self, bytes: u64) -> Option<Note> {
        match self.state {
            QuotaState::Reached => {
                self.state = QuotaState::Reported;
                // The limit with the fewest free bytes is the one that has refused the write.
                let free = |usage: &Usage| usage.limit.saturating_sub(usage.bytes);
                let Usage { bytes, limit } = self.usages(bytes).min_by_key(free)?;
                Some(Note::StoreFull { bytes, limit })
            }
            // Only at 90 %, so that there is no note each time a key is deleted and written again.
            QuotaState::Reported if self.has_room(bytes) => {
                self.state = QuotaState::Within;
                Some(Note::StoreHasRoom)
            }
            QuotaState::Reported | QuotaState::Within => None,
        }
    }
}

/// How many bytes a request of the v2 API adds to its store.
fn growth(store: &StoreImage, command: &Command) -> u64 {
    let value: &[u8] = if command.dir { &[] } else { &command.value };
    match command.verb {
        Verb::Put if command.refresh == Some(true) => 0,
        Verb::Put => store.growth(&command.path, value),
        Verb::Post => store.growth(&[&command.path, PLACEHOLDER_NAME].concat(), value),
        _ => 0,
    }
}

/// Whether a request of the v3 API may make the store larger.
pub(super) fn may_grow(proposal: &Proposal) -> bool {
    match proposal {
        Proposal::Put(_) | Proposal::LeaseGrant(_) => true,
        Proposal::Txn(txn) => {
            has_put(txn, |put| put.key != COMPACTION_KEY || put.value.len() > MAX_REVISION_LEN)
        }
        _ => false,
    }
}

/// Whether a transaction has a write that `predicate`.
fn has_put(txn: &TxnRequest, predicate: impl Fn(&PutRequest) -> bool) -> bool {
    let mut stack = Vec::from([txn]);
    while let Some(txn) = stack.pop() {
        for RequestOp { request } in txn.success.iter().chain(&txn.failure) {
            match request {
                Some(Operation::Put(put)) if predicate(put) => return true,
                Some(Operation::Txn(txn)) => stack.push(txn),
                _ => {}
            }
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::proto::kv::{CompactionRequest, DeleteRangeRequest};
    use crate::state::v2::store::{Store, Ttl};
    use crate::state::v3::keyspace::Keyspace;

    fn command(verb: Verb, path: &str, len: usize) -> Command {
        Command { value: Bytes::from(alloc::vec![b'x'; len]), ..Command::new(verb, path) }
    }

    #[test]
    fn full_store_refuses_only_requests_that_grow_it() {
        let mut store = Store::new();
        store.set("/1/there", Some(&[b'x'; 5000]), Ttl::default()).unwrap();
        let mut quota = Quota::new(Some(store.image().bytes()));
        let mut admits = |command: &Command| quota.admits(store.as_image(), 0, command);
        assert!(!admits(&command(Verb::Put, "/1/new", 0)));
        assert!(!admits(&command(Verb::Post, "/1", 0)));
        assert!(!admits(&command(Verb::Put, "/1/there", 5001)));
        assert!(admits(&command(Verb::Put, "/1/there", 5000)));
        assert!(admits(&command(Verb::Get, "/1/new", 0)));
        assert!(admits(&command(Verb::Delete, "/1/there", 0)));
        let refresh = Some(true);
        assert!(admits(&Command { refresh, ..command(Verb::Put, "/1/new", 0) }));
        assert!(Quota::new(None).admits(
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
        assert!(quota.admits(store.as_image(), 0, &command));
        assert!(!quota.admits(store.as_image(), 10_000, &command));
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

        let (mut quota, write) = (Quota::new(Some(1000)), txn("compact_rev_key", 5));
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
        assert!(!quota.should_report(at(7), 1000), "it was full just before");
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
            assert!(!quota.admits(store.as_image(), 0, &command(Verb::Put, "/1/new", 0)));
        }
        assert_eq!(
            quota.take_note(store.as_image().bytes()),
            Some(Note::StoreFull { bytes: limit, limit })
        );
        assert!(!quota.admits(store.as_image(), 0, &command(Verb::Put, "/1/new", 0)));
        assert_eq!(quota.take_note(store.as_image().bytes()), None);
        store.delete("/1/there", false, false).unwrap();
        assert!(quota.admits(store.as_image(), 0, &command(Verb::Put, "/1/new", 0)));
        assert_eq!(quota.take_note(store.as_image().bytes()), Some(Note::StoreHasRoom));
        assert_eq!(quota.take_note(store.as_image().bytes()), None);
    }

    #[test]
    fn memory_limit_refuses_writes_regardless_of_quota() {
        let put = Proposal::Put(PutRequest { key: "a".into(), ..PutRequest::default() });
        let delete = Proposal::DeleteRange(DeleteRangeRequest::default());
        let (store, memory, total) = (Store::new().image(), Some(100_000), 5_000_000);
        for limit in [None, Some(1 << 40)] {
            let mut quota = Quota::new(limit);
            quota.observe_heap(30_000, 0, memory);
            assert!(quota.admits_v3(total, &put), "values on disk do not count");
            assert!(!quota.should_report(Instant::default(), total));

            quota.observe_heap(40_000, 0, memory);
            assert!(!quota.admits_v3(total, &put) && !quota.has_room(total));
            assert!(!quota.admits(&store, total, &command(Verb::Put, "/1/new", 0)));
            assert!(quota.admits_v3(total, &delete));
            assert!(quota.should_report(Instant::default(), total));
            assert_eq!(quota.fullest(total), Some(Usage { bytes: 40_000, limit: 40_000 }));
            assert_eq!(
                quota.take_note(total),
                Some(Note::StoreFull { bytes: 40_000, limit: 40_000 })
            );

            quota.observe_heap(36_000, 0, memory);
            assert_eq!(quota.take_note(total), Some(Note::StoreHasRoom));
        }
    }

    #[test]
    fn full_index_has_room_after_its_keys_are_deleted_and_compacted() {
        let mut keys = Keyspace::new();
        for byte in 1..=100 {
            let key = alloc::vec![byte].into();
            keys.put(&PutRequest { key, ..PutRequest::default() }).unwrap();
        }
        let memory = Some(keys.as_image().index_bytes() * 100 / HEAP_PERCENT);
        let (key, range_end) = ("\0".into(), "\0".into());
        keys.delete_range(&DeleteRangeRequest { key, range_end, ..DeleteRangeRequest::default() });
        keys.compact(&CompactionRequest { revision: 102, physical: false }).unwrap();
        while keys.sweep(100) {}
        let (unreadable, deletions) = keys.as_image().lingering_index_bytes();
        let mut quota = Quota::new(None);
        quota.observe_heap(keys.as_image().index_bytes() - unreadable, deletions, memory);
        assert!(quota.has_room(0));
    }
}
