use alloc::string::ToString as _;
use alloc::vec::Vec;

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::proto::ResponseHeader;
use crate::proto::kv::{
    CompactionRequest, DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};
use crate::proto::lease::LeaseGrantRequest;
use crate::proto::watch::WatchCreateRequest;
use crate::state::v3::keyspace::Keyspace;
use crate::state::v3::keyspace::record::KeyRecord;
use crate::state::v3::keyspace::watch::WatchStream;

/// Writes to two keys at once, or deletes a range.
fn write(keys: &mut Keyspace, key: u8, deletes: bool) {
    let name = |key: u8| Bytes::from([b'a' + key % 8].to_vec());
    if deletes {
        let range_end = name(key + 2);
        let key = name(key);
        keys.delete_range(&DeleteRangeRequest { key, range_end, ..DeleteRangeRequest::default() });
        return;
    }
    let put = |key| {
        let lease = i64::from(key % 3);
        let put = PutRequest { key: name(key), value: "x".into(), lease, ..PutRequest::default() };
        RequestOp { request: Some(Operation::Put(put)) }
    };
    let success = Vec::from([put(key), put(key + 1)]);
    keys.txn(&TxnRequest { success, ..TxnRequest::default() }).unwrap();
}

fn compact(keys: &mut Keyspace, revision: i64) {
    keys.compact(&CompactionRequest { revision, physical: false }).unwrap();
}

fn with_leases() -> Keyspace {
    let mut keys = Keyspace::new();
    for id in [1, 2] {
        keys.grant(&LeaseGrantRequest { id, ttl: 60 }).unwrap();
    }
    keys
}

/// Imports the records that etcd would have after compacting `keys`, which must be uncompacted.
fn read_from_etcd(keys: &Keyspace, compacted: i64) -> Result<(KeyspaceImage, usize), RecordError> {
    let image = keys.as_image();
    let all: Vec<_> = image.changes(0).map(|change| change.after().clone()).collect();
    let mut records = RecordImporter::new(compacted);
    for (index, record) in all.iter().enumerate() {
        let outdated =
            |later: &&KeyRecord| later.key() == record.key() && later.mod_revision <= compacted;
        let live = record.is_live();
        let revision = record.mod_revision;
        if revision > compacted || live && !all[index + 1..].iter().any(|later| outdated(&later)) {
            records.add((revision, record.sub.into()), !live, record.to_kv())?;
        }
    }
    for lease in image.leases() {
        records.lease(lease.id(), lease.granted_ttl(), 0);
    }
    records.finish()
}

