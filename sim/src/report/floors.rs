//! The share of the runs in which each oracle must reach a verdict.
//!
//! Most oracles judge each step of every run. The others need a phase or a client that only some runs
//! have, or a history that a run may fork on purpose. Such an oracle could fall silent unnoticed.

use super::significance::is_significantly_above;
use super::stats::Stats;

/// An oracle, the counter of its verdicts, and its lowest percentage of the runs in each of the [`WORLDS`].
type Floor = (&'static str, fn(&Stats) -> u64, [u64; 4]);

const WORLDS: [&str; 4] = ["lockstep", "world", "bootstrap", "migration"];

const FLOORS: &[Floor] = &[
    ("each oracle of the history", |it| it.final_states, [80, 80, 0, 0]),
    ("status", |it| it.statuses_checked, [55, 40, 0, 0]),
    ("remedies", |it| it.recoveries, [7, 7, 0, 0]),
    ("service", |it| it.service_requests, [5, 15, 3, 25]),
    ("service with its bound on latency", |it| it.prompt_requests, [2, 10, 3, 15]),
    ("operations", |it| it.operations, [22, 0, 0, 0]),
    ("routines", |it| it.routines, [0, 5, 70, 0]),
    ("neighbours", |it| it.clones, [18, 0, 0, 0]),
    ("divergence", |it| it.taken_out, [5, 0, 0, 0]),
    ("store_model", |it| it.checked_v2, [15, 12, 0, 0]),
    ("keyspace_model", |it| it.checked_v3, [15, 12, 0, 0]),
    ("pipelines", |it| it.pipelines, [8, 0, 0, 0]),
    ("backups", |it| it.restores_compared, [20, 15, 0, 0]),
    ("verify", |it| it.verified, [75, 60, 0, 0]),
    ("salvage", |it| it.salvages_compared, [70, 50, 0, 0]),
    ("fairness", |it| it.floods, [0, 3, 0, 0]),
    ("peer_secret", |it| it.enforced_secrets, [10, 3, 0, 0]),
];

/// The oracles that have reached a verdict in too few of the `runs` of a world. Each counter of
/// `runs_with` is the number of runs in which it was above 0.
pub fn silent_oracles(world: &str, runs_with: &Stats, runs: u64) -> Vec<&'static str> {
    let Some(column) = WORLDS.iter().position(|name| *name == world) else { return Vec::new() };
    let is_missed = |(_, verdicts, floors): &&Floor| {
        is_significantly_above(100 - floors[column], runs - verdicts(runs_with), runs)
    };
    FLOORS.iter().filter(is_missed).map(|(oracle, ..)| *oracle).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oracle_is_silent_only_if_it_misses_its_floor_by_more_than_chance() {
        let is_silent = |final_states, runs| {
            let runs_with = Stats { final_states, ..Stats::default() };
            silent_oracles("lockstep", &runs_with, runs).contains(&FLOORS[0].0)
        };
        assert!(!is_silent(70, 100));
        assert!(is_silent(50, 100));
        assert!(is_silent(7500, 10_000));
    }
}
