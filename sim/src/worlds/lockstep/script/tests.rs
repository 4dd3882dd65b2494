//! Mistakes that the simulator itself once made. Each test reaches the situation with a script, and
//! compares it with one that differs in the decisive step.

use crate::report::record::Traced;
use crate::worlds::hosts::liveness;
use crate::worlds::lockstep::World;
use crate::worlds::script::Script;

/// Forms a cluster of five whose member `late` has agreed to form, but has no log and is down.
const LATE_STARTER: &str = "
    members late leader a b c
    spares joiner
    set unchecked_changes=1
    wait late note BootDecided
    stall late
    wait leader note BecameLeader
    settle leader a b c
    kill late";

fn script(text: &str) -> Script {
    Script::parse(text).expect("a valid script")
}

/// The hosts that are healthy in the liveness phase of a clean run; `None` if it has no such phase.
fn healthy_hosts(text: &str) -> Option<Vec<usize>> {
    let report = script(text).run(1, true);
    assert_eq!(report.violation, None);
    report.recording.into_iter().find_map(|entry| match entry.event {
        Traced::LivenessBegin(healthy) => Some(healthy),
        _ => None,
    })
}

/// The world at the moment at which the script has ended.
fn run_steps(text: &str) -> World {
    let mut world = script(text).world(1, false);
    while world.script.is_some() && world.run_event() {}
    assert_eq!(world.violation, None);
    world
}

/// A learner may be promoted at any moment, and a late starter then waits for it.
#[test]
fn learner_stays_healthy_while_an_initial_member_has_not_formed() {
    let has_learner = |steps: &str| {
        let text = format!("{LATE_STARTER}\nstart late\n{steps}\nadd joiner via leader");
        let healthy = healthy_hosts(&format!("{text}\nsettle leader a b c"));
        healthy.expect("a liveness phase").contains(&5)
    };
    assert!(has_learner("wait late note BootDecided\nstall late"));
    assert!(!has_learner("wait late note Ready"));
}

/// A lagging peer may still list a removed voter, whose host has a new member.
#[test]
fn late_starter_does_not_wait_forever_for_a_removed_member() {
    let replace_a = |steps: &str| {
        healthy_hosts(&format!(
            "{LATE_STARTER}
            isolate c
            remove a via leader
            settle leader b
            {steps}
            add a via leader"
        ))
    };
    assert!(replace_a("").is_some_and(|healthy| healthy.len() >= 4));
    assert!(replace_a("heal\nsettle leader b c").is_some());
}

/// Until the log has its name, a wiped learner may join again as if for the first time.
#[test]
fn added_member_can_be_wiped_before_and_after_it_is_ready() {
    let wipe_after = |note: &str| {
        let text = format!(
            "members a b c\nspares joiner\nwait a note AllQuorate\nadd joiner via a\nsettle\nstart joiner
            wait joiner note {note}\nwipe joiner"
        );
        script(&text).check(1, None)
    };
    assert_eq!(wipe_after("Applied"), Ok(()));
    assert_eq!(wipe_after("Ready"), Ok(()));
}

/// The final reads use the published view, so a member has converged only once it has published.
#[test]
fn convergence_counts_published_entries() {
    let applied_and_counted = |note: &str| {
        let mut world = run_steps(&format!("members a\nsettle a\nrestart a\nwait a note {note}"));
        let counted = liveness::statuses(&mut world, &[0])[0].applied;
        (world.oracles.committed_log().applied_index(0), counted)
    };
    let (applied, counted) = applied_and_counted("Applied");
    assert!(counted < applied, "a restarted member replays its log before it publishes a view");
    let (applied, counted) = applied_and_counted("Ready");
    assert_eq!(counted, applied);
}

/// Like the driver, the transport remembers where an unknown sender is.
#[test]
fn joined_member_responds_to_a_leader_that_was_added_later() {
    let text = "
        members founder
        spares early later
        wait founder note AllQuorate
        add early via founder
        settle
        start early
        wait early note Joined
        isolate early
        add later via founder
        settle founder
        start later
        wait later note Ready
        sleep 1s
        elect later
        wait later note BecameLeader
        heal
        cut early from founder
        wait early send to later appended";
    assert_eq!(script(text).check(1, None), Ok(()));
}
