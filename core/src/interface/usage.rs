//! Finds the prefixes whose keys take the most space.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Bound;

use crate::state::v2::store;
use crate::state::v3::keyspace;

/// How many prefixes are counted. Later ones are left out.
const MAX_PREFIXES: usize = 10_000;

/// How many prefixes of one key are counted.
const MAX_DEPTH: usize = 6;

/// About how many records of the v3 API are looked at. Of more records, only a part is.
const MAX_SAMPLES: usize = 100_000;

/// The longest prefix that is counted. Prefixes go into the log, and a key may have megabytes.
const MAX_PREFIX_BYTES: usize = 256;

/// How many prefixes are named.
const MAX_REPORTED: usize = 3;

/// About how many bytes a record of the v3 API takes besides its key and value.
const RECORD_OVERHEAD: usize = 200;

/// The path below which the store has the keys of the v2 API, and the one that clients see.
const V2_ROOTS: (&str, &str) = ("/1", "/v2/keys");

/// The prefixes of both APIs whose keys take the most space, each with the approximate number of
/// bytes. Old revisions count too.
pub(super) fn largest_prefixes(
    keys: &keyspace::KeyspaceImage,
    store: &store::StoreImage,
) -> Vec<(String, u64)> {
    let revisions = keys.revision().saturating_sub(keys.compacted().max(0));
    let records = keys.len().saturating_add(usize::try_from(revisions).unwrap_or(0));
    let step = 1 + records / MAX_SAMPLES;
    let (mut v3_sizes, mut v2_sizes) = (PrefixSizes::default(), PrefixSizes::default());
    for row in keys.rows().step_by(step) {
        let (key, value_len) = row.key_and_value_len();
        v3_sizes.add(key, ((key.len() + value_len + RECORD_OVERHEAD) * step) as u64);
    }
    store.visit_files(|path, bytes| {
        if let Some(path) = path.strip_prefix(V2_ROOTS.0) {
            v2_sizes.add(path.as_bytes(), bytes);
        }
    });
    let text = |prefix: &[u8]| String::from_utf8_lossy(prefix).into_owned();
    let v3 = v3_sizes.largest().into_iter().map(|(prefix, bytes)| (text(prefix), bytes));
    let v2 = v2_sizes.largest().into_iter();
    let v2 = v2.map(|(prefix, bytes)| (String::from(V2_ROOTS.1) + &text(prefix), bytes));
    keep_largest(v3.chain(v2).collect())
}

/// The largest ones, in order.
fn keep_largest<T>(mut sizes: Vec<(T, u64)>) -> Vec<(T, u64)> {
    sizes.sort_by_key(|(_, bytes)| core::cmp::Reverse(*bytes));
    sizes.truncate(MAX_REPORTED);
    sizes
}

/// How many bytes the keys with a prefix take. Prefixes end in a slash.
#[derive(Default)]
struct PrefixSizes {
    prefixes: BTreeMap<Vec<u8>, u64>,
    total: u64,
}

impl PrefixSizes {
    fn add(&mut self, key: &[u8], bytes: u64) {
        self.total += bytes;
        // A slash at the start separates nothing.
        let slashes = key
            .iter()
            .enumerate()
            .take(MAX_PREFIX_BYTES)
            .skip(1)
            .filter(|(_, byte)| **byte == b'/');
        for (at, _) in slashes.take(MAX_DEPTH) {
            if let Some(size) = self.prefixes.get_mut(&key[..=at]) {
                *size += bytes;
            } else if self.prefixes.len() < MAX_PREFIXES {
                self.prefixes.insert(key[..=at].into(), bytes);
            } else {
                break;
            }
        }
    }

    /// The prefixes that are one part longer than this one.
    fn children<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = (&'a [u8], u64)> {
        let within = self.prefixes.range::<[u8], _>((Bound::Included(prefix), Bound::Unbounded));
        let within = within.take_while(move |(longer, _)| longer.starts_with(prefix));
        let next = within.filter(move |(longer, _)| {
            let part = longer.get(prefix.len().max(1)..longer.len() - 1);
            part.is_some_and(|part| !part.contains(&b'/'))
        });
        next.map(|(longer, bytes)| (&longer[..], *bytes))
    }

    /// The longest prefix that still has most of the bytes of this one.
    fn narrow<'a>(&'a self, mut found: (&'a [u8], u64)) -> (&'a [u8], u64) {
        while let Some(part) = self.children(found.0).max_by_key(|(_, bytes)| *bytes)
            && part.1 >= found.1 / 5 * 4
        {
            found = part;
        }
        found
    }

    fn largest(&self) -> Vec<(&[u8], u64)> {
        let top = self.narrow((b"", self.total));
        let parts: Vec<_> = self.children(top.0).map(|part| self.narrow(part)).collect();
        if parts.is_empty() && top.1 > 0 { Vec::from([top]) } else { keep_largest(parts) }
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::vec;

    use super::*;
    use crate::proto::kv::PutRequest;
    use crate::state::v2::store::{Store, Ttl};
    use crate::state::v3::keyspace::Keyspace;

    #[test]
    fn largest_prefixes_of_both_apis_are_reported() {
        let mut keys = Keyspace::new();
        let mut put = |key: &str, len: usize| {
            let value = vec![b'x'; len].into();
            let key = bytes::Bytes::copy_from_slice(key.as_bytes());
            keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
        };
        for number in 0..50 {
            put(&format!("/registry/events/default/e{number}"), 2000);
            put(&format!("/registry/pods/ns{}/p{number}", number % 7), 1000);
            put("/registry/leases/kube-system/scheduler", 10);
        }
        put("compact_rev_key", 4);
        let mut store = Store::new();
        store.set("/1/service/postgres", Some(&[b'x'; 80_000]), Ttl::default()).unwrap();
        store.set("/0/members/1", Some(&[b'x'; 900_000]), Ttl::default()).unwrap();
        let largest = largest_prefixes(&keys.image(), store.as_image());
        let names: Vec<_> = largest.iter().map(|(prefix, _)| &prefix[..]).collect();
        assert_eq!(
            names,
            ["/registry/events/default/", "/v2/keys/service/", "/registry/pods/"],
            "{largest:?}"
        );
        assert!(largest[0].1 > 100_000 && largest[0].1 < 120_000, "{largest:?}");
    }

    #[test]
    fn keys_without_separator_have_no_prefix() {
        let mut sizes = PrefixSizes::default();
        assert_eq!(sizes.largest(), []);
        sizes.add(b"a", 5);
        sizes.add(b"//", 5);
        sizes.add(b"/", 5);
        assert_eq!(sizes.largest(), [(&b"//"[..], 5)]);
    }

    #[test]
    fn prefix_count_is_bounded() {
        let mut sizes = PrefixSizes::default();
        for number in 0..MAX_PREFIXES * 2 {
            sizes.add(format!("/a/{number}/b").as_bytes(), 1);
        }
        assert_eq!(sizes.prefixes.len(), MAX_PREFIXES);
        assert_eq!(sizes.prefixes[&b"/a/"[..]], MAX_PREFIXES as u64 * 2);
    }
}
