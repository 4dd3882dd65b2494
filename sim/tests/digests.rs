//! While the source stays the same, a seed gives the same run in every build and process.

use sim::runner::digests;

/// `sim/planted` and a unit test check the same file in other builds.
#[test]
fn runs_match_the_recorded_digests() {
    let runs = digests::check(include_str!("digests.txt")).unwrap_or_else(|message| {
        panic!("{message}; if the change is intended, rewrite the digests and say why")
    });
    assert!(runs >= 8, "only {runs} digests are recorded");
}
