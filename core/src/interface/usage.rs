//! Finds the prefixes whose keys take the most space.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Bound;

use crate::keyspace;
use crate::store;

/// How many prefixes are counted. Later ones are left out.
const PREFIXES: usize = 10_000;

/// How many prefixes of one key are counted.
const DEPTH: usize = 6;

/// About how many records of the v3 API are looked at. Of more records, only a part is.
const SAMPLES: usize = 100_000;

/// The longest prefix that is counted. Prefixes go into the log, and a key may have megabytes.
const PREFIX_BYTES: usize = 256;

/// How many prefixes are named.
const NAMED: usize = 3;

/// About how many bytes a record of the v3 API takes besides its key and value.
const RECORD: usize = 200;

/// The path below which the store has the keys of the v2 API, and the one that clients see.
const V2_KEYS: (&str, &str) = ("/1", "/v2/keys");

/// The prefixes of both APIs whose keys take the most space, each with the approximate number of
/// bytes. Old revisions count too.
pub(super) fn largest(keys: &keyspace::Image, store: &store::Image) -> Vec<(String, u64)> {
    let revisions = keys.revision().saturating_sub(keys.compacted().max(0));
    let records = keys.len().saturating_add(usize::try_from(revisions).unwrap_or(0));
    let step = 1 + records / SAMPLES;
    let (mut of_v3, mut of_v2) = (Sizes::default(), Sizes::default());
    for row in keys.rows().step_by(step) {
        let (key, value_len) = row.sizes();
        of_v3.add(key, ((key.len() + value_len + RECORD) * step) as u64);
    }
    store.visit_files(|path, bytes| {
        if let Some(path) = path.strip_prefix(V2_KEYS.0) {
            of_v2.add(path.as_bytes(), bytes);
        }
    });
    let text = |prefix: &[u8]| String::from_utf8_lossy(prefix).into_owned();
    let v3 = of_v3.largest().into_iter().map(|(prefix, bytes)| (text(prefix), bytes));
    let v2 = of_v2.largest().into_iter();
    let v2 = v2.map(|(prefix, bytes)| (String::from(V2_KEYS.1) + &text(prefix), bytes));
    most(v3.chain(v2).collect())
}

/// The largest ones, in order.
fn most<T>(mut sizes: Vec<(T, u64)>) -> Vec<(T, u64)> {
    sizes.sort_by_key(|(_, bytes)| core::cmp::Reverse(*bytes));
    sizes.truncate(NAMED);
    sizes
}

/// How many bytes the keys with a prefix take. Prefixes end in a slash.
#[derive(Default)]
struct Sizes {
    prefixes: BTreeMap<Vec<u8>, u64>,
    all: u64,
}

impl Sizes {
    fn add(&mut self, key: &[u8], bytes: u64) {
        self.all += bytes;
        // A slash at the start separates nothing.
        let slashes =
            key.iter().enumerate().take(PREFIX_BYTES).skip(1).filter(|(_, byte)| **byte == b'/');
        for (at, _) in slashes.take(DEPTH) {
            if let Some(size) = self.prefixes.get_mut(&key[..=at]) {
                *size += bytes;
            } else if self.prefixes.len() < PREFIXES {
                self.prefixes.insert(key[..=at].into(), bytes);
            } else {
                break;
            }
        }
    }

    /// The prefixes that are one part longer than this one.
    fn below<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = (&'a [u8], u64)> {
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
        while let Some(part) = self.below(found.0).max_by_key(|(_, bytes)| *bytes)
            && part.1 >= found.1 / 5 * 4
        {
            found = part;
        }
        found
    }

    fn largest(&self) -> Vec<(&[u8], u64)> {
        let top = self.narrow((b"", self.all));
        let parts: Vec<_> = self.below(top.0).map(|part| self.narrow(part)).collect();
        if parts.is_empty() && top.1 > 0 { Vec::from([top]) } else { most(parts) }
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::vec;

    use super::*;
    use crate::keyspace::Keyspace;
    use crate::messages::kv::PutRequest;
    use crate::store::{Store, Ttl};

    #[test]
    fn the_prefixes_that_take_the_most_are_named() {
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
        let largest = largest(&keys.image(), store.as_image());
        let names: Vec<_> = largest.iter().map(|(prefix, _)| &prefix[..]).collect();
        assert_eq!(
            names,
            ["/registry/events/default/", "/v2/keys/service/", "/registry/pods/"],
            "{largest:?}"
        );
        assert!(largest[0].1 > 100_000 && largest[0].1 < 120_000, "{largest:?}");
    }

    #[test]
    fn keys_without_parts_have_no_prefix() {
        let mut sizes = Sizes::default();
        assert_eq!(sizes.largest(), []);
        sizes.add(b"a", 5);
        sizes.add(b"//", 5);
        sizes.add(b"/", 5);
        assert_eq!(sizes.largest(), [(&b"//"[..], 5)]);
    }

    #[test]
    fn very_many_prefixes_are_not_all_counted() {
        let mut sizes = Sizes::default();
        for number in 0..PREFIXES * 2 {
            sizes.add(format!("/a/{number}/b").as_bytes(), 1);
        }
        assert_eq!(sizes.prefixes.len(), PREFIXES);
        assert_eq!(sizes.prefixes[&b"/a/"[..]], PREFIXES as u64 * 2);
    }
}
