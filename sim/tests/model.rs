//! Model checking: the core's own Raft, explored exhaustively in small scopes.
//!
//! A scope is explored completely: every state that any order of events can reach is visited once,
//! and every invariant must hold there. `SIM_MODEL="terms=2 proposals=2 crashes=1"` sets the
//! scope of one test; `model/scope.rs` lists the settings.

mod boot;
mod cluster;
mod dead;
mod disk;
mod fault;
mod invariant;
mod member;
mod older_copy;
mod scope;
mod slots;
mod table;

use std::time::Instant;

use cluster::Cluster;
use fault::Fault;
use invariant::{
    DURABILITY, ELECTION_SAFETY, LEADER_COMPLETENESS, LOG_MATCHING, NO_PANIC, QUORUM_DURABILITY,
    STATE_MACHINE_SAFETY,
};
use quorate_core::base::id::MemberId;
use quorate_core::raft::MemberChange;
use scope::Scope;
use stateright::{Checker, Expectation, HasDiscoveries, Model as _};

/// Explores a scope completely. Every invariant must hold, and everything that the scope is meant
/// to cover must have happened.
fn explore(name: &str, scope: Scope) {
    let started_at = Instant::now();
    let checker = Cluster::new(scope).checker().threads(2).spawn_bfs().join();
    println!(
        "{name}: {} states, {} of one member, {} transitions, depth {}, {:.1} s",
        checker.unique_state_count(),
        checker.model().table.member_count(),
        checker.state_count(),
        checker.max_depth(),
        started_at.elapsed().as_secs_f64()
    );
    for property in checker.model().properties() {
        let found = checker.discovery(property.name).is_some();
        match property.expectation {
            Expectation::Sometimes => {
                assert!(found, "{name}: it never happens that {}", property.name);
            }
            _ => assert!(!found, "{name}: {}", counterexample(&checker, property.name)),
        }
    }
}

/// Describes the steps that violate an invariant.
fn counterexample(checker: &impl Checker<Cluster>, invariant: &'static str) -> String {
    let Some(path) = checker.discovery(invariant) else { return format!("{invariant} holds") };
    let violation = path.last_state().violation.clone().unwrap_or_default();
    let steps = path.into_actions();
    let steps: Vec<String> = steps.into_iter().map(|a| checker.model().describe(a)).collect();
    format!("{invariant}: {}\n  {}", violation.1, steps.join("\n  "))
}

/// Explores a scope with a deliberate fault, until the invariant breaks.
fn must_break(invariant: &'static str, fault: Fault, scope: Scope) {
    let scope = Scope { fault: Some(fault), only_invariant: Some(invariant), ..scope };
    let finish = HasDiscoveries::AnyFailures;
    let checker = Cluster::new(scope).checker().finish_when(finish).spawn_bfs().join();
    assert!(checker.discovery(invariant).is_some(), "{fault:?} is not found");
    println!(
        "{fault:?} after {} states: {}",
        checker.unique_state_count(),
        counterexample(&checker, invariant)
    );
}

#[test]
fn own_scope_from_the_environment_is_safe() {
    let text = std::env::var("SIM_MODEL")
        .unwrap_or_else(|_| "terms=1 candidates=1 proposals=1".to_owned());
    let mut scope = Scope::three_voters();
    scope.set(&text).expect("SIM_MODEL is a scope");
    explore(&text, scope);
}

#[test]
#[ignore = "slow"]
fn raft_is_safe_in_two_terms_with_crashes() {
    let scope = Scope { terms: 2, candidates: 2, crashes: true, ..Scope::three_voters() };
    explore("two terms with crashes", scope);
}

#[test]
#[ignore = "slow"]
fn raft_is_safe_in_two_terms_with_a_proposal() {
    let scope = Scope { terms: 2, candidates: 2, proposals: 1, ..Scope::three_voters() };
    explore("two terms with a proposal", scope);
}

#[test]
#[ignore = "slow"]
fn raft_is_safe_with_crashes_on_a_slow_disk() {
    let scope = Scope { proposals: 1, crashes: true, slow_disk: true, ..Scope::three_voters() };
    explore("one term with crashes on a slow disk", scope);
}

#[test]
fn raft_is_safe_with_pre_votes_and_heartbeats() {
    let scope = Scope { pre_vote: true, heartbeats: true, ..Scope::three_voters() };
    explore("pre-votes and heartbeats", scope);
}

