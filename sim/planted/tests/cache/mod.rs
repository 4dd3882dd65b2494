//! Keeps results of the searches in `target/tmp/`. Losing them costs only time.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// A file whose lines have a key, a space and a value.
pub(crate) struct Cache {
    path: PathBuf,
    values: BTreeMap<String, String>,
}

impl Cache {
    /// Reads a file. A missing one counts as empty.
    pub(crate) fn open(name: &str) -> Self {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
        fs::create_dir_all(folder).expect("the target directory is writable");
        let path = folder.join(name);
        let text = fs::read_to_string(&path).unwrap_or_default();
        let pairs = text.lines().filter_map(|line| line.split_once(' '));
        Self { path, values: pairs.map(|(key, value)| (key.into(), value.into())).collect() }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    /// The seeds that a value lists.
    pub(crate) fn seeds(&self, key: &str) -> Vec<u64> {
        self.get(key).unwrap_or("").split(' ').filter_map(|seed| seed.parse().ok()).collect()
    }

    /// Replaces the file at once, so that an interrupted search loses nothing.
    pub(crate) fn set(&mut self, key: &str, value: String) {
        self.values.insert(key.to_owned(), value);
        let lines = self.values.iter().map(|(key, value)| format!("{key} {value}\n"));
        let temporary = self.path.with_extension("tmp");
        fs::write(&temporary, String::from_iter(lines)).expect("the cache is writable");
        fs::rename(temporary, &self.path).expect("the cache is writable");
    }
}
