use alloc::collections::VecDeque;

use proptest::collection::vec as many;
use proptest::prelude::*;

use super::*;

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    fn queue_matches_vec_deque(steps in many((0..1500_u64, 0..1500_usize), 0..8)) {
        let mut sequence = PersistentQueue::new();
        let mut queue = VecDeque::new();
        let mut versions = Vec::new();
        for (pushed, popped) in steps {
            versions.push((sequence.clone(), queue.clone()));
            for _ in 0..pushed {
                queue.push_back(sequence.end());
                sequence.push(sequence.end());
            }
            for _ in 0..popped {
                queue.pop_front();
                sequence.pop_front();
            }
        }
        versions.push((sequence, queue));
        for (sequence, queue) in versions {
            prop_assert_eq!(sequence.end() - sequence.start(), queue.len() as u64);
            prop_assert!(sequence.iter_from(0).eq(&queue));
            for at in [0, 1, sequence.start() - 1, sequence.end(), u64::MAX] {
                prop_assert_eq!(sequence.get(at), None);
            }
            for at in queue.iter().copied().step_by(7) {
                prop_assert_eq!(sequence.get(at), Some(&at));
                prop_assert_eq!(sequence.partition_point(|item| *item < at), at);
                prop_assert!(sequence.iter_from(at).copied().eq(at..sequence.end()));
            }
        }
    }

    #[test]
    fn popped_items_are_freed(len in 1..5000_u64) {
        let item = Arc::new(());
        let mut sequence = PersistentQueue::new();
        for _ in 0..len {
            sequence.push(item.clone());
        }
        for left in (0..len).rev() {
            sequence.pop_front();
            let held = Arc::strong_count(&item) as u64 - 1;
            prop_assert!(held < left + FIRST_POSITION);
        }
    }
}
