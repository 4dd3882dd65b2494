//! Groups weighted keys by the prefixes that explain most of their weight.
//!
//! A prefix ends in a slash. The first level of most stores says little: all keys of Kubernetes
//! begin with `/registry/`. So a heavy prefix is split into its parts.

use alloc::vec::Vec;
use core::cmp::Reverse;

/// The longest prefix, in bytes. Prefixes are shown and logged, and a key may have megabytes.
pub(crate) const MAX_PREFIX_BYTES: usize = 256;

/// The most components of a prefix.
const MAX_DEPTH: usize = 8;

/// A prefix with this share of all weight is split, if its heaviest parts explain half of it.
const SPLIT_PERCENT: u8 = 40;

/// A longer prefix with this share of a shorter one replaces it.
const NARROW_PERCENT: u8 = 99;

/// A key with a weight, such as its size or its share of the load.
pub(crate) trait WeightedKey {
    fn key(&self) -> &[u8];
    fn weight(&self) -> u64;
}

/// The keys with a common prefix.
pub(crate) struct PrefixGroup<'a, K> {
    pub(crate) prefix: &'a [u8],
    pub(crate) keys: &'a [K],
    pub(crate) weight: u64,
    depth: usize,
}

/// Returns at most `limit` disjoint groups, the heaviest first. Keys without a prefix are in none.
pub(crate) fn heaviest<K: WeightedKey>(keys: &mut [K], limit: usize) -> Vec<PrefixGroup<'_, K>> {
    keys.sort_unstable_by(|a, b| head(a).cmp(head(b)));
    let root = PrefixGroup::new(b"", keys, 0);
    let mut pending = root.children();
    pending.truncate(limit);
    let mut found = Vec::new();
    while let Some(group) = pending.pop().map(PrefixGroup::narrow) {
        let mut parts =
            if group.has_share(SPLIT_PERCENT, &root) { group.children() } else { Vec::new() };
        parts.truncate(limit);
        if parts.iter().map(|part| part.weight).sum::<u64>() > group.weight / 2 {
            pending.extend(parts);
        } else {
            found.push(group);
        }
    }
    found.sort_by_key(|group| Reverse(group.weight));
    found.truncate(limit);
    found
}

/// The part of a key that can belong to a prefix.
fn head(key: &impl WeightedKey) -> &[u8] {
    let key = key.key();
    &key[..key.len().min(MAX_PREFIX_BYTES)]
}

impl<'a, K: WeightedKey> PrefixGroup<'a, K> {
    fn new(prefix: &'a [u8], keys: &'a [K], depth: usize) -> Self {
        Self { prefix, keys, weight: keys.iter().map(K::weight).sum(), depth }
    }

    /// The groups whose prefixes are one component longer, the heaviest first.
    fn children(&self) -> Vec<Self> {
        // A slash at the start separates nothing.
        let start = self.prefix.len().max(1);
        let mut children = Vec::new();
        let mut rest = if self.depth < MAX_DEPTH { self.keys } else { &[] };
        while let Some(first) = rest.first().map(head) {
            let Some(at) = first.iter().skip(start).position(|byte| *byte == b'/') else {
                rest = &rest[1..];
                continue;
            };
            let prefix = &first[..=start + at];
            let len = rest.iter().take_while(|key| key.key().starts_with(prefix)).count();
            children.push(Self::new(prefix, &rest[..len], self.depth + 1));
            rest = &rest[len..];
        }
        children.sort_by_key(|child| Reverse(child.weight));
        children
    }

    fn has_share(&self, percent: u8, whole: &Self) -> bool {
        u128::from(self.weight) * 100 >= u128::from(whole.weight) * u128::from(percent)
    }

    /// Descends to the longest prefix that still has nearly all of the weight.
    fn narrow(mut self) -> Self {
        while let Some(child) = self.children().into_iter().next()
            && child.has_share(NARROW_PERCENT, &self)
        {
            self = child;
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::{format, vec};

    use super::*;

    impl WeightedKey for (String, u64) {
        fn key(&self) -> &[u8] {
            self.0.as_bytes()
        }

        fn weight(&self) -> u64 {
            self.1
        }
    }

    fn groups(keys: impl IntoIterator<Item = (String, u64)>) -> Vec<String> {
        let mut keys = Vec::from_iter(keys);
        let describe = |group: &PrefixGroup<'_, _>| {
            format!("{} {}", String::from_utf8_lossy(group.prefix), group.weight)
        };
        heaviest(&mut keys, 3).iter().map(describe).collect()
    }

    #[test]
    fn heavy_prefix_is_split_and_its_siblings_are_kept() {
        let keys = [("/r/e/a/1", 50), ("/r/e/b/1", 40), ("/r/p/x/1", 9), ("/s/1", 1), ("k", 1)];
        let found = groups(keys.map(|(key, weight)| (key.into(), weight)));
        assert_eq!(found, ["/r/e/a/ 50", "/r/e/b/ 40", "/r/p/x/ 9"]);
    }

    #[test]
    fn many_small_prefixes_are_reported_as_their_parent_and_hide_no_other() {
        let small = (0..20_000).map(|number| (format!("/a/{number}/b"), 1));
        assert_eq!(groups(small.clone()), ["/a/ 20000"]);
        assert_eq!(groups(small.chain([("/z/1".into(), 9000)])), ["/a/ 20000", "/z/ 9000"]);
    }

    #[test]
    fn keys_without_separator_have_no_prefix() {
        assert_eq!(groups([]), [""; 0]);
        assert_eq!(groups(["", "a", "//", "/"].map(|key| (key.into(), 5))), ["// 5"]);
    }

    #[test]
    fn prefixes_are_short() {
        let long = "x".repeat(MAX_PREFIX_BYTES);
        assert_eq!(groups([(format!("/a/{long}/b"), 1)]), ["/a/ 1"]);
        assert_eq!(groups([("a/".repeat(100), 1)]), vec![format!("{} 1", "a/".repeat(MAX_DEPTH))]);
    }
}
