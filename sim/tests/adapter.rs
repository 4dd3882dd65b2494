//! A member behaves the same through the released `Node::handle` as through the internal interface.

use std::cell::Cell;
use std::ops::Range;

use quorate_core::Node;
use quorate_core::base::note::Note;
use quorate_core::base::time::Now;
use quorate_core::internal::{Exit, Input, Notice, Output, OutputDecoder, StopCause};
use sim::report::Report;
use sim::scenario::Scenario;
use sim::worlds::lockstep::{self, NodeWrapper};
use sim::worlds::{WorldKind, migration};

thread_local! {
    /// The snapshots for etcd that have passed through the adapter.
    static ETCD_SNAPSHOTS: Cell<u64> = const { Cell::new(0) };
}

/// Translates each input to its released form, and each released output back.
#[derive(Default)]
struct ReleasedInterface {
    was_asked_to_stop: bool,
}

impl NodeWrapper for ReleasedInterface {
    fn handle(&mut self, node: &mut Node, now: Now, input: Input, out: &mut Vec<Output>) {
        self.was_asked_to_stop |= matches!(input, Input::Stop);
        let mut released = Vec::new();
        node.handle(now, input.into(), &mut released);
        let before = out.len();
        for output in released {
            // No simulated member has a memory limit, so a limit that it reaches is its quota.
            let quota = match output {
                quorate_core::Output::Note(
                    Note::StoreFull { limit, .. } | Note::StoreFilling { limit, .. },
                ) => Some(limit),
                _ => None,
            };
            OutputDecoder::new(quota).decode(output, out);
        }
        // In the released form, a successor that finds no place stops without being asked.
        for output in &mut out[before..] {
            if let Output::Halt(Exit::Stopped(cause @ StopCause::Requested)) = output
                && !self.was_asked_to_stop
            {
                *cause = StopCause::NotReadmitted;
            }
            // Only the oracles need the kind. The need for a replacement must survive the adapter.
            if let Output::Halt(Exit::Refused(_, cause)) = output {
                cause.kind = node.failure_kind().expect("the node has refused");
            }
        }
        let snapshots = out[before..].iter().filter(|it| matches!(it, Output::SendSnapshot(_)));
        ETCD_SNAPSHOTS.set(ETCD_SNAPSHOTS.get() + snapshots.count() as u64);
        assert_eq!(node.deadline().map(|(at, _)| at), node.next_timer().map(|(at, _)| at));
    }
}

fn assert_same_run(mut adapted: Report, direct: &Report, seed: u64) {
    // Branches are counted from decision events, which have no released form.
    adapted.stats.branches.clone_from(&direct.stats.branches);
    assert_eq!(adapted, *direct, "seed {seed}");
}

#[test]
fn lockstep_runs_are_equal_through_the_adapter() {
    assert_equal_runs(4000..4003);
}

#[test]
#[ignore = "slow"]
fn more_lockstep_runs_are_equal_through_the_adapter() {
    assert_equal_runs(4003..4008);
}

fn assert_equal_runs(seeds: Range<u64>) {
    for seed in seeds {
        let scenario = Scenario::draw(seed);
        let adapted = lockstep::run_wrapped::<ReleasedInterface>(&scenario, false);
        assert_same_run(adapted, &WorldKind::Lockstep.run(&scenario, false), seed);
    }
}

#[test]
fn migrations_are_equal_through_the_adapter() {
    for seed in (4000..4050).take_while(|seed| *seed < 4004 || ETCD_SNAPSHOTS.get() == 0) {
        let scenario = WorldKind::Migration.scenario(seed);
        let adapted = migration::run_wrapped::<ReleasedInterface>(&scenario);
        assert_same_run(adapted, &WorldKind::Migration.run(&scenario, false), seed);
    }
    assert!(ETCD_SNAPSHOTS.get() > 0, "no seed sends etcd a snapshot");
}

#[test]
fn memory_limit_survives_the_released_form() {
    let notice = Notice::MemoryFull { bytes: 99, limit: 100 };
    let (mut released, mut decoded) = (Vec::new(), Vec::new());
    Output::Notice(notice.clone()).push_released(&mut released);
    OutputDecoder::new(Some(5000)).decode(released.remove(0), &mut decoded);
    assert!(matches!(&decoded[..], [Output::Notice(it)] if *it == notice), "{decoded:?}");
}
