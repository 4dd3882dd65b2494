use alloc::vec::Vec;

use proptest::prelude::*;

use super::*;

/// The database of a member of etcd 3.4.23.
const ETCD_DB: &[u8] = include_bytes!("../../../../tests/data/etcd-3.4.23/both/db");
const PAGE_SIZE: usize = 4096;

/// Reads all buckets of etcd. Returns how many keys they have.
fn read_all(file: &[u8]) -> Result<usize, BoltError> {
    let database = Database::open(file)?;
    let mut count = 0;
    for name in ["alarm", "auth", "authRoles", "authUsers", "cluster", "key", "lease", "meta"] {
        for pair in database.bucket(name.as_bytes())?.into_iter().flat_map(|bucket| bucket.pairs())
        {
            let (key, value) = pair?;
            assert!(key.len() + value.len() < file.len());
            count += 1;
        }
    }
    Ok(count)
}

#[test]
fn etcd_database_is_read() {
    let database = Database::open(ETCD_DB).unwrap();
    let keys = database.bucket(b"key").unwrap().unwrap();
    let keys: Vec<_> = keys.pairs().map(Result::unwrap).collect();
    assert!(keys.len() > 100 && keys.is_sorted(), "{}", keys.len());
    assert!(keys.iter().any(|(_, value)| value.len() > 2 * PAGE_SIZE), "no overflow pages");
    let meta = database.bucket(b"meta").unwrap().unwrap();
    assert_eq!(meta.get(b"consistent_index").unwrap().map(<[u8]>::len), Some(8));
    assert_eq!(meta.get(b"nothing"), Ok(None));
    assert!(database.bucket(b"nothing").unwrap().is_none());
}

/// A crash can tear the meta page that was being written.
#[test]
fn database_opens_with_one_torn_meta_page() {
    let newest = Database::open(ETCD_DB).unwrap().transaction();
    for (torn, other) in [(0, PAGE_SIZE), (PAGE_SIZE, 0)] {
        let mut file = ETCD_DB.to_vec();
        file[torn + 40] ^= 1;
        let left = Database::open(&file).unwrap().transaction();
        assert!(left == newest || left + 1 == newest);
        file[other + 40] ^= 1;
        assert_eq!(read_all(&file), Err(BoltError::NoMeta));
    }
    assert_eq!(read_all(b""), Err(BoltError::NoMeta));
}

/// A branch that points to itself causes an error, not an endless loop.
#[test]
fn page_cycle_is_rejected() {
    let pages = ETCD_DB.chunks(PAGE_SIZE).enumerate();
    let branches =
        pages.filter(|(_, page)| PageHeader::read(page).is_some_and(|head| head.flags == BRANCH));
    let branches: Vec<usize> = branches.map(|(id, _)| id).collect();
    assert!(!branches.is_empty());
    let mut rejected = 0;
    for id in branches {
        let mut file = ETCD_DB.to_vec();
        let child = id * PAGE_SIZE + HEADER_LEN + 8;
        file[child..child + 8].copy_from_slice(&(id as u64).to_le_bytes());
        rejected += usize::from(read_all(&file).is_err());
    }
    assert!(rejected > 0, "at least one branch page is reachable");
}

#[test]
fn truncated_file_is_rejected() {
    let whole = read_all(ETCD_DB).unwrap();
    for len in (0..ETCD_DB.len()).step_by(PAGE_SIZE / 2) {
        assert_ne!(read_all(&ETCD_DB[..len]), Ok(whole + 1), "{len}");
    }
    assert!(read_all(&ETCD_DB[..3 * PAGE_SIZE]).is_err());
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    /// The first bytes of each page are the ones that matter.
    #[test]
    fn reader_never_panics_on_corruption(changes in proptest::collection::vec(
        (0..ETCD_DB.len() / PAGE_SIZE, prop_oneof![0..64_usize, 0..PAGE_SIZE], any::<u8>()), 1..6,
    )) {
        let mut file = ETCD_DB.to_vec();
        for (page, at, byte) in changes {
            file[page * PAGE_SIZE + at] = byte;
        }
        let _ = read_all(&file);
    }
}
