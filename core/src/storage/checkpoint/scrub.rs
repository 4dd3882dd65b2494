//! The files that a start reads, and how a running member verifies each kind.

use alloc::string::String;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::disk::{DiskError, DiskErrorKind};
use crate::base::id::LogId;
use crate::state::v3::keyspace::segment::{self, SegmentId};
use crate::storage::{snap, wal};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum StoredFile {
    /// A [small file](crate::base::disk::SmallFile), which may be absent.
    Small(String),
    Log(String),
    Snapshot(LogId),
    Segment(SegmentId),
}

impl StoredFile {
    pub(crate) fn path(&self) -> String {
        match self {
            Self::Small(path) | Self::Log(path) => path.clone(),
            Self::Snapshot(id) => snap::path(*id, "snap"),
            Self::Segment(id) => id.path(),
        }
    }

    /// Whether a read shows damage. A log file must be intact up to the offset `durable`.
    pub(super) fn is_damaged(&self, durable: u64, read: Result<Bytes, DiskError>) -> bool {
        match (self, read.map_err(|error| error.kind)) {
            (Self::Small(_), Err(DiskErrorKind::NotFound)) => false,
            (_, Err(kind)) => matches!(kind, DiskErrorKind::NotFound | DiskErrorKind::Other),
            (Self::Small(_), Ok(file)) => (file.split_last_chunk())
                .is_none_or(|(content, crc)| crc32fast::hash(content).to_le_bytes() != *crc),
            (Self::Log(path), Ok(file)) => !wal::is_intact(path, &file, durable),
            (Self::Snapshot(id), Ok(file)) => !snap::decode(&file).is_ok_and(|it| it.1.last == *id),
            (Self::Segment(id), Ok(file)) => !segment::verify(*id, &file),
        }
    }
}
