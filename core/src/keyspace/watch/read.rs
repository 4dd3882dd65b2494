//! Reading the events of one watch from an image.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use prost::Message as _;

use super::Watch;
use crate::base::span::Span;
use crate::keyspace::Change;
use crate::keyspace::image::State;
use crate::keyspace::record::Record;
use crate::messages::kv::Event;

/// The most revisions in one message.
const MOST_REVISIONS: usize = 1000;

/// A message with this many bytes gets no event of another revision.
const MOST_BYTES: usize = 1024 * 1024;

/// How many changes are looked at to fill a message that has events already, or to find the first
/// one without the tree.
const FEW_CHANGES: usize = 1000;

/// The next events of a watch, and the revision up to which it is complete with them. All events of
/// a revision come together. There are none only if the watch is complete up to `until`.
pub(super) fn next_events(state: &State, watch: &Watch, until: i64) -> (Vec<Event>, i64) {
    let mut events = Vec::new();
    let Some(first) = first_change(state, watch) else { return (events, until) };
    let span = Span::new(&watch.key, &watch.range_end);
    let (mut revision, mut last) = (first, 0);
    let (mut changes, mut revisions, mut bytes) = (0, 0, 0);
    for change in state.history.since(first).take_while(|change| change.revision() <= until) {
        if change.revision() != revision {
            let full = changes >= FEW_CHANGES || revisions >= MOST_REVISIONS || bytes >= MOST_BYTES;
            if full && !events.is_empty() {
                return (events, revision);
            }
            revision = change.revision();
        }
        changes += 1;
        let unwanted =
            if change.is_deletion() { watch.without_deletions } else { watch.without_puts };
        if unwanted || !span.contains(change.raw_key()) {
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
pub(super) fn is_concerned(state: &State, watch: &Watch) -> bool {
    let mut found = false;
    next_of_each_key(state, watch, |_| {
        found = true;
        ControlFlow::Break(())
    });
    found
}

/// The revision of the next change that a watch covers.
fn first_change(state: &State, watch: &Watch) -> Option<i64> {
    let span = Span::new(&watch.key, &watch.range_end);
    if !is_concerned(state, watch) {
        return None;
    }
    // In a busy range the next change is near. In a quiet one, few keys have changed.
    let near = state.history.since(watch.next).take(FEW_CHANGES);
    let near = near.filter(|change| span.contains(change.raw_key())).map(Change::revision).next();
    near.or_else(|| {
        let mut first = None;
        next_of_each_key(state, watch, |revision| {
            first = Some(first.map_or(revision, |first: i64| first.min(revision)));
            ControlFlow::Continue(())
        });
        first
    })
}

/// Visits the revision of the next change of each key that a watch covers.
fn next_of_each_key(state: &State, watch: &Watch, mut visit: impl FnMut(i64) -> ControlFlow<()>) {
    let span = Span::new(&watch.key, &watch.range_end);
    let before = watch.next.saturating_sub(1);
    let visit = |latest: &Record| match state.history.first_after(latest, before) {
        Some(change) => visit(change.revision()),
        None => ControlFlow::Continue(()),
    };
    let _ = match span.single() {
        Some(key) => state.keys.get(key).map_or(ControlFlow::Continue(()), visit),
        None => state.keys.walk(span, false, |below| below.newest > before, visit),
    };
}
