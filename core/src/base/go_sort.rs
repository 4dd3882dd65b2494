//! The order in which Go's `sort.Sort` leaves equal items.
//!
//! etcd appends a permission to a role, and sorts the list by key. That sort is not stable, and the
//! order of equal keys decides what a later grant replaces. So a member among etcd must reach the
//! same order. Go uses pattern-defeating quicksort (Peters, arXiv:2106.05123), and this module has
//! the parameters of Go 1.24 and later.
//!
//! The main loop follows Go's, which is copyright The Go Authors. `NOTICE` has its BSD licence.

use alloc::vec::Vec;

/// Lists up to this length get a stable insertion sort.
const MAX_INSERTION_LEN: usize = 12;

/// From this length on, one misplaced item is shifted to its place, which is stable too.
const MIN_SHIFTING_LEN: usize = 50;

/// Appends `item` to the sorted `items`, and sorts them by `key` as Go would.
pub fn push_sorted<T, K: Ord>(items: &mut Vec<T>, item: T, key: impl Fn(&T) -> K) {
    items.push(item);
    if items.len() >= MIN_SHIFTING_LEN {
        return items.sort_by_key(key);
    }
    let retries = usize::BITS - items.len().leading_zeros();
    quicksort(items, None, retries, &key);
}

/// Sorts a short list. `floor` is the key before it in the whole list. After `retries` unbalanced
/// partitions, heapsort takes over.
fn quicksort<T, K: Ord>(
    mut items: &mut [T],
    mut floor: Option<K>,
    mut retries: u32,
    key: &impl Fn(&T) -> K,
) {
    let (mut was_balanced, mut was_partitioned) = (true, true);
    while items.len() > MAX_INSERTION_LEN {
        let len = items.len();
        if retries == 0 {
            return heapsort(items, key);
        }
        if !was_balanced {
            shuffle_middle(items);
            retries -= 1;
        }
        let mut samples = [1, 2, 3].map(|quarters| len / 4 * quarters);
        samples.sort_by_key(|at| key(&items[*at]));
        if was_balanced && was_partitioned && items.is_sorted_by_key(key) {
            return;
        }
        items.swap(0, samples[1]);
        let pivot = key(&items[0]);
        if floor.as_ref().is_some_and(|floor| *floor >= pivot) {
            let (equal, _) = partition(&mut items[1..], |item| key(item) <= pivot);
            items = &mut items[1 + equal..];
            continue;
        }
        let middle;
        (middle, was_partitioned) = partition(&mut items[1..], |item| key(item) < pivot);
        items.swap(0, middle);
        was_balanced = middle.min(len - middle) >= len / 8;
        let (left, rest) = items.split_at_mut(middle);
        let right = &mut rest[1..];
        if middle < len - middle {
            quicksort(left, floor.replace(pivot), retries, key);
            items = right;
        } else {
            quicksort(right, Some(pivot), retries, key);
            items = left;
        }
    }
    items.sort_by_key(key);
}

/// Hoare's partition. Returns the number of items that belong to the left, and whether they were
/// all there already.
fn partition<T>(items: &mut [T], is_left: impl Fn(&T) -> bool) -> (usize, bool) {
    let count = items.iter().filter(|item| is_left(item)).count();
    let (left, right) = items.split_at_mut(count);
    let misplaced_left = left.iter_mut().filter(|item| !is_left(item));
    let misplaced_right = right.iter_mut().rev().filter(|item| is_left(item));
    let swaps = misplaced_left.zip(misplaced_right).map(|(one, other)| core::mem::swap(one, other));
    (count, swaps.count() == 0)
}

/// Swaps three items near the middle with others, which an xorshift generator selects.
fn shuffle_middle<T>(items: &mut [T]) {
    let len = items.len();
    let mask = (len as u64 + 1).next_power_of_two() - 1;
    let mut random = len as u64;
    for at in (len / 4 * 2 - 1..).take(3) {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        items.swap(at, (random & mask) as usize % len);
    }
}

fn heapsort<T, K: Ord>(items: &mut [T], key: &impl Fn(&T) -> K) {
    let sift_down = |heap: &mut [T], mut node: usize| {
        while let Some(left) = heap.get(2 * node + 1) {
            let is_right_larger = heap.get(2 * node + 2).is_some_and(|it| key(left) < key(it));
            let child = 2 * node + 1 + usize::from(is_right_larger);
            if key(&heap[node]) >= key(&heap[child]) {
                break;
            }
            heap.swap(node, child);
            node = child;
        }
    };
    for node in (0..items.len() / 2).rev() {
        sift_down(items, node);
    }
    for end in (1..items.len()).rev() {
        items.swap(0, end);
        sift_down(&mut items[..end], 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each line has the keys of the permissions that a role was granted, one letter each, and then
    /// their positions in that line, in the order in which etcd 3.5.30 listed them.
    #[test]
    fn order_matches_recorded_roles() {
        for line in include_str!("go_sort/etcd-3.5.30.tsv").lines() {
            let (keys, order) = line.split_once('\t').unwrap();
            let mut items = Vec::new();
            for position in 0..keys.len() {
                push_sorted(&mut items, position, |position| keys.as_bytes()[*position]);
            }
            let order: Vec<usize> = order.split(' ').map(|it| it.parse().unwrap()).collect();
            assert_eq!(items, order, "{keys}");
        }
    }

    /// No recorded role has enough unbalanced partitions to reach heapsort.
    #[test]
    fn list_is_sorted_without_retries() {
        let mut items: Vec<u32> = (0..40).map(|number| number * 7 % 11).collect();
        quicksort(&mut items, None, 0, &|item| *item);
        assert!(items.is_sorted());
    }
}
