//! Reads the events of one v3 watch from the history.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use prost::Message as _;

use super::Watcher;
use crate::proto::kv::Event;
use crate::state::span::KeySpan;
use crate::state::tree::Direction;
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

/// Returns the next events of a watch, and the revision up to which they are complete. A revision
/// is never split. The list is empty only if the watch has no events up to `until`.
pub(super) fn next_events(state: &KeyspaceState, watch: &Watcher, until: i64) -> (Vec<Event>, i64) {
    let mut events = Vec::new();
    let is_recent = state.history.len_since(watch.next) <= FEW_CHANGES;
    let first = if is_recent { Some(watch.next) } else { first_change(state, watch) };
    let Some(first) = first else { return (events, until) };
    let span = KeySpan::new(&watch.key, &watch.range_end);
    let mut revision = first;
    let mut last = 0;
    let [mut changes, mut revisions, mut bytes] = [0; 3];
    for change in state.history.since(first).take_while(|change| change.revision() <= until) {
        if change.revision() != revision {
            let full = changes >= MAX_SCANNED_CHANGES
                || revisions >= MAX_BATCH_REVISIONS
                || bytes >= MAX_BATCH_BYTES;
            if full && !events.is_empty() {
                return (events, revision);
            }
            revision = change.revision();
        }
        changes += 1;
        let filtered = if change.is_deletion() { watch.no_delete } else { watch.no_put };
        if filtered || !span.contains(change.raw_key()) {
            continue;
        }
        let event = change.event(revision > watch.prev_kv_after);
        bytes += event.encoded_len();
        revisions += usize::from(last != revision);
        last = revision;
        events.push(event);
    }
    (events, until)
}

/// Whether the watched range has changed since the watch last read.
pub(super) fn has_changes(state: &KeyspaceState, watch: &Watcher) -> bool {
    visit_next_changes(state, watch, |_| ControlFlow::Break(())).is_break()
}

/// Returns the revision of the next change in the watched range.
fn first_change(state: &KeyspaceState, watch: &Watcher) -> Option<i64> {
    let span = KeySpan::new(&watch.key, &watch.range_end);
    if !has_changes(state, watch) {
        return None;
    }
    // In a busy range, a short scan finds the next change. In a quiet one, few keys have changed.
    let near = state.history.since(watch.next).take(MAX_SCANNED_CHANGES);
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
    let span = KeySpan::new(&watch.key, &watch.range_end);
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
