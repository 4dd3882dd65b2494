//! The `event_history` oracle: all members make the same change at the same v2 store index.
//!
//! The first member to reach an index defines its reference event. The oracles for watches and
//! non-quorum reads compare with this sequence.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use quorate_core::state::v2::store::{Action, StoreEvent, StoreHistory};

use super::Violation;
use super::raise::MIN_RAISE;
use crate::report::Subject;

const NAME: &str = "event_history";

/// The reference events of a run.
#[derive(Debug)]
pub struct EventHistory {
    /// The event of each store index, unless no member still had it when checked.
    events: BTreeMap<u64, Arc<StoreEvent>>,
    /// The highest store index that any member has reached.
    last: u64,
    /// The index up to which each member's events were compared.
    compared: Vec<u64>,
    /// Whether a search for the last change of a key has given up.
    pub(super) is_excused: Cell<bool>,
}

/// Whether a watcher is to receive an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// The event must be delivered.
    Must,
    /// The event may be delivered. etcd's rules are wider for past events than for live ones, and
    /// the oracle does not know the content of a directory that was deleted or expired.
    May,
    /// The event must not be delivered.
    Never,
}

impl EventHistory {
    pub(super) fn new(members: usize) -> Self {
        Self {
            events: BTreeMap::new(),
            last: 0,
            compared: vec![0; members],
            is_excused: Cell::new(false),
        }
    }

    pub(super) fn on_swap(&mut self, a: usize, b: usize) {
        self.compared.swap(a, b);
    }

    pub(super) fn on_host_reset(&mut self, node: usize) {
        self.compared[node] = 0;
    }

    /// The highest store index that any member has reached.
    pub const fn last(&self) -> u64 {
        self.last
    }

    /// The reference event of a store index, if it is known.
    pub fn event(&self, index: u64) -> Option<&StoreEvent> {
        self.events.get(&index).map(|event| &**event)
    }

    /// Whether a raise has skipped this index: the known events around it are a whole raise apart.
    pub(super) fn is_skipped(&self, index: u64) -> bool {
        let before = self.events.range(..=index).next_back().map_or(0, |(at, _)| *at);
        let after = self.events.range(index..).next().map_or(self.last, |(at, _)| *at);
        after >= index && after - before >= MIN_RAISE
    }

    /// The known events with these indexes.
    pub(super) fn events(&self, indexes: Range<u64>) -> impl Iterator<Item = (u64, &StoreEvent)> {
        let from = self.events.range(indexes.start..);
        from.take_while(move |(index, _)| **index < indexes.end)
            .map(|(index, event)| (*index, &**event))
    }

    /// Checks a member's events up to `store_index`. Returns the index of the first expiry in them.
    ///
    /// # Errors
    /// If one of its events differs from that of the first member to reach that index.
    pub(super) fn on_apply(
        &mut self,
        node: usize,
        store_index: u64,
        history: &StoreHistory,
    ) -> Result<Option<u64>, Violation> {
        let from = self.compared[node].max(history.start() - 1);
        let mut expired = None;
        self.last = self.last.max(store_index);
        for index in from + 1..=store_index {
            let Some(event) = history.event(index) else { continue };
            if event.action == Action::Expire {
                expired = expired.or(Some(index));
            }
            self.compare(node, index, event)?;
        }
        self.compared[node] = self.compared[node].max(store_index);
        Ok(expired)
    }

    fn compare(
        &mut self,
        node: usize,
        index: u64,
        event: &Arc<StoreEvent>,
    ) -> Result<(), Violation> {
        let first = self.events.entry(index).or_insert_with(|| event.clone());
        if first == event {
            return Ok(());
        }
        let detail = format!("the event is {event:?} here and {first:?} elsewhere");
        Err(Violation::safety(NAME, node, detail).at(index).about(Subject::key(&event.node.path)))
    }
}

/// Whether `event` concerns a watcher of `path`, which may be `recursive`.
pub fn delivery(event: &StoreEvent, path: &str, recursive: bool) -> Delivery {
    let changed = event.node.path.as_str();
    if event.refresh {
        return Delivery::Never;
    }
    let below = changed.strip_prefix(path).filter(|rest| rest.starts_with('/'));
    match below {
        Some(rest) if recursive && rest.contains("/_") => Delivery::May,
        Some(_) if recursive => Delivery::Must,
        _ if changed == path => Delivery::Must,
        _ => {
            let removed = matches!(event.action, Action::Delete | Action::Expire) && event.node.dir;
            let above = removed && path.starts_with(changed);
            if above { Delivery::May } else { Delivery::Never }
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quorate_core::state::v2::store::{Command, Store, Verb};

    use super::*;

    /// A store to which these values were written.
    fn store(values: &[&'static str]) -> Store {
        let mut store = Store::new();
        for value in values {
            let value = Bytes::from_static(value.as_bytes());
            store.apply(&Command { value, ..Command::new(Verb::Put, "/1/a") });
        }
        store
    }

    fn applied(events: &mut EventHistory, node: usize, store: &Store) -> Result<(), Violation> {
        let image = store.as_image();
        events.on_apply(node, image.index(), image.history()).map(|_| ())
    }

    #[test]
    fn diverging_event_is_detected_for_any_batching() {
        let mut events = EventHistory::new(3);
        assert_eq!(applied(&mut events, 0, &store(&["x"])), Ok(()));
        assert_eq!(applied(&mut events, 0, &store(&["x", "y", "z"])), Ok(()));
        assert_eq!(applied(&mut events, 1, &store(&["x", "y", "z"])), Ok(()));
        assert_eq!(applied(&mut events, 2, &store(&["x", "y"])), Ok(()));
        assert!(applied(&mut events, 2, &store(&["x", "y", "y"])).is_err());
    }

    #[test]
    fn event_matches_only_its_key_and_recursive_parents() {
        let store = store(&["x"]);
        let event = store.as_image().history().event(1).expect("it was written");
        let delivers = |path, recursive| delivery(event, path, recursive);
        assert_eq!(delivers("/1/a", false), Delivery::Must);
        assert_eq!(delivers("/1", true), Delivery::Must);
        assert_eq!(delivers("/1", false), Delivery::Never);
        assert_eq!(delivers("/1/ab", true), Delivery::Never);
        assert_eq!(delivers("/1/a/b", true), Delivery::Never);
    }
}
