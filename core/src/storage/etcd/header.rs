//! Reads what etcd's database records about its cluster, without reading any key.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::Deserialize;

use super::{cluster_version, downgrade_target, read_bucket};
use crate::base::id::MemberId;
use crate::proto::bbolt::read::Database;
use crate::state::cluster::version::Version;
use crate::storage::error::{DecodeError, corrupt};

/// The content of the buckets `meta` and `cluster`.
#[derive(Debug)]
pub(crate) struct DatabaseHeader {
    /// The consistent index.
    pub(crate) index: u64,
    pub(crate) cluster_version: Option<Version>,
    /// The version to which the cluster is being downgraded.
    pub(crate) downgrade_target: Option<String>,
    /// The learners according to Raft. Empty before etcd 3.5.
    pub(crate) learners: Vec<MemberId>,
}

#[derive(Deserialize)]
struct StoredConfState {
    learners: Option<Vec<u64>>,
}

impl DatabaseHeader {
    pub(crate) fn read(file: &[u8]) -> Result<Self, DecodeError> {
        let database = Database::open(file).map_err(corrupt)?;
        let meta = read_bucket(&database, "meta")?;
        let index = meta.get(&b"consistent_index"[..]).and_then(|bytes| bytes.first_chunk());
        let conf = meta.get(&b"confState"[..]).map(|json| serde_json::from_slice(json));
        let conf: Option<StoredConfState> = conf.transpose().map_err(corrupt)?;
        let learners = conf.and_then(|conf| conf.learners).unwrap_or_default();
        Ok(Self {
            index: index.copied().map_or(0, u64::from_be_bytes),
            cluster_version: cluster_version(file).as_deref().and_then(Version::parse),
            downgrade_target: downgrade_target(file),
            learners: learners.into_iter().map(MemberId).collect(),
        })
    }
}

/// Reads the whole header as a takeover does, and returns the consistent index. Only for the fuzzer.
///
/// # Errors
/// A message, if the database is damaged.
pub fn consistent_index(file: &[u8]) -> Result<u64, String> {
    DatabaseHeader::read(file).map(|header| header.index).map_err(|error| error.to_string())
}
