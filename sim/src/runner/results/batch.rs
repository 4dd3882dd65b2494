//! A batch of results: the runs of consecutive seeds, stored as one line of the results file.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The source version and the options of the runs, equal for all batches of one process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The commit, if it is known.
    pub commit: Option<String>,
    /// Whether the files differed from the commit.
    pub dirty: bool,
    /// Options that the user set, as NAME=VALUE.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<String>,
    /// The world of the runs.
    pub world: String,
}

/// One line of the results file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// The source and the options.
    #[serde(flatten)]
    pub origin: Origin,
    /// The first seed.
    pub first: u64,
    /// The number of seeds.
    pub seeds: u64,
    /// The total simulated time, in milliseconds.
    pub simulated_ms: u64,
    /// The seeds that had a violation.
    pub violations: Vec<u64>,
    /// Real milliseconds since the previous batch, or since the start.
    pub wall_ms: u64,
}

/// Finished runs that are in no batch yet. Threads finish out of order, so a run may have to wait
/// for the runs before it.
#[derive(Debug)]
pub struct FinishedRuns {
    origin: Origin,
    /// The first seed that is neither in a batch nor known to be skipped.
    next: u64,
    runs: BTreeMap<u64, RunSummary>,
}

#[derive(Clone, Copy, Debug)]
struct RunSummary {
    simulated_ms: u64,
    violation: bool,
}

impl FinishedRuns {
    /// Creates an empty set. The first seed will be `first`.
    pub const fn new(origin: Origin, first: u64) -> Self {
        Self { origin, next: first, runs: BTreeMap::new() }
    }

    /// Adds a finished run.
    pub fn add(&mut self, seed: u64, simulated_ms: u64, violation: bool) {
        self.runs.insert(seed, RunSummary { simulated_ms, violation });
    }

    /// Takes the finished runs from the last batch up to the first seed that is still running.
    pub fn take(&mut self, wall_ms: u64) -> Option<Batch> {
        let mut batch = Batch {
            origin: self.origin.clone(),
            first: self.next,
            seeds: 0,
            simulated_ms: 0,
            violations: Vec::new(),
            wall_ms,
        };
        while let Some(run) = self.runs.remove(&self.next) {
            batch.seeds += 1;
            batch.simulated_ms += run.simulated_ms;
            batch.violations.extend(run.violation.then_some(self.next));
            self.next += 1;
        }
        (batch.seeds > 0).then_some(batch)
    }

    /// Takes all finished runs, including those after seeds that never ran.
    pub fn take_all(&mut self, mut wall_ms: u64) -> Vec<Batch> {
        let mut batches = Vec::new();
        loop {
            batches.extend(self.take(std::mem::take(&mut wall_ms)));
            match self.runs.first_key_value() {
                Some((seed, _)) => self.next = *seed,
                None => return batches,
            }
        }
    }
}
