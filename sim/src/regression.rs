//! Regressions: earlier failures, stored as scenarios under `sim/regressions/`.
//!
//! A seed loses its meaning when the generator changes; a scenario contains the whole input. Its
//! run must have no violation, and must still reach the situation in which it once failed.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::report::Report;
use crate::scenario::Scenario;

/// The content of a regression file.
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
    /// Minimum values of counters, which prove that the run still reaches the situation.
    pub reaches: BTreeMap<String, u64>,
    /// The scenario to run.
    pub scenario: Scenario,
}

impl Regression {
    /// Reads a regression.
    ///
    /// # Errors
    /// A description of the parse error and its position.
    pub fn from_json(text: &str) -> Result<Self, String> {
        serde_json::from_str(text).map_err(|e| format!("not a regression: {e}"))
    }

    /// Checks a run of the scenario.
    ///
    /// # Errors
    /// The violation, or the counter that the run no longer reaches.
    pub fn check(&self, report: &Report) -> Result<(), String> {
        if let Some((time, violation)) = &report.violation {
            return Err(format!("{violation} at {} ms", time / 1_000_000));
        }
        for (name, min) in &self.reaches {
            let counter = report.stats.values().find(|(counter, _)| counter == name);
            let (_, value) = counter.ok_or_else(|| format!("there is no counter {name:?}"))?;
            if value < *min {
                let stats = &report.stats;
                return Err(format!("{name} is {value}, but must be at least {min}: {stats}"));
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
        let message = regression.check(&missed).expect_err("a counter is too low");
        assert!(message.starts_with("no_space is 0, but must be at least 1"), "{message}");
        let mut broken = good.clone();
        broken.violation = Some((5_000_000, Violation::safety("oracle", 1, "wrong".to_owned())));
        let message = regression.check(&broken).expect_err("the run has a violation");
        assert_eq!(message, "oracle at node 1: wrong at 5 ms");
        regression.reaches.insert("nonsense".to_owned(), 0);
        assert!(regression.check(&good).is_err());
        assert!(Regression::from_json("{}").is_err());
    }
}
