//! Planted bugs: classic defects of replicated stores, which prove that the simulator finds them.
//!
//! Each bug sits next to the correct code: `plant!(ForgetVote, raft.vote = None);`. No bug is ever
//! enabled, except in the package `quorate-core-planted` under `sim/`, which compiles the
//! same sources with the feature `planted`. This package lacks that feature, so no build of the
//! daemon can contain a planted bug. `core/tests/layers.rs` checks that each bug is a statement.

// The unit tests compile the list only so that Clippy sees it.
#[cfg(any(test, feature = "planted"))]
mod bugs;

#[cfg(any(test, feature = "planted"))]
pub use bugs::{Bug, choose, enable_assertions, has_assertions, is};

/// Whether one of these planted bugs is enabled. Only `plant!` may ask.
#[cfg(feature = "planted")]
macro_rules! planted {
    ($($bug:ident)|+) => {
        $($crate::planted::is($crate::planted::Bug::$bug))||+
    };
}

/// Whether one of these planted bugs is enabled: never in this build.
#[cfg(not(feature = "planted"))]
macro_rules! planted {
    ($($bug:ident)|+) => {
        false
    };
}

/// Runs `$fault` if one of these planted bugs is enabled. Deleting the statement leaves the correct code.
///
/// The fault `let name = value` shadows a variable, so that the correct code needs no `mut`.
macro_rules! plant {
    ($($bug:ident)|+ $(if $condition:expr)?, let $name:ident = $value:expr) => {
        let $name = if planted!($($bug)|+) $(&& $condition)? { $value } else { $name };
    };
    ($($bug:ident)|+ $(if $condition:expr)?, $fault:expr) => {
        if planted!($($bug)|+) $(&& $condition)? {
            $fault;
        }
    };
}

/// Replaces the standard macro, so that a search can see the harm that follows a broken rule.
#[cfg(feature = "planted")]
macro_rules! debug_assert {
    ($($argument:tt)+) => {
        if $crate::planted::has_assertions() {
            assert!($($argument)+);
        }
    };
}

/// Like [`debug_assert!`].
#[cfg(feature = "planted")]
macro_rules! debug_assert_eq {
    ($($argument:tt)+) => {
        if $crate::planted::has_assertions() {
            assert_eq!($($argument)+);
        }
    };
}
