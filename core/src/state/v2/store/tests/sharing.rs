//! Tests what the images, nodes and events of the v2 store share, and that later writes do not affect it.

use super::*;

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn image_is_unchanged_by_later_writes(
        before in any_commands(40),
        after in any_commands(40),
    ) {
        let mut store = store_after(&before);
        let image = store.image();
        let dump = image.encode();
        let digest = image.digest();
        for command in &after {
            store.apply(command);
        }
        prop_assert_eq!(&image.encode(), &dump);
        prop_assert_eq!(image.digest(), digest);
        prop_assert_eq!(store_after(&before).image().encode(), dump);
    }

    #[test]
    #[ignore = "slow"]
    fn held_images_do_not_affect_the_store(commands in any_commands(60)) {
        let mut store = Store::new();
        let mut held = Vec::new();
        for command in &commands {
            held.push(store.image());
            store.apply(command);
        }
        drop(held);
        prop_assert_eq!(store.image().encode(), store_after(&commands).image().encode());
    }

    #[test]
    #[ignore = "slow"]
    fn store_from_image_behaves_like_the_original(
        before in any_commands(40),
        after in any_commands(40),
    ) {
        let mut original = store_after(&before);
        let mut restored = Store::from_image(original.image());
        for command in &after {
            let ours = original.apply(command);
            let theirs = restored.apply(command);
            prop_assert_eq!(ours.result, theirs.result);
        }
        prop_assert_eq!(original.image().digest(), restored.image().digest());
    }
}

#[test]
fn read_counters_are_shared_by_all_images() {
    let mut store = Store::new();
    let early = store.image();
    let dump = store.image().encode();
    store.apply(&put("/1/a", ""));
    assert!(early.read("/1/a", false).is_err());
    assert!(store.image().read("/1/a", false).is_ok());
    assert!(store.image().read("/1/", false).is_ok());
    let gets = OpCounts { success: 2, fail: 1 };
    assert_eq!((early.stats().gets, store.image().stats().gets), (gets, gets));
    assert_eq!(early.encode(), dump, "local reads are not replicated state");

    store.apply(&Command::new(Verb::Get, "/1/a"));
    assert_eq!(store.image().stats().gets, OpCounts { success: 3, fail: 1 });
    assert_eq!(early.stats().gets, gets, "a quorum read counts only in later images");
}

/// The tree is as deep as the longest path in a request. It is built, read, encoded, decoded,
/// deleted and dropped on the small stack of a test thread.
#[test]
#[ignore = "slow"]
fn deep_tree_does_not_overflow_the_stack() {
    let deep = format!("/1{}", "/d".repeat(5_000));
    let mut store = Store::new();
    store.apply(&Command { expiry: Expiry::At(BASE_TIME), ..put(&deep, "bottom") });
    let listed = store.image().read("/1", true).expect("a listing");
    let mut levels = 0;
    let mut node = &listed.node;
    while let Some(child) = node.nodes.first() {
        (levels, node) = (levels + 1, child);
    }
    assert_eq!(levels, 512);
    let restored = StoreImage::decode(&store.image().encode()).expect("a dump");
    assert_eq!(restored.digest(), store.image().digest());
    let old = store.image();
    let mut sync = Command::new(Verb::Sync, "/");
    sync.time = BASE_TIME;
    assert_eq!(store.apply(&sync).changes.len(), 1);
    let delete = Command { recursive: true, ..Command::new(Verb::Delete, "/1/d") };
    assert_eq!(store.apply(&delete).changes.len(), 1);
    assert!(store.image().read("/1/d", false).is_err());
    drop(old);
}

/// Two writes to each of twenty keys, with values of 1,000 bytes.
fn overwritten_store() -> Store {
    let write = |number: u8| Command {
        value: alloc::vec![b'A' + number; 1000].into(),
        ..Command::new(Verb::Put, format!("/1/{}", number % 20))
    };
    store_after(&Vec::from_iter((0..40).map(write)))
}

#[test]
fn decoded_store_has_each_value_once() {
    let image = StoreImage::decode(&overwritten_store().image().encode()).unwrap();
    let address = |node: &NodeView| node.value.as_ref().unwrap().as_ptr();
    for index in 1..=20 {
        let [first, second] = [index, index + 20].map(|it| image.history().event(it).unwrap());
        assert_eq!(address(&first.node), address(second.prev.as_ref().unwrap()));
        assert_eq!(address(&second.node), image.file(&second.node.path).unwrap().0.as_ptr());
    }
}

#[test]
fn history_frees_the_events_beyond_its_limit_at_once() {
    let mut store = overwritten_store();
    let held = store.image();
    store.limit_history(5000);
    assert_eq!((held.history().start(), store.as_image().history().start()), (1, 39));
    drop(held);

    let oldest = Arc::downgrade(store.as_image().history().event(39).unwrap());
    let value = alloc::vec![b'x'; 9000].into();
    store.apply(&Command { value, ..Command::new(Verb::Put, "/1/large") });
    assert!(oldest.upgrade().is_none());
    assert_eq!(store.as_image().history().start(), 41, "the latest event always stays");
    let decoded = StoreImage::decode(&store.image().encode()).unwrap();
    assert_eq!(decoded.digest(), store.as_image().digest());
}

#[test]
fn repacking_moves_each_node_once_and_changes_nothing() {
    let paths = ["/1/a", "/1/b/c", "/1/b/d", "/1/e/f/g", "/1/h"];
    let mut store = store_after(&paths.map(|path| Command::new(Verb::Put, path)));
    let before = store.image();
    let mut cursor = NodeCursor::default();
    // The empty directory `/0` takes a step too.
    (0..=before.max_nodes()).for_each(|_| store.repack(&mut cursor, 1));
    assert_eq!(store.image().encode(), before.encode());
    for path in paths {
        let [old, new] = [&before, store.as_image()].map(|it| it.file(path).unwrap().0.as_ptr());
        assert_ne!(old, new, "{path}");
    }
}
