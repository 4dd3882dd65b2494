//! Records the kinds of facts and the causes of a wait that a model reaches.

#![allow(
    clippy::disallowed_types,
    reason = "the sets are only compared, and `WaitCause` has no order"
)]

use std::collections::HashSet;
use std::fmt;
use std::sync::{Arc, Mutex};

use quorate_core::base::decision::{Decision, WaitCause};
use quorate_core::node::boot::decision::decide;
use quorate_core::node::boot::decision::facts::Facts;

/// The variants of [`Facts`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Kind {
    Restart,
    Alone,
    Force,
    Found,
    FoundUnasked,
    Join,
    AutoJoin,
    Removed,
    Damaged,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Reached {
    kinds: HashSet<Kind>,
    waits: HashSet<WaitCause>,
}

/// Lists the variants of an enum, and does not compile if one is missing.
macro_rules! variants {
    ($name:ident: $($variant:ident)+) => {{
        let _ = |it: $name| match it { $($name::$variant)|+ => () };
        [$($name::$variant),+]
    }};
}

impl Reached {
    pub(super) fn of(kinds: &[Kind], waits: &[WaitCause]) -> Self {
        Self { kinds: kinds.iter().copied().collect(), waits: waits.iter().copied().collect() }
    }

    pub(super) fn all() -> Self {
        Self::of(
            &variants!(Kind: Restart Alone Force Found FoundUnasked Join AutoJoin Removed Damaged),
            &variants!(WaitCause: FirstResponses Listening FoundersMissing CallerMayHaveData
                VotersMissing QuorumMissing Admission OwnUrlInUse OwnUrlSilent MoveUnannounced),
        )
    }

    pub(super) fn union(parts: impl IntoIterator<Item = Self>) -> Self {
        let mut all = Self::default();
        for Self { kinds, waits } in parts {
            all.kinds.extend(kinds);
            all.waits.extend(waits);
        }
        all
    }
}

/// What the scopes of one test have reached. The checker runs them in a thread of its own.
#[derive(Clone, Default)]
pub(super) struct Coverage(Arc<Mutex<Reached>>);

impl Coverage {
    /// Calls the product's decision.
    pub(super) fn decide(&self, facts: &Facts) -> Decision {
        let decision = decide(facts);
        let mut reached = self.0.lock().expect("no model panics here");
        reached.kinds.insert(match facts {
            Facts::Restart { .. } => Kind::Restart,
            Facts::Alone { .. } => Kind::Alone,
            Facts::Force { .. } => Kind::Force,
            Facts::Found(_) => Kind::Found,
            Facts::FoundUnasked => Kind::FoundUnasked,
            Facts::Join { .. } => Kind::Join,
            Facts::AutoJoin { .. } => Kind::AutoJoin,
            Facts::Removed { .. } => Kind::Removed,
            Facts::Damaged { .. } => Kind::Damaged,
        });
        if let Decision::Wait(cause) = decision {
            reached.waits.insert(cause);
        }
        decision
    }

    #[track_caller]
    pub(super) fn assert_is(&self, expected: &Reached) {
        assert_eq!(&*self.0.lock().expect("no model panics here"), expected);
    }
}

/// The description of a scope omits it.
impl fmt::Debug for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}
