//! Checks the documentation's tables, which are generated from the code or name their tests.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use crate::support::generated::{assert_generated, defined_tests, root};
use quorate_core::node::boot::table::{BootAction, COLUMNS, DirKind, ROWS, StartMode, cell};

#[test]
fn generated_boot_table_is_up_to_date() {
    let mut text = String::from("| data directory |");
    text.extend(COLUMNS.map(|column| format!(" {} |", column_label(column))));
    text.push_str("\n|---|");
    text.push_str(&"---|".repeat(COLUMNS.len()));
    for row in ROWS {
        text.push_str(&format!("\n| {} |", row_label(row)));
        text.extend(COLUMNS.map(|column| match (row, cell(row, column)) {
            (DirKind::Proxy, BootAction::Join) => {
                " **join** if the list has its name, else **proxy** |".to_owned()
            }
            (_, action) => format!(" {} |", cell_label(action)),
        }));
    }
    assert_generated("generated/boot-table.md", "boot-table", &text);
}

const fn row_label(row: DirKind) -> &'static str {
    match row {
        DirKind::Empty => "empty",
        DirKind::BesideEtcd => "empty, etcd's beside",
        DirKind::Member => "a member, or a fresh restore of etcd",
        DirKind::Proxy => "a proxy",
        DirKind::Etcd => "etcd's, after etcd has run",
        DirKind::Foreign => "foreign",
    }
}

const fn column_label(column: StartMode) -> &'static str {
    match column {
        StartMode::New => "state `new`",
        StartMode::Existing => "state `existing`",
        StartMode::Auto => "state `auto`",
        StartMode::Discovery => "`-discovery`, `-discovery-endpoints`",
        StartMode::Srv => "`-discovery-srv`",
        StartMode::Unreadable => "malformed or conflicting",
        StartMode::Proxy => "`-proxy`",
        StartMode::ForceNewCluster => "`-force-new-cluster`",
    }
}

const fn cell_label(cell: BootAction) -> &'static str {
    match cell {
        BootAction::Form => "**form**",
        BootAction::Join => "**join**",
        BootAction::FormOrJoin => "**form** or **join**",
        BootAction::Discover => "**discover**",
        BootAction::LookUp => "**look up**, then form or join",
        BootAction::Proxy => "**proxy**",
        BootAction::Restart => "**restart**",
        BootAction::Force => "**restart** alone",
        BootAction::RefuseFlags => "refuse: says what is wrong",
        BootAction::RefuseNoData => "refuse: no data",
        BootAction::RefuseBeside => "refuse: choose",
        BootAction::RefuseEtcd => "refuse: etcd's data",
        BootAction::RefuseForeign => "refuse: not ours",
    }
}

#[test]
fn promises_have_tests() {
    let rows = include_str!("../data/promises.txt");
    assert_covered("promises", &["promise"], rows);
}

#[test]
fn differences_from_etcd_have_tests() {
    let rows = include_str!("../data/differences.txt");
    assert_covered("differences", &["case", "etcd", "Quorate"], rows);
}

#[test]
fn behaviours_of_the_clustering_guide_have_tests() {
    let rows = include_str!("../data/guide-conformance.txt");
    assert_covered("guide", &["behaviour, command or output"], rows);
}

/// Checks a page with one table under each heading. The last column has the tests that cover the
/// row.
fn assert_covered(page: &str, columns: &[&str], rows: &str) {
    let tests = defined_tests();
    let head =
        format!("| {} | covered by |\n|{}", columns.join(" | "), "---|".repeat(columns.len() + 1));
    let mut text = String::new();
    for (row, covered_by) in parse_coverage(rows) {
        if covered_by == "heading" {
            assert!(!row.starts_with('`') && !row.ends_with('.'), "{row:?} is not a heading");
        } else {
            for test in covered_by.split(", ") {
                assert!(tests.contains(test), "{row:?} names the unknown test {test}");
            }
        }
        let _ = match covered_by {
            "heading" => writeln!(text, "\n## {row}\n\n{head}"),
            covered_by => writeln!(text, "| {row} | `{}` |", covered_by.replace(", ", "`, `")),
        };
    }
    assert_generated(&format!("generated/{page}.md"), page, text.trim());
}

/// Parses rows. A line with `> ` has a row. The next, with `= `, has its tests, or `heading`.
fn parse_coverage(text: &str) -> Vec<(&str, &str)> {
    let mut lines = text.lines();
    let mut pairs = Vec::new();
    while let Some(item) = lines.next() {
        let item = item.strip_prefix("> ").unwrap_or_else(|| panic!("{item:?} is no item"));
        let covered_by = lines.next().and_then(|line| line.strip_prefix("= "));
        pairs.push((item, covered_by.unwrap_or_else(|| panic!("no test covers {item:?}"))));
    }
    pairs
}

/// Each part of a message in the first column of these pages must be in the sources.
#[test]
fn troubleshooting_messages_exist_in_the_source() {
    let sources = product_sources();
    let pages = ["docs/operate/troubleshooting.md", "docs/start/clustering.md"]
        .map(|page| fs::read_to_string(root().join(page)).expect("a page is text"))
        .concat();
    let messages = pages.lines().filter_map(|line| line.strip_prefix("| `")?.split(" | ").next());
    for message in messages.flat_map(|cell| cell.split('`').step_by(2)) {
        for fragment in message.split('…').map(str::trim).filter(|fragment| fragment.len() > 3) {
            assert!(sources.contains(fragment), "no message has {fragment:?} of {message:?}");
        }
    }
}

/// Messages and systemd units send operators to pages, so those must not move.
#[test]
fn pages_named_in_messages_and_units_exist() {
    let mut sources = product_sources();
    read_sources(&root().join("shell/daemon/packaging/debian"), &mut sources);
    let is_in_path = |c: char| c.is_ascii_alphanumeric() || "/-".contains(c);
    let names = sources.split("docs/").skip(1).filter_map(|rest| Some(rest.split_once(".md")?.0));
    for name in names.filter(|name| name.chars().all(is_in_path)) {
        let page = format!("docs/{name}.md");
        assert!(root().join(&page).exists(), "a source names {page}, which does not exist");
    }
}

fn product_sources() -> String {
    let mut sources = String::new();
    for dir in ["core/src", "shell/driver/src", "shell/daemon/src"] {
        read_sources(&root().join(dir), &mut sources);
    }
    sources
}

/// Appends all source files under `dir`, joining string literals that continue on the next line.
fn read_sources(dir: &Path, sources: &mut String) {
    for entry in fs::read_dir(dir).expect("a directory can be listed") {
        let path = entry.expect("a directory can be listed").path();
        if path.is_dir() {
            read_sources(&path, sources);
        } else {
            let text = fs::read_to_string(path).expect("a source is text");
            let mut parts = text.split("\\\n");
            sources.push_str(parts.next().unwrap_or_default());
            for part in parts {
                sources.push_str(part.trim_start());
            }
        }
    }
}
