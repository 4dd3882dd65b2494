//! A scenario file: the JSON of a scenario, with the name of its world.

use serde::{Deserialize, Serialize};

use super::WorldKind;
use crate::options::Options;
use crate::scenario::Scenario;
use crate::scenario::plan::Plan;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    world: Option<String>,
    seed: u64,
    options: Options,
    plan: Plan,
}

/// Returns the text of a file, with one line for each option and each fault.
pub fn encode(world: WorldKind, scenario: &Scenario) -> String {
    let Scenario { seed, options, plan } = scenario;
    let options: Vec<String> =
        options.values().map(|(name, value)| format!("\n    \"{name}\": {value}")).collect();
    let faults: Vec<String> =
        plan.faults.iter().map(|fault| format!("\n      {}", line(fault))).collect();
    let (options, liveness, faults) = (options.join(","), line(&plan.liveness), faults.join(","));
    format!(
        r#"{{
  "world": "{world}",
  "seed": {seed},
  "options": {{{options}
  }},
  "plan": {{
    "calm": {liveness},
    "faults": [{faults}
    ]
  }}
}}
"#
    )
}

/// Parses a file. It need not name a world, and missing options are 0.
///
/// # Errors
/// The world is unknown, or the text is not a scenario. The message then has the position.
pub fn decode(text: &str) -> Result<(Option<WorldKind>, Scenario), String> {
    let Fields { world, seed, options, plan } =
        serde_json::from_str(text).map_err(|error| format!("not a scenario: {error}"))?;
    let world = world.as_deref().map(WorldKind::parse).transpose()?;
    Ok((world, Scenario { seed, options, plan }))
}

fn line(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("a plan can be written as JSON")
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINIMAL: &str = r#"{"seed": 1,
        "options": {"members": 3},
        "plan": {"calm": {"order": [], "healthy": 0, "down": []}, "faults": []}}"#;

    #[test]
    fn scenario_round_trips_with_its_world() {
        for &world in WorldKind::ALL {
            for seed in [0, 1, u64::MAX] {
                let mut scenario = world.scenario(seed);
                assert_eq!(decode(&encode(world, &scenario)), Ok((Some(world), scenario.clone())));
                scenario.plan.faults.clear();
                assert_eq!(decode(&encode(world, &scenario)), Ok((Some(world), scenario)));
            }
        }
    }

    #[test]
    fn world_and_options_may_be_missing() {
        let (world, scenario) = decode(MINIMAL).expect("a scenario");
        assert_eq!((world, scenario.options.members, scenario.options.loss_ppm), (None, 3, 0));
    }

    #[test]
    fn unknown_option_is_rejected_with_its_line() {
        let error = decode(&MINIMAL.replace("members", "membres")).expect_err("a typo");
        assert!(error.contains("unknown field `membres`"), "{error}");
        assert!(error.contains("at line 2 "), "{error}");
    }
}
