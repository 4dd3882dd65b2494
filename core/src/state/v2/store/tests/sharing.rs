//! Tests that images of the v2 store are unaffected by later writes.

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
