//! Summaries over all hunts.

use std::collections::BTreeMap;

use sim_planted::planted::{Bug, BugSearch};

/// The head of the table of oracles.
const ORACLES_HEADER: &str = "\
| oracle | planted bugs that it was the first to find |
|---|---|";

/// A table of the bugs that each oracle was the first to find, from any base.
pub(crate) fn by_oracle(hunts: &[BugSearch]) -> String {
    let mut found: BTreeMap<&str, Vec<Bug>> = BTreeMap::new();
    for hunt in hunts {
        for oracle in hunt.oracles() {
            found.entry(oracle).or_default().push(hunt.bug);
        }
    }
    let names = |bugs: &[Bug]| bugs.iter().map(|bug| format!("`{bug:?}`")).collect::<Vec<_>>();
    let row = |(oracle, bugs): (&&str, &Vec<Bug>)| {
        format!("\n| `{oracle}` | {} |", names(bugs).join(", "))
    };
    ORACLES_HEADER.to_owned() + &found.iter().map(row).collect::<String>()
}

/// One sentence about all bugs, with the medians of the bugs' median numbers of seeds and simulated
/// seconds.
pub(crate) fn one_line(hunts: &[BugSearch]) -> String {
    let median = |of: &dyn Fn(&BugSearch) -> u64| {
        let mut values: Vec<u64> = hunts.iter().map(of).collect();
        values.sort_unstable();
        values.get(values.len().saturating_sub(1) / 2).copied().unwrap_or(0)
    };
    let most = hunts.iter().map(|hunt| hunt.seeds().1).max().unwrap_or(0);
    format!(
        "{} bugs; half of them are found within {} seeds and {} simulated seconds, all within {most} \
         seeds of each base",
        hunts.len(),
        median(&|hunt| hunt.seeds().0),
        median(&|hunt| hunt.simulated_ms().0) / 1000,
    )
}
