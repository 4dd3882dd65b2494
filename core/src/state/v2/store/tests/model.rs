//! Compares the v2 store with its model.

use alloc::collections::BTreeMap;

use super::*;
use crate::models::store::{Entry, StoreModel};

/// Converts the store's tree to the form of the model.
fn flatten(store: &Store) -> BTreeMap<String, Entry> {
    let mut entries = BTreeMap::new();
    store.as_image().state().tree.for_each_node(|path, node| {
        let value = node.shared_value();
        let entry =
            Entry { value, expires: node.expires, modified: node.modified, created: node.created };
        entries.insert(path.into(), entry);
    });
    entries
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn store_matches_model(commands in any_commands(60)) {
        let mut store = Store::new();
        let mut model = StoreModel::new();
        let mut images = Vec::new();
        for command in &commands {
            let applied = store.apply(command);
            let (result, changes) = model.apply(command);
            prop_assert_eq!(&applied.result, &result, "{:?}", command);
            let events = applied.changes.iter().map(|change| change.event().clone());
            prop_assert_eq!(events.collect::<Vec<_>>(), changes, "{:?}", command);
            prop_assert_eq!(store.as_image().index(), model.index);
            store.as_image().state().tree.recount();
            prop_assert_eq!(&flatten(&store), &model.entries, "{:?}", command);
            let expires = model.entries.values().any(|entry| entry.expires.is_some());
            prop_assert_eq!(store.as_image().has_ttl(), expires);
            images.push(store.image());
        }
        // Later writes must not have affected earlier images.
        for image in &images {
            for path in model.hidden_paths().map(String::as_str).chain(["/"]) {
                prop_assert_eq!(image.read(path, true), model.read(path, true, image.index()));
            }
        }
    }

    #[test]
    fn each_change_takes_one_index_and_errors_take_none(commands in any_commands(60)) {
        let mut store = Store::new();
        for command in &commands {
            let before = store.as_image().index();
            let applied = store.apply(command);
            let indexes = applied.changes.iter().map(|change| change.event().index);
            let after = store.as_image().index();
            prop_assert!(indexes.eq(before + 1..=after), "{:?}", command);
            let changed = matches!(&applied.result, Some(Ok(event)) if event.action != Action::Get);
            if command.verb != Verb::Sync {
                prop_assert_eq!(after - before, u64::from(changed));
            }
            for index in before + 1..=after {
                let event = store.as_image().history().event(index);
                prop_assert_eq!(event.map(|event| event.index), Some(index));
            }
        }
    }
}
