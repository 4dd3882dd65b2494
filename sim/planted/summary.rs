//! Summaries of the searches for planted bugs.

use std::collections::BTreeMap;

use sim_planted::runner::planted::{Bug, BugSearch};

const ORACLES_HEADER: &str = "\
| oracle | planted bugs that it was the first to find |
|---|---|";

/// A table of the bugs that each oracle was the first to find, from any starting seed.
pub(crate) fn by_oracle(searches: &[BugSearch]) -> String {
    let mut found: BTreeMap<&str, Vec<Bug>> = BTreeMap::new();
    for search in searches {
        for oracle in search.oracles() {
            found.entry(oracle).or_default().push(search.bug);
        }
    }
    let names = |bugs: &[Bug]| bugs.iter().map(|bug| format!("`{bug:?}`")).collect::<Vec<_>>();
    let row = |(oracle, bugs): (&&str, &Vec<Bug>)| {
        format!("\n| `{oracle}` | {} |", names(bugs).join(", "))
    };
    ORACLES_HEADER.to_owned() + &found.iter().map(row).collect::<String>()
}

/// Summarizes all bugs in one sentence. Each bug has a median cost to find it, in seeds and in
/// simulated seconds. The sentence reports the median of these costs over all bugs.
pub(crate) fn one_line(searches: &[BugSearch]) -> String {
    let median = |of: &dyn Fn(&BugSearch) -> u64| {
        let mut values: Vec<u64> = searches.iter().map(of).collect();
        values.sort_unstable();
        values.get(values.len().saturating_sub(1) / 2).copied().unwrap_or(0)
    };
    let max_seeds = searches.iter().map(|search| search.seeds().1).max().unwrap_or(0);
    format!(
        "{} bugs; half of them are found within {} seeds and {} simulated seconds, all within {max_seeds} \
         seeds of each base",
        searches.len(),
        median(&|search| search.seeds().0),
        median(&|search| search.simulated_ms().0) / 1000,
    )
}
