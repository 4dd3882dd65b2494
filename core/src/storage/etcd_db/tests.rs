use alloc::collections::BTreeMap;
use alloc::string::String;

use crc::{CRC_32_ISCSI, Crc};
use fnv::FnvHasher;
use proptest::prelude::*;

use super::*;
use crate::proto::bbolt::write::tests::read;
use crate::proto::kv::{CompactionRequest, DeleteRangeRequest, PutRequest};
use crate::proto::lease::LeaseGrantRequest;
use crate::state::v2::store::{Store, Ttl};
use crate::state::v3::auth::Users;
use crate::state::v3::keyspace::Keyspace;

fn contents(keys: &Keyspace) -> DatabaseContents {
    let users = Users::new().image();
    let cluster = Arc::new(Cluster::default());
    DatabaseContents { keys: keys.image(), users, alarms: Arc::default(), cluster, index: 9 }
}

fn write_and_read(contents: &DatabaseContents) -> BTreeMap<String, BTreeMap<Vec<u8>, Vec<u8>>> {
    read(&contents.compute_layout().write().collect::<Vec<_>>().concat())
}

/// etcd 3.4.23 was verified to start from exactly these bytes.
#[test]
fn minimal_database_matches_golden_hash() {
    let file = minimal(0x0102_0304_0506_0708);
    assert_eq!(file.len(), 4 * 4096);
    let mut hasher = FnvHasher::default();
    core::hash::Hasher::write(&mut hasher, &file);
    assert_eq!(core::hash::Hasher::finish(&hasher), MINIMAL_HASH);
    let buckets = read(&file);
    assert!(buckets.keys().eq(BUCKETS.iter()));
    assert_eq!(buckets["meta"][&b"consistent_index"[..]], [1, 2, 3, 4, 5, 6, 7, 8]);
}

/// The FNV-1a hash of the file.
const MINIMAL_HASH: u64 = 0x2e4b_9cb1_71a4_1b0a;

#[test]
fn database_has_little_padding_for_values_of_any_size() {
    for len in [1400, 2100, 4096, 10_000] {
        let mut keys = Keyspace::new();
        for _ in 0..200 {
            let key = "a".into();
            let value = vec![7; len].into();
            keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
        }
        let size = contents(&keys).compute_layout().size();
        assert!(size < 200 * len as u64 * 5 / 4, "{size} bytes for values of {len}");
        assert_eq!(write_and_read(&contents(&keys))["key"].len(), 200);
    }
}

#[test]
fn leases_are_ordered_by_encoded_id() {
    let mut keys = Keyspace::new();
    for id in [-5, 7, 300] {
        keys.grant(&LeaseGrantRequest { id, ttl: 60 }).unwrap();
    }
    let leases = &write_and_read(&contents(&keys))["lease"];
    assert_eq!(leases.len(), 3);
    assert_eq!(leases[&7_i64.to_be_bytes()[..]], [8, 7, 16, 60]);
}

proptest! {
    #[test]
    fn key_rows_match_etcd(
        changes in prop::collection::vec((0..6_u8, any::<bool>()), 1..60),
        compacted in 0..60_i64,
    ) {
        let mut keys = Keyspace::new();
        // The revision and the key of each change, and whether it was a write.
        let mut history: Vec<(i64, u8, bool)> = Vec::new();
        for (name, put) in changes {
            let key = Bytes::from(vec![b'a' + name]);
            let before = keys.as_image().revision();
            if put {
                keys.put(&PutRequest { key, ..PutRequest::default() }).unwrap();
            } else {
                keys.delete_range(&DeleteRangeRequest { key, ..DeleteRangeRequest::default() });
            }
            let revision = keys.as_image().revision();
            history.extend((revision > before).then_some((revision, name, put)));
        }

        // `hash_kv` is what etcd computes from these rows.
        let crc = Crc::<u32>::new(&CRC_32_ISCSI);
        let mut digest = crc.digest();
        digest.update(b"key");
        for (key, value) in &write_and_read(&contents(&keys))["key"] {
            digest.update(key);
            digest.update(value);
        }
        prop_assert_eq!(digest.finalize(), keys.as_image().hash_kv(0).unwrap().hash);

        let compacted = compacted.min(keys.as_image().revision());
        keys.compact(&CompactionRequest { revision: compacted, physical: false }).unwrap();
        let is_retained = |(revision, name, put): &&(i64, u8, bool)| {
            let replaces = |(later, other, _): &(i64, u8, bool)| {
                other == name && (revision + 1..=compacted).contains(later)
            };
            *revision > compacted || *put && !history.iter().any(replaces)
        };
        let expected = history.iter().filter(is_retained).map(|(revision, ..)| *revision);
        let rows = &write_and_read(&contents(&keys))["key"];
        let found = rows.keys().map(|key| i64::from_be_bytes(key[..8].try_into().unwrap()));
        prop_assert!(found.eq(expected));
    }
}

fn snapshot(keys: &Keyspace, store: &Store) -> Vec<u8> {
    contents(keys).compute_snapshot_layout(store.image()).write().collect::<Vec<_>>().concat()
}

#[test]
fn snapshot_has_the_v2_keys_and_users_without_the_members() {
    for path in ["/1/_hidden", "/2/users/root"] {
        let mut store = Store::new();
        store.set("/0/members/1/attributes", Some(b"{}"), Ttl::default()).unwrap();
        assert!(read(&snapshot(&Keyspace::new(), &store)).keys().eq(BUCKETS.iter()));
        store.set(path, Some(&[0xff; 9000]), Ttl::default()).unwrap();
        let restored = read_v2_store(&snapshot(&Keyspace::new(), &store)).unwrap().unwrap();
        assert_eq!(restored.file(path), store.as_image().file(path));
        assert!(!restored.has_children("/0/members"));
    }
}

#[test]
fn v2_store_is_ignored_once_etcd_has_changed_a_key() {
    let (mut keys, mut store) = (Keyspace::new(), Store::new());
    store.set("/1/a", Some(b"old"), Ttl::default()).unwrap();
    keys.put(&PutRequest { key: "k".into(), ..PutRequest::default() }).unwrap();
    assert!(read_v2_store(&snapshot(&keys, &store)).unwrap().is_some());
    let kept = BucketRows::V2(V2Rows::new(store.image(), keys.image().revision() - 1));
    let file = DatabaseFile::new(vec![
        BucketSource { name: "key", rows: contents(&keys).rows("key") },
        BucketSource { name: v2_bucket::NAME, rows: kept },
    ]);
    assert!(read_v2_store(&file.write().collect::<Vec<_>>().concat()).unwrap().is_none());
}
