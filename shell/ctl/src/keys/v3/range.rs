//! Maps key and directory names to v3 key ranges.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

/// A range of v3 keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyRange {
    start: Vec<u8>,
    end: Vec<u8>,
    /// Set for a directory. Its range also has unrelated keys: `/a-x` sorts between `/a` and `/a0`.
    directory: Option<Vec<u8>>,
}

impl KeyRange {
    /// Returns the keys in the directory `name`, or all keys if `name` is empty.
    pub(super) fn directory(name: &str) -> Self {
        let trimmed = name.trim_end_matches('/').as_bytes().to_vec();
        match name {
            "" => Self { start: vec![0], end: vec![0], directory: None },
            name if name.starts_with('/') && !trimmed.is_empty() => {
                // '0' follows '/' in ASCII, so the range ends after every key below the name.
                Self {
                    end: [&trimmed[..], b"0"].concat(),
                    start: trimmed.clone(),
                    directory: Some(trimmed),
                }
            }
            name => Self::prefix(name),
        }
    }

    /// Returns the keys that `rm` deletes: `name`, and with `recursive` the keys below its slash.
    pub(super) fn deleted(name: &str, recursive: bool) -> Vec<Self> {
        match name {
            // The member refuses the empty key, which is usually an unset shell variable.
            _ if !recursive || name.is_empty() => vec![Self::single(name)],
            _ if name.ends_with('/') => vec![Self::prefix(name)],
            _ => vec![Self::single(name), Self::prefix(&format!("{name}/"))],
        }
    }

    /// Returns the keys that start with `text`.
    fn prefix(text: &str) -> Self {
        let start = text.as_bytes().to_vec();
        let mut end = start.clone();
        // UTF-8 never contains 0xff, so the last byte cannot overflow.
        if let Some(last) = end.last_mut() {
            *last += 1;
        }
        Self { start, end, directory: None }
    }

    pub(super) fn single(key: &str) -> Self {
        Self { start: key.into(), end: Vec::new(), directory: None }
    }

    /// Whether a key that the server returned for this range belongs to the directory.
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
                let key = key.as_bytes();
                let all = range.end == [0];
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
