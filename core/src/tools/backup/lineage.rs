//! Which cluster a backup belongs to.
//!
//! A cluster that forms again from the same flags has the same ID, so only its nonce tells its
//! backups from those of the lost one. A backup names the nonce in its ID: 4 random bytes, a mark,
//! and a hash of the nonce. Earlier releases take all of that as random, so they read such a file.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use sha2::{Digest as _, Sha256};

use super::BackupHeader;
use super::file::BackupReader;
use crate::base::id::ClusterId;
use crate::state::cluster::Cluster;
use crate::state::v2::store::StoreImage;
use crate::storage::dump::leading_store;
use crate::storage::wal::cursor::Cursor;

const ID_MARK: [u8; 4] = *b"line";

/// Identifies a cluster, from its forming or restore on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lineage {
    pub(super) cluster: ClusterId,
    /// The hash of the nonce. 0 if it is unknown, or the cluster has none yet.
    pub(super) nonce: u64,
}

impl Lineage {
    pub(crate) fn of(id: ClusterId, cluster: &Cluster) -> Self {
        let hash = cluster.nonce.map(|nonce| Sha256::digest(nonce.to_string()));
        Self { cluster: id, nonce: hash.and_then(|hash| Cursor::new(&hash).u64()).unwrap_or(0) }
    }

    /// The ID for a new backup of this cluster.
    pub(crate) fn backup_id(self, entropy: [u8; 32]) -> [u8; 16] {
        let mut id = core::array::from_fn(|at| entropy[at]);
        id[4..8].copy_from_slice(&ID_MARK);
        id[8..].copy_from_slice(&self.nonce.to_le_bytes());
        id
    }

    fn named_by(header: &BackupHeader) -> Option<Self> {
        let nonce = Cursor::new(header.id[4..].strip_prefix(&ID_MARK)?).u64()?;
        Some(Self { cluster: header.cluster, nonce })
    }

    /// The lineage of a backup, as far as its header knows it.
    pub(super) fn of_header(header: &BackupHeader) -> Self {
        Self::named_by(header).unwrap_or(Self { cluster: header.cluster, nonce: 0 })
    }

    /// Reads the `chunks` of a backup until its lineage is known. A backup of an earlier release has
    /// the nonce only in its v2 store, which precedes the v3 keys. Returns `None` at any damage.
    pub fn read(
        chunks: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Option<(BackupHeader, Self)> {
        let (mut reader, mut dump) = (BackupReader::keeping(), Vec::new());
        for chunk in chunks {
            reader.push(chunk.as_ref()).ok()?;
            let Some(&header) = reader.header() else { continue };
            if let Some(lineage) = Self::named_by(&header) {
                return Some((header, lineage));
            }
            dump.extend_from_slice(&reader.drain());
            if let Some(store) = leading_store(&dump, header.len) {
                let cluster = Cluster::from_image(&StoreImage::decode(store).ok()?);
                return Some((header, Self::of(header.cluster, &cluster)));
            }
        }
        None
    }

    /// Describes this cluster, unless it may be the `expected` one.
    pub(super) fn mismatch(self, expected: Self) -> Option<String> {
        if self.cluster != expected.cluster {
            return Some(format!("cluster {}, and not {}", self.cluster, expected.cluster));
        }
        (self.nonce != expected.nonce && self.nonce != 0 && expected.nonce != 0)
            .then(|| format!("another cluster with the same ID, {}", self.cluster))
    }
}
