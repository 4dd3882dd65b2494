//! The node's background tasks: checkpoints, corruption checks and repairs.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString as _;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::records::decode_page;
use super::scrub::StoredFile;
use super::{CheckpointLimits, LoadedSnapshot, load};
use crate::base::disk::DiskError;
use crate::state::digest::{StateDigest, StateHasher};
use crate::state::entry::redactor::Redactor;
use crate::state::v3::keyspace::copies::DamagedValues;
use crate::state::v3::keyspace::segment::{self, EncodedSegment, SegmentId};
use crate::state::v3::keyspace::{DroppedRecords, KeyRows, KeyspaceImage, RecordId};
use crate::storage::catalog::{Catalog, SegmentInfo};
use crate::storage::dump::StateSnapshot;
use crate::storage::error::{DecodeError, corrupt};
use crate::storage::etcd_snapshot::{ConversionError, ReceivedSnapshot};
use crate::storage::snap::{self, SnapError};

/// One step of writing, verifying or loading a checkpoint, or of hashing or repairing the state.
#[derive(Clone)]
pub struct StorageTask(pub(crate) Box<TaskKind>);

/// The result of a [`StorageTask`].
#[derive(Clone, Serialize, Deserialize)]
pub struct StorageTaskResult(pub(crate) Box<ResultKind>);

#[derive(Clone)]
pub(crate) enum TaskKind {
    /// Plans a checkpoint of `keys`. `catalog` belongs to the previous checkpoint.
    Plan {
        keys: KeyspaceImage,
        catalog: Catalog,
        dropped: DroppedRecords,
        sizes: CheckpointLimits,
    },
    /// Encodes the next segment of new records.
    Encode {
        rows: PendingRows,
        bytes: u64,
    },
    /// Merges the live records of several segments into one.
    Merge(Vec<(SegmentInfo, Bytes)>),
    /// Verifies a segment. If it is intact, the keyspace `relocates` reads its long values from the
    /// segment from then on, instead of from the heap.
    Verify {
        id: SegmentId,
        segment: Bytes,
        relocates: Option<KeyspaceImage>,
    },
    /// Verifies a snapshot file.
    VerifySnapshot(Bytes),
    /// Verifies and loads a snapshot file whose segments are already verified.
    Load {
        file: Bytes,
        segments: BTreeMap<SegmentId, Bytes>,
    },
    /// Continues to compute the digest of a state.
    Hash(PendingHash),
    /// Builds the state from a snapshot of etcd.
    Convert {
        snapshot: ReceivedSnapshot,
        database: Bytes,
    },
    /// Reads and verifies a file. A log file is durable up to the offset `durable`.
    Scrub {
        file: StoredFile,
        durable: u64,
    },
    FindDamagedValues {
        keys: KeyspaceImage,
        suspects: BTreeSet<SegmentId>,
    },
    /// Replaces damaged values by those that the device has now. A read may fail only for a while.
    RereadValues {
        keys: KeyspaceImage,
        id: SegmentId,
    },
    /// Replaces damaged values by the copies in a peer's response.
    RestoreValues {
        keys: KeyspaceImage,
        page: Bytes,
    },
    /// Encodes the records of the damaged segment `id` from memory.
    Reencode {
        keys: KeyspaceImage,
        id: SegmentId,
        first: RecordId,
        last: RecordId,
    },
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum ResultKind {
    Planned {
        catalog: Catalog,
        rewrites: Vec<Range<usize>>,
        rows: PendingRows,
    },
    /// `segment` is `None` if no record was left.
    Encoded {
        segment: Option<EncodedSegment>,
        rest: PendingRows,
    },
    Intact(bool),
    Loaded(Result<LoadedSnapshot, DecodeError>),
    Hashed(HashProgress),
    Converted(Result<StateSnapshot, ConversionError>),
    /// An input of a merge was damaged after its verification.
    Damaged(SegmentId),
    /// Whether the file is damaged.
    Scrubbed(bool),
    FoundDamagedValues(DamagedValues),
    RestoredValues,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum HashProgress {
    Paused(PendingHash),
    Done(StateDigest),
}

/// A state whose digest is not complete. A recording omits it, like [`PendingRows`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PendingHash {
    #[serde(skip)]
    hasher: Option<Box<StateHasher>>,
}

impl PendingHash {
    pub(crate) fn new(hasher: StateHasher) -> Self {
        Self { hasher: Some(Box::new(hasher)) }
    }
}

/// The records that a checkpoint has yet to write. A recording of the node's inputs omits them,
/// because its replay runs no tasks.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct PendingRows {
    #[serde(skip)]
    rows: Option<KeyRows>,
}

