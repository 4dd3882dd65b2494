use bytes::Bytes;
use quorate_core::interface::IndexStamp;
use quorate_core::state::v2::store::{Command, Store, Verb};

use super::*;

/// A key is written at index 1, another at 2, the first again at 3 and deleted at 4. Returns the
/// history, and the store after each step.
fn history() -> (EventHistory, Vec<Store>) {
    let mut store = Store::new();
    let mut history = EventHistory::new(1);
    let mut stores = vec![store.clone()];
    let writes = [
        (Verb::Put, "/1/a", "x"),
        (Verb::Put, "/1/b", "y"),
        (Verb::Put, "/1/a", "z"),
        (Verb::Delete, "/1/a", ""),
    ];
    for (method, path, value) in writes {
        let value = Bytes::from_static(value.as_bytes());
        store.apply(&Command { value, ..Command::new(method, path) });
        let image = store.as_image();
        history.on_apply(0, image.index(), image.history()).expect("one member agrees");
        stores.push(store.clone());
    }
    (history, stores)
}

/// The response of a member with this store, relabelled with the given index.
fn response(store: &Store, store_index: u64) -> ReadResponse {
    let mut result = store.as_image().read("/1/a", false);
    match &mut result {
        Ok(event) => event.index = store_index,
        Err(error) => error.index = store_index,
    }
    ReadResponse { result, stamp: IndexStamp { store_index, ..IndexStamp::default() } }
}

#[test]
fn read_matching_its_index_is_accepted() {
    let (history, stores) = history();
    for (index, store) in (0..).zip(&stores) {
        assert_eq!(check_read(0, "/1/a", &response(store, index), &history), Ok(()), "at {index}");
    }
}

#[test]
fn value_from_another_index_is_detected() {
    let (history, stores) = history();
    for (index, other) in [(0, 1), (1, 0), (1, 3), (2, 3), (3, 1), (3, 4), (4, 3)] {
        let response = response(&stores[other], index as u64);
        assert!(check_read(0, "/1/a", &response, &history).is_err(), "that of {other} at {index}");
    }
}

#[test]
fn index_beyond_the_history_is_detected() {
    let (history, stores) = history();
    assert!(check_read(0, "/1/a", &response(&stores[4], 5), &history).is_err());
}

#[test]
fn header_index_mismatch_is_detected() {
    let (history, stores) = history();
    let mut response = response(&stores[1], 1);
    response.stamp.store_index = 2;
    assert!(check_read(0, "/1/a", &response, &history).is_err());
}

#[test]
fn expiry_not_set_by_last_write_is_detected() {
    let (history, stores) = history();
    let mut response = response(&stores[3], 3);
    if let Ok(event) = &mut response.result {
        event.node.expiration = Some(1_577_836_800_000_000_000);
    }
    assert!(check_read(0, "/1/a", &response, &history).is_err());
}
