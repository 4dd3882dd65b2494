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
        plan.add_unapplied_changes(&options, seed);
        plan.add_unwitnessed_rollback(&options, seed);
        plan.add_unreadable_values(&options, seed);
        Self { seed, options, plan }
    }
}
