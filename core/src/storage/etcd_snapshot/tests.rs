use alloc::collections::BTreeMap;
use alloc::vec;

use super::*;
use crate::base::member::Member;
use crate::base::url::Url;
use crate::proto::bbolt::write::tests::read;
use crate::proto::kv::{CompactionRequest, DeleteRangeRequest, KeyValue, PutRequest, RangeRequest};
use crate::proto::lease::{LeaseGrantRequest, LeaseRevokeRequest};
use crate::state::v2::store::Ttl;
use crate::state::v3::auth::Users;
use crate::state::v3::keyspace::{Keyspace, KeyspaceError, KeyspaceImage, RecordImporter};

/// Restored by etcdutl 3.5.30 with `--bump-revision 1000`. Its compaction is only scheduled.
const BUMPED: &[u8] = include_bytes!("../../../tests/data/etcd-3.5.30/restored/db");
const FROM_3_6: &[u8] = include_bytes!("../../../tests/data/etcd-3.6.6/killed/db");

const INDEX: u64 = 100;

fn cluster(version: &str) -> Cluster {
    let peer_urls = Url::parse_list("http://10.0.0.1:2380").unwrap();
    let member = Member {
        id: MemberId(1),
        name: "a".into(),
        peer_urls,
        client_urls: vec![],
        learner: false,
    };
    let removed = [MemberId(9)].into();
    Cluster { version: Some(version.into()), removed, ..Cluster::from_iter([member]) }
}

fn received(version: &str, sender: Version) -> ReceivedSnapshot {
    let dump = store_of(&cluster(version)).as_image().encode();
    ReceivedSnapshot { index: INDEX, dump, sender, quota: None, heap_limit: None }
}

fn database(keys: &KeyspaceImage, version: &str, downgrade: Option<&str>) -> Bytes {
    let contents = DatabaseContents {
        keys: keys.clone(),
        users: Users::new().image(),
        alarms: Default::default(),
        cluster: cluster(version).into(),
        index: INDEX,
    };
    let conf = ConfState { voters: vec![MemberId(1), MemberId(u64::MAX)], learners: vec![] };
    compute_layout(&contents, 7, &conf, downgrade).write().collect::<Vec<_>>().concat().into()
}

fn put(key: &'static str) -> PutRequest {
    PutRequest { key: key.into(), ..PutRequest::default() }
}

fn one_key() -> KeyspaceImage {
    let mut keys = Keyspace::new();
    keys.put(&put("a")).unwrap();
    keys.image()
}

/// Sends the keys to etcd 3.5, and receives them again.
fn relayed(keys: &KeyspaceImage) -> KeyspaceImage {
    received("3.5.0", V3_5).into_state(&database(keys, "3.5.0", None)).unwrap().v3.unwrap().keys
}

