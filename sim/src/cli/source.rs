//! The arguments that select a scenario: a seed or a file, and the world.

use std::path::Path;

use sim::report::Report;
use sim::rng::parse_seed;
use sim::scenario::Scenario;
use sim::worlds::script::Script;
use sim::worlds::{WorldKind, scenario_file};

use super::read;
use super::settings::Overrides;

/// A seed or a file, and the world.
#[derive(clap::Args)]
pub(super) struct ScenarioArgs {
    /// A seed (a number or a commit hash), or a file with a scenario or a script.
    #[arg(value_name = "SEED|FILE")]
    source: String,
    /// The world to run in. Default: the one that the file names, or else lockstep.
    #[arg(long, value_parser = WorldKind::parse)]
    world: Option<WorldKind>,
    /// The seed of a script's run.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    #[command(flatten)]
    settings: Overrides,
}

impl ScenarioArgs {
    /// Whether the source is a script.
    pub(super) fn is_script(&self) -> bool {
        self.source.ends_with(".script")
    }

    /// Runs the scenario or the script, and records the run.
    pub(super) fn record(&self) -> Result<(WorldKind, Report), String> {
        if !self.is_script() {
            let (world, scenario) = self.scenario()?;
            return Ok((world, world.run(&scenario, true)));
        }
        if self.world.is_some_and(|world| world != WorldKind::Lockstep) {
            return Err("scripts run only in lockstep".to_owned());
        }
        let mut script = Script::load(Path::new(&self.source))?;
        self.settings.apply(&mut script.options)?;
        Ok((WorldKind::Lockstep, script.run(self.seed, true)))
    }

    /// Loads or generates the scenario, and applies the overrides.
    pub(super) fn scenario(&self) -> Result<(WorldKind, Scenario), String> {
        if self.is_script() {
            return Err("a script has no plan of faults: edit its steps instead".to_owned());
        }
        if let Ok(seed) = parse_seed(&self.source) {
            let world = self.world.unwrap_or_default();
            return Ok((world, Scenario::with(seed, self.settings.options(world, seed)?)));
        }
        let text = read(Path::new(&self.source))
            .map_err(|e| format!("not a seed, and not a readable file: {e}"))?;
        let (named, mut scenario) =
            scenario_file::decode(&text).map_err(|e| format!("{}: {e}", self.source))?;
        let world = named.or(self.world).unwrap_or_default();
        if self.world.is_some_and(|requested| requested != world) {
            return Err(format!("{} is for the world \"{world}\": omit --world", self.source));
        }
        self.settings.apply(&mut scenario.options)?;
        Ok((world, scenario))
    }
}
