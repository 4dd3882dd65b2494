//! Reads the events of one v3 watch from the history.

use alloc::vec::Vec;
use core::ops::{ControlFlow, Range};

use super::Watcher;
use super::events::EventFilter;
use crate::proto::kv::Event;
use crate::state::tree::Direction;
use crate::state::v3::keyspace::prefetch::{Prefetch, Prefetcher};
use crate::state::v3::keyspace::record::KeyRecord;
use crate::state::v3::keyspace::{KeyChange, KeyspaceState};

/// The maximum number of revisions in one response.
const MAX_BATCH_REVISIONS: usize = 1000;

/// A response of this size gets no events of a further revision.
const MAX_BATCH_BYTES: usize = 1024 * 1024;

/// The number of scanned changes after which a non-empty response ends. Also the number of changes
/// that [`first_change`] scans before it searches the tree instead.
const MAX_SCANNED_CHANGES: usize = 1000;

/// Scanning this many changes costs less than asking the tree whether any concerns a watch.
const FEW_CHANGES: u64 = 256;

/// After this many changes of one revision, the rest of it is looked up in the tree.
const LARGE_REVISION: u64 = if cfg!(test) { 3 } else { 256 };

/// The events of one response.
pub(super) struct FoundEvents {
    pub(super) events: Vec<Event>,
    /// If this is set, `events` is incomplete, and they must be read from `positions` instead.
    pub(super) is_deferred: bool,
    pub(super) positions: Option<Range<u64>>,
    /// The revision up to which the events are complete.
    pub(super) revision: i64,
    bytes: usize,
    prefetcher: Option<Prefetcher>,
}

impl FoundEvents {
    /// Returns whether the change matches.
    fn add(&mut self, filter: &EventFilter, change: &KeyChange) -> bool {
        if !filter.matches(change) {
            return false;
        }
        let is_cold =
            |it: &mut Prefetcher| !filter.records(change).all(|record| it.request(record));
        self.is_deferred = self.is_deferred
            || self.bytes >= MAX_BATCH_BYTES
            || self.prefetcher.as_mut().is_some_and(is_cold);
        if !self.is_deferred {
            self.events.push(filter.event(change));
        }
        self.bytes += filter.size(change);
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
        let Some(positions) = filter.look_up(state, &rest, LARGE_REVISION) else {
            self.is_deferred = true;
            return self.cover(rest);
        };
        for change in positions.into_iter().filter_map(|at| state.history.get(at)) {
            self.add(filter, change);
        }
    }
}

/// Finds the next events of a watch, at most up to the revision `until`. A revision is never split.
pub(super) fn next_events(
    state: &KeyspaceState,
    watch: &Watcher,
    until: i64,
    prefetch: Option<Prefetch>,
) -> FoundEvents {
    let mut found = FoundEvents {
        events: Vec::new(),
        is_deferred: false,
        positions: None,
        revision: until,
        bytes: 0,
        prefetcher: prefetch.map(Prefetcher::new),
    };
    let is_recent = state.history.len_since(watch.next) <= FEW_CHANGES;
    let first = if is_recent { Some(watch.next) } else { first_change(state, watch) };
    let Some(mut revision) = first else { return found };
    let (mut last, mut revisions, mut in_revision) = (0, 0, 0);
    let changes = state.history.since(revision).take_while(|change| change.revision() <= until);
    for (scanned, change) in changes.enumerate() {
        if change.revision() != revision {
            let is_full = scanned >= MAX_SCANNED_CHANGES
                || revisions >= MAX_BATCH_REVISIONS
                || found.bytes >= MAX_BATCH_BYTES;
            if is_full && revisions > 0 {
                found.revision = revision;
                break;
            }
            (revision, in_revision) = (change.revision(), 0);
        }
        in_revision += 1;
        if in_revision > LARGE_REVISION {
            found.add_rest(state, &watch.filter, change);
            break;
        }
        if found.add(&watch.filter, change) && last != revision {
            (last, revisions) = (revision, revisions + 1);
        }
    }
    found
}

/// Whether the watched range has changed since the watch last read.
pub(super) fn has_changes(state: &KeyspaceState, watch: &Watcher) -> bool {
    visit_next_changes(state, watch, |_| ControlFlow::Break(())).is_break()
}

/// Returns the revision of the next change in the watched range.
fn first_change(state: &KeyspaceState, watch: &Watcher) -> Option<i64> {
    let span = watch.filter.span();
    if !has_changes(state, watch) {
        return None;
    }
    // In a busy range, a short scan finds the next change. In a quiet one, few keys have changed.
    let near =
        state.history.since(watch.next).take(span.single().map_or(MAX_SCANNED_CHANGES, |_| 0));
    let near =
        near.filter(|change| span.contains(change.raw_key())).map(KeyChange::revision).next();
    near.or_else(|| {
        let mut first = None;
        let _ = visit_next_changes(state, watch, |revision| {
            first = Some(first.map_or(revision, |first: i64| first.min(revision)));
            ControlFlow::Continue(())
        });
        first
    })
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
