//! Counts how often the triggers that name a kind of event have fired.
//!
//! The name of a kind follows the core's types and the order of its events. After a change there, a
//! trigger could silently never fire again.

use std::collections::BTreeMap;

use crate::scenario::plan::EventKinds;

/// A trigger that was armed in this many runs without firing has probably lost its event.
const MIN_RUNS: usize = 20;

/// How often the triggers of one name were armed, and how many of those fired.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TriggerCount {
    /// The triggers that have waited for the event.
    pub armed: u64,
    /// Those that have caused their fault.
    pub fired: u64,
}

/// The counts of each named kind of event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TriggerCounts(pub BTreeMap<String, TriggerCount>);

impl TriggerCounts {
    /// Changes the count of a trigger, if it has a name.
    pub(crate) fn count(&mut self, on: &EventKinds, change: impl FnOnce(&mut TriggerCount)) {
        if let EventKinds::Named(name) = on {
            change(self.0.entry(name.clone()).or_default());
        }
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for (name, TriggerCount { armed, fired }) in &other.0 {
            let sum = self.0.entry(name.clone()).or_default();
            sum.armed += armed;
            sum.fired += fired;
        }
    }
}

/// Checks the runs of a swarm.
///
/// # Panics
/// If the triggers of a name were armed in many runs, and have never fired.
pub fn assert_triggers_fire<'a>(runs: impl Iterator<Item = &'a TriggerCounts>) {
    let mut fired_by_run: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for (name, count) in runs.flat_map(|run| &run.0) {
        fired_by_run.entry(name).or_default().push(count.fired);
    }
    fired_by_run.retain(|_, fired| fired.len() >= MIN_RUNS && fired.iter().all(|it| *it == 0));
    assert!(fired_by_run.is_empty(), "these triggers have never fired: {:?}", fired_by_run.keys());
}
