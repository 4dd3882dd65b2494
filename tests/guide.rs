//! Checks that each sentence of etcd's Clustering Guide is covered by a test or awaits a feature.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::support::generated::{assert_generated, defined_tests};

/// The guide as it was published.
const GUIDE: &str = include_str!("data/clustering-guide.txt");
/// How each item of the guide is covered, in the guide's order. A line with `> ` has the item. The
/// next line, with `= `, has the names of tests, or `open: ` and the missing feature, or `heading`
/// if there is nothing to test.
const COVERAGE: &str = include_str!("data/guide-conformance.txt");

#[test]
fn every_guide_sentence_has_a_test_or_an_open_feature() {
    let items = items(GUIDE);
    let coverage = parse_coverage(COVERAGE);
    for (number, item) in items.iter().enumerate() {
        let known = coverage.get(number).map(|(known, _)| *known);
        assert_eq!(known, Some(item.as_str()), "this guide item has no coverage entry");
    }
    assert_eq!(coverage.len(), items.len(), "there are entries beyond the end of the guide");
    let tests = defined_tests();
    for (item, covered_by) in &coverage {
        assert_tests_exist(item, covered_by, &tests);
    }
    assert_generated("generated/guide.md", "guide", &render(&coverage));
}

/// Checks that the tests that cover an item exist.
pub(crate) fn assert_tests_exist(item: &str, covered_by: &str, tests: &BTreeSet<String>) {
    if covered_by.strip_prefix("open: ").is_some_and(|feature| !feature.is_empty()) {
        return;
    }
    if covered_by == "heading" {
        assert!(!item.starts_with("$ ") && !item.ends_with('.'), "{item:?} is not a heading");
        return;
    }
    for test in covered_by.split(", ") {
        assert!(tests.contains(test), "{item:?} names the unknown test {test}");
    }
}

/// Pairs of an item and what covers it.
pub(crate) fn parse_coverage(text: &str) -> Vec<(&str, &str)> {
    let mut lines = text.lines();
    let mut pairs = Vec::new();
    while let Some(item) = lines.next() {
        let item = item.strip_prefix("> ").unwrap_or_else(|| panic!("{item:?} is no item"));
        let covered_by = lines.next().and_then(|line| line.strip_prefix("= "));
        pairs.push((item, covered_by.unwrap_or_else(|| panic!("no test covers {item:?}"))));
    }
    pairs
}

/// The headings, sentences, commands, outputs and table rows of the guide. A command continues
/// while its lines end in a backslash. Several blanks become one.
fn items(guide: &str) -> Vec<String> {
    let mut items = Vec::new();
    let mut lines = guide.lines().map(str::trim).skip_while(|line| *line != "Clustering Guide");
    while let Some(line) = lines.next() {
        let is_rule = line.chars().all(|c| "|- ".contains(c));
        if is_rule {
            continue;
        }
        if is_verbatim(line) {
            let mut joined = line.to_owned();
            while let Some(head) = joined.strip_suffix('\\') {
                joined = format!("{head} {}", lines.next().unwrap_or_default());
            }
            items.push(collapse_spaces(&joined));
        } else {
            items.extend(sentences(line).into_iter().map(collapse_spaces));
        }
    }
    items
}

/// Whether a line is a command, output or a table row, where dots do not end sentences.
fn is_verbatim(line: &str) -> bool {
    let is_flag = line.strip_prefix('-').is_some_and(|rest| rest.starts_with(char::is_alphabetic));
    let starts = ["$ ", "ETCD_", "|", "etcd: ", "etcdserver: "];
    is_flag
        || line.contains(". 300")
        || line.contains(".\t300")
        || starts.iter().any(|start| line.starts_with(start))
}

/// A sentence ends where a capital letter follows.
fn sentences(line: &str) -> Vec<&str> {
    let mut sentences = Vec::new();
    let mut start = 0;
    for (at, mark) in line.match_indices(['.', ':']) {
        let rest = &line[at + mark.len()..];
        let next = rest.trim_start_matches(' ');
        if next.len() < rest.len() && next.starts_with(char::is_uppercase) {
            sentences.push(&line[start..=at]);
            start = line.len() - next.len();
        }
    }
    sentences.push(&line[start..]);
    sentences
}

fn collapse_spaces(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn render(coverage: &[(&str, &str)]) -> String {
    let open = coverage.iter().filter(|(_, covered_by)| covered_by.starts_with("open: ")).count();
    let headings = coverage.iter().filter(|(_, covered_by)| *covered_by == "heading").count();
    let mut text = format!(
        "Of {} sentences, commands and outputs {} are covered by tests, and {open} wait for a \
         feature.\n\n| the guide | covered by |\n|---|---|\n",
        coverage.len() - headings,
        coverage.len() - headings - open,
    );
    for (item, covered_by) in coverage {
        let covered_by = match *covered_by {
            "heading" => String::new(),
            covered_by if covered_by.starts_with("open: ") => format!("*{covered_by}*"),
            covered_by => covered_by
                .split(", ")
                .map(|test| format!("`{test}`"))
                .collect::<Vec<_>>()
                .join(", "),
        };
        let item = item.trim_matches(['|', ' ']).replace('|', "\\|");
        let item = match (covered_by.as_str(), is_code(&item)) {
            ("", _) => format!("**{item}**"),
            (_, true) => format!("`{item}`"),
            (_, false) => item,
        };
        let _ = writeln!(text, "| {item} | {covered_by} |");
    }
    text
}

fn is_code(item: &str) -> bool {
    !item.contains("\\|") && is_verbatim(item)
}
