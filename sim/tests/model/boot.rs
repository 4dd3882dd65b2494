//! The core's rules for a start, in every order of events within small scopes.
//!
//! The models call the product's `decide`, its choice of flags, and its rules that turn reports into
//! facts. They supply the surroundings: the reports, the disks, and a Raft that works.
//!
//! | module | scope |
//! |---|---|
//! | `founders` | three founders and a later voter or learner; lost disks, a volume that returns, forced starts |
//! | `pods` | two processes with `-auto-join`, beside the rest of their cluster |
//! | `restarts` | two waiting founders that restart with other flags |
//! | `lone` | three members that have never had a peer, and restart with one list |
//! | `offers` | every combination of facts about one offer, in single decisions without any order |
//!
//! Each module asserts the kinds of facts and the causes of a wait that it reaches. **None reaches**:
//! - `Facts::Restart` and `WaitCause::MoveUnannounced`, because no directory is cloned or moved;
//! - `Facts::FoundUnasked`, which promises nothing.
//!
//! `Facts::Removed` and `Facts::Damaged` occur only in `offers`. No model has etcd members or changing
//! SRV records. Nor does any run the survey, which chooses the peers, dials them and matches their URLs.

mod coverage;
mod founders;
mod lone;
mod offers;
mod pods;
mod restarts;

use std::fmt::Debug;
use std::hash::Hash;

use quorate_core::base::decision::WaitCause;
use stateright::{Checker as _, HasDiscoveries, Model};

use coverage::{Kind, Reached};

/// Explores all states of a scope, and asserts its properties.
fn check<M>(scope: M)
where
    M: Model<
            State: Clone + Debug + Hash + PartialEq + Send + Sync,
            Action: Clone + Debug + PartialEq,
        >,
    M: Debug + Send + Sync + 'static,
{
    let checker = scope.checker().finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
    println!("{:?}: {} states", checker.model(), checker.unique_state_count());
    checker.assert_properties();
}

#[test]
fn models_reach_all_facts_and_waits_but_those_in_the_header() {
    let unreached =
        Reached::of(&[Kind::Restart, Kind::FoundUnasked], &[WaitCause::MoveUnannounced]);
    let parts =
        [founders::reached(), pods::reached(), lone::reached(), offers::reached(), unreached];
    assert_eq!(Reached::union(parts), Reached::all());
}
