//! The `watch_history` oracle: a watch on all keys gets each event of the reference once, in order.
//! It is canceled only if its next revision is compacted.

use std::collections::BTreeMap;

use quorate_core::proto::kv::Event;
use quorate_core::state::v3::keyspace::KeyspaceImage;

use crate::report::Violation;

/// How far a watch has come.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WatchPosition {
    /// The revision of the next event.
    pub(crate) next: i64,
    /// The compacted revision when the watch began. Its events have no previous values.
    pub(crate) compacted: i64,
}

/// The events of each revision.
#[derive(Debug, Default)]
pub(crate) struct WatchHistory(BTreeMap<i64, Vec<Event>>);

impl WatchHistory {
    /// Records new revisions. The reference has them first, and after the finish some member.
    pub(super) fn record(&mut self, keys: &KeyspaceImage) {
        let last = self.0.last_key_value().map_or(1, |(revision, _)| *revision);
        for change in keys.changes(last + 1) {
            self.0.entry(change.revision()).or_default().push(change.event(true));
        }
    }

    /// Checks all that a member with these `keys` has sent to a watch, and advances the watch.
    pub(crate) fn on_events(
        &self,
        node: usize,
        watch: &mut WatchPosition,
        events: &[Event],
        is_canceled: bool,
        keys: &KeyspaceImage,
    ) -> Result<(), Violation> {
        let WatchPosition { next, compacted } = *watch;
        if is_canceled && events.is_empty() && next <= keys.compacted() {
            watch.next = keys.compacted() + 1;
            return Ok(());
        }
        watch.next = next.max(keys.revision() + 1);
        let expected = self.0.range(next..watch.next).flat_map(|(revision, events)| {
            events.iter().cloned().map(move |event| Event {
                prev_kv: event.prev_kv.filter(|_| *revision > compacted),
                ..event
            })
        });
        let mut found = events.iter();
        let detail = match expected
            .map(Some)
            .chain([None])
            .map(|it| (it, found.next()))
            .find(|(a, b)| a.as_ref() != *b)
        {
            _ if is_canceled => "is canceled".to_owned(),
            Some((expected, found)) => format!("gets {found:?}, instead of {expected:?}"),
            None => return Ok(()),
        };
        Err(Violation::safety(
            "watch_history",
            node,
            format!("a watch at revision {next} {detail}"),
        ))
    }
}
