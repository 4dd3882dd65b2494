//! Checks that the `quorate` binary has no planted bugs. Those are deliberate bugs that the
//! simulator must find, and only a simulator package is built with them.

use std::collections::BTreeSet;
use std::process::Command;

use crate::support::QUORATE;
use crate::support::refusal::succeed;

/// Where the bugs are listed.
const BUGS_SOURCE: &str = include_str!("../../core/src/planted/bugs.rs");
/// A text that the binary has, which shows that the search works.
const KNOWN_MESSAGE: &str = "already been bootstrapped";

#[test]
#[ignore = "slow"]
fn binary_contains_no_planted_bug() {
    let bugs: Vec<&str> = BUGS_SOURCE
        .lines()
        .filter_map(|line| line.strip_prefix("    ")?.strip_suffix(','))
        .filter(|name| name.starts_with(char::is_uppercase) && !name.contains(' '))
        .collect();
    assert!(
        bugs.len() >= 15 && bugs.contains(&"IgnorePrevIndex"),
        "bugs.rs was not parsed: {bugs:?}"
    );
    // grep needs one pass for all texts. A search in this unoptimized test would take minutes.
    let texts = format!("{KNOWN_MESSAGE}\nthe planted bugs are\n{}", bugs.join("\n"));
    let found = succeed(Command::new("grep").env("LC_ALL", "C").args(["-aoF", &texts, QUORATE]));
    assert_eq!(BTreeSet::from_iter(found.lines()), [KNOWN_MESSAGE].into());
}
