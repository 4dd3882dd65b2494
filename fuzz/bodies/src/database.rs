//! Fuzzes the reader of etcd's bbolt database, which imports, restores and snapshots from etcd use.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::base::sha256;
use quorate_core::proto::bbolt::page::{HEADER_LEN, Meta};
use quorate_core::proto::bbolt::write::{BucketRow, BucketSource, FileLayout};
use quorate_core::state::v2::store::Store;
use quorate_core::storage::dump::{StateSnapshot, V3State};
use quorate_core::storage::etcd_db::DatabaseContents;
use quorate_core::storage::{etcd, etcd_snapshot};
use quorate_core::tools::backup::SnapshotStatus;

use crate::memory::with_alloc_limit;

/// The buckets that an import reads, and `test`, which it ignores.
const BUCKETS: [&str; 8] =
    ["alarm", "auth", "authRoles", "authUsers", "key", "lease", "meta", "test"];

/// The first byte selects whether the rest is a raw file, or rows from which to build one.
pub fn run(input: &[u8]) {
    let Some((kind, rest)) = input.split_first() else { return };
    if kind % 2 == 0 {
        check_file(rest);
        let mut fixed = rest.to_vec();
        fix_checksums(&mut fixed);
        check_file(&fixed);
    } else {
        check_file(&build_file(rest));
    }
}

/// Asserts that a readable file has the same contents after it is exported and read again.
fn check_file(file: &[u8]) {
    if let Ok(status) =
        with_alloc_limit(file.len(), || SnapshotStatus::of(file, sha256::portable()))
    {
        assert!(status.size <= file.len() as u64, "{status:?}");
    }
    let file = Bytes::copy_from_slice(file);
    check_snapshot(&file);
    if let Err(cause) = with_alloc_limit(file.len(), || etcd::consistent_index(&file)) {
        assert!(!cause.is_empty());
    }
    let found = match with_alloc_limit(file.len(), || etcd::read(&file)) {
        Ok(found) => found,
        Err(cause) => return assert!(!cause.to_string().is_empty()),
    };
    let V3State { keys, users, alarms } = found.v3.clone();
    let alarms = Arc::new(alarms);
    let contents =
        DatabaseContents { keys, users, alarms, cluster: Arc::default(), index: found.index };
    let written: Vec<Bytes> = contents.compute_layout().write().collect();
    let reparsed = etcd::read(&written.concat().into()).expect("an exported file is readable");
    assert_eq!(reparsed.index, found.index);
    assert_eq!(etcd::consistent_index(&written.concat()), Ok(found.index));
    assert_eq!(encode_state(reparsed.v3), encode_state(found.v3));
}

/// Asserts that a state from an etcd leader has the same hash after it is sent to an etcd follower.
fn check_snapshot(file: &Bytes) {
    let Some((received, sent)) = etcd_snapshot::relay(file) else { return };
    StateSnapshot::decode(&received.encode()).expect("an encoded snapshot decodes");
    let hash = |state: StateSnapshot| state.v3.map(|v3| v3.keys.hash_kv(0));
    // Without a cluster version, a state whose only data was compacted away counts as v2 only.
    if let Some((again, _)) = etcd_snapshot::relay(&sent) {
        assert_eq!(hash(again), hash(received));
    } else {
        assert!(!etcd::read(&sent).expect("a sent file is readable").has_v3_data());
    }
}

fn encode_state(v3: V3State) -> Bytes {
    let snapshot = StateSnapshot { store: Store::new().image(), v3: Some(v3) }.encode();
    StateSnapshot::decode(&snapshot).expect("an encoded snapshot decodes");
    snapshot
}

/// Corrects the checksums of both meta pages.
fn fix_checksums(file: &mut [u8]) {
    let Some(size) = read_le(file, HEADER_LEN + 8, 4) else { return };
    for start in [HEADER_LEN, HEADER_LEN + size] {
        let field = |at, len| read_le(file, start + at, len);
        let meta = || {
            Some(Meta {
                page_size: u32::try_from(field(8, 4)?).ok()?,
                root: field(16, 8)? as u64,
                freelist: field(32, 8)? as u64,
                pages: field(40, 8)? as u64,
                transaction: field(48, 8)? as u64,
            })
        };
        let Some(meta) = meta() else { return };
        let mut fixed = Vec::new();
        meta.write(&mut fixed);
        if let Some(target) = file.get_mut(start..start + fixed.len()) {
            target.copy_from_slice(&fixed);
        }
    }
}

fn read_le(bytes: &[u8], at: usize, len: usize) -> Option<usize> {
    let bytes = bytes.get(at..at.checked_add(len)?)?;
    Some(bytes.iter().rev().fold(0, |number, byte| number << 8 | usize::from(*byte)))
}

/// Builds a file from rows. A row is a bucket byte, two length bytes, the key and the value.
fn build_file(mut rows: &[u8]) -> Vec<u8> {
    let mut buckets = BUCKETS.map(|_| BTreeMap::new());
    while let Some((&[bucket, key, value], rest)) = rows.split_first_chunk() {
        let Some((key, rest)) = rest.split_at_checked(key.into()) else { break };
        let Some((value, rest)) = rest.split_at_checked(value.into()) else { break };
        buckets[usize::from(bucket) % BUCKETS.len()].insert(key.to_vec(), value.to_vec());
        rows = rest;
    }
    let buckets = BUCKETS.into_iter().zip(buckets).map(|(name, rows)| {
        let rows: Vec<Row> = rows.into_iter().map(|(key, value)| Row { key, value }).collect();
        BucketSource { name, rows: rows.into_iter() }
    });
    FileLayout::new(buckets.collect()).write().collect::<Vec<_>>().concat()
}

#[derive(Clone)]
struct Row {
    key: Vec<u8>,
    value: Vec<u8>,
}

impl BucketRow for Row {
    fn key(&self) -> &[u8] {
        &self.key
    }

    fn value_len(&self) -> usize {
        self.value.len()
    }

    fn write_value(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.value);
    }
}
