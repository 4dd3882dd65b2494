//! A model of the limits on the size of a member's store: its quota, and its share of the memory.
//!
//! The exact size of a record is the member's own business, so the model computes bounds.

use std::ops::RangeInclusive;

use quorate_core::Config;
use quorate_core::interface::View;
use quorate_core::proto::kv::RangeRequest;
use quorate_core::state::v3::keyspace::KeyspaceImage;

/// More than the bytes that the quota counts for a record, besides its key and value.
const RECORD_OVERHEAD: u64 = 256;
/// Less than those bytes.
const MIN_RECORD_OVERHEAD: u64 = 120;
/// More than the bytes of a lease.
const LEASE_BYTES: u64 = 512;

/// The limits of one process.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Limits {
    quota: Option<u64>,
    /// Whether `-quota-backend-bytes` is unset. A store that is larger already then extends it.
    pub(super) is_default: bool,
    memory: Option<u64>,
    /// Whether a snapshot may have failed. The entries since the previous one then count as memory.
    may_have_unsaved: bool,
}

/// The size of a store, as one of its limits counts it.
#[derive(Clone, Debug)]
struct Usage {
    bytes: RangeInclusive<u64>,
    limit: u64,
}

/// How full the store of a view is.
#[derive(Clone, Debug)]
pub(super) struct Space {
    quota: Option<Usage>,
    memory: Option<Usage>,
}

impl Limits {
    pub(super) fn of(config: &Config) -> Self {
        Self {
            quota: config.storage.quota,
            is_default: config.storage.has_default_quota,
            memory: config.monitoring.store_memory_limit,
            may_have_unsaved: false,
        }
    }

    /// Records that a disk operation has failed. `latest` belongs to the view that is being served.
    pub(super) fn on_disk_error(&mut self, latest: Option<&mut Space>) {
        self.may_have_unsaved = true;
        if let Some(memory) = latest.and_then(|space| space.memory.as_mut()) {
            memory.bytes = *memory.bytes.start()..=u64::MAX;
        }
    }

    /// Whether the store of a view is above 90 % of the quota before any extension.
    pub(super) fn is_near_quota(&self, view: &View) -> bool {
        self.quota.is_some_and(|quota| view.bytes() > quota / 10 * 9)
    }

    /// Measures a view, whose live keys are those of `model`.
    pub(super) fn measure(&self, view: &View, model: &KeyspaceImage) -> Space {
        // A sweep frees bytes before the next view.
        let compacted = view.keys.compacted();
        let is_swept = view.keys.changes(0).next().is_none_or(|it| it.revision() >= compacted);
        let at_least =
            |bytes: u64| if is_swept { bytes.saturating_sub(4 * RECORD_OVERHEAD) } else { 0 };
        let bytes = at_least(view.bytes())..=view.bytes();
        let memory = self.memory.map(|limit| {
            let index = view.keys.index_bytes();
            let on_disk = view.keys.bytes() - index;
            // Deleting the live keys would add a tombstone for each, so half of them is reserved.
            let reserve = |overhead| index.min(live_bytes(model, overhead)) / 2;
            let min = at_least(view.bytes().saturating_sub(on_disk) + reserve(MIN_RECORD_OVERHEAD));
            let leases = view.keys.leases().count() as u64 * LEASE_BYTES;
            let max = view.store.bytes() + index + reserve(RECORD_OVERHEAD) + leases;
            Usage { bytes: min..=if self.may_have_unsaved { u64::MAX } else { max }, limit }
        });
        Space { quota: view.quota(self.quota).map(|limit| Usage { bytes, limit }), memory }
    }

    /// Checks the limits that a view reports. `was_full` says whether its store has ever been.
    pub(super) fn check(&self, view: &View, space: &Space, was_full: bool) -> Result<(), String> {
        let quota = view.quota(self.quota);
        let is_extended = quota != self.quota;
        if is_extended && !(self.is_default && was_full && quota > self.quota) {
            return Err(format!("the quota is {quota:?}, not {:?}", self.quota));
        }
        // The memory counts once it is half used. The disk is nearer only than an extended quota.
        let reported = view.size_limit(self.quota);
        let may_be_nearer =
            is_extended || space.memory.as_ref().is_some_and(|it| *it.bytes.end() > it.limit / 2);
        if reported == quota || may_be_nearer && quota.is_none_or(|quota| reported < Some(quota)) {
            return Ok(());
        }
        Err(format!("the size limit is {reported:?}, not {quota:?}"))
    }
}

impl Space {
    fn usages(&self) -> impl Iterator<Item = &Usage> {
        self.quota.iter().chain(&self.memory)
    }

    /// Whether a member may admit a request that adds `growth` bytes.
    pub(super) fn may_fit(&self, growth: u64) -> bool {
        self.usages().all(|it| it.bytes.start() + growth <= it.limit)
    }

    /// Whether a member may refuse it.
    pub(super) fn may_overflow(&self, growth: u64) -> bool {
        self.usages().any(|it| it.bytes.end().saturating_add(growth + RECORD_OVERHEAD) > it.limit)
    }

    /// Whether the store is certainly within 90 % of each limit.
    pub(super) fn has_room(&self) -> bool {
        self.usages().all(|it| *it.bytes.end() <= it.limit / 10 * 9)
    }
}

/// The size of the live keys, with `overhead` bytes for each.
fn live_bytes(keys: &KeyspaceImage, overhead: u64) -> u64 {
    let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), ..RangeRequest::default() };
    let found = keys.range(&all).expect("the latest revision can be read");
    found.kvs.iter().map(|it| (it.key.len() + it.value.len()) as u64 + overhead).sum()
}
