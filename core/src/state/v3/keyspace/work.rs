//! Decides whether a request is brief: it visits few keys, and waits for no disk.
//!
//! Only brief requests run on the threads that all clients share. The decision itself is brief.

use core::ops::ControlFlow;

use super::prefetch::{Prefetch, Prefetcher};
use super::range::visit_limit;
use super::record::KeyRecord;
use super::txn::eval_compare;
use super::{KeyspaceImage, KeyspaceState};
use crate::base::thresholds::Threshold;
use crate::proto::kv::{
    CompareTarget, Operation, RangeRequest, RequestOp, SortOrder, SortTarget, TxnRequest,
};
use crate::proto::log::Proposal;
use crate::state::span::KeySpan;

/// Reading this many bytes of the values in a range counts like visiting a key.
const BYTES_PER_KEY: usize = 4096;

/// The size of this many single values in a request does not count: one to compare, and one to return.
const FREE_VALUES: usize = 2;

/// The work that is left for brief requests. A request for a single key takes none of it.
pub(crate) struct WorkLimit {
    keys: usize,
    /// The values of single keys that the current request has read.
    single_values: usize,
    residency: Residency,
}

/// Tells which long values are in memory.
enum Residency {
    /// Those written after this revision. The node must not look at the location of a value, which
    /// tasks change at any time: its decisions could not be replayed.
    After(i64),
    Probed(Prefetcher),
}

impl WorkLimit {
    /// The limit of the node, whose segments have the records up to `saved_revision`.
    pub(crate) const fn for_node(keys: usize, saved_revision: i64) -> Self {
        Self { keys, single_values: 0, residency: Residency::After(saved_revision) }
    }

    /// Whether a client's task may serve a request by itself. `fits` checks it against the limit.
    pub(crate) fn allows_client(
        image: &KeyspaceImage,
        prefetch: Prefetch,
        fits: impl FnOnce(&mut Self) -> bool,
    ) -> bool {
        let keys = image.thresholds().get(Threshold::BriefKeys);
        let mut limit = Self {
            keys,
            single_values: 0,
            residency: Residency::Probed(Prefetcher::new(prefetch)),
        };
        !image.thresholds().mark_if(Threshold::BriefKeys, !fits(&mut limit))
    }

    /// Lowers the limit to at most `keys`.
    pub(crate) fn restrict(&mut self, keys: usize) {
        self.keys = self.keys.min(keys);
    }

    /// Whether this many more keys may be visited.
    pub(crate) fn allows_keys(&mut self, keys: usize) -> bool {
        self.keys.checked_sub(keys).inspect(|left| self.keys = *left).is_some()
    }

    /// Whether a write is brief. Unless it `responds`, it returns no keys or values.
    pub(crate) fn allows_write(
        &mut self,
        keys: &KeyspaceImage,
        proposal: &Proposal,
        responds: bool,
    ) -> bool {
        let state = keys.state();
        self.single_values = 0;
        match proposal {
            Proposal::Put(put) => self.allows_span(state, &put.key, b"", responds && put.prev_kv),
            Proposal::DeleteRange(it) => {
                self.allows_span(state, &it.key, &it.range_end, responds && it.prev_kv)
            }
            Proposal::Txn(txn) => self.allows_txn(keys, txn, responds),
            Proposal::LeaseRevoke(it) => self.allows_keys(keys.lease_key_count(it.id)),
            // It sums up the changes of its revision.
            Proposal::Compaction(it) => {
                let later = state.history.len_since(it.revision.saturating_add(1));
                self.allows_keys((state.history.len_since(it.revision) - later) as usize)
            }
            _ => true,
        }
    }

    pub(crate) fn allows_txn(
        &mut self,
        keys: &KeyspaceImage,
        txn: &TxnRequest,
        responds: bool,
    ) -> bool {
        let state = keys.state();
        let allows_compares = txn.compare.iter().all(|it| {
            self.allows_span(state, &it.key, &it.range_end, it.target() == CompareTarget::Value)
        });
        let succeeds = || txn.compare.iter().all(|compare| eval_compare(state, compare));
        // An update by Kubernetes reads the old value only if it fails. But the size of a response
        // is estimated from both branches, so the other one must not have ranges.
        allows_compares
            && self.allows_branch(keys, &txn.success, responds)
            && (self.allows_branch(keys, &txn.failure, responds)
                || txn.failure.iter().all(is_get) && succeeds())
    }

