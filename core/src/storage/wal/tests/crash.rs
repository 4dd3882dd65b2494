//! Tests that recovery finds every batch that was reported durable, and only appended batches.

use alloc::vec;

use proptest::prelude::*;

use super::harness::WalHarness;

#[derive(Clone, Copy, Debug)]
pub(super) enum WalOp {
    Entries { count: usize, size: usize, back: u64 },
    Vote,
    Mark { install: bool },
    Release,
    RunDisk(usize),
    Deliver(usize),
    Full(bool),
    BreakNextSync,
    Crash,
    Kill,
}

fn any_op() -> impl Strategy<Value = WalOp> {
    prop_oneof![
        8 => (1..6_usize, 0..1500_usize, prop_oneof![4 => Just(0), 1 => 0..8_u64])
            .prop_map(|(count, size, back)| WalOp::Entries { count, size, back }),
        1 => (1..3_usize, 9_000..40_000_usize)
            .prop_map(|(count, size)| WalOp::Entries { count, size, back: 0 }),
        3 => Just(WalOp::Vote),
        2 => prop::bool::weighted(0.2).prop_map(|install| WalOp::Mark { install }),
        2 => Just(WalOp::Release),
        8 => (1..12_usize).prop_map(WalOp::RunDisk),
        8 => (1..12_usize).prop_map(WalOp::Deliver),
        1 => any::<bool>().prop_map(WalOp::Full),
        1 => Just(WalOp::BreakNextSync),
        2 => Just(WalOp::Crash),
        1 => Just(WalOp::Kill),
    ]
}

pub(super) fn run(world: &mut WalHarness, steps: &[WalOp]) {
    for step in steps {
        world.restart_if_failed();
        match *step {
            WalOp::Entries { count, size, back } => world.append_entries(count, size, back),
            WalOp::Vote => world.append_vote(),
            WalOp::Mark { install } => world.append_mark(install),
            WalOp::Release => world.release(),
            WalOp::RunDisk(count) => {
                for _ in 0..count {
                    world.step_disk();
                }
            }
            WalOp::Deliver(count) => {
                for _ in 0..count {
                    world.deliver();
                }
            }
            WalOp::Full(full) => {
                world.disk.full = full;
                world.wal.retry(&mut world.ops);
                world.disk.submit(&mut world.ops);
            }
            WalOp::BreakNextSync => world.disk.fail_next_sync = true,
            WalOp::Crash => {
                world.disk.lose_power(&mut world.rng);
                world.restart();
            }
            WalOp::Kill => {
                world.disk.kill_process();
                world.restart();
            }
        }
    }
}

/// Clears all disk faults, and runs until the log is idle.
pub(super) fn heal(world: &mut WalHarness) {
    world.disk.full = false;
    world.disk.fail_next_sync = false;
    world.run_until_idle();
    world.restart_if_failed();
    world.run_until_idle();
    world.wal.retry(&mut world.ops);
    world.disk.submit(&mut world.ops);
    world.run_until_idle();
}

#[test]
fn torn_tail_is_zeroed_again_after_a_failed_sync() {
    let torn_write =
        [WalOp::Entries { count: 3, size: 1500, back: 0 }, WalOp::RunDisk(1), WalOp::Crash];
    for seed in 0..200 {
        let mut world = WalHarness::new(seed);
        heal(&mut world);
        run(&mut world, &torn_write);
        run(&mut world, &[WalOp::BreakNextSync, WalOp::RunDisk(20), WalOp::Kill]);
        heal(&mut world);
        assert!(world.files().iter().all(|(name, _)| !name.ends_with(".torn")));
        // The restart fails if it takes a sector of the first tail for damage.
        run(&mut world, &torn_write);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, failure_persistence: None, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn durable_batches_survive_any_crash(
        seed in any::<u64>(),
        steps in prop::collection::vec(any_op(), 1..160),
    ) {
        let mut world = WalHarness::new(seed);
        run(&mut world, &steps);
        heal(&mut world);
        prop_assert_eq!(world.durable, world.history.len() - 1, "all batches become durable");
        prop_assert!(world.wal.has_room(1000));
        prop_assert_eq!(world.recover().unwrap().unwrap().tail, None, "a tail is cut once");
        world.disk.lose_power(&mut world.rng);
        world.restart();
        prop_assert_eq!(world.durable, world.history.len() - 1);
    }
}
