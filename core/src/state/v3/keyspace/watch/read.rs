//! Reading the events of one watch from an image.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use prost::Message as _;

use super::Watcher;
use crate::proto::kv::Event;
use crate::state::span::KeySpan;
use crate::state::v3::keyspace::KeyChange;
use crate::state::v3::keyspace::image::KeyspaceState;
use crate::state::v3::keyspace::record::KeyRecord;

/// The most revisions in one message.
const MAX_BATCH_REVISIONS: usize = 1000;

/// A message with this many bytes gets no event of another revision.
const MAX_BATCH_BYTES: usize = 1024 * 1024;

/// How many changes are looked at to fill a message that has events already, or to find the first
/// one without the tree.
const MAX_SCANNED_CHANGES: usize = 1000;

/// The next events of a watch, and the revision up to which it is complete with them. All events of
/// a revision come together. There are none only if the watch is complete up to `until`.
pub(super) fn next_events(state: &KeyspaceState, watch: &Watcher, until: i64) -> (Vec<Event>, i64) {
    let mut events = Vec::new();
    let Some(first) = first_change(state, watch) else { return (events, until) };
    let span = KeySpan::new(&watch.key, &watch.range_end);
    let (mut revision, mut last) = (first, 0);
    let (mut changes, mut revisions, mut bytes) = (0, 0, 0);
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

/// Whether there is another change that a watch covers.
pub(super) fn has_changes(state: &KeyspaceState, watch: &Watcher) -> bool {
    let mut found = false;
    visit_next_changes(state, watch, |_| {
        found = true;
        ControlFlow::Break(())
    });
    found
}

/// The revision of the next change that a watch covers.
fn first_change(state: &KeyspaceState, watch: &Watcher) -> Option<i64> {
    let span = KeySpan::new(&watch.key, &watch.range_end);
    if !has_changes(state, watch) {
        return None;
    }
    // In a busy range the next change is near. In a quiet one, few keys have changed.
    let near = state.history.since(watch.next).take(MAX_SCANNED_CHANGES);
    let near =
        near.filter(|change| span.contains(change.raw_key())).map(KeyChange::revision).next();
    near.or_else(|| {
        let mut first = None;
        visit_next_changes(state, watch, |revision| {
            first = Some(first.map_or(revision, |first: i64| first.min(revision)));
            ControlFlow::Continue(())
        });
        first
    })
}

/// Visits the revision of the next change of each key that a watch covers.
fn visit_next_changes(
    state: &KeyspaceState,
    watch: &Watcher,
    mut visit: impl FnMut(i64) -> ControlFlow<()>,
) {
    let span = KeySpan::new(&watch.key, &watch.range_end);
    let before = watch.next.saturating_sub(1);
    let visit = |latest: &KeyRecord| match state.history.first_after(latest, before) {
        Some(change) => visit(change.revision()),
        None => ControlFlow::Continue(()),
    };
    let _ = match span.single() {
        Some(key) => state.keys.get(key).map_or(ControlFlow::Continue(()), visit),
        None => state.keys.walk(span, false, |summary| summary.max_rev > before, visit),
    };
}
