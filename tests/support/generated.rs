//! Checks and rewrites the parts of the documentation that tests generate.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// If this variable is set, the documents are rewritten.
const REWRITE_VAR: &str = "QUORATE_REWRITE";

/// The root of the repository.
pub(crate) fn root() -> PathBuf {
    PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

/// Reads a file by its path from the root of the repository, or by an absolute path.
pub(crate) fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Checks that `document` (below `docs/`) has `text` between the markers of `section`. Rewrites it
/// if `QUORATE_REWRITE` is set.
///
/// # Panics
/// If the text differs and `QUORATE_REWRITE` is unset, or if the markers are missing.
pub(crate) fn assert_generated(document: &str, section: &str, text: &str) {
    let path = root().join("docs").join(document);
    let content = read(&path);
    let begin = format!("<!-- generated: {section} -->\n");
    let end = "<!-- /generated -->";
    let from = content.find(&begin).unwrap_or_else(|| panic!("{document} has no {begin}"));
    let from = from + begin.len();
    let length = content[from..].find(end).unwrap_or_else(|| panic!("{document} has no {end}"));
    let text = format!("{}\n", text.trim_end());
    if content[from..from + length] == text {
        return;
    }
    require_rewrite(&format!("docs/{document}"));
    let updated = format!("{}{text}{}", &content[..from], &content[from + length..]);
    fs::write(&path, updated).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
}

/// Checks that a file contains exactly `text`. Rewrites it if `QUORATE_REWRITE` is set.
///
/// # Panics
/// If the text differs and `QUORATE_REWRITE` is unset.
pub(crate) fn assert_file(file: &str, text: &str) {
    let path = root().join(file);
    if fs::read_to_string(&path).is_ok_and(|content| content == text) {
        return;
    }
    require_rewrite(file);
    fs::write(&path, text).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
}

/// Panics unless `QUORATE_REWRITE` is set.
fn require_rewrite(file: &str) {
    assert!(
        std::env::var_os(REWRITE_VAR).is_some(),
        "{file} is stale; write it anew with: \
         {REWRITE_VAR}=1 cargo test --test daemon -- --include-ignored --exact {}",
        std::thread::current().name().unwrap_or_default()
    );
}

/// The names of all tests in this repository.
pub(crate) fn defined_tests() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for dir in ["core", "shell", "sim", "tests"] {
        collect(&root().join(dir), &mut names);
    }
    names
}

fn collect(dir: &Path, names: &mut BTreeSet<String>) {
    for entry in fs::read_dir(dir).unwrap_or_else(|e| panic!("{}: {e}", dir.display())) {
        let path = entry.expect("a directory can be listed").path();
        if path.is_dir() {
            collect(&path, names);
        } else if path.extension().is_some_and(|kind| kind == "rs") {
            let text = fs::read_to_string(&path).expect("source files are UTF-8");
            for mark in ["#[test]", "#[tokio::test"] {
                names.extend(text.split(mark).skip(1).filter_map(next_fn_name).map(str::to_owned));
            }
        }
    }
}

/// The name of the next function in the text.
fn next_fn_name(text: &str) -> Option<&str> {
    let (_, rest) = text.split_once("fn ")?;
    rest.split_once('(').map(|(name, _)| name.trim())
}
