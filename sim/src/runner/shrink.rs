//! Shrinks a failing scenario to a minimal one that fails in the same way.
//!
//! Any change to a scenario also changes everything that is drawn later in the run. So a smaller
//! scenario may miss the bug by bad luck alone. Each candidate therefore runs with a few seeds, its
//! own first. The whole search is deterministic.

mod steps;

#[cfg(test)]
mod tests;

use crate::report::{Kind, Report, Violation};
use crate::scenario::Scenario;

/// How many seeds each candidate gets.
const SEEDS_PER_CANDIDATE: u64 = 3;

/// Runs a scenario.
pub type RunFn<'a> = &'a dyn Fn(&Scenario) -> Report;

/// The result of the search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShrinkResult {
    /// The smallest failing scenario that was found, with a seed under which it fails.
    pub scenario: Scenario,
    /// The oracle that fires.
    pub oracle: &'static str,
    /// How many runs the search took.
    pub runs: u64,
}

struct Shrinker<'a> {
    run: RunFn<'a>,
    log: &'a mut dyn FnMut(String, &Scenario),
    best: Scenario,
    sig: Signature,
    /// The simulated time of the violation, in microseconds.
    failure_us: u64,
    /// The events of the first run. Without its faults a cluster serves more requests, so a smaller
    /// scenario can have a longer trace. That is no progress.
    max_events: u64,
    runs: u64,
    max_runs: u64,
}

/// Reduces a scenario with at most `max_runs` runs, and passes each successful step and its
/// result to `log`. Returns `None` if the scenario does not fail.
pub fn shrink(
    scenario: &Scenario,
    run: RunFn<'_>,
    max_runs: u64,
    log: &mut dyn FnMut(String, &Scenario),
) -> Option<ShrinkResult> {
    let Report { violation, stats, .. } = run(scenario);
    let (time, violation) = violation?;
    log(format!("{violation}"), scenario);
    let best = scenario.clone();
    let sig = Signature::of(&violation);
    let (failure_us, max_events) = (time / 1000, stats.events);
    let mut shrinker = Shrinker { run, log, best, sig, failure_us, max_events, runs: 1, max_runs };
    // A step may become possible again after others.
    while shrinker.round() && shrinker.runs < max_runs {}
    let Shrinker { best, sig, runs, .. } = shrinker;
    Some(ShrinkResult { scenario: best, oracle: sig.oracle, runs })
}

/// What two failures must have in common to count as the same.
#[derive(PartialEq, Eq)]
struct Signature {
    oracle: &'static str,
    /// `None` for a safety violation. Runs can fail to make progress in many ways, so the text of a
    /// liveness violation counts too, without its numbers.
    message: Option<String>,
}

impl Signature {
    fn of(violation: &Violation) -> Self {
        let is_word = |c: &char| c.is_alphabetic() || *c == ' ';
        let message = || violation.detail.chars().filter(is_word).collect::<String>();
        let message = (violation.kind == Kind::Liveness)
            .then(|| message().split_whitespace().collect::<Vec<_>>().join(" "));
        Self { oracle: violation.oracle, message }
    }
}

impl Shrinker<'_> {
    /// Tries a candidate, and keeps it if it fails in the same way.
    fn try_candidate(&mut self, step: &str, candidate: &Scenario) -> bool {
        // A deployment needs all its hosts, and only the options that suit its source.
        let options = &candidate.options;
        if *candidate == self.best
            || options.bootstrap > 0 && *options != options.clone().normalized()
        {
            return false;
        }
        for offset in 0..SEEDS_PER_CANDIDATE {
            if self.runs >= self.max_runs {
                return false;
            }
            self.runs += 1;
            let mut candidate = candidate.clone();
            candidate.seed = candidate.seed.wrapping_add(offset);
            let Report { violation, stats, .. } = (self.run)(&candidate);
            if let Some((time, violation)) = violation
                && Signature::of(&violation) == self.sig
                && stats.events <= self.max_events
            {
                let left =
                    format!("{} faults, {} events", candidate.plan.faults.len(), stats.events);
                (self.log)(format!("run {:>4}: {step}; {left}", self.runs), &candidate);
                self.failure_us = time / 1000;
                self.best = candidate;
                return true;
            }
        }
        false
    }

    /// Tries a change to the best scenario so far.
    fn try_change(&mut self, step: &str, change: impl FnOnce(&mut Scenario)) -> bool {
        let mut candidate = self.best.clone();
        change(&mut candidate);
        self.try_candidate(step, &candidate)
    }
}
