//! Selects the changes that a watch reports, and builds their events in batches.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::{ControlFlow, Range};

use crate::base::thresholds::Threshold;
use crate::proto::kv::Event;
use crate::state::span::KeySpan;
use crate::state::tree::Direction;
use crate::state::v3::keyspace::prefetch::request_all;
use crate::state::v3::keyspace::range_index::WatchedRange;
use crate::state::v3::keyspace::record::KeyRecord;
use crate::state::v3::keyspace::scan::{BYTES_PER_VISIT, Slice, held_bytes};
use crate::state::v3::keyspace::{KeyChange, KeyspaceImage, KeyspaceState};

/// An upper bound on the encoded size of a record in an event, besides its key and value.
const RECORD_OVERHEAD: usize = 64;

/// Which changes a watch reports, and with which records.
#[derive(Clone, Debug)]
pub(super) struct EventFilter {
    pub(super) range: Arc<WatchedRange>,
    pub(super) no_put: bool,
    pub(super) no_delete: bool,
    /// Events after this revision carry `prev_kv`. Older previous values were already compacted
    /// when the watch began. Later compactions are ignored: Kubernetes relists if a `prev_kv` is
    /// missing.
    pub(super) prev_kv_after: i64,
}

impl EventFilter {
    pub(super) fn span(&self) -> KeySpan<'_> {
        self.range.span()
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

    /// Returns about how much memory an event takes while it waits for its reader.
    pub(super) fn held_bytes(&self, change: &KeyChange) -> usize {
        self.records(change).map(|it| held_bytes(it.key().len(), it.value_len())).sum()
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

    /// Whether all events were taken.
    pub(crate) fn is_done(&self) -> bool {
        self.unread.is_empty()
    }

    /// Continues in the `current` image if that has the same events, so that no old one stays in
    /// memory. Returns whether it has.
    pub(crate) fn follow(&mut self, current: &KeyspaceImage) -> bool {
        // A snapshot may have renumbered the history.
        let is_same = |positions: &Range<u64>| {
            let [old, new] =
                [&self.image, current].map(|it| it.state().history.get(positions.start));
            old.zip(new).is_some_and(|(old, new)| {
                old.after().id() == new.after().id() && new.revision() > current.compacted()
            })
        };
        let follows =
            current.revision() >= self.image.revision() && self.unread.front().is_none_or(is_same);
        if follows {
            self.image = current.with_prefetch(self.image.state().prefetch);
        }
        follows
    }

    /// The memory of the positions.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.unread.capacity() * size_of::<Range<u64>>()
    }

    /// Builds the next events: about `max_bytes` of them, but at least one if any is left.
    pub(crate) fn take(&mut self, max_bytes: usize) -> Vec<Event> {
        self.narrow(max_bytes);
        self.take_while(&mut { Slice::UNLIMITED }, max_bytes, |_| true)
    }

    /// Finds the events through the tree, if they are few and their positions fit in `max_bytes`.
    pub(crate) fn narrow(&mut self, max_bytes: usize) {
        let state = self.image.state();
        let per_lookup = state.thresholds.get(Threshold::ChangesPerLookup) as u64;
        let max_steps = (max_bytes / size_of::<Range<u64>>()) as u64;
        if !core::mem::replace(&mut self.is_looked_up, true)
            && let Some(all) = self.unread.front()
            && let steps = max_steps.min((all.end - all.start) / per_lookup)
            && let Some(found) = self.filter.look_up(state, all, steps)
        {
            state.thresholds.mark_if(Threshold::ChangesPerLookup, !found.is_empty());
            self.unread = found.into_iter().map(|at| at..at + 1).collect();
        }
    }

    /// Builds events until the slice is spent, they hold `max_bytes`, or `accepts` refuses the
    /// encoded size of the next.
    pub(crate) fn take_while(
        &mut self,
        slice: &mut Slice,
        max_bytes: usize,
        mut accepts: impl FnMut(usize) -> bool,
    ) -> Vec<Event> {
        let Self { image, filter, unread, .. } = self;
        let state = image.state();
        let mut changes = Vec::new();
        let mut bytes = 0;
        'scan: while let Some(positions) = unread.pop_front() {
            for (at, change) in positions.clone().zip(state.history.iter_from(positions.start)) {
                let size = filter.matches(change).then(|| filter.size(change));
                if slice.is_spent() || size.is_some_and(|size| bytes >= max_bytes || !accepts(size))
                {
                    plant!(SkipEventAfterChunk, let at = at + 1);
                    unread.push_front(at..positions.end);
                    break 'scan;
                }
                state.thresholds.record_work(1);
                slice.spend(1 + size.unwrap_or(0) / BYTES_PER_VISIT);
                if size.is_some() {
                    bytes += filter.held_bytes(change);
                    changes.push(change);
                }
            }
        }
        request_all(state.prefetch, changes.iter().flat_map(|change| filter.records(change)));
        changes.into_iter().map(|change| filter.event(change)).collect()
    }
}