impl StorageTask {
    /// Computes the result.
    pub(crate) fn run(self) -> StorageTaskResult {
        StorageTaskResult(Box::new(self.0.run()))
    }

    pub(crate) fn run_with_files(
        self,
        read: impl FnOnce(&str, u64) -> Result<Bytes, DiskError>,
    ) -> StorageTaskResult {
        StorageTaskResult(Box::new(match *self.0 {
            TaskKind::Scrub { file, durable } => {
                let len = if matches!(file, StoredFile::Log(_)) { durable } else { u64::MAX };
                ResultKind::Scrubbed(file.is_damaged(durable, read(&file.path(), len)))
            }
            TaskKind::RereadValues { keys, id } => {
                keys.restore_values_from(id, &read(&id.path(), u64::MAX).unwrap_or_default());
                ResultKind::RestoredValues
            }
            other => other.run(),
        }))
    }

    /// Whether this task begins a checkpoint, and so captures the current state.
    pub fn begins_checkpoint(&self) -> bool {
        matches!(*self.0, TaskKind::Plan { .. })
    }
}

impl TaskKind {
    pub(super) fn run(self) -> ResultKind {
        match self {
            Self::Plan { keys, mut catalog, dropped, sizes } => {
                assert!(catalog.revision <= keys.revision(), "a checkpoint follows the last one");
                catalog.drop_records(dropped);
                let rows = PendingRows { rows: Some(keys.rows_after(catalog.revision)) };
                catalog.revision = keys.revision();
                let rewrites = catalog.plan_rewrites(sizes.segment, sizes.rewrite);
                ResultKind::Planned { catalog, rewrites, rows }
            }
            Self::Encode { rows: mut rest, bytes } => {
                let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
                let segment = rest.rows.as_mut().and_then(|rows| segment::encode(rows, bytes));
                ResultKind::Encoded { segment, rest }
            }
            Self::Merge(inputs) => {
                let bytes: u64 = inputs.iter().map(|(segment, _)| segment.live_bytes()).sum();
                plant!(RewriteKeepsDropped, let inputs = {
                    let mut inputs = inputs;
                    inputs.iter_mut().for_each(|(segment, _)| segment.dropped.clear());
                    inputs
                });
                let files = inputs.iter().map(|(segment, file)| (&file[..], segment.dropped()));
                // The size of the garbage is an estimate.
                let segment = segment::merge(files, (bytes + bytes / 8) as usize);
                // The OS may have read the inputs from disk again, and the copy has new checksums.
                let damaged = inputs.iter().find(|(old, file)| !segment::verify(old.id, file));
                if let Some((old, _)) = damaged {
                    return ResultKind::Damaged(old.id);
                }
                ResultKind::Encoded { segment, rest: PendingRows::default() }
            }
            Self::Verify { id, segment, relocates } => {
                let is_intact = segment::verify(id, &segment)
                    && relocates.is_none_or(|keys| keys.relocate(id, &segment));
                ResultKind::Intact(is_intact)
            }
            Self::VerifySnapshot(file) => ResultKind::Intact(snap::decode(&file).is_ok()),
            Self::Load { file, segments } => {
                let decoded = snap::decode(&file).map_err(|error| match error {
                    SnapError::Version(_) => DecodeError::LaterFormat(error.to_string()),
                    SnapError::Magic | SnapError::Damaged => corrupt(error),
                });
                ResultKind::Loaded(decoded.and_then(|(_, file)| load(&file.data, &segments)))
            }
            Self::Convert { snapshot, database } => {
                ResultKind::Converted(snapshot.into_state(&database))
            }
            // The driver gives tasks no access to files.
            Self::Scrub { .. } => ResultKind::Scrubbed(false),
            Self::RereadValues { .. } => ResultKind::RestoredValues,
            Self::FindDamagedValues { keys, suspects } => {
                ResultKind::FoundDamagedValues(keys.damaged_values(&suspects))
            }
            Self::RestoreValues { keys, page } => {
                keys.restore_values(decode_page(&page));
                ResultKind::RestoredValues
            }
            Self::Reencode { keys, id, first, last } => {
                match segment::encode_between(&keys, first, last) {
                    None => ResultKind::Damaged(id),
                    segment => ResultKind::Encoded { segment, rest: PendingRows::default() },
                }
            }
            Self::Hash(mut pending) => {
                let digest = pending.hasher.as_deref_mut().and_then(StateHasher::next_step);
                ResultKind::Hashed(digest.map_or(HashProgress::Paused(pending), HashProgress::Done))
            }
        }
    }
}

