//! Tests of the `lockstep` world with a toy member. The correct toy passes, and the intended oracle
//! detects each buggy one.

mod member;

use member::Toy;
use sim::options::Options;
use sim::oracle::Kind;
use sim::plan::{Fault, TimedFault, WrongList};
use sim::report::Report;
use sim::runner;
use sim::scenario::Scenario;
use sim::stats::{MIGRATION_COUNTERS, Stats, V3_COUNTERS, WORLD_COUNTERS};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Options for the toy. It has no watches and no expiry, and reads its member list from its flags.
/// It cannot handle full disks, a lack of file descriptors, lost data or membership changes. At
/// startup it syncs the data that it reads, but does not rewrite it.
fn options(seed: u64) -> Options {
    Options {
        watchers: 0,
        ttl_writers: 0,
        v2_wide: 0,
        burst_size: 0,
        full_mean_ms: 0,
        triggers: 0,
        aimed_triggers: 0,
        no_files_mean_ms: 0,
        dir_sync_error_ppm: 0,
        sync_error_kills: 0,
        wrong_list_mean_ms: 0,
        wipe_mean_ms: 0,
        file_losses: 0,
        change_mean_ms: 0,
        spares: 0,
        swap_mean_ms: 0,
        grows: 0,
        forced_starts: 0,
        old_copy_mean_ms: 0,
        discovery: 0,
        discovery_mean_ms: 0,
        extra: 0,
        srv: 0,
        ..Options::draw(seed).without_v3()
    }
}

fn run(fault: u8, seed: u64) -> Report {
    member::FAULT.set(fault);
    runner::run::<Toy>(&Scenario::with(seed, options(seed)), false)
}

#[test]
fn correct_toy_passes_all_oracles() {
    let mut stats = Stats::default();
    for seed in 0..100 {
        let report = run(member::NO_BUG, seed);
        if let Some((time, violation)) = &report.violation {
            panic!("seed {seed} at {time}: {violation}\n{}", report.scenario.options);
        }
        stats.add(&report.stats);
    }
    println!("{stats}");
    let unused = [
        // The toy has a single file, whose name is durable before the toy acknowledges anything.
        "entries_dropped",
        "no_space",
        "disks_full",
        "triggered",
        "out_of_files",
        "unopened",
        "files_refused",
        "dir_sync_errors",
        "late_news",
        // The toy has no wide clients.
        "checked_v2",
        "bursts",
        "streamed_v3",
        "fragments",
        // The toy has no limits.
        "held_back",
        "uncommitted_full",
        "snapshots_given_up",
        "applied_in_parts",
        "snapshots_by_bytes",
        "compacted_by_bytes",
        "clients_full",
        "unknown_dropped",
        "watched",
        "cleared",
        "http_failed",
        "torn_tails",
        "undecided",
        "snapshots_saved",
        "snapshots_installed",
        "transfers",
        "transfers_interrupted",
        "changes",
        "joined",
        "joins_refused",
        "all_quorate",
        "removed",
        "leaders_removed",
        "removed_apart",
        "grown_to_two",
        "shrunk_to_one",
        "stranded",
        "first_deaths",
        "imports",
        "promotions",
        "promotions_refused",
        // Faults never corrupt the toy's file, and the toy starts without contacting its peers.
        "rotten",
        "files_lost",
        "directories_lost",
        "misreads",
        "damage_refused",
        "damage_exits",
        "force_flags",
        "forces_interrupted",
        "foundings_interrupted",
        "wiped",
        "wiped_refused",
        "wrong_lists",
        "lists_refused",
        "restored",
        "behind",
        "brought_back",
        "untold",
        "swapped",
        "swapped_refused",
        "twins",
        "twins_refused",
        "names_wrong",
        "names_refused",
        "service_troubles",
        "no_place",
        "discovered_v3",
        // The toy has no corruption checks.
        "digests_matched",
        "divergences",
        "taken_out",
        "back_in_service",
        "disputes",
        "operations",
    ];
    for (name, value) in stats.values() {
        // The toy has no v3 API.
        let is_unused = [&unused[..], &V3_COUNTERS, MIGRATION_COUNTERS, WORLD_COUNTERS]
            .concat()
            .contains(&name);
        assert!(value > 0 || is_unused, "{name} never happened");
    }
}

#[test]
fn seed_reproduces_the_same_run() {
    for seed in 0..10 {
        assert_eq!(run(member::NO_BUG, seed), run(member::NO_BUG, seed));
    }
    assert_ne!(run(member::NO_BUG, 1).digest, run(member::NO_BUG, 2).digest);
}

