use alloc::collections::VecDeque;
use alloc::sync::Arc;

use proptest::collection::vec as many;
use proptest::prelude::*;

use super::*;

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn queue_matches_vec_deque(steps in many((0..1500_u64, 0..1500_usize), 0..8)) {
        let mut queue = PersistentQueue::new();
        let mut model = VecDeque::new();
        let mut versions = Vec::new();
        for (pushed, popped) in steps {
            versions.push((queue.clone(), model.clone()));
            for _ in 0..pushed {
                model.push_back(queue.end());
                queue.push(queue.end());
            }
            for _ in 0..popped {
                model.pop_front();
                queue.pop_front();
            }
        }
        versions.push((queue, model));
        for (queue, model) in versions {
            prop_assert_eq!(queue.end() - queue.start(), model.len() as u64);
            prop_assert!(queue.iter_from(0).eq(&model));
            for at in [0, 1, queue.start() - 1, queue.end(), u64::MAX] {
                prop_assert_eq!(queue.get(at), None);
            }
            for at in model.iter().copied().step_by(7) {
                prop_assert_eq!(queue.get(at), Some(&at));
                prop_assert_eq!(queue.partition_point(|item| *item < at), at);
                prop_assert!(queue.iter_from(at).copied().eq(at..queue.end()));
            }
        }
    }

    #[test]
    fn popped_items_are_freed(len in 1..5000_u64) {
        let item = Arc::new(());
        let mut queue = PersistentQueue::new();
        for _ in 0..len {
            queue.push(item.clone());
        }
        for remaining in (0..len).rev() {
            queue.pop_front();
            let held = Arc::strong_count(&item) as u64 - 1;
            prop_assert_eq!(held, remaining);
        }
    }
}
