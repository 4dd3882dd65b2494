//! Overrides of simulation options, from `--set` and the environment.

use sim::options::Options;
use sim::worlds::WorldKind;

/// `--set`, and the environment.
#[derive(clap::Args)]
pub(super) struct Overrides {
    /// Set an option of every run. SIM_NAME=VALUE in the environment does the same.
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = parse)]
    set: Vec<(String, String)>,
}

fn parse(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    let name = name.to_lowercase();
    Options::draw(0).set(&name, value)?;
    Ok((name, value.to_owned()))
}

impl Overrides {
    /// The options of a seed in a world, with the overrides applied. An override that fails for one
    /// seed fails for all.
    pub(super) fn options(&self, world: WorldKind, seed: u64) -> Result<Options, String> {
        let mut options = world.options(seed);
        self.apply(&mut options)?;
        Ok(options)
    }

    pub(super) fn apply(&self, options: &mut Options) -> Result<(), String> {
        options.set_from_environment()?;
        self.set.iter().try_for_each(|(name, value)| options.set(name, value))
    }

    /// All overrides, as `NAME=VALUE`.
    pub(super) fn assignments(&self) -> Vec<String> {
        let from_env = |name: &&str| {
            let value = std::env::var(format!("SIM_{}", name.to_uppercase())).ok()?;
            Some(format!("{name}={value}"))
        };
        let set = self.set.iter().map(|(name, value)| format!("{name}={value}"));
        Options::NAMES.iter().filter_map(from_env).chain(set).collect()
    }
}
