//! Faults that hit while a member recovers from an earlier one. A wrong step in a repair, a snapshot or
//! a leader change does harm only if another fault follows soon.

use super::{Effect, EventKinds, TriggeredFault};
use crate::options::Options;
use crate::rng::SimRng;

const REPAIR_STEPS: &[&str] = &[
    "repair Damaged",
    "repair Fetched",
    "repair Repaired",
    "repair Damaged while starting",
    "repair Fetched while starting",
    "repair Reset while starting",
    "note Behind while starting",
    "note BroughtBack while starting",
];

const SNAPSHOT_STEPS: &[&str] = &[
    "disk Rename snap",
    "note SnapshotSaved",
    "send snapshot",
    "receive snapshot",
    "receive snapshot while starting",
    "note SnapshotInstalled",
    "note SnapshotInstalled while starting",
];

const ELECTION_STEPS: &[&str] = &[
    "send vote",
    "send vote response",
    "note BecameLeader",
    "send timeout now",
    "send append rejected",
];

/// Draws as many faults for each kind of step as the options say.
pub(super) fn draw(options: &Options, rng: &mut SimRng) -> Vec<TriggeredFault> {
    let kinds = [
        (REPAIR_STEPS, options.repair_triggers),
        (SNAPSHOT_STEPS, options.snapshot_triggers),
        (ELECTION_STEPS, options.election_triggers),
    ];
    let fault = |steps: &[&str]| TriggeredFault {
        on: EventKinds::Named(rng.pick(steps).to_owned()),
        skip: 0,
        effect: rng.pick(&[Effect::Power, Effect::Power, Effect::Kill, Effect::Isolate]),
        length_us: rng.exp_delay(options.second_fault_ms * 1000),
        ..TriggeredFault::draw(options, rng)
    };
    kinds.into_iter().flat_map(|(steps, count)| (0..count).map(move |_| steps)).map(fault).collect()
}