impl StorageTaskResult {
    /// Returns a copy for a recording, with zeroed segments and a redacted state.
    pub(crate) fn redacted(&self, redactor: &Redactor) -> Self {
        let mut redacted = self.clone();
        match &mut *redacted.0 {
            ResultKind::Encoded { segment: Some(segment), .. } => {
                segment.bytes = alloc::vec![0; segment.bytes.len()].into();
            }
            ResultKind::Loaded(Ok(LoadedSnapshot { state, .. }))
            | ResultKind::Converted(Ok(state)) => {
                *state =
                    StateSnapshot::decode(&state.encode_redacted(redactor)).unwrap_or_default();
            }
            ResultKind::FoundDamagedValues(found) => found.keys.clear(),
            _ => {}
        }
        redacted
    }
}

impl fmt::Debug for StorageTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.0 {
            TaskKind::Plan { keys, .. } => write!(f, "Plan({})", keys.revision()),
            TaskKind::Encode { .. } => f.write_str("Encode"),
            TaskKind::Merge(inputs) => write!(f, "Merge({})", inputs.len()),
            TaskKind::Verify { id, .. } => write!(f, "Verify({})", id.name()),
            TaskKind::VerifySnapshot(_) => f.write_str("VerifySnapshot"),
            TaskKind::Load { segments, .. } => write!(f, "Load({})", segments.len()),
            TaskKind::Scrub { file, .. } => write!(f, "Scrub({})", file.path()),
            TaskKind::FindDamagedValues { .. } => f.write_str("FindDamagedValues"),
            TaskKind::RestoreValues { page, .. } => write!(f, "RestoreValues({})", page.len()),
            TaskKind::Reencode { id, .. } => write!(f, "Reencode({})", id.name()),
            TaskKind::RereadValues { id, .. } => write!(f, "RereadValues({})", id.name()),
            TaskKind::Hash(_) => f.write_str("Hash"),
            TaskKind::Convert { database, .. } => write!(f, "Convert({})", database.len()),
        }
    }
}

impl fmt::Debug for StorageTaskResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.0 {
            ResultKind::Planned { rewrites, .. } => write!(f, "Planned({rewrites:?})"),
            ResultKind::Encoded { segment, .. } => {
                write!(f, "Encoded({:?})", segment.as_ref().map(|segment| segment.id.name()))
            }
            ResultKind::Intact(is_intact) => write!(f, "Intact({is_intact})"),
            ResultKind::Loaded(loaded) => {
                write!(f, "Loaded({:?})", loaded.as_ref().map(drop).map_err(DecodeError::to_string))
            }
            ResultKind::Damaged(id) => write!(f, "Damaged({})", id.name()),
            ResultKind::Scrubbed(damage) => write!(f, "Scrubbed({damage:?})"),
            ResultKind::FoundDamagedValues(found) => write!(f, "Found({:?})", found.queries),
            ResultKind::RestoredValues => f.write_str("RestoredValues"),
            ResultKind::Hashed(progress) => progress.fmt(f),
            ResultKind::Converted(state) => write!(f, "Converted({:?})", state.as_ref().map(drop)),
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::proto::kv::PutRequest;
    use crate::state::v3::keyspace::Keyspace;

    #[test]
    fn merge_drops_the_records_after_a_dropped_one_that_a_rebuilt_segment_lacks() {
        let mut keys = Keyspace::new();
        for key in ["a", "b", "c"] {
            keys.put(&PutRequest { key: key.into(), ..PutRequest::default() }).unwrap();
        }
        let rebuilt = segment::encode(&mut keys.as_image().rows_after(2), usize::MAX).unwrap();
        let dropped = Vec::from([2, 3].map(|revision| RecordId { revision, sub: 0 }));
        let merged = segment::merge([(&rebuilt.bytes[..], dropped)], 0).unwrap();
        assert_eq!((rebuilt.records, merged.records), (2, 1));
    }

    #[test]
    fn merge_fails_when_an_input_is_damaged_after_verification() {
        let mut keys = Keyspace::new();
        keys.put(&PutRequest { key: "a".into(), value: "b".into(), ..PutRequest::default() })
            .unwrap();
        let old = segment::encode(&mut keys.as_image().rows_after(0), usize::MAX).unwrap();
        for at in 0..old.bytes.len() {
            let mut damaged = old.bytes.to_vec();
            damaged[at] ^= 1;
            let result = TaskKind::Merge(vec![(SegmentInfo::new(&old), damaged.into())]).run();
            assert!(matches!(result, ResultKind::Damaged(id) if id == old.id), "byte {at}");
        }
    }
}
