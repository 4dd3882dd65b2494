//! Reads the events of one v3 watch from the history.

use alloc::vec::Vec;
use core::ops::{ControlFlow, Range};

use super::events::EventFilter;
use super::{Pace, Watcher};
use crate::base::thresholds::Threshold;
use crate::proto::kv::Event;
use crate::state::tree::Direction;
use crate::state::v3::keyspace::prefetch::Prefetcher;
use crate::state::v3::keyspace::record::KeyRecord;
use crate::state::v3::keyspace::{KeyChange, KeyspaceState};

/// The events of one response.
pub(super) struct FoundEvents {
    pub(super) events: Vec<Event>,
    /// If this is set, `events` is incomplete, and they must be read from `positions` instead.
    pub(super) is_deferred: bool,
    pub(super) positions: Option<Range<u64>>,
    /// The revision up to which the events are complete.
    pub(super) revision: i64,
    /// The changes and keys that were visited.
    pub(super) work: usize,
    bytes: usize,
    /// The memory that the events take while they wait for their reader, and its limit.
    held_bytes: usize,
    allowance: usize,
    prefetcher: Option<Prefetcher>,
}

impl FoundEvents {
    /// Returns whether the change matches.
    fn add(&mut self, state: &KeyspaceState, filter: &EventFilter, change: &KeyChange) -> bool {
        if !filter.matches(change) {
            return false;
        }
        let is_cold =
            |it: &mut Prefetcher| !filter.records(change).all(|record| it.request(record));
        self.is_deferred = self.is_deferred
            || state.thresholds.is_reached(Threshold::WatchResponseBytes, self.bytes)
            || self.held_bytes >= self.allowance
            || self.prefetcher.as_mut().is_some_and(is_cold);
        if !self.is_deferred {
            self.events.push(filter.event(change));
        }
        self.bytes += filter.size(change);
        self.held_bytes += filter.held_bytes(change);
        self.cover(change.after().position..change.after().position + 1);
        true
    }

    fn cover(&mut self, positions: Range<u64>) {
        self.positions.get_or_insert(positions).end = positions.end;
    }

    /// Adds the changes of a large revision from `first` on.
    fn add_rest(&mut self, state: &KeyspaceState, filter: &EventFilter, first: &KeyChange) {
        self.revision = first.revision();
        let rest =
            first.after().position..state.history.position_of(self.revision.saturating_add(1));
        let steps = state.thresholds.get(Threshold::RevisionChanges) as u64;
        let Some(positions) = filter.look_up(state, &rest, steps) else {
            self.is_deferred = true;
            return self.cover(rest);
        };
        for change in positions.into_iter().filter_map(|at| state.history.get(at)) {
            self.add(state, filter, change);
        }
    }
}

/// Finds the next events of a watch, at most up to the revision `until`. A revision is never split.
pub(super) fn next_events(
    state: &KeyspaceState,
    watch: &Watcher,
    until: i64,
    Pace { prefetch, allowance, .. }: Pace,
) -> FoundEvents {
    let mut found = FoundEvents {
        events: Vec::new(),
        is_deferred: false,
        positions: None,
        revision: until,
        work: 1,
        bytes: 0,
        held_bytes: 0,
        allowance,
        prefetcher: prefetch.map(Prefetcher::new),
    };
    let thresholds = &state.thresholds;
    let unread = state.history.len_since(watch.next) as usize;
    let is_far = thresholds.is_exceeded(Threshold::RecentChanges, unread);
    let first = if is_far { first_change(state, watch, &mut found.work) } else { Some(watch.next) };
    let Some(mut revision) = first else { return found };
    let (mut last, mut revisions, mut in_revision) = (0, 0, 0);
    let changes = state.history.since(revision).take_while(|change| change.revision() <= until);
    for (scanned, change) in changes.enumerate() {
        if change.revision() != revision {
            let is_full = || {
                thresholds.is_reached(Threshold::ScannedChanges, scanned)
                    || thresholds.is_reached(Threshold::WatchRevisions, revisions)
                    || found.bytes >= thresholds.get(Threshold::WatchResponseBytes)
                    || found.held_bytes >= allowance / 2
            };
            if scanned > 0 && is_full() {
                found.revision = revision;
                break;
            }
            (revision, in_revision) = (change.revision(), 0);
        }
        in_revision += 1;
        found.work += 1;
        thresholds.record_work(1);
        if thresholds.is_exceeded(Threshold::RevisionChanges, in_revision) {
            found.add_rest(state, &watch.filter, change);
            break;
        }
        if found.add(state, &watch.filter, change) && last != revision {
            (last, revisions) = (revision, revisions + 1);
        }
    }
    found
}

/// Whether the watched range has changed since the watch last read.
pub(super) fn has_changes(state: &KeyspaceState, watch: &Watcher) -> bool {
    visit_next_changes(state, watch, |_| ControlFlow::Break(())).is_break()
}

/// Returns a revision that is not after the next change in the watched range, if there is one.
pub(super) fn first_change(
    state: &KeyspaceState,
    watch: &Watcher,
    work: &mut usize,
) -> Option<i64> {
    let span = watch.filter.span();
    if !has_changes(state, watch) {
        return None;
    }
    // In a busy range, a short scan finds the next change. In a quiet one, few keys have changed.
    let max_scanned = state.thresholds.get(Threshold::ScannedChanges);
    let near = state.history.since(watch.next).take(span.single().map_or(max_scanned, |_| 0));
    let mut scanned_to = watch.next;
    for change in near {
        *work += 1;
        scanned_to = change.revision();
        if span.contains(change.raw_key()) {
            return Some(scanned_to);
        }
    }
    let (mut first, mut keys) = (i64::MAX, 0);
    let visited = visit_next_changes(state, watch, |revision| {
        (first, keys) = (first.min(revision), keys + 1);
        if keys > max_scanned { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    *work += keys;
    Some(if visited.is_continue() { first } else { scanned_to })
}

/// Visits the revision of the next change of each key in the watched range.
fn visit_next_changes(
    state: &KeyspaceState,
    watch: &Watcher,
    mut visit: impl FnMut(i64) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let span = watch.filter.span();
    let before = watch.next.saturating_sub(1);
    let visit = |latest: &KeyRecord| match state.history.first_after(latest, before) {
        Some(change) => visit(change.revision()),
        None => ControlFlow::Continue(()),
    };
    match span.single() {
        Some(key) => state.keys.get(key).map_or(ControlFlow::Continue(()), visit),
        None => {
            state.keys.walk(span, Direction::Forward, |summary| summary.max_rev > before, visit)
        }
    }
}
