//! The core as it ships passes every script in `sim/regressions/`. The tour runs each with one
//! seed, and `sim/planted/tests` also runs them with their bugs.

use std::path::Path;

use sim::report::excuses::Excuse;
use sim::worlds::script::{REGRESSION_SEEDS, Script, script_files};

#[test]
fn regression_scripts_are_clean() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("regressions");
    let paths = script_files(&folder).expect("the folder of regressions");
    assert!(paths.len() >= 25, "only {} regressions in {}", paths.len(), folder.display());
    for path in paths {
        let script = Script::load(&path).expect("a valid script");
        for seed in 0..REGRESSION_SEEDS {
            let verdict = script.check(seed, None);
            verdict.unwrap_or_else(|error| panic!("{} --seed {seed}: {error}", path.display()));
        }
    }
}

/// A start misreads its only snapshot twice, and waits for peers that have no quorum without it.
const MISLED_START: &str = "
    members unlucky a b
    set snapshot_count=20 catch_up_entries=1 log_bytes=4000 small_snapshot=1
    settle unlucky a b
    kill unlucky
    sleep 2s
    settle a b
    put a count=50 bytes=100
    settle a b
    start unlucky                       # it receives a snapshot, which its log cannot replace
    settle unlucky a b
    sleep 2s
    kill b unlucky
    misread unlucky
    start unlucky
    wait unlucky input Bytes QUORSNP    # the load fails
    wait unlucky input Bytes QUORSNP    # the search for damage finds none, so it loads again
    misread unlucky
    wait unlucky note Waiting
";

/// Runs a script with each seed, and checks whether it ends with a misled start.
fn assert_clean(script: &str, is_misled: bool) {
    let script = Script::parse(script).expect("a valid script");
    for seed in 0..REGRESSION_SEEDS {
        assert_eq!(script.check(seed, None), Ok(()), "seed {seed}");
        let stats = script.run(seed, false).stats;
        assert_eq!(stats.has_excuse(Excuse::MisledStart), is_misled, "seed {seed}");
    }
}

#[test]
fn misled_start_recovers_once_its_peers_have_a_quorum() {
    assert_clean(MISLED_START, true);
}

/// This is the remedy in `docs/operate/repair.md`.
#[test]
fn misled_start_recovers_without_that_quorum_after_a_restart() {
    assert_clean(&format!("{MISLED_START}restart unlucky\nexpect unlucky note Ready"), false);
}
