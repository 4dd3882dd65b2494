//! Finds the key prefixes that take the most space, to explain why the store is near its quota.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use serde::{Deserialize, Serialize};

use crate::base::escape::escape;
use crate::base::prefixes::{MAX_PREFIX_BYTES, WeightedKey, heaviest};
use crate::state::v2::store::StoreImage;
use crate::state::v3::keyspace::KeyspaceImage;

/// The most samples of each kind: v3 keys, v3 changes and v2 keys.
const MAX_SAMPLES: u64 = 30_000;

/// The number of prefixes in the log line about a filling store.
const LOGGED_PREFIXES: usize = 3;

/// The internal root of the v2 keys in the store.
const V2_STORE_ROOT: &str = "/1";

/// Marks a key as one of the v2 API.
pub(crate) const V2_PREFIX: &str = "/v2/keys";

/// The space that the keys with one prefix take. It is an estimate if the store is large.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct PrefixSize {
    /// The prefix, escaped. Those of the v2 API begin with `/v2/keys`.
    pub prefix: String,
    /// The size of the keys and their history.
    pub bytes: u64,
    /// The part of `bytes` that is history.
    pub history_bytes: u64,
}

struct SizeSample<'a> {
    key: Cow<'a, [u8]>,
    bytes: u64,
    is_history: bool,
}

impl WeightedKey for SizeSample<'_> {
    fn key(&self) -> &[u8] {
        &self.key
    }

    fn weight(&self) -> u64 {
        self.bytes
    }
}

/// The prefixes for the log, each with its size in bytes.
pub(super) fn largest_prefixes(keys: &KeyspaceImage, store: &StoreImage) -> Vec<(String, u64)> {
    let largest = prefix_sizes(keys, store, LOGGED_PREFIXES);
    largest.into_iter().map(|size| (size.prefix, size.bytes)).collect()
}

/// The `limit` largest prefixes of both APIs. This samples the v3 keys and walks the v2 store, so
/// it must run outside the event loop.
pub(crate) fn prefix_sizes(
    keys: &KeyspaceImage,
    store: &StoreImage,
    limit: usize,
) -> Vec<PrefixSize> {
    let v3 = keys.sample(MAX_SAMPLES).map(|record| SizeSample {
        key: record.key.into(),
        bytes: record.bytes,
        is_history: record.is_history,
    });
    let mut sizes = Vec::new();
    for (api, mut samples) in [("", v3.collect()), (V2_PREFIX, sample_v2(store))] {
        sizes.extend(heaviest(&mut samples, limit).iter().map(|group| {
            let history = group.keys.iter().filter(|sample| sample.is_history);
            PrefixSize {
                prefix: String::from(api) + &escape(group.prefix),
                bytes: group.weight,
                history_bytes: history.map(|sample| sample.bytes).sum(),
            }
        }));
    }
    sizes.sort_by_key(|size| Reverse(size.bytes));
    sizes.truncate(limit);
    sizes
}

/// Takes a sample each time the files have added up to a fixed share of the store.
fn sample_v2<'a>(store: &StoreImage) -> Vec<SizeSample<'a>> {
    let step = store.bytes() / MAX_SAMPLES;
    let mut samples = Vec::new();
    let mut unsampled = 0;
    store.visit_files(|path, bytes| {
        let Some(path) = path.strip_prefix(V2_STORE_ROOT) else { return };
        unsampled += bytes;
        if unsampled > step {
            let key = visible_part(&path.as_bytes()[..path.len().min(MAX_PREFIX_BYTES)]);
            let bytes = core::mem::take(&mut unsampled);
            samples.push(SizeSample { key: key.to_vec().into(), bytes, is_history: false });
        }
    });
    samples
}

/// Cuts a v2 key after the `_` that begins a hidden name. No listing shows such a name, and anyone
/// who knows it can read the keys below it. Discovery tokens are such names.
pub(crate) fn visible_part(key: &[u8]) -> &[u8] {
    key.windows(2).position(|pair| pair == b"/_").map_or(key, |at| &key[..at + 2])
}

#[cfg(test)]
mod tests {
    use alloc::{format, vec};

    use bytes::Bytes;

    use super::*;
    use crate::proto::kv::PutRequest;
    use crate::state::v2::store::{Store, Ttl};
    use crate::state::v3::keyspace::Keyspace;

    fn put(keys: &mut Keyspace, key: &str, len: usize) {
        let (key, value) = (Bytes::copy_from_slice(key.as_bytes()), vec![b'x'; len].into());
        keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
    }

    #[test]
    fn largest_prefixes_of_both_apis_are_reported() {
        let mut keys = Keyspace::new();
        for number in 0..50 {
            put(&mut keys, &format!("/registry/events/default/e{number}"), 2000);
            put(&mut keys, &format!("/registry/pods/ns{}/p{number}", number % 7), 1000);
            put(&mut keys, "/registry/leases/kube-system/scheduler", 10);
        }
        put(&mut keys, "compact_rev_key", 4);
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
    #[ignore = "slow"]
    fn sample_of_a_large_store_separates_alternating_writers() {
        let mut keys = Keyspace::new();
        for number in 0..2 * MAX_SAMPLES {
            put(&mut keys, &format!("/new/{number:06}"), 10);
            put(&mut keys, "/old/123456", 10);
        }
        let keys = keys.image();
        assert!(keys.sample(MAX_SAMPLES).count() as u64 <= 2 * MAX_SAMPLES);
        let mut sizes = prefix_sizes(&keys, Store::new().as_image(), 8);
        sizes.sort_by_key(|size| size.prefix.clone());
        let [new, old] = &sizes[..] else { panic!("{sizes:?}") };
        let half = keys.bytes() / 2;
        for bytes in [new.bytes, old.bytes, old.history_bytes] {
            assert!(bytes.abs_diff(half) < half / 20, "{sizes:?} of {half}");
        }
        assert_eq!((new.prefix.as_str(), new.history_bytes), ("/new/", 0));
    }

    #[test]
    fn hidden_v2_names_are_not_revealed() {
        let mut store = Store::new();
        store.set("/1/app/_secret/token/a", Some(b"x"), Ttl::default()).unwrap();
        let largest = largest_prefixes(&Keyspace::new().image(), store.as_image());
        assert_eq!(largest[0].0, "/v2/keys/app/");
    }
}