fn check_equal(one: &KeyspaceImage, other: &KeyspaceImage) -> Result<(), TestCaseError> {
    prop_assert_eq!(one.hash_kv(0), other.hash_kv(0));
    for revision in one.compacted().max(1)..=one.revision() {
        let key = Bytes::from("\0");
        let range_end = Bytes::from("\0");
        let all = RangeRequest { key, range_end, revision, ..RangeRequest::default() };
        prop_assert_eq!(one.range(&all), other.range(&all));
        prop_assert_eq!(one.hash_kv(revision), other.hash_kv(revision));
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn imported_records_yield_the_same_keyspace(
        first in proptest::collection::vec((0..8_u8, any::<bool>()), 1..30),
        then in proptest::collection::vec((0..8_u8, any::<bool>()), 1..10),
        at: u16,
    ) {
        let mut keys = with_leases();
        for (key, deletes) in first {
            write(&mut keys, key, deletes);
        }
        // 0 stands for no compaction.
        let revision = i64::from(at) % (keys.as_image().revision() + 1);
        let (read, missing) = read_from_etcd(&keys, if revision == 0 { -1 } else { revision }).unwrap();
        prop_assert_eq!(missing, 0);
        if revision > 0 {
            compact(&mut keys, revision);
        }
        check_equal(&read, keys.as_image())?;
        let again = KeyspaceImage::decode(&read.encode()).unwrap();
        prop_assert_eq!(again.encode(), read.encode());
        check_equal(&again, keys.as_image())?;

        let mut both = [keys, Keyspace::from_image(again)];
        for keys in &mut both {
            for &(key, deletes) in &then {
                write(keys, key, deletes);
            }
        }
        check_equal(both[0].as_image(), both[1].as_image())?;
        let last = both[0].as_image().revision();
        if last > revision {
            for keys in &mut both {
                compact(keys, last);
                while keys.sweep(3) {}
            }
            prop_assert_eq!(both[0].as_image().encode(), both[1].as_image().encode());
        }
    }
}

/// etcd has dropped some changes of the compacted revision.
#[test]
fn watch_cannot_start_at_imported_compact_revision() {
    let mut keys = with_leases();
    for key in 0..3 {
        write(&mut keys, key, false);
    }
    let (image, _) = read_from_etcd(&keys, 3).unwrap();
    let image = KeyspaceImage::decode(&image.encode()).unwrap();
    for (start_revision, compact_revision, events) in [(3, 3, 0), (4, 0, 2)] {
        let mut stream = WatchStream::new();
        let key = Bytes::from("a");
        let range_end = Bytes::from("z");
        let request =
            WatchCreateRequest { key, range_end, start_revision, ..WatchCreateRequest::default() };
        stream.create(&image, &request);
        let mut next = || stream.next(&image, ResponseHeader::default()).unwrap();
        assert!(next().created);
        let response = next();
        assert_eq!((response.compact_revision, response.events.len()), (compact_revision, events));
    }
}

#[test]
fn missing_lease_is_recreated_with_max_ttl() {
    let kv = KeyValue {
        key: "a".into(),
        create_revision: 2,
        mod_revision: 2,
        version: 1,
        lease: 7,
        ..KeyValue::default()
    };
    let mut records = RecordImporter::new(-1);
    records.add((2, 0), false, kv.clone()).unwrap();
    let refused = records.add((2, 0), false, kv.clone()).unwrap_err().to_string();
    assert_eq!(refused, "the record of revision 2 is out of order");
    let again = KeyValue { mod_revision: 3, ..kv.clone() };
    records.add((3, 0), false, again).unwrap();
    let refused = records.finish().unwrap_err();
    assert!(refused.to_string().contains("does not follow"), "{refused}");
    let mut records = RecordImporter::new(-1);
    records.add((2, 0), false, kv).unwrap();
    let (image, missing) = records.finish().unwrap();
    assert_eq!((missing, image.lease(7).unwrap().granted_ttl()), (1, MAX_TTL));
}

fn first_version(revision: i64, value: Bytes) -> KeyValue {
    let create_revision = revision;
    let mod_revision = revision;
    let key = revision.to_string().into();
    KeyValue { key, create_revision, mod_revision, version: 1, value, lease: 0 }
}

/// etcd removes the compacted records in steps, so a snapshot may still have some.
#[test]
fn interrupted_compaction_is_completed() {
    let mut keys = with_leases();
    for (key, deletes) in [(0, false), (1, false), (0, true), (0, false), (2, true), (1, false)] {
        write(&mut keys, key, deletes);
    }
    for compacted in 2..=keys.as_image().revision() {
        let mut records = RecordImporter::new(compacted);
        for record in keys.as_image().changes(0).map(KeyChange::after) {
            let id = (record.mod_revision, record.sub.into());
            records.add(id, !record.is_live(), record.to_kv()).unwrap();
        }
        let (image, _) = records.finish().unwrap();
        let (complete, _) = read_from_etcd(&keys, compacted).unwrap();
        image.recount();
        assert_eq!(image.bytes(), complete.bytes());
        check_equal(&image, &complete).unwrap();
    }
}

#[test]
fn long_values_stay_in_the_database() {
    let value = Bytes::from([7; LONG_VALUE_LEN].to_vec());
    let mut records = RecordImporter::new(2);
    for revision in [2, 3] {
        records.add((revision, 0), false, first_version(revision, value.clone())).unwrap();
    }
    let (image, _) = records.finish().unwrap();
    let pointers: Vec<_> = image.rows().map(|row| row.value().value.as_ptr()).collect();
    assert_eq!(pointers, [value.as_ptr(); 2]);
}

#[test]
fn records_are_refused_if_no_snapshot_could_hold_them() {
    let kv = first_version(2, Bytes::new());
    for (compacted, revision, kv) in [
        (-1, (2, 1), kv.clone()),
        (2, (2, 0), KeyValue { create_revision: 3, ..kv.clone() }),
        (2, (2, 0), KeyValue { version: i64::MAX, ..kv }),
        (-1, (i64::MAX, 0), first_version(i64::MAX, Bytes::new())),
    ] {
        assert!(RecordImporter::new(compacted).add(revision, false, kv).is_err(), "{revision:?}");
    }
    assert!(RecordImporter::new(i64::MAX).finish().is_err());
}
