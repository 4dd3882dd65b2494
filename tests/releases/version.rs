//! The version rises whenever a file format or the peer protocol changes.

use std::collections::BTreeSet;
use std::path::Path;

use crate::support::cluster::dir_contents;
use crate::support::generated::{read, root};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The sources in `core/src` that define what members store, and what they send to each other.
const FORMAT_SOURCES: [&str; 5] = ["node/proxy", "peer", "state", "storage", "tools/backup"];

/// The endings of the names of constants that identify a format, a peer request or a log entry.
const FORMAT_NAMES: [&str; 8] =
    ["VERSION", "VERSIONS", "FORMAT", "MAGIC", "_TAG", "FILE", "PATH", "PREFIX"];

#[test]
fn formats_and_peer_protocol_are_those_of_this_version() {
    let mut found = Vec::new();
    for folder in FORMAT_SOURCES {
        for (path, source) in dir_contents(&root().join("core/src").join(folder)) {
            let source = String::from_utf8_lossy(&source);
            let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            if !is_test(&path) {
                found.extend(product.lines().filter_map(format_constant));
            }
        }
    }
    found.sort();
    let found = found.join("\n") + "\n";
    let file = format!("tests/data/releases/{VERSION}.txt");
    let released = std::fs::read_to_string(root().join(&file)).unwrap_or_default();
    let count = |text: &str, line: &str| text.lines().filter(|other| *other == line).count();
    let lines = found.lines().chain(released.lines());
    let changed: BTreeSet<&str> =
        lines.filter(|line| count(&found, line) != count(&released, line)).collect();
    assert!(
        found == released,
        "the formats differ from those of {VERSION} in {changed:#?}\n\
         Raise the version as CONTRIBUTING.md says, and give it a file like {file} with:\n{found}"
    );
}

#[test]
fn this_version_is_in_the_changelog_and_has_stored_data() {
    assert!(read("CHANGELOG.md").contains(&format!("\n## {VERSION}\n")));
    assert!(read("tests/releases/stored_data.rs").contains(&format!("(\"{VERSION}\")")));
}

fn is_test(path: &Path) -> bool {
    path.with_extension("").iter().rev().take(2).any(|part| part == "tests")
}

/// The name and the value of a constant, if the line defines one that belongs to a format.
fn format_constant(line: &str) -> Option<String> {
    let (name, rest) = line.split_once("const ")?.1.split_once(": ")?;
    // A `Version` is a release of etcd, and `Self` is an error.
    let (_, value) = rest.split_once(" = ").filter(|it| !["Version", "Self"].contains(&it.0))?;
    let is_header = value.to_lowercase().starts_with("\"x-");
    let is_format = is_header || FORMAT_NAMES.iter().any(|ending| name.ends_with(ending));
    is_format.then(|| format!("{name} = {value}"))
}
