//! A scenario: the complete input of a run, which fully determines it.
//!
//! A seed also yields a scenario, but a different one after any change to how options and faults
//! are drawn. So a run worth keeping is stored as a scenario, in JSON.

#[cfg(feature = "world")]
pub(crate) mod deployment;
pub mod plan;

use serde::{Deserialize, Serialize};

use crate::options::Options;
use crate::rng::{RngStream, SimRng};
use crate::scenario::plan::Plan;

/// The whole input of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// The seed of all random draws during the run.
    pub seed: u64,
    /// The settings of the run.
    pub options: Options,
    /// The faults of the run.
    pub plan: Plan,
}

impl Scenario {
    /// Draws the scenario of a seed.
    pub fn draw(seed: u64) -> Self {
        Self::with(seed, Options::draw(seed))
    }

    /// The scenario of a seed with these options. Options that exclude each other are turned off.
    pub fn with(seed: u64, options: Options) -> Self {
        let options = options.normalized();
        if options.bootstrap > 0 {
            return Self { seed, plan: Plan::draw_bootstrap(&options, seed), options };
        }
        let mut plan = Plan::draw(&options, &mut SimRng::new(seed, RngStream::Faults));
        plan.add_file_losses(&options, seed);
        plan.add_damage(&options, seed);
        plan.add_careless(&options, seed);
        plan.add_triggered(&options, seed);
        plan.add_orchestrator(&options, seed);
        plan.add_late_name(&options, seed);
        plan.add_rare_mistakes(&options, seed);
        plan.add_unreadable_values(&options, seed);
        Self { seed, options, plan }
    }

    /// Parses the output of [`to_json`](Self::to_json). Missing options are 0.
    ///
    /// # Errors
    /// A description of the parse error and its position.
    pub fn from_json(text: &str) -> Result<Self, String> {
        serde_json::from_str(text).map_err(|e| format!("not a scenario: {e}"))
    }

    /// The scenario as JSON, with one line for each option and each fault.
    pub fn to_json(&self) -> String {
        let options: Vec<String> =
            self.options.values().map(|(name, value)| format!("    \"{name}\": {value}")).collect();
        let faults: Vec<String> =
            self.plan.faults.iter().map(|planned| format!("      {}", line(planned))).collect();
        let faults = if faults.is_empty() {
            "[]".to_owned()
        } else {
            format!("[\n{}\n    ]", faults.join(",\n"))
        };
        format!(
            "{{\n  \"seed\": {},\n  \"options\": {{\n{}\n  }},\n  \"plan\": {{\n    \"calm\": {},\n    \
             \"faults\": {faults}\n  }}\n}}\n",
            self.seed,
            options.join(",\n"),
            line(&self.plan.liveness),
        )
    }
}

fn line(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("a plan can be written as JSON")
}

#[cfg(test)]
mod tests {
    use super::Scenario;

    #[test]
    fn scenario_round_trips_through_json() {
        for seed in [0, 1, u64::MAX] {
            let mut scenario = Scenario::draw(seed);
            assert_eq!(Scenario::from_json(&scenario.to_json()), Ok(scenario.clone()));
            scenario.plan.faults.clear();
            assert_eq!(Scenario::from_json(&scenario.to_json()), Ok(scenario));
        }
    }

    #[test]
    fn missing_options_are_zero_and_unknown_ones_are_rejected() {
        let text = r#"{"seed": 1, "options": {"members": 3},
            "plan": {"calm": {"order": [], "healthy": 0, "down": []}, "faults": []}}"#;
        let scenario = Scenario::from_json(text).expect("a scenario");
        assert_eq!(scenario.options.members, 3);
        assert_eq!(scenario.options.loss_ppm, 0);
        let error = Scenario::from_json(&text.replace("members", "membres")).expect_err("unknown");
        assert!(error.contains("unknown field `membres`"), "{error}");
    }
}