#[test]
fn recording_does_not_change_the_run() {
    let unrecorded = run(member::NO_BUG, 3);
    let mut recorded = runner::run::<Toy>(&Scenario::with(3, options(3)), true);
    assert!(recorded.recording.len() > 1000);
    recorded.recording.clear();
    assert_eq!(unrecorded, recorded);
}

#[test]
fn plan_stays_valid_when_shrunk() {
    member::FAULT.set(member::NO_BUG);
    for seed in 0..10 {
        let mut scenario = Scenario::with(seed, Options { members: 5, ..options(seed) });
        let mut alternate = false;
        scenario.plan.faults.retain(|_| {
            alternate = !alternate;
            alternate
        });
        scenario.options.members = 3;
        let report = runner::run::<Toy>(&scenario, false);
        assert_eq!(report.violation, None);
        assert_eq!(report.scenario, scenario);
    }
}

/// Runs seeds until one of the oracles fires.
fn assert_detected(fault: u8, oracles: &[&str]) {
    let mut fired = Vec::new();
    for seed in 0..200 {
        let Some((_, violation)) = run(fault, seed).violation else { continue };
        if oracles.contains(&violation.oracle) {
            return;
        }
        fired.push(violation.to_string());
    }
    panic!("none of {oracles:?} fired; others that did: {fired:#?}");
}

#[test]
fn two_votes_in_a_term_are_detected() {
    assert_detected(member::VOTES_TWICE, &["durability"]);
}

#[test]
fn two_leaders_in_a_term_are_detected() {
    assert_detected(member::LEADS_WITHOUT_MAJORITY, &["election_safety"]);
}

#[test]
fn message_sent_before_sync_is_detected() {
    assert_detected(member::SENDS_BEFORE_SYNC, &["durability"]);
}

#[test]
fn forgotten_vote_is_detected() {
    assert_detected(member::FORGETS_VOTE, &["durability"]);
}

#[test]
fn commit_without_quorum_is_detected() {
    assert_detected(member::COMMITS_ALONE, &["state_machine_safety"]);
    assert_detected(member::COMMITS_ALONE, &["leader_completeness"]);
}

#[test]
fn quorum_read_served_locally_is_detected() {
    assert_detected(member::READS_LOCALLY, &["monotonic_reads"]);
    // A client that sends few requests cannot notice by itself that it has read an old value.
    let few_requests = |seed| Options {
        registers: 30,
        inserters: 0,
        counters: 0,
        keys: 1,
        think_mean_ms: 20_000,
        safety_ms: 8000,
        isolate_mean_ms: 2000,
        ..options(seed)
    };
    let is_detected = |seed| {
        let report = runner::run::<Toy>(&Scenario::with(seed, few_requests(seed)), false);
        report.violation.is_some_and(|(_, violation)| violation.oracle == "linearizability")
    };
    assert!((0..200).any(is_detected));
}

#[test]
fn diverging_state_machine_is_detected() {
    assert_detected(member::APPLIES_DIFFERENTLY, &["state_equality"]);
    assert_detected(member::APPLIES_DIFFERENTLY, &["event_history"]);
}

#[test]
fn vote_for_shorter_log_is_detected() {
    assert_detected(member::VOTES_FOR_SHORT_LOGS, &["leader_completeness"]);
}

#[test]
fn append_after_mismatched_entry_is_detected() {
    assert_detected(member::IGNORES_GAPS, &["state_machine_safety"]);
}

#[test]
fn response_before_commit_is_detected() {
    assert_detected(member::REPLIES_EARLY, &["acknowledged_writes", "index_history"]);
}

#[test]
fn stale_read_after_restart_is_detected() {
    assert_detected(member::READY_AT_ONCE, &["monotonic_reads"]);
}

