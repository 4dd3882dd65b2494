//! Verifies and summarizes a snapshot in etcd's format: a bbolt database, followed by its SHA-256.

use alloc::boxed::Box;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crc::{CRC_32_ISCSI, Crc, Table};

use crate::base::sha256::Sha256Hasher;
use crate::proto::bbolt::read::{BoltError, Database};

const CHECKSUM_LEN: usize = 32;
/// The database size is a multiple of this, so the file size shows whether a checksum follows.
const ALIGNMENT: usize = 512;

static CASTAGNOLI: Crc<u32, Table<16>> = Crc::<u32, Table<16>>::new(&CRC_32_ISCSI);

/// Verifies the checksum of a snapshot incrementally, as its bytes arrive.
pub struct SnapshotVerifier {
    hasher: Box<dyn Sha256Hasher>,
    /// The last bytes, which are not hashed yet because they may be the checksum.
    tail: Vec<u8>,
}

impl SnapshotVerifier {
    /// Creates a verifier, with a hasher that has had no bytes yet.
    pub fn new(hasher: Box<dyn Sha256Hasher>) -> Self {
        Self { hasher, tail: Vec::new() }
    }

    /// Adds the next bytes.
    pub fn push(&mut self, bytes: &[u8]) {
        let (body, end) = bytes.split_at(bytes.len().saturating_sub(CHECKSUM_LEN));
        let released = (self.tail.len() + end.len()).saturating_sub(CHECKSUM_LEN);
        self.hasher.update(self.tail.drain(..released).as_slice());
        self.hasher.update(body);
        self.tail.extend_from_slice(end);
    }

    /// Checks that the bytes have ended with their checksum.
    ///
    /// # Errors
    /// The snapshot is truncated or corrupt.
    pub fn finish(self) -> Result<(), &'static str> {
        let is_intact = self.hasher.finish()[..] == self.tail[..];
        if is_intact { Ok(()) } else { Err("it does not end with its checksum") }
    }
}

/// The figures that `etcdutl snapshot status` of etcd 3.5 prints.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SnapshotStatus {
    /// The CRC-32C of all bucket names, keys and values.
    pub hash: u32,
    /// The revision of the last change of a key.
    pub revision: i64,
    /// The number of rows in all buckets. A key has one for each revision.
    pub rows: u64,
    /// The size of the database, in bytes.
    pub size: u64,
}

impl SnapshotStatus {
    /// Reads a snapshot, or a copy of a member's database, which has no checksum.
    ///
    /// # Errors
    /// The file is no such database, or it is corrupt.
    pub fn of(file: &[u8], hasher: Box<dyn Sha256Hasher>) -> Result<Self, String> {
        let database = Database::open(file).map_err(|error| error.to_string())?;
        if !file.len().is_multiple_of(ALIGNMENT) {
            let mut verifier = SnapshotVerifier::new(hasher);
            verifier.push(file);
            verifier.finish()?;
        }
        Self::of_database(database).map_err(|error| error.to_string())
    }

    fn of_database(database: Database<'_>) -> Result<Self, BoltError> {
        let mut status = Self { size: database.size(), ..Self::default() };
        let mut hash = CASTAGNOLI.digest();
        for bucket in database.buckets() {
            let (name, bucket) = bucket?;
            hash.update(name);
            for pair in bucket.pairs() {
                let (key, value) = pair?;
                hash.update(key);
                hash.update(value);
                status.rows += 1;
                if let Some(revision) = key.first_chunk().filter(|_| name == b"key") {
                    status.revision = i64::from_be_bytes(*revision);
                }
            }
        }
        Ok(Self { hash: hash.finalize(), ..status })
    }
}

#[cfg(test)]
mod tests {
    use sha2::{Digest as _, Sha256};

    use super::*;
    use crate::base::sha256::portable;
    use crate::storage::etcd_db;

    fn snapshot() -> Vec<u8> {
        let database = etcd_db::minimal(7);
        [&database[..], &Sha256::digest(&database)[..]].concat()
    }

    #[test]
    fn checksum_is_verified_in_chunks_of_any_size() {
        let file = snapshot();
        let verify = |file: &[u8], size| {
            let mut verifier = SnapshotVerifier::new(portable());
            file.chunks(size).for_each(|chunk| verifier.push(chunk));
            verifier.finish()
        };
        for size in [1, 31, 32, 33, 4096, file.len()] {
            assert_eq!(verify(&file, size), Ok(()), "{size}");
            assert!(verify(&file[..file.len() - CHECKSUM_LEN], size).is_err(), "{size}");
        }
        assert!(verify(&[], 1).is_err());
    }

    #[test]
    fn status_refuses_a_snapshot_with_a_flipped_bit() {
        let mut file = snapshot();
        let status = |file: &[u8]| SnapshotStatus::of(file, portable());
        let last = file.len() - CHECKSUM_LEN - 1;
        assert_eq!(status(&file).unwrap(), status(&file[..=last]).unwrap());
        file[last] ^= 1;
        assert_eq!(status(&file), Err("it does not end with its checksum".into()));
    }
}
