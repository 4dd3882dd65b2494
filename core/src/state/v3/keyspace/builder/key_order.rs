//! Sorts many keys, and groups the equal ones.
//!
//! A comparison of two keys misses the cache twice, and keys often share a long prefix. So each pass
//! copies a few bytes of the keys into numbers, and sorts those. Only ties need another pass.

use alloc::vec;
use alloc::vec::Vec;

use crate::state::tree::leading_bytes;

/// The key bytes in a digit. Its last byte holds their count, or one more if the key continues.
const DIGIT_BYTES: usize = 7;

/// The indexes of some keys, in the order of the keys. Equal keys keep their order.
pub(super) struct KeyOrder(Vec<SortedIndex>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SortedIndex {
    /// A digit of the key during the sort. Afterwards, only equal keys have the same number.
    number: u64,
    index: usize,
}

impl KeyOrder {
    pub(super) fn of<'a>(count: usize, key: impl Fn(usize) -> &'a [u8]) -> Self {
        let mut all = Vec::from_iter((0..count).map(|index| SortedIndex { number: 0, index }));
        // The ranges of `all` whose keys are equal before some offset.
        let mut ties = vec![(0..count, 0)];
        while let Some((range, offset)) = ties.pop() {
            let mut start = range.start;
            let items = &mut all[range];
            for item in &mut *items {
                item.number = digit(&key(item.index)[offset..]);
            }
            items.sort_unstable();
            for equal in items.chunk_by_mut(|one, next| one.number == next.number) {
                let continues = usize::from(equal[0].number as u8) > DIGIT_BYTES;
                if continues && equal.len() > 1 {
                    ties.push((start..start + equal.len(), offset + DIGIT_BYTES));
                }
                equal.iter_mut().for_each(|item| item.number = start as u64);
                start += equal.len();
            }
        }
        Self(all)
    }

    /// Returns the ascending indexes of each distinct key.
    pub(super) fn groups(&self) -> impl Iterator<Item = impl Iterator<Item = usize> + Clone> {
        let groups = self.0.chunk_by(|one, next| one.number == next.number);
        groups.map(|group| group.iter().map(|item| item.index))
    }
}

/// Returns a number that has the order of `bytes`, as far as their beginning decides it.
fn digit(bytes: &[u8]) -> u64 {
    (leading_bytes(bytes) & !0xff) | bytes.len().min(DIGIT_BYTES + 1) as u64
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    /// Keys that share prefixes across several digits, and differ by trailing zeros.
    fn keys() -> impl Strategy<Value = Vec<Vec<u8>>> {
        let key = (0..24_usize, prop::collection::vec(0..3_u8, 0..4));
        prop::collection::vec(key.prop_map(|(zeros, end)| [vec![0; zeros], end].concat()), 0..200)
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

        #[test]
        fn groups_are_those_of_a_sorted_map(keys in keys()) {
            let mut expected = BTreeMap::<_, Vec<usize>>::new();
            for (index, key) in keys.iter().enumerate() {
                expected.entry(key).or_default().push(index);
            }
            let order = KeyOrder::of(keys.len(), |at| &keys[at]);
            let groups: Vec<Vec<usize>> = order.groups().map(Iterator::collect).collect();
            prop_assert_eq!(groups, Vec::from_iter(expected.into_values()));
        }
    }
}