#[test]
fn cluster_without_elections_violates_only_liveness() {
    assert_detected(member::NEVER_CAMPAIGNS_AGAIN, &["liveness"]);
    let fired = (0..30).filter_map(|seed| run(member::NEVER_CAMPAIGNS_AGAIN, seed).violation);
    let others = fired.filter(|(_, violation)| violation.kind != Kind::Liveness);
    assert_eq!(others.map(|(_, violation)| violation.to_string()).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn ignored_sync_error_is_detected() {
    assert_detected(member::IGNORES_FAILED_SYNC, &["fault_halts"]);
}

#[test]
fn wrong_value_in_response_is_detected() {
    assert_detected(member::REPLIES_WRONG_VALUE, &["index_history"]);
}

/// The next write would sync the file. So a power loss must come soon after a kill.
#[test]
fn trusting_an_unsynced_file_is_detected() {
    let detected = (0..200).any(|seed| {
        member::FAULT.set(member::TRUSTS_UNSYNCED_FILE);
        let options = Options {
            kill_mean_ms: 500,
            power_mean_ms: 500,
            down_ms: 50,
            disk_sync_us: 20_000,
            members: 3,
            ..options(seed)
        };
        let report = runner::run::<Toy>(&Scenario::with(seed, options), false);
        report.violation.is_some_and(|(_, v)| v.oracle == "durability")
    });
    assert!(detected, "the durability oracle did not fire");
}

/// The toy keeps no record of its peers, so no member can detect that a peer's data is old.
#[test]
fn run_ends_without_verdict_if_data_loss_is_undetectable() {
    member::FAULT.set(member::NO_BUG);
    let mut undetected_losses = 0;
    for seed in 0..50 {
        let options = Options { old_copy_mean_ms: 3000, ..options(seed) };
        let report = runner::run::<Toy>(&Scenario::with(seed, options), false);
        assert_eq!(report.violation, None, "seed {seed}");
        undetected_losses += report.stats.untold;
    }
    assert!(undetected_losses > 0, "no run ended with an undetectable data loss");
}

/// Two of three members lose their data just before the end, so that no quorum is left.
fn run_without_quorum(fault: u8, seed: u64) -> Report {
    member::FAULT.set(fault);
    let options = Options { members: 3, wipe_most: 1, safety_ms: 5000, ..options(seed) };
    let mut scenario = Scenario::with(seed, options);
    let at_us = scenario.options.safety_ms * 1000 - 1;
    let wipe = |host| TimedFault { at_us, fault: Fault::Wipe { host, down_us: 1_000_000 } };
    scenario.plan.faults.extend([wipe(0), wipe(1)]);
    runner::run::<Toy>(&scenario, false)
}

#[test]
fn client_history_is_checked_when_no_quorum_is_left() {
    let stranded_runs = |fault| {
        let reports = (0..200).map(move |seed| run_without_quorum(fault, seed));
        reports.filter(|report| report.stats.stranded > 0)
    };
    let mut correct = stranded_runs(member::NO_BUG).peekable();
    assert!(correct.peek().is_some(), "no run was left without a quorum");
    for report in correct {
        assert_eq!(report.violation, None, "{}", report.scenario.seed);
    }
    let violations = stranded_runs(member::READS_LOCALLY).filter_map(|report| report.violation);
    assert!(violations.map(|(_, v)| v.oracle).any(|oracle| oracle == "linearizability"));
}

/// The toy forms a cluster without asking other members.
#[test]
fn cluster_formed_from_different_lists_is_detected() {
    member::FAULT.set(member::NO_BUG);
    let mut scenario = Scenario::with(1, Options { members: 3, ..options(1) });
    let fault =
        Fault::WrongList { host: 2, list: WrongList::Token, down_us: 0, length_us: 60_000_000 };
    scenario.plan.faults = vec![TimedFault { at_us: 0, fault }];
    let report = runner::run::<Toy>(&scenario, false);
    let (_, violation) = report.violation.expect("a violation");
    assert_eq!(violation.oracle, "forms_together");
}

#[test]
fn entry_differing_between_followers_is_detected() {
    assert_detected(member::RENUMBERS_ENTRIES, &["log_matching"]);
}

#[test]
fn duplicate_proposal_is_detected() {
    assert_detected(member::PROPOSES_TWICE, &["acknowledged_writes"]);
}

#[test]
fn busy_loop_is_detected() {
    assert_detected(member::BUSY_LOOPS, &["progress"]);
}

#[test]
fn panic_is_reported_with_its_stats() {
    member::FAULT.set(member::PANICS);
    let scenario = Scenario::with(1, options(1));
    let [unrecorded, recorded] = [false, true].map(|record| runner::run::<Toy>(&scenario, record));
    let (time, violation) = unrecorded.violation.as_ref().expect("it panics");
    assert_eq!((violation.oracle, violation.detail.as_str()), ("no_panic", "twenty are too many"));
    assert!(
        *time > 0 && unrecorded.stats.simulated_ms == time / 1_000_000,
        "{time} {}",
        unrecorded.stats
    );
    assert!(unrecorded.stats.events > 100 && unrecorded.stats.leaders > 0, "{}", unrecorded.stats);
    assert_eq!(unrecorded, Report { recording: Vec::new(), ..recorded });
}
