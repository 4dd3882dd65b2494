//! The core as it ships passes every script in `sim/regressions/`. The tour runs each with one
//! seed, and `sim/planted/tests` also runs them with their bugs.

use std::path::Path;

use quorate_core::base::note::Note;
use sim::report::excuses::Excuse;
use sim::report::record::Traced;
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
        assert_eq!(stats.misled_starts > 0, is_misled, "seed {seed}");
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

/// A founder is removed before it has formed. Auth then keeps it out, as it has no peer certificate.
const LOCKED_OUT_POD: &str = "
    members late leader a b c
    set auto_join=1 successors=1 v3_tenants=1 v3_users=1 root_password=1
    set unchecked_changes=1 election_ms=3000 liveness_ms=10000
    wait late note BootDecided
    stall late                          # it agrees to form the cluster, but writes no log
    wait leader note BecameLeader
    stall leader                        # in mixed mode, the late founder is expected to converge
    isolate late
    restart late
    sleep 1s
    wait late input Http                # the removal precedes its next query
    remove late via a
";

#[test]
fn pod_that_is_locked_out_need_not_converge() {
    let script = Script::parse(LOCKED_OUT_POD).expect("a valid script");
    for seed in 0..REGRESSION_SEEDS {
        let report = script.run(seed, false);
        assert_eq!(report.violation, None, "seed {seed}");
        assert!(report.stats.late_removals > 0, "seed {seed}");
    }
}

/// Only the leader knows that the restored member once had newer data.
const UNWITNESSED_ROLLBACK: &str = "
    members leader copied absent
    wait leader note BecameLeader
    settle
    kill absent
    copy copied
    put leader count=5
    settle leader copied
    kill leader
    restore copied
    start absent
    sleep 10s
    start leader
";

#[test]
fn older_copy_that_no_peer_can_detect_ends_the_run_without_a_verdict() {
    let script = Script::parse(UNWITNESSED_ROLLBACK).expect("a valid script");
    for seed in 0..REGRESSION_SEEDS {
        let report = script.run(seed, false);
        assert_eq!(report.violation, None, "seed {seed}");
        assert!(report.stats.has_excuse(Excuse::UndetectedLoss), "seed {seed}");
    }
}

/// Checks that the member with the highest priority gets no handover between `fault` and `repair`,
/// and gets one afterwards.
fn assert_handover_waits(fault: &str, repair: &str) {
    let script = format!(
        "members preferred deputy other
        set priority_seed=3             # the priorities are 2, 1 and 0
        sleep 15s
        wait preferred timer CheckQuorum
        kill preferred
        sleep 15s
        wait deputy timer CheckQuorum
        start preferred
        settle preferred deputy other
        {fault}
        sleep 20s
        {repair}
        expect preferred note BecameLeader"
    );
    let script = Script::parse(&script).expect("a valid script");
    let is_step =
        |event: &Traced, name: &str| matches!(event, Traced::Step(it) if it.starts_with(name));
    for seed in 0..REGRESSION_SEEDS {
        let report = script.run(seed, true);
        assert_eq!(report.violation, None, "seed {seed}");
        // The trace shows a step when it is complete.
        let events = report.recording.iter().map(|entry| &entry.event);
        let mut events = events.skip_while(|it| !is_step(it, "settle"));
        let is_transfer = |event: &Traced| matches!(event, Traced::Note(Note::Transferring { .. }));
        let first = events.find(|it| is_transfer(it) || is_step(it, "sleep"));
        assert!(first.is_some_and(|it| is_step(it, "sleep")), "seed {seed}: {first:?}");
    }
}

/// The log file still has room, so the member keeps up, and only its own report shows the fault.
#[test]
fn priority_handover_waits_while_the_target_has_a_full_disk() {
    assert_handover_waits("fill preferred\nput deputy count=35 bytes=1000", "free preferred");
}

#[test]
fn priority_handover_waits_while_the_target_has_a_stalled_disk() {
    assert_handover_waits("stall preferred\nput deputy count=1", "unstall preferred");
}
