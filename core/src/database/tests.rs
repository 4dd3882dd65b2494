use alloc::collections::BTreeMap;
use alloc::string::String;

use crc::{CRC_32_ISCSI, Crc};
use fnv::FnvHasher;
use proptest::prelude::*;

use super::*;
use crate::bolt::write::tests::read;
use crate::keyspace::Keyspace;
use crate::messages::kv::{CompactionRequest, DeleteRangeRequest, PutRequest};
use crate::messages::lease::LeaseGrantRequest;
use crate::users::Users;

fn contents(keys: &Keyspace) -> Contents {
    let (users, cluster) = (Users::new().image(), Arc::new(Cluster::default()));
    Contents { keys: keys.image(), users, alarms: Arc::default(), cluster, index: 9 }
}

fn written(contents: &Contents) -> BTreeMap<String, BTreeMap<Vec<u8>, Vec<u8>>> {
    read(&contents.lay_out().write().collect::<Vec<_>>().concat())
}

/// Members of etcd 3.4.23 were started on exactly these bytes.
#[test]
fn the_smallest_database_never_changes() {
    let file = smallest(0x0102_0304_0506_0708);
    assert_eq!(file.len(), 4 * 4096);
    let mut hasher = FnvHasher::default();
    core::hash::Hasher::write(&mut hasher, &file);
    assert_eq!(core::hash::Hasher::finish(&hasher), SMALLEST);
    let buckets = read(&file);
    assert!(buckets.keys().eq(BUCKETS.iter()));
    assert_eq!(buckets["meta"][&b"consistent_index"[..]], [1, 2, 3, 4, 5, 6, 7, 8]);
}

/// The FNV-1a hash of the file.
const SMALLEST: u64 = 0x2e4b_9cb1_71a4_1b0a;

#[test]
fn database_has_little_padding_for_values_of_any_size() {
    for len in [1400, 2100, 4096, 10_000] {
        let mut keys = Keyspace::new();
        for _ in 0..200 {
            let (key, value) = ("a".into(), vec![7; len].into());
            keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
        }
        let size = contents(&keys).lay_out().size();
        assert!(size < 200 * len as u64 * 5 / 4, "{size} bytes for values of {len}");
        assert_eq!(written(&contents(&keys))["key"].len(), 200);
    }
}

#[test]
fn leases_are_in_the_order_of_their_bytes() {
    let mut keys = Keyspace::new();
    for id in [-5, 7, 300] {
        keys.grant(&LeaseGrantRequest { id, ttl: 60 }).unwrap();
    }
    let leases = &written(&contents(&keys))["lease"];
    assert_eq!(leases.len(), 3);
    assert_eq!(leases[&7_i64.to_be_bytes()[..]], [8, 7, 16, 60]);
}

proptest! {
    #[test]
    fn the_rows_of_keys_are_those_of_etcd(
        changes in prop::collection::vec((0..6_u8, any::<bool>()), 1..60),
        compacted in 0..60_i64,
    ) {
        let mut keys = Keyspace::new();
        // The revision and the key of each change, and whether it was a write.
        let mut made: Vec<(i64, u8, bool)> = Vec::new();
        for (name, put) in changes {
            let (key, before) = (Bytes::from(vec![b'a' + name]), keys.as_image().revision());
            if put {
                keys.put(&PutRequest { key, ..PutRequest::default() }).unwrap();
            } else {
                keys.delete_range(&DeleteRangeRequest { key, ..DeleteRangeRequest::default() });
            }
            let revision = keys.as_image().revision();
            made.extend((revision > before).then_some((revision, name, put)));
        }

        // `hash_kv` is what etcd computes from these rows.
        let crc = Crc::<u32>::new(&CRC_32_ISCSI);
        let mut digest = crc.digest();
        digest.update(b"key");
        for (key, value) in &written(&contents(&keys))["key"] {
            digest.update(key);
            digest.update(value);
        }
        prop_assert_eq!(digest.finalize(), keys.as_image().hash_kv(0).unwrap().hash);

        let compacted = compacted.min(keys.as_image().revision());
        keys.compact(&CompactionRequest { revision: compacted, physical: false }).unwrap();
        let is_kept = |(revision, name, put): &&(i64, u8, bool)| {
            let replaces = |(later, other, _): &(i64, u8, bool)| {
                other == name && (revision + 1..=compacted).contains(later)
            };
            *revision > compacted || *put && !made.iter().any(replaces)
        };
        let expected = made.iter().filter(is_kept).map(|(revision, ..)| *revision);
        let rows = &written(&contents(&keys))["key"];
        let found = rows.keys().map(|key| i64::from_be_bytes(key[..8].try_into().unwrap()));
        prop_assert!(found.eq(expected));
    }
}
