//! The determinism check: digests of a few runs, stored in a file. The same source must give the
//! same digests in every build, process and machine.

use crate::worlds::WorldKind;

/// The seeds whose digests are stored for each world.
const SEEDS: std::ops::Range<u64> = 0..8;

/// Runs the seeds in all worlds, and returns the text of the file.
pub fn generate() -> String {
    let mut text = "# World, seed, digest. They change only if a seed gets another meaning;\n\
                    # `sim digests --write FILE` updates them.\n"
        .to_owned();
    for world in WorldKind::ALL {
        for seed in SEEDS {
            let report = world.run(&world.scenario(seed), false);
            text.push_str(&format!("{world} {seed} {:016x}\n", report.digest));
        }
    }
    text
}

/// Repeats the runs that a digest file lists, and returns how many there are.
///
/// # Errors
/// The text is malformed, or a run has a different digest.
pub fn check(text: &str) -> Result<usize, String> {
    let mut runs = 0;
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [world, seed, digest] = fields[..] else {
            return Err(format!("{line:?} does not consist of world, seed and digest"));
        };
        let seed: u64 = seed.parse().map_err(|_| format!("{seed:?} is not a seed"))?;
        let world_kind = WorldKind::parse(world)?;
        let report = world_kind.run(&world_kind.scenario(seed), false);
        let got = format!("{:016x}", report.digest);
        if got != digest {
            return Err(format!("{world} {seed} gives {got} instead of {digest}"));
        }
        runs += 1;
    }
    Ok(runs)
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    fn check_reports_wrong_digests_and_malformed_lines() {
        assert_eq!(check("# nothing\n"), Ok(0));
        let message = check("lockstep 3 0000000000000000").expect_err("another digest");
        assert!(message.starts_with("lockstep 3 gives "), "{message}");
        let digest = message.split(' ').nth(3).expect("the digest that it gives");
        assert_eq!(check(&format!("# nothing\nlockstep 3 {digest}\n")), Ok(1));
        for line in ["lockstep 3", "lockstep x 00", "nowhere 3 00"] {
            assert!(check(line).is_err(), "{line}");
        }
    }

    /// The gate builds unit tests without optimization, and `sim/planted` has only the other worlds.
    #[test]
    #[cfg(feature = "world")]
    fn driver_has_the_recorded_digests_in_this_build() {
        let lines = include_str!("../../tests/digests.txt").lines();
        let lines: Vec<&str> = lines.filter(|line| line.starts_with("world ")).collect();
        assert_eq!(check(&lines.join("\n")), Ok(super::SEEDS.count()));
    }
}
