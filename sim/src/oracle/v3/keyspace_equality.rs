//! The `keyspace_equality` oracle: members that have applied the same entries have the same
//! revision, hash (`hash_kv`) and leases, regardless of compactions, snapshots and restarts. The
//! lease of every key exists.
//!
//! The revision is compared after each batch. The rest costs more, and is compared only at some
//! indexes. Hashes are also compared by revision, as etcd's members do.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt::Debug;

use bytes::Bytes;
use quorate_core::state::v3::keyspace::KeyspaceImage;

use super::Violation;
use super::changes::all_keys;

const NAME: &str = "keyspace_equality";

/// One index, and one revision, in this many is compared in full.
const SAMPLE_INTERVAL: u64 = 64;

/// The replicated state of a lease: its ID, granted TTL, remaining TTL and keys.
type LeaseRecord = (i64, i64, i64, Vec<Bytes>);

/// The keyspaces at each index or revision, as the first member to get there had them.
#[derive(Debug)]
pub(super) struct KeyspaceEquality {
    /// By index: the current and the compacted revision.
    revisions: BTreeMap<u64, FirstSeen<(i64, i64)>>,
    leases: BTreeMap<u64, FirstSeen<Vec<LeaseRecord>>>,
    /// By revision, and by the revision of the last compaction.
    hashes: BTreeMap<(i64, i64), FirstSeen<u32>>,
    /// Whether each member was compared since its start.
    compared: Vec<bool>,
}

/// A value, and the first member that had it.
#[derive(Debug)]
struct FirstSeen<T> {
    node: usize,
    value: T,
}

/// Compares a value with the first one recorded for this entry, or records it.
fn check_equal<T: PartialEq + Debug>(
    entry: Entry<'_, impl Ord, FirstSeen<T>>,
    node: usize,
    value: T,
) -> Result<(), String> {
    match entry {
        Entry::Occupied(first) if first.get().value != value => {
            let FirstSeen { node, value: other } = first.get();
            Err(format!("{value:?} here, and {other:?} at node {node}"))
        }
        Entry::Occupied(_) => Ok(()),
        Entry::Vacant(slot) => {
            slot.insert(FirstSeen { node, value });
            Ok(())
        }
    }
}

impl KeyspaceEquality {
    pub(super) fn new(members: usize) -> Self {
        Self {
            revisions: BTreeMap::new(),
            leases: BTreeMap::new(),
            hashes: BTreeMap::new(),
            compared: vec![false; members],
        }
    }

    pub(super) fn on_start(&mut self, node: usize) {
        self.compared[node] = false;
    }

    /// Checks a member that has applied everything up to `index`.
    ///
    /// # Errors
    /// If its keyspace is not that of another member at this index.
    pub(super) fn on_apply(
        &mut self,
        node: usize,
        index: u64,
        image: &KeyspaceImage,
    ) -> Result<(), Violation> {
        let current = (image.revision(), image.compacted());
        check_equal(self.revisions.entry(index), node, current).map_err(|diff| {
            let detail = format!("the current and the compacted revision are {diff}");
            Violation::safety(NAME, node, detail).at(index)
        })?;
        let due = index.is_multiple_of(SAMPLE_INTERVAL)
            || !self.compared[node]
            || self.leases.contains_key(&index);
        if due { self.compare(node, index, image) } else { Ok(()) }
    }

    /// Compares the leases and hashes.
    ///
    /// # Errors
    /// If the keyspace is not that of another member at this index, or contradicts itself.
    pub(super) fn compare(
        &mut self,
        node: usize,
        index: u64,
        image: &KeyspaceImage,
    ) -> Result<(), Violation> {
        self.compared[node] = true;
        let fail = |detail| Violation::safety(NAME, node, detail).at(index);
        let leases = image.leases().map(|lease| {
            let keys = lease.keys().cloned().collect();
            (lease.id(), lease.granted_ttl(), image.remaining_ttl(lease), keys)
        });
        let leases: Vec<LeaseRecord> = leases.collect();
        if let Some(diff) = orphan_key(image, &leases) {
            return Err(fail(diff));
        }
        check_equal(self.leases.entry(index), node, leases)
            .map_err(|diff| fail(format!("the leases are {diff}")))?;
        let current = image.revision();
        // Revision 0 means the current one, which has a checksum even right after a compaction.
        for revision in [0, current - current % SAMPLE_INTERVAL as i64] {
            let Ok(result) = image.hash_kv(revision) else { continue };
            let entry = self.hashes.entry((result.revision, result.compacted));
            check_equal(entry, node, result.hash).map_err(|diff| {
                fail(format!("the checksum of revision {} is {diff}", result.revision))
            })?;
        }
        Ok(())
    }
}

/// Describes a key that is not attached to the lease that it names.
fn orphan_key(image: &KeyspaceImage, leases: &[LeaseRecord]) -> Option<String> {
    let has = |id: i64, key: &Bytes| {
        leases.iter().any(|(lease_id, .., keys)| *lease_id == id && keys.contains(key))
    };
    let orphan = all_keys(image).into_iter().find(|kv| kv.lease != 0 && !has(kv.lease, &kv.key))?;
    Some(format!("{:?} names lease {}, which does not have it", orphan.key, orphan.lease))
}

#[cfg(test)]
mod tests {
    use quorate_core::proto::kv::PutRequest;
    use quorate_core::proto::lease::LeaseGrantRequest;
    use quorate_core::state::v3::keyspace::Keyspace;

    use super::*;

    fn keys(value: &'static str, ttl: i64) -> Keyspace {
        let mut keys = Keyspace::new();
        keys.grant(&LeaseGrantRequest { id: 7, ttl }).expect("it is granted");
        let put =
            PutRequest { key: "a".into(), value: value.into(), lease: 7, ..PutRequest::default() };
        keys.put(&put).expect("it is written");
        keys
    }

    #[test]
    fn differing_keys_and_leases_are_detected() {
        let mut equality = KeyspaceEquality::new(3);
        assert_eq!(equality.on_apply(0, 5, keys("x", 3).as_image()), Ok(()));
        assert_eq!(equality.on_apply(1, 5, keys("x", 3).as_image()), Ok(()));
        assert!(equality.on_apply(2, 5, keys("y", 3).as_image()).is_err());
        assert!(equality.on_apply(2, 5, keys("x", 4).as_image()).is_err());
        assert!(equality.on_apply(2, 5, Keyspace::new().as_image()).is_err(), "another revision");
        assert!(equality.compare(2, 6, keys("z", 3).as_image()).is_err(), "the same revision");
    }
}
