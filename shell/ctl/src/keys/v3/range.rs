//! Which keys of the v3 API a name stands for.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

/// The keys that belong to a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyRange {
    start: Vec<u8>,
    end: Vec<u8>,
    /// The name of a directory. The range has some keys that are not in it.
    pub(super) directory: Option<Vec<u8>>,
}

impl KeyRange {
    /// All keys in the directory `name`. Without a name, these are all keys.
    pub(super) fn directory(name: &str) -> Self {
        let trimmed = name.trim_end_matches('/').as_bytes().to_vec();
        match name {
            "" => Self { start: vec![0], end: vec![0], directory: None },
            name if name.starts_with('/') && !trimmed.is_empty() => {
                // A zero follows the slash, so the range ends behind everything below the name.
                Self {
                    end: [&trimmed[..], b"0"].concat(),
                    start: trimmed.clone(),
                    directory: Some(trimmed),
                }
            }
            name => Self::prefix(name),
        }
    }

    /// All keys that begin with a text.
    pub(super) fn prefix(text: &str) -> Self {
        let start = text.as_bytes().to_vec();
        let mut end = start.clone();
        // UTF-8 has no 0xff, so the last byte can grow.
        if let Some(last) = end.last_mut() {
            *last += 1;
        }
        Self { start, end, directory: None }
    }

    pub(super) fn single(key: &str) -> Self {
        Self { start: key.into(), end: Vec::new(), directory: None }
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        self.directory.as_ref().is_none_or(|directory| {
            let rest = key.strip_prefix(directory.as_slice());
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(b"/"))
        })
    }

    pub(super) fn json(&self) -> Value {
        json!({ "key": STANDARD.encode(&self.start), "range_end": STANDARD.encode(&self.end) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_selects_its_subtree_and_other_names_select_a_prefix() {
        let keys = ["/a", "/a/b", "/a/b/c", "/a-x", "/ab", "a", "ab", "b"];
        let has = |name: &str| -> Vec<&str> {
            let range = KeyRange::directory(name);
            let within = |key: &&str| {
                let (key, all) = (key.as_bytes(), range.end == [0]);
                key >= &range.start[..] && (all || key < &range.end[..]) && range.contains(key)
            };
            keys.into_iter().filter(within).collect()
        };
        assert_eq!(has("/a"), ["/a", "/a/b", "/a/b/c"]);
        assert_eq!(has("/a/"), ["/a", "/a/b", "/a/b/c"]);
        assert_eq!(has("/"), keys[..5]);
        assert_eq!(has("a"), ["a", "ab"]);
        assert_eq!(has(""), keys);
    }
}
