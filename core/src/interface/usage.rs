//! Finds the key prefixes that take the most space, to explain why the store is near its quota.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Bound;

use crate::state::v2::store;
use crate::state::v3::keyspace;

/// The maximum number of prefixes counted. Later ones are ignored.
const MAX_PREFIXES: usize = 10_000;

/// The maximum number of prefixes counted per key.
const MAX_DEPTH: usize = 6;

/// Above this many v3 records, only a sample of about this size is scanned.
const MAX_SAMPLES: usize = 100_000;

/// The longest prefix that is counted. Prefixes go into the log, and a key may have megabytes.
const MAX_PREFIX_BYTES: usize = 256;

const MAX_REPORTED: usize = 3;

/// The approximate size of a v3 record without its key and value, in bytes.
const RECORD_OVERHEAD: usize = 200;

/// The internal root of the v2 keys in the store.
const V2_STORE_ROOT: &str = "/1";

/// The prefixes of both APIs whose keys take the most space, each with the approximate number of
/// bytes. Old revisions count too.
pub(super) fn largest_prefixes(
    keys: &keyspace::KeyspaceImage,
    store: &store::StoreImage,
) -> Vec<(String, u64)> {
    let revisions = keys.revision().saturating_sub(keys.compacted().max(0));
    let records = keys.len().saturating_add(usize::try_from(revisions).unwrap_or(0));
    let step = 1 + records / MAX_SAMPLES;
    let mut v3_sizes = PrefixSizes::default();
    for row in keys.rows().step_by(step) {
        let (key, value_len) = row.key_and_value_len();
        v3_sizes.add(key, ((key.len() + value_len + RECORD_OVERHEAD) * step) as u64);
    }
    let mut v2_sizes = PrefixSizes::default();
    store.visit_files(|path, bytes| {
        if let Some(path) = path.strip_prefix(V2_STORE_ROOT) {
            v2_sizes.add(path.as_bytes(), bytes);
        }
    });
    let text = |prefix: &[u8]| String::from_utf8_lossy(prefix).into_owned();
    let v3 = v3_sizes.largest().into_iter().map(|(prefix, bytes)| (text(prefix), bytes));
    let v2 = v2_sizes.largest().into_iter();
    let v2 = v2.map(|(prefix, bytes)| (String::from("/v2/keys") + &text(prefix), bytes));
    keep_largest(v3.chain(v2).collect())
}

fn keep_largest<T>(mut sizes: Vec<(T, u64)>) -> Vec<(T, u64)> {
    sizes.sort_by_key(|(_, bytes)| core::cmp::Reverse(*bytes));
    sizes.truncate(MAX_REPORTED);
    sizes
}

/// The total size of the keys under each prefix. Prefixes end in a slash.
#[derive(Default)]
struct PrefixSizes {
    prefixes: BTreeMap<Vec<u8>, u64>,
    total: u64,
}

impl PrefixSizes {
    fn add(&mut self, key: &[u8], bytes: u64) {
        self.total += bytes;
        // A slash at the start separates nothing.
        let end = key.len().min(MAX_PREFIX_BYTES);
        for at in (1..end).filter(|at| key[*at] == b'/').take(MAX_DEPTH) {
            if let Some(size) = self.prefixes.get_mut(&key[..=at]) {
                *size += bytes;
            } else if self.prefixes.len() < MAX_PREFIXES {
                self.prefixes.insert(key[..=at].into(), bytes);
            } else {
                break;
            }
        }
    }

    /// The prefixes that are one path component longer than `prefix`.
    fn children<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = (&'a [u8], u64)> {
        let within = self.prefixes.range::<[u8], _>((Bound::Included(prefix), Bound::Unbounded));
        let within = within.take_while(move |(longer, _)| longer.starts_with(prefix));
        let next = within.filter(move |(longer, _)| {
            let part = longer.get(prefix.len().max(1)..longer.len() - 1);
            part.is_some_and(|part| !part.contains(&b'/'))
        });
        next.map(|(longer, bytes)| (&longer[..], *bytes))
    }

    /// Descends to the longest prefix that still holds 80 % of the bytes of its parent.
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
