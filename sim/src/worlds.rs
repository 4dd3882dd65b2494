//! The worlds, which run a scenario: each drives members and clients, injects the faults, and
//! reports every event to the oracles.

mod convergence;
mod hosts;
mod lease_calls;
pub mod lockstep;
pub mod migration;
mod renewal_batch;
pub mod scenario_file;
pub mod script;
#[cfg(feature = "world")]
pub mod world;

use std::fmt;

use crate::options::Options;
use crate::report::Report;
use crate::scenario::Scenario;

/// The world in which a scenario runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WorldKind {
    /// The core alone, in a discrete-event simulation.
    #[default]
    Lockstep,
    /// The core and the production driver, on simulated machines.
    #[cfg(feature = "world")]
    Shell,
    /// Short runs of that world, which follow the Clustering Guide.
    #[cfg(feature = "world")]
    Bootstrap,
    /// The core among models of etcd members, in a discrete-event simulation.
    Migration,
}

impl WorldKind {
    /// All worlds.
    pub const ALL: &[Self] = &[
        Self::Lockstep,
        #[cfg(feature = "world")]
        Self::Shell,
        #[cfg(feature = "world")]
        Self::Bootstrap,
        Self::Migration,
    ];

    /// The name in commands and files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Lockstep => "lockstep",
            #[cfg(feature = "world")]
            Self::Shell => "world",
            #[cfg(feature = "world")]
            Self::Bootstrap => "bootstrap",
            Self::Migration => "migration",
        }
    }

    /// The world with this name.
    ///
    /// # Errors
    /// No world has this name.
    pub fn parse(name: &str) -> Result<Self, String> {
        let all = Self::ALL.iter().copied();
        all.clone().find(|world| world.name() == name).ok_or_else(|| {
            let names: Vec<&str> = all.map(Self::name).collect();
            format!("there is no world {name:?}; the worlds are {}", names.join(", "))
        })
    }

    /// Draws the options of a seed for this world.
    pub fn options(self, seed: u64) -> Options {
        match self {
            Self::Lockstep => Options::draw(seed).for_lockstep().with_one_last_phase(seed),
            #[cfg(feature = "world")]
            Self::Shell => {
                Options::draw(seed).for_world().with_v3_transport(seed).with_routines(seed)
            }
            #[cfg(feature = "world")]
            Self::Bootstrap => Options::draw_bootstrap(seed),
            Self::Migration => Options::draw_migration(seed),
        }
    }

    /// Draws the scenario of a seed for this world.
    pub fn scenario(self, seed: u64) -> Scenario {
        Scenario::with(seed, self.options(seed))
    }

    /// Draws the scenario of a seed, with the overrides from the environment.
    ///
    /// # Errors
    /// A value that is not a number.
    pub fn scenario_from_environment(self, seed: u64) -> Result<Scenario, String> {
        let mut options = self.options(seed);
        options.set_from_environment()?;
        Ok(Scenario::with(seed, options))
    }

    /// Runs a scenario in this world, and records it if `record`.
    pub fn run(self, scenario: &Scenario, record: bool) -> Report {
        match self {
            Self::Lockstep => lockstep::run(scenario, record),
            #[cfg(feature = "world")]
            Self::Shell | Self::Bootstrap => crate::worlds::world::run(scenario, record),
            Self::Migration => crate::worlds::migration::run(scenario, record),
        }
    }
}

impl fmt::Display for WorldKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
