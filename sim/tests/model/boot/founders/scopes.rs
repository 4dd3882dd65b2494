//! The scopes of the model of the founders, and its tests.

use stateright::{Checker as _, HasDiscoveries};

use super::*;
use crate::model::boot::check;
use crate::model::boot::coverage::{Kind, Reached};

fn founders() -> Bootstrap {
    Bootstrap { lost_disks: 3, ..Bootstrap::default() }
}

fn growing() -> Bootstrap {
    Bootstrap { has_caller: true, lost_disks: 1, ..Bootstrap::default() }
}

fn grown() -> Bootstrap {
    Bootstrap { members: HOSTS, lost_disks: 3, ..growing() }
}

fn confirmed_voter() -> Bootstrap {
    Bootstrap { members: CALLER, confirms: true, ..growing() }
}

fn confirmed_learner() -> Bootstrap {
    Bootstrap { is_caller_learner: true, ..confirmed_voter() }
}

fn returning_volume() -> Bootstrap {
    Bootstrap { detaches: true, ..Bootstrap::default() }
}

fn forced() -> Bootstrap {
    Bootstrap { lost_disks: 1, forced_starts: 2, ..Bootstrap::default() }
}

fn forced_survivor() -> Bootstrap {
    Bootstrap { wiped: CALLER, lost_disks: 0, forced_starts: 1, ..grown() }
}

fn all() -> [Bootstrap; 8] {
    [
        returning_volume(),
        confirmed_learner(),
        confirmed_voter(),
        founders(),
        forced_survivor(),
        growing(),
        grown(),
        forced(),
    ]
}

pub(in crate::model::boot) fn reached() -> Reached {
    use WaitCause::*;
    let waits = [FirstResponses, FoundersMissing, CallerMayHaveData, VotersMissing, QuorumMissing];
    Reached::of(&[Kind::Found, Kind::Join, Kind::Force], &waits)
}

#[test]
fn decision_keeps_its_promises_in_each_scope() {
    let coverage = Coverage::default();
    for scope in all() {
        check(Bootstrap { coverage: coverage.clone(), ..scope });
    }
    coverage.assert_is(&reached());
}

#[test]
#[ignore = "slow"]
fn decision_keeps_its_promises_with_stale_reports() {
    // Three empty founders beside a forced start have too many combinations of stale reports.
    for scope in all().into_iter().filter(|scope| scope.wiped == 0) {
        check(Bootstrap { has_stale_reports: true, ..scope });
    }
}

#[test]
fn each_property_of_the_decision_can_fail() {
    for (scope, fault, property) in [
        (founders(), Fault::TakesSilenceForEmpty, ONE_CLUSTER),
        (grown(), Fault::IgnoresCaller, CALLER_IS_HEEDED),
        (founders(), Fault::TrustsOneList, NO_AMNESIA),
        (confirmed_learner(), Fault::TrustsLaggingList, NO_AMNESIA),
        (returning_volume(), Fault::TrustsClaimedDirectory, VOLUME_IS_ACCEPTED),
        (forced(), Fault::IgnoresForcedPeer, ONE_FORCED_CLUSTER),
        (forced(), Fault::IgnoresQuorum, ONE_FORCED_CLUSTER),
        (forced_survivor(), Fault::TrustsClusterId, FORCE_HOLDS),
        (growing(), Fault::IgnoresJoiningVoter, WAITS_END),
    ] {
        let checker = Bootstrap { fault: Some(fault), ..scope }.checker();
        let checker =
            checker.finish_when(HasDiscoveries::AnyOf([property].into())).spawn_bfs().join();
        assert!(checker.discovery(property).is_some(), "{fault:?} is not found");
    }
}