#[test]
fn raft_is_safe_with_diverging_logs() {
    let logs = vec![vec![2, 2], vec![2, 3], vec![2]];
    let scope = Scope { logs, terms: 2, candidates: 2, ..Scope::three_voters() };
    explore("logs that differ", scope);
}

/// Two voters, and a third member that may be added.
fn adding() -> Scope {
    let change = Some(MemberChange::AddVoter(MemberId(3)));
    Scope { voters: 2, change, slow_disk: true, ..Scope::three_voters() }
}

#[test]
fn raft_is_safe_when_a_voter_is_added() {
    let scope = Scope { terms: 2, candidates: 2, ..adding() };
    explore("a member is added in two terms", scope);
    let scope = Scope { crashes: true, ..adding() };
    explore("a member is added while all crash", scope);
}

/// The learner receives the log, but neither its votes nor its acknowledgements count.
#[test]
fn raft_is_safe_when_a_learner_is_added() {
    let change = Some(MemberChange::AddLearner(MemberId(3)));
    let scope = Scope { change, terms: 2, candidates: 2, proposals: 1, ..adding() };
    explore("a learner is added in two terms", Scope { slow_disk: false, ..scope });
    explore("a learner is added while all crash", Scope { change, crashes: true, ..adding() });
}

#[test]
#[ignore = "slow"]
fn raft_is_safe_when_a_member_is_removed() {
    // This member is the likely leader.
    let change = Some(MemberChange::Remove(MemberId(1)));
    let scope = Scope { change, terms: 2, candidates: 2, ..Scope::three_voters() };
    explore("a member is removed", scope);
}

#[test]
fn message_sent_before_sync_is_detected() {
    must_break(
        DURABILITY,
        Fault::SendsBeforeSync,
        Scope { slow_disk: true, ..Scope::three_voters() },
    );
}

#[test]
fn forgotten_vote_is_detected() {
    must_break(
        ELECTION_SAFETY,
        Fault::ForgetsVote,
        Scope { crashes: true, ..Scope::three_voters() },
    );
}

#[test]
fn double_counted_vote_is_detected() {
    must_break(
        ELECTION_SAFETY,
        Fault::CountsTwice,
        Scope { slow_disk: true, ..Scope::three_voters() },
    );
}

#[test]
fn double_counted_acknowledgement_is_detected() {
    must_break(
        QUORUM_DURABILITY,
        Fault::CountsTwice,
        Scope { slow_disk: true, ..Scope::three_voters() },
    );
}

#[test]
fn lying_disk_is_detected() {
    must_break(
        QUORUM_DURABILITY,
        Fault::LyingDisk,
        Scope { slow_disk: true, ..Scope::three_voters() },
    );
}

#[test]
fn lost_entry_is_detected() {
    let scope = Scope { terms: 2, candidates: 2, crashes: true, ..Scope::three_voters() };
    must_break(LEADER_COMPLETENESS, Fault::LosesTail, scope.clone());
    must_break(STATE_MACHINE_SAFETY, Fault::LosesTail, scope);
}

#[test]
fn changed_entry_is_detected() {
    must_break(LOG_MATCHING, Fault::ChangesTail, Scope { crashes: true, ..Scope::three_voters() });
}

#[test]
fn removal_of_two_members_at_once_is_detected() {
    let change = Some(MemberChange::Remove(MemberId(3)));
    let scope = Scope { change, terms: 2, candidates: 2, proposals: 1, ..Scope::three_voters() };
    must_break(LEADER_COMPLETENESS, Fault::RemovesTwo, scope);
}

#[test]
fn failed_assertion_is_detected() {
    let scope = Scope { fault: Some(Fault::Misdelivers), ..Scope::three_voters() };
    let cluster = Cluster::new(scope);
    // Runs on this thread, so that the message of the panic is captured.
    let mut states = cluster.init_states();
    let violation = (0..3).find_map(|_| {
        states = states.iter().flat_map(|state| cluster.next_states(state)).collect();
        states.iter().find_map(|state| state.violation.clone())
    });
    let (invariant, message) = violation.expect("a message is delivered in three steps");
    assert_eq!(invariant, NO_PANIC);
    assert!(message.contains("addressed to this member"), "{message}");
}
