//! `sim digests`: shows whether two builds behave alike, for example before and after a refactoring.

use sim::worlds::WorldKind;

use super::output::print_line;

/// Print the world, the seed and the digest of some runs, to compare them with those of another build.
#[derive(clap::Args)]
pub(crate) struct Digests {
    /// Number of seeds in each world.
    #[arg(long, default_value_t = 8)]
    seeds: u64,
}

impl Digests {
    pub(crate) fn run(self) {
        for world in WorldKind::ALL {
            for seed in 0..self.seeds {
                let digest = world.run(&world.scenario(seed), false).digest;
                print_line(format_args!("{world} {seed} {digest:016x}"));
            }
        }
    }
}
