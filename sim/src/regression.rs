//! Regressions: earlier failures, kept as scenarios under `sim/regressions/`.
//!
//! A seed loses its meaning when the way of drawing changes; a scenario contains everything. Its
//! run must break no promise, and must still get to the point where it once failed.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::report::Report;
use crate::scenario::Scenario;

/// A regression.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Regression {
    /// What went wrong, in one sentence.
    pub name: String,
    /// The cause, and the fix.
    pub found: String,
    /// The world in which it was found.
    pub world: String,
    /// The oracle that fired.
    pub oracle: String,
    /// Counters of the run, with the least value that proves that the run still gets to the point.
    pub reaches: BTreeMap<String, u64>,
    /// The scenario to run.
    pub scenario: Scenario,
}

impl Regression {
    /// Reads a regression.
    ///
    /// # Errors
    /// What is wrong with the text, and where.
    pub fn from_json(text: &str) -> Result<Self, String> {
        serde_json::from_str(text).map_err(|e| format!("not a regression: {e}"))
    }

    /// Judges a run of the scenario.
    ///
    /// # Errors
    /// The broken promise, or the counter that the run no longer reaches.
    pub fn check(&self, report: &Report) -> Result<(), String> {
        if let Some((time, violation)) = &report.violation {
            return Err(format!("{violation} at {} ms", time / 1_000_000));
        }
        for (name, min) in &self.reaches {
            match report.stats.values().find(|(counter, _)| counter == name) {
                None => return Err(format!("there is no counter {name:?}")),
                Some((_, value)) if value < *min => {
                    return Err(format!(
                        "{name} is {value}, but must be at least {min}: {}",
                        report.stats
                    ));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Regression;
    use crate::oracle::Violation;
    use crate::report::Report;
    use crate::scenario::Scenario;
    use crate::stats::Stats;

    #[test]
    fn check_requires_no_violation_and_minimum_counters() {
        let scenario = Scenario::draw(1);
        let text = format!(
            r#"{{"name": "", "found": "", "world": "lockstep", "oracle": "liveness",
            "reaches": {{"leaders": 2, "no_space": 1}}, "scenario": {}}}"#,
            scenario.to_json()
        );
        let mut regression = Regression::from_json(&text).expect("a regression");
        let stats = Stats { leaders: 2, no_space: 1, ..Stats::default() };
        let good = Report { scenario, stats, digest: 0, violation: None, recording: Vec::new() };
        assert_eq!(regression.check(&good), Ok(()));
        let mut missed = good.clone();
        missed.stats.no_space = 0;
        let message = regression.check(&missed).expect_err("it got nowhere");
        assert!(message.starts_with("no_space is 0, but must be at least 1"), "{message}");
        let mut broken = good.clone();
        broken.violation = Some((5_000_000, Violation::safety("oracle", 1, "wrong".to_owned())));
        let message = regression.check(&broken).expect_err("it broke a promise");
        assert_eq!(message, "oracle at node 1: wrong at 5 ms");
        regression.reaches.insert("nonsense".to_owned(), 0);
        assert!(regression.check(&good).is_err());
        assert!(Regression::from_json("{}").is_err());
    }
}
