use proptest::prelude::*;

use super::*;
use crate::proto::kv::RangeRequest;

/// A database from etcd 3.4.23 with overwrites, deletions, a compaction, leases and users.
const RECORDED: &[u8] = include_bytes!("../../../tests/data/etcd-3.4.23/both/db");

/// The expected checksums were recorded from etcd.
#[test]
fn imported_keyspace_matches_etcd_hashes() {
    let found = read(&Bytes::from_static(RECORDED)).unwrap();
    assert!(found.has_v3_data() && found.missing_leases == 0);
    let keys = &found.v3.keys;
    assert_eq!((keys.revision(), keys.compacted(), keys.leases().count()), (198, 190, 2));
    let hash = |revision| keys.hash_kv(revision).unwrap().hash;
    assert_eq!((hash(0), hash(194)), (2_913_221_171, 911_885_252));
    let leased = keys.leases().find(|lease| lease.granted_ttl() == 6000).unwrap();
    assert_eq!(leased.keys().collect::<alloc::vec::Vec<_>>(), ["leased"]);
    let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), ..RangeRequest::default() };
    assert_eq!(keys.range(&all).unwrap().count, i64::try_from(keys.len()).unwrap());
    assert_eq!((found.v3.users.enabled(), found.v3.users.revision()), (false, 5));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, failure_persistence: None, ..Default::default() })]

    /// A corrupt database that is accepted must yield a working state.
    #[test]
    #[ignore = "slow"]
    fn corrupt_database_is_refused_or_usable(changes in proptest::collection::vec((any::<usize>(), any::<u8>()), 1..9)) {
        let mut file = RECORDED.to_vec();
        for (at, byte) in changes {
            let at = at % file.len();
            file[at] = byte;
        }
        if let Ok(found) = read(&file.into()) {
            let _ = found.v3.keys.hash_kv(0);
            found.v3.keys.encode();
        }
    }
}
