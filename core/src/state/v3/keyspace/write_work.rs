//! Counts the keys that applying a write visits, without visiting them.

use alloc::vec::Vec;
use core::ops::Bound;

use super::range::visit_limit;
use super::record::KeyRecord;
use super::scan::BYTES_PER_VISIT;
use super::write::VISITS_PER_CHANGE;
use super::{KeyspaceImage, KeyspaceState};
use crate::base::thresholds::Threshold;
use crate::proto::kv::{Compare, CompareTarget, Operation, RangeRequest, RequestOp, TxnRequest};
use crate::proto::log::Proposal;
use crate::state::span::KeySpan;

/// The values from which the size of all in a range is estimated.
const SAMPLES: usize = 8;

/// A write may read the whole store this many times.
const MAX_PASSES: usize = 4;

/// The work of a write. It assumes the costlier branches, and that no compare fails early.
#[derive(Clone, Copy, Default)]
pub(crate) struct WriteWork {
    /// The visits of its compares and ranges.
    pub(crate) reads: usize,
    puts: usize,
    deletions: usize,
}

impl WriteWork {
    /// The visits besides those of one change, which any write has.
    pub(crate) const fn extra_visits(self) -> usize {
        self.reads + (self.puts + self.deletions).saturating_sub(1) * VISITS_PER_CHANGE
    }

    fn combine(self, other: Self, by: fn(usize, usize) -> usize) -> Self {
        Self {
            reads: by(self.reads, other.reads),
            puts: by(self.puts, other.puts),
            deletions: by(self.deletions, other.deletions),
        }
    }
}

impl KeyspaceImage {
    pub(crate) fn write_work(&self, proposal: &Proposal) -> WriteWork {
        let state = self.state();
        let mut work = WriteWork::default();
        match proposal {
            Proposal::Txn(txn) => work = state.txn_work(txn),
            Proposal::DeleteRange(it) => work.deletions = state.keys_in(&it.key, &it.range_end),
            Proposal::LeaseRevoke(it) => work.deletions = self.lease_key_count(it.id),
            _ => {}
        }
        // Deletions may overlap, but each key is deleted once.
        WriteWork { deletions: work.deletions.min(self.len()), ..work }
    }

    /// The highest [`WriteWork::reads`] that a member accepts.
    pub(crate) fn max_write_reads(&self) -> usize {
        self.thresholds().get(Threshold::WriteReadKeys).max(MAX_PASSES * self.len())
    }
}

impl KeyspaceState {
    fn txn_work(&self, txn: &TxnRequest) -> WriteWork {
        let mut work =
            self.branch_work(&txn.success).combine(self.branch_work(&txn.failure), usize::max);
        work.reads += txn.compare.iter().map(|compare| self.compare_work(compare)).sum::<usize>();
        work
    }

    fn branch_work(&self, branch: &[RequestOp]) -> WriteWork {
        let mut work = WriteWork::default();
        for operation in branch.iter().filter_map(|operation| operation.request.as_ref()) {
            match operation {
                Operation::Range(range) => work.reads += self.range_work(range),
                Operation::Put(_) => work.puts += 1,
                Operation::DeleteRange(it) => {
                    work.deletions += self.keys_in(&it.key, &it.range_end);
                }
                Operation::Txn(txn) => {
                    work = work.combine(self.txn_work(txn), usize::saturating_add);
                }
            }
        }
        work
    }

    fn range_work(&self, range: &RangeRequest) -> usize {
        let revision = self.resolve_revision(range.revision).unwrap_or(self.revision);
        let limit = if range.count_only { 1 } else { visit_limit(range).1 };
        self.count_work(KeySpan::new(&range.key, &range.range_end), revision)
            + self.keys_in(&range.key, &range.range_end).min(limit)
    }

    fn compare_work(&self, compare: &Compare) -> usize {
        let keys = self.keys_in(&compare.key, &compare.range_end);
        if compare.target() != CompareTarget::Value || keys == 0 {
            return keys;
        }
        let first = self.keys.count(KeySpan { from: b"", to: Bound::Excluded(&compare.key) });
        let samples = keys.min(SAMPLES);
        let records = (0..samples).filter_map(|at| self.keys.nth_live(first + at * keys / samples));
        let mut lens: Vec<_> = records.map(KeyRecord::value_len).collect();
        lens.sort_unstable();
        // One large value among the samples says nothing about the other keys.
        let median = lens.get((samples - 1) / 2).copied().unwrap_or(0);
        keys + (lens.iter().sum::<usize>() + median * (keys - samples)) / BYTES_PER_VISIT
    }

    fn keys_in(&self, key: &[u8], range_end: &[u8]) -> usize {
        if range_end.is_empty() { 1 } else { self.keys.count(KeySpan::new(key, range_end)) }
    }
}
