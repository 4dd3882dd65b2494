use alloc::collections::BTreeMap;
use core::ops::{Bound, ControlFlow};

use proptest::collection::vec as many;
use proptest::prelude::*;

use super::*;
use crate::state::span::KeySpan;

/// A key, with a number that decides whether it is live.
#[derive(Clone, Debug, PartialEq)]
struct Item([u8; 2], i64);

impl TreeEntry for Item {
    fn key(&self) -> &[u8] {
        &self.0
    }

    fn is_live(&self) -> bool {
        self.1 % 3 != 0
    }

    fn revision(&self) -> i64 {
        self.1
    }
}

impl<E: TreeEntry> Tree<E> {
    /// Checks all invariants of the tree.
    fn check(&self) {
        check(&self.root, true);
    }
}

/// Returns the depth.
fn check<E: TreeEntry>(child: &Child<E>, root: bool) -> usize {
    let mut counted = child.clone();
    counted.recount();
    assert_eq!(counted.live, child.live);
    assert!(counted.max_rev <= child.max_rev);
    assert!(child.node.len() <= MAX_ITEMS);
    let BTreeNode::Inner { bounds, children } = &*child.node else { return 0 };
    assert_eq!(bounds.iter().count() + 1, children.len());
    assert!(children.len() > 1, "an inner node has at least two children");
    assert!(root || children.len() >= MIN_ITEMS);
    let depths: Vec<usize> = children.iter().map(|child| check(child, false)).collect();
    assert!(depths.iter().all(|depth| *depth == depths[0]));
    for (at, bound) in bounds.iter().enumerate() {
        let keys = |child: &Child<E>| {
            let tree = Tree { root: child.clone() };
            tree.iter().map(|entry| entry.key().to_vec()).collect::<Vec<_>>()
        };
        assert!(keys(&children[at]).iter().all(|key| **key < *bound));
        assert!(keys(&children[at + 1]).iter().all(|key| **key >= *bound));
    }
    depths[0] + 1
}

fn any_key() -> impl Strategy<Value = [u8; 2]> {
    (0..6_u8, any::<u8>()).prop_map(|(a, b)| [a, b])
}

/// A write, or with `None` a removal.
fn any_steps() -> impl Strategy<Value = Vec<([u8; 2], Option<i64>)>> {
    let mixed = many((any_key(), proptest::option::weighted(0.6, 0..1000_i64)), 0..1500);
    let ascending = (0..1000_u16).prop_map(|len| {
        let keys = (0..len).map(|number| number.to_be_bytes());
        keys.enumerate().map(|(at, key)| (key, Some(i64::try_from(at).unwrap()))).collect()
    });
    let emptied = (many(any_key(), 0..900), any::<bool>()).prop_map(|(mut keys, sorted)| {
        let mut steps: Vec<_> = keys.iter().map(|key| (*key, Some(1))).collect();
        if sorted {
            keys.sort_unstable();
        }
        steps.extend(keys.into_iter().map(|key| (key, None)));
        steps
    });
    prop_oneof![mixed, ascending, emptied]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn tree_behaves_like_btree_map(steps in any_steps(), ends in many((any_key(), any_key()), 10)) {
        let mut tree = Tree::new();
        let mut map = BTreeMap::new();
        let mut versions = Vec::new();
        for (at, (key, number)) in steps.into_iter().enumerate() {
            if at % 100 == 0 {
                versions.push((tree.clone(), map.clone()));
            }
            let before = match number {
                Some(number) => {
                    let before = tree.insert(Item(key, number));
                    prop_assert_eq!(before.as_ref().map(|item| item.1), map.insert(key, number));
                    continue;
                }
                None => tree.remove(&key),
            };
            prop_assert_eq!(before.map(|item| item.1), map.remove(&key));
        }
        for (from, [step, number]) in &ends[..2] {
            versions.push((tree.clone(), map.clone()));
            let entries = map.range(*from..).map(|(key, number)| Item(*key, *number));
            let live: Vec<_> = entries.filter(Item::is_live).step_by(1 << step).collect();
            let revision = i64::from(*number) * 6;
            let items: Vec<_> = live.iter().map(|item| Item(item.0, revision)).collect();
            let tombstones = items.clone();
            tree.replace_lazily(&live, revision, &move |at| tombstones[at].clone());
            map.extend(items.iter().map(|item| (item.0, item.1)));
        }
        versions.push((tree, map));
        for (tree, map) in versions {
            tree.check();
            let items: Vec<Item> = map.iter().map(|(key, number)| Item(*key, *number)).collect();
            prop_assert!(tree.iter().eq(&items));
            let built = Tree::from_sorted(items.clone());
            built.check();
            prop_assert!(built.iter().eq(&items));
            for (from, end) in &ends {
                prop_assert_eq!(tree.get(from).map(|item| item.1), map.get(from).copied());
                let later = items.iter().filter(|item| item.0 > *from);
                prop_assert!(tree.after(Some(&Item(*from, 0))).eq(later));
                for to in [Bound::Unbounded, Bound::Included(&end[..]), Bound::Excluded(&end[..])] {
                    let span = KeySpan { from, to };
                    let expected: Vec<&Item> =
                        items.iter().filter(|item| span.contains(&item.0)).collect();
                    let live = expected.iter().filter(|item| item.is_live()).count();
                    prop_assert_eq!(tree.count(span), live);
                    for direction in [Direction::Forward, Direction::Backward] {
                        let mut seen = Vec::new();
                        let _ = tree.walk(span, direction, |_| true, |item| {
                            seen.push(item);
                            ControlFlow::Continue(())
                        });
                        if direction == Direction::Backward {
                            seen.reverse();
                        }
                        prop_assert_eq!(&seen, &expected);
                    }
                }
            }
        }
    }
}
