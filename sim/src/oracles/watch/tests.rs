use bytes::Bytes;
use quorate_core::state::v2::store::{Command, Store, Verb};

use super::*;

/// A history of `count` writes to the keys a, b and c in turn, with its events.
fn history(count: u64) -> (EventHistory, Vec<StoreEvent>) {
    let mut store = Store::new();
    let mut history = EventHistory::new(1);
    let mut events = Vec::new();
    for index in 1..=count {
        let path = ["/1/a", "/1/b", "/1/c"][(index % 3) as usize];
        let value = Bytes::from(index.to_string());
        store.apply(&Command { value, ..Command::new(Verb::Put, path) });
        history.on_apply(0, index, store.as_image().history()).expect("one member agrees");
        events.push((**store.as_image().history().event(index).expect("just made")).clone());
    }
    (history, events)
}

fn watch(path: &str, stream: bool, since: u64, began: u64) -> WatchOracle {
    let mut watches = WatchOracle::default();
    let request = Watch { path: path.to_owned(), recursive: true, stream, since };
    watches.on_request(0, &request);
    watches.on_begin(0, began);
    watches
}

#[test]
fn events_in_order_are_accepted() {
    let (history, events) = history(9);
    let mut watches = watch("/1", true, 4, 3);
    for event in &events[3..] {
        assert_eq!(watches.on_event(0, event, &history), Ok(()));
    }
    let mut watches = watch("/1/a", true, 0, 0);
    for event in [&events[2], &events[5], &events[8]] {
        assert_eq!(watches.on_event(0, event, &history), Ok(()));
    }
}

#[test]
fn skipped_event_is_detected() {
    let (history, events) = history(9);
    let mut watches = watch("/1", true, 0, 3);
    assert_eq!(watches.on_event(0, &events[3], &history), Ok(()));
    assert!(watches.on_event(0, &events[5], &history).is_err());
    let mut watches = watch("/1/a", false, 1, 9);
    assert!(watches.on_event(0, &events[5], &history).is_err(), "index 3 comes first");
    let mut watches = watch("/1", false, 0, 3);
    assert!(watches.on_event(0, &events[4], &history).is_err(), "the first after the start is 4");
}

#[test]
fn repeated_event_is_detected() {
    let (history, events) = history(9);
    let mut watches = watch("/1", true, 0, 3);
    assert_eq!(watches.on_event(0, &events[3], &history), Ok(()));
    assert!(watches.on_event(0, &events[3], &history).is_err());
    let mut watches = watch("/1", false, 4, 3);
    assert_eq!(watches.on_event(0, &events[3], &history), Ok(()));
    assert!(watches.on_event(0, &events[4], &history).is_err(), "the client asked for one event");
    let mut watches = watch("/1", true, 5, 6);
    assert!(watches.on_event(0, &events[3], &history).is_err(), "before the index asked for");
}

#[test]
fn wrong_or_unwatched_event_is_detected() {
    let (history, events) = history(9);
    let mut wrong = events[3].clone();
    wrong.node.value = Some(Bytes::from_static(b"other"));
    assert!(watch("/1", true, 4, 3).on_event(0, &wrong, &history).is_err());
    assert!(watch("/1/a", true, 4, 3).on_event(0, &events[3], &history).is_err(), "of another key");
}

#[test]
fn error_401_is_accepted_only_for_cleared_history() {
    let (history, _) = history(3);
    let cleared =
        |index| StoreError { code: StoreErrorCode::EventIndexCleared, cause: String::new(), index };
    assert_eq!(watch("/1", true, 5, 0).on_error(0, &cleared(1005), &history), Ok(()));
    assert!(
        watch("/1", true, 5, 0).on_error(0, &cleared(1004), &history).is_err(),
        "event 5 is retained"
    );
    assert!(watch("/1", true, 0, 2000).on_error(0, &cleared(2000), &history).is_err());
    assert_eq!(watch("/1", true, 2, 0).missing(0, 3, &history), Some(2));
    assert_eq!(watch("/1", true, 4, 0).missing(0, 3, &history), None);
}