    fn allows_branch(
        &mut self,
        keys: &KeyspaceImage,
        branch: &[RequestOp],
        responds: bool,
    ) -> bool {
        let state = keys.state();
        self.allows_keys(branch.len().saturating_sub(1))
            && branch.iter().filter_map(|it| it.request.as_ref()).all(|operation| match operation {
                Operation::Range(range) => self.allows_range(keys, range, responds),
                Operation::Put(put) => {
                    self.allows_span(state, &put.key, b"", responds && put.prev_kv)
                }
                Operation::DeleteRange(it) => {
                    self.allows_span(state, &it.key, &it.range_end, responds && it.prev_kv)
                }
                Operation::Txn(nested) => self.allows_txn(keys, nested, responds),
            })
    }

    pub(crate) fn allows_range(
        &mut self,
        keys: &KeyspaceImage,
        request: &RangeRequest,
        responds: bool,
    ) -> bool {
        let state = keys.state();
        let Ok(revision) = state.resolve_revision(request.revision) else { return true };
        let span = KeySpan::new(&request.key, &request.range_end);
        let (order, limit) = if responds && !request.count_only {
            visit_limit(request)
        } else {
            (SortOrder::Ascend, 0)
        };
        let visited = || {
            // A read of the past also passes the keys that have changed since.
            let changed = state.history.len_since(revision.saturating_add(1)) as usize;
            state.keys.count(span).min(limit) + changed
        };
        let reads_values = !request.keys_only || request.sort_target() == SortTarget::Value;
        (span.single().is_some() || self.allows_keys(visited()))
            && (limit == 0
                || !reads_values
                || self.allows_values(state, span, revision, (order, limit)))
    }

    fn allows_span(
        &mut self,
        state: &KeyspaceState,
        key: &[u8],
        range_end: &[u8],
        reads_values: bool,
    ) -> bool {
        let span = KeySpan::new(key, range_end);
        (span.single().is_some() || self.allows_keys(state.keys.count(span)))
            && (!reads_values
                || self.allows_values(state, span, i64::MAX, (SortOrder::Ascend, usize::MAX)))
    }

    fn allows_values(
        &mut self,
        state: &KeyspaceState,
        span: KeySpan<'_>,
        revision: i64,
        (order, mut limit): (SortOrder, usize),
    ) -> bool {
        let mut is_allowed = true;
        state.walk(span, revision, order, i64::MIN, |record| {
            limit -= 1;
            self.single_values += usize::from(span.single().is_some());
            is_allowed = self.is_resident(record)
                && (span.single().is_some() && self.single_values <= FREE_VALUES
                    || self.allows_keys(record.value_len() / BYTES_PER_KEY));
            if is_allowed && limit > 0 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        is_allowed
    }

    fn is_resident(&mut self, record: &KeyRecord) -> bool {
        match &mut self.residency {
            Residency::After(saved) => record.mod_revision > *saved || record.disk_bytes() == 0,
            Residency::Probed(prefetcher) => prefetcher.request(record),
        }
    }
}

fn is_get(operation: &RequestOp) -> bool {
    matches!(&operation.request, Some(Operation::Range(range)) if range.range_end.is_empty())
}

#[cfg(test)]
mod tests {
    use alloc::{format, vec};

    use super::*;
    use crate::proto::kv::{Compare, PutRequest};
    use crate::state::machine::fixture::{delete, put, range, txn};
    use crate::state::v3::keyspace::Keyspace;

    #[test]
    fn writes_are_brief_unless_they_visit_many_keys_or_read_saved_values() {
        let mut keys = Keyspace::new();
        for key in 10..100 {
            keys.put(&PutRequest {
                key: format!("k{key}").into(),
                value: vec![0; 200].into(),
                ..PutRequest::default()
            })
            .unwrap();
        }
        // The values up to `k49` are saved.
        let is_brief = |proposal, responds| {
            WorkLimit::for_node(20, 41).allows_write(keys.as_image(), &proposal, responds)
        };
        assert!(is_brief(Proposal::DeleteRange(delete("k1", "k3")), true));
        assert!(!is_brief(Proposal::DeleteRange(delete("k1", "k4")), false));
        let swap = |key| Proposal::Put(PutRequest { prev_kv: true, ..put(key) });
        assert!(
            !is_brief(swap("k49"), true)
                && is_brief(swap("k49"), false)
                && is_brief(swap("k50"), true)
        );
        let create_or_get = |absent: &'static str| {
            Proposal::Txn(TxnRequest {
                compare: vec![Compare { key: absent.into(), ..Compare::default() }],
                failure: txn([range("k10", 0)]).success,
                ..txn([Operation::Put(put("k10"))])
            })
        };
        assert!(is_brief(create_or_get("x"), true) && !is_brief(create_or_get("k10"), true));
    }
}
