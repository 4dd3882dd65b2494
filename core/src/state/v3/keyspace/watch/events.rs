//! Selects the changes that a watch reports, and builds their events in batches.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::{ControlFlow, Range};

use bytes::Bytes;

use crate::base::thresholds::Threshold;
use crate::proto::kv::Event;
use crate::state::span::KeySpan;
use crate::state::tree::Direction;
use crate::state::v3::keyspace::prefetch::request_all;
use crate::state::v3::keyspace::record::KeyRecord;
use crate::state::v3::keyspace::{KeyChange, KeyspaceImage, KeyspaceState};

/// An upper bound on the encoded size of a record in an event, besides its key and value.
const RECORD_OVERHEAD: usize = 64;

/// Which changes a watch reports, and with which records.
#[derive(Clone, Debug)]
pub(super) struct EventFilter {
    pub(super) key: Bytes,
    pub(super) range_end: Bytes,
    pub(super) no_put: bool,
    pub(super) no_delete: bool,
    /// Events after this revision carry `prev_kv`. Older previous values were already compacted
    /// when the watch began. Later compactions are ignored: Kubernetes relists if a `prev_kv` is
    /// missing.
    pub(super) prev_kv_after: i64,
}

impl EventFilter {
    pub(super) fn span(&self) -> KeySpan<'_> {
        KeySpan::new(&self.key, &self.range_end)
    }

    pub(super) fn matches(&self, change: &KeyChange) -> bool {
        let is_filtered = if change.is_deletion() { self.no_delete } else { self.no_put };
        !is_filtered && self.span().contains(change.raw_key())
    }

    pub(super) fn records<'a>(
        &self,
        change: &'a KeyChange,
    ) -> impl Iterator<Item = &'a KeyRecord> + use<'a> {
        let before = change.before().filter(|_| change.revision() > self.prev_kv_after);
        before.into_iter().chain([change.after()])
    }

    /// Returns an upper bound on the encoded size of an event, without reading its values.
    pub(super) fn size(&self, change: &KeyChange) -> usize {
        self.records(change).map(|it| it.key().len() + it.value_len() + RECORD_OVERHEAD).sum()
    }

    pub(super) fn event(&self, change: &KeyChange) -> Event {
        change.event(change.revision() > self.prev_kv_after)
    }

    /// Finds the `positions` of the history that concern the watched keys, through the tree. Returns
    /// `None` if that takes more than `steps`.
    pub(super) fn look_up(
        &self,
        state: &KeyspaceState,
        positions: &Range<u64>,
        mut steps: u64,
    ) -> Option<Vec<u64>> {
        let history = &state.history;
        let first = history.get(positions.start)?.revision();
        let last = history.get(positions.end - 1)?.revision();
        let mut found = Vec::new();
        let mut add_changes = |latest: &KeyRecord| {
            steps = steps.checked_sub(u64::from(latest.mod_revision > last))?;
            let mut next =
                history.first_after(latest, last).map_or(Some(latest), KeyChange::before);
            while let Some(record) = next.filter(|record| record.position >= positions.start) {
                steps = steps.checked_sub(1)?;
                found.extend(Some(record.position).filter(|at| *at < positions.end));
                next = history.get(record.position)?.before();
            }
            Some(())
        };
        let visit =
            |latest| add_changes(latest).map_or(ControlFlow::Break(()), ControlFlow::Continue);
        state
            .keys
            .walk(self.span(), Direction::Forward, |it| it.max_rev >= first, visit)
            .continue_value()?;
        found.sort_unstable();
        Some(found)
    }
}

/// The events of a response that are not built yet, because they are many or their values are on
/// disk. There may turn out to be none.
#[derive(Clone, Debug)]
pub struct DeferredEvents {
    pub(crate) image: KeyspaceImage,
    /// Whether the client accepts the events in several responses.
    pub(crate) may_fragment: bool,
    filter: EventFilter,
    /// The positions in the history that are left to scan.
    unread: VecDeque<Range<u64>>,
    is_looked_up: bool,
}

impl DeferredEvents {
    pub(super) fn new(
        image: KeyspaceImage,
        filter: EventFilter,
        positions: Range<u64>,
        may_fragment: bool,
    ) -> Self {
        Self { image, may_fragment, filter, unread: [positions].into(), is_looked_up: false }
    }

    /// Whether the last call of [`take`](Self::take) has returned the last event.
    pub(crate) fn is_done(&self) -> bool {
        self.unread.is_empty()
    }

    /// Builds the next events: at most `max_bytes` of them, but at least one if any is left.
    pub(crate) fn take(&mut self, max_bytes: usize) -> Vec<Event> {
        let Self { image, filter, unread, is_looked_up, .. } = self;
        let state = image.state();
        let per_lookup = state.thresholds.get(Threshold::ChangesPerLookup) as u64;
        if !core::mem::replace(is_looked_up, true)
            && let Some(all) = unread.front()
            && let Some(found) = filter.look_up(state, all, (all.end - all.start) / per_lookup)
        {
            state.thresholds.mark_if(Threshold::ChangesPerLookup, !found.is_empty());
            *unread = found.into_iter().map(|at| at..at + 1).collect();
        }
        let mut changes = Vec::new();
        let mut bytes = 0;
        'scan: while let Some(positions) = unread.pop_front() {
            let scanned = positions.clone().zip(state.history.iter_from(positions.start));
            for (at, change) in scanned.filter(|(_, change)| filter.matches(change)) {
                bytes += filter.size(change);
                if bytes > max_bytes && !changes.is_empty() {
                    let next = if planted!(SkipEventAfterChunk) { at + 1 } else { at };
                    unread.push_front(next..positions.end);
                    break 'scan;
                }
                changes.push(change);
            }
        }
        request_all(state.prefetch, changes.iter().flat_map(|change| filter.records(change)));
        changes.into_iter().map(|change| filter.event(change)).collect()
    }
}
