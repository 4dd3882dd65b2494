//! Checks that the `quorate` binary has no planted bugs. Those are deliberate bugs that the
//! simulator must find, and only a simulator package is built with them.

use std::fs;

/// Where the bugs are listed.
const BUGS_SOURCE: &str = include_str!("../../core/src/planted/bugs.rs");

#[test]
#[ignore = "slow"]
fn binary_contains_no_planted_bug() {
    let daemon = fs::read(env!("CARGO_BIN_EXE_quorate")).expect("the daemon was built");
    // `str::contains` would be compiled with this test, unoptimized, and take half a minute.
    let has = |text: &str| memchr::memmem::find(&daemon, text.as_bytes()).is_some();
    assert!(has("already been bootstrapped"), "the search finds a known message in the binary");
    assert!(!has("the planted bugs are"));
    let bugs: Vec<&str> = BUGS_SOURCE
        .lines()
        .filter_map(|line| line.strip_prefix("    ")?.strip_suffix(','))
        .filter(|name| name.starts_with(char::is_uppercase) && !name.contains(' '))
        .collect();
    assert!(
        bugs.len() >= 15 && bugs.contains(&"IgnorePrevIndex"),
        "bugs.rs was not parsed: {bugs:?}"
    );
    for bug in bugs {
        assert!(!has(bug), "the daemon was built with the planted bug {bug}");
    }
}