#[test]
fn database_has_the_rows_that_each_release_adds() {
    let rows = |version, downgrade| {
        let buckets = read(&database(&one_key(), version, downgrade));
        let rows = ["meta", "cluster", "members_removed"].map(|name| buckets[name].clone());
        let text = |bytes| String::from_utf8(bytes).unwrap();
        assert!(text(buckets["members"][&b"1"[..]].clone()).contains("http://10.0.0.1:2380"));
        rows.into_iter().flatten().map(|(key, value)| (text(key), text(value))).collect()
    };
    let old: BTreeMap<_, _> = rows("3.5.0", None);
    assert_eq!(old["consistent_index"].as_bytes(), INDEX.to_be_bytes());
    assert_eq!(old["term"].as_bytes(), 7_u64.to_be_bytes());
    assert_eq!(old["confState"], r#"{"voters":[1,18446744073709551615],"auto_leave":false}"#);
    assert_eq!(old["downgrade"], r#"{"target-version":"","enabled":false}"#);
    assert_eq!((&*old["clusterVersion"], &*old["9"]), ("3.5.0", "removed"));
    assert!(!old.contains_key("storageVersion"));
    let new: BTreeMap<_, _> = rows("3.6.0", Some("3.5.0"));
    assert_eq!(new["storageVersion"], "3.6.0");
    assert_eq!(new["downgrade"], r#"{"target-version":"3.5.0","enabled":true}"#);
}

#[test]
fn dump_has_keys_only_before_3_6_and_nothing_private() {
    for (version, has_key) in [("3.5.0", true), ("3.6.0", false)] {
        let mut store = store_of(&cluster(version));
        store.set("/1/key", Some(b"value"), Ttl::default()).unwrap();
        store.set_leader_clock(LeaderClock { time: 1, distance: 2 });
        store.begin_migration();
        let dump = encode_dump(store.image(), &cluster(version));
        assert!(!str::from_utf8(&dump).unwrap().contains("Quorate"));
        let image = StoreImage::decode(&dump).unwrap();
        assert_eq!(image.has_children("/1"), has_key, "{version}");
        assert_eq!(Cluster::from_image(&image), cluster(version));
    }
}

#[test]
fn members_come_from_the_dump_of_3_5_and_the_database_of_3_6() {
    let members = |sender| {
        let state = received("3.5.0", sender).into_state(&Bytes::from_static(FROM_3_6)).unwrap();
        assert!(state.store.is_migrating());
        Cluster::from_image(&state.store)
    };
    assert_eq!(members(V3_5), cluster("3.5.0"));
    let listed = etcd::read_members(FROM_3_6).unwrap();
    assert_eq!(members(V3_6), Cluster { version: Some("3.6.0".into()), ..listed });
}

#[test]
fn downgrade_is_received() {
    let file = database(&one_key(), "3.6.0", Some("3.5.0"));
    let state = received("3.6.0", V3_6).into_state(&file).unwrap();
    assert_eq!(state.store.downgrade_target(), Some("3.5.0"));
}

#[test]
fn cluster_version_decides_whether_v3_data_is_accepted() {
    let convert = |version, keys: &KeyspaceImage| {
        let state = received(version, V3_5).into_state(&database(keys, version, None));
        state.map(|state| (state.store.is_migrating(), state.v3.is_some()))
    };
    let empty = Keyspace::new().image();
    assert_eq!(convert("3.4.0", &empty), Ok((false, false)));
    assert_eq!(convert("3.5.0", &empty), Ok((true, true)));
    assert_eq!(convert("3.0.0", &one_key()), Ok((true, true)));
    assert_eq!(convert("3.4.0", &one_key()), Err(ConversionError::UnsupportedVersion(V3_4)));
    assert_eq!(
        convert("3.8.0", &empty),
        Err(ConversionError::UnsupportedVersion(FIRST_UNSUPPORTED))
    );
}

#[test]
fn consistent_index_may_be_below_the_snapshot_but_not_above() {
    let file = database(&one_key(), "3.5.0", None);
    let convert = |index| ReceivedSnapshot { index, ..received("3.5.0", V3_5) }.into_state(&file);
    assert!(convert(INDEX + 1).is_ok());
    let error = convert(INDEX - 1).unwrap_err();
    assert!(matches!(&error, ConversionError::Unusable(cause) if cause.contains("up to 100")));
}

/// The expected hash was recorded from etcd 3.5.30.
#[test]
fn row_of_a_bump_counts_in_the_hash_and_is_invisible() {
    let state = received("3.5.0", V3_5).into_state(&Bytes::from_static(BUMPED)).unwrap();
    let keys = state.v3.unwrap().keys;
    let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), ..RangeRequest::default() };
    let imported = etcd::read(&Bytes::from_static(BUMPED)).unwrap().v3.keys;
    for keys in [relayed(&keys), KeyspaceImage::decode(&keys.encode()).unwrap(), keys] {
        assert_eq!((keys.revision(), keys.compacted()), (1009, 1009));
        assert_eq!(keys.hash_kv(0).unwrap().hash, 3_667_783_345);
        assert_eq!(keys.range(&all), imported.range(&all));
    }
}

#[test]
fn missing_lease_stays_missing() {
    let mut records = RecordImporter::exact(-1);
    let kv = KeyValue { create_revision: 2, mod_revision: 2, version: 1, ..KeyValue::default() };
    records.add((2, 0), false, KeyValue { key: "a".into(), lease: 7, ..kv }).unwrap();
    let (keys, _) = records.finish().unwrap();
    for image in [relayed(&keys), KeyspaceImage::decode(&keys.encode()).unwrap(), keys] {
        assert_eq!((image.len(), image.leases().count()), (1, 0));
        let mut keys = Keyspace::from_image(image);
        let refused = keys.put(&PutRequest { lease: 7, ..put("b") });
        assert_eq!(refused.err(), Some(KeyspaceError::LeaseNotFound));
        assert!(keys.revoke(&LeaseRevokeRequest { id: 7 }).is_err());
        keys.grant(&LeaseGrantRequest { id: 7, ttl: 60 }).unwrap();
        assert_eq!(keys.revoke(&LeaseRevokeRequest { id: 7 }).unwrap().changes.len(), 1);
    }
}

#[test]
fn deletion_at_the_compacted_revision_is_not_lost_to_watches() {
    let mut keys = Keyspace::from_image(one_key());
    keys.delete_range(&DeleteRangeRequest { key: "a".into(), ..DeleteRangeRequest::default() });
    keys.compact(&CompactionRequest { revision: 3, physical: false }).unwrap();
    let rows = &read(&database(keys.as_image(), "3.5.0", None))["key"];
    let tombstone = [&3_i64.to_be_bytes()[..], b"_", &[0; 8], b"t"].concat();
    assert!(rows.keys().eq([&tombstone]));
    // This member drops the tombstone, so its history must not claim to reach that revision.
    assert!(relayed(keys.as_image()).before_compaction(2).is_none());
}
