//! The computations of checkpoints, which take too long for the loop.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::catalog::{Catalog, Segment};
use super::{Loaded, Sizes, load};
use crate::entry::veil::Veil;
use crate::keyspace::segment::{self, Encoded, SegmentId};
use crate::keyspace::{self, Dropped, Rows};
use crate::storage::dump::Dump;
use crate::storage::snap;

/// One step of writing, verifying or loading a checkpoint.
#[derive(Clone)]
pub struct Work(pub(crate) Box<WorkKind>);

/// The result of a [`Work`].
#[derive(Clone, Serialize, Deserialize)]
pub struct Outcome(pub(crate) Box<OutcomeKind>);

#[derive(Clone)]
pub(crate) enum WorkKind {
    /// Finds what a checkpoint of `keys` must write, after one with `catalog`.
    Plan { keys: keyspace::Image, catalog: Catalog, dropped: Vec<Dropped>, sizes: Sizes },
    /// Encodes the next segment of new records.
    Encode { rows: Unwritten, bytes: u64 },
    /// Makes one segment of the live records of several.
    Merge(Vec<(Segment, Bytes)>),
    /// Verifies a segment. If it is intact, the values of `relocates` move into it.
    Verify { id: SegmentId, segment: Bytes, relocates: Option<keyspace::Image> },
    /// Verifies a snapshot file.
    VerifySnapshot(Bytes),
    /// Verifies and reads a snapshot file, whose segments are verified.
    Load { file: Bytes, segments: BTreeMap<SegmentId, Bytes> },
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum OutcomeKind {
    Planned {
        catalog: Catalog,
        rewrites: Vec<Range<usize>>,
        rows: Unwritten,
    },
    /// A segment, unless no record was left for it.
    Encoded {
        segment: Option<Encoded>,
        rest: Unwritten,
    },
    Intact(bool),
    Loaded(Result<Loaded, String>),
}

/// The records that a checkpoint has still to write. A replay computes nothing, and does without them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Unwritten {
    #[serde(skip)]
    rows: Option<Rows>,
}

impl Work {
    /// Computes the result.
    pub fn run(self) -> Outcome {
        Outcome(Box::new(self.0.run()))
    }

    /// Whether it begins a checkpoint, with the state as it is now.
    pub fn is_first(&self) -> bool {
        matches!(*self.0, WorkKind::Plan { .. })
    }
}

impl WorkKind {
    pub(super) fn run(self) -> OutcomeKind {
        match self {
            Self::Plan { keys, mut catalog, dropped, sizes } => {
                catalog.drop_records(dropped);
                let rows = Unwritten { rows: Some(keys.rows_after(catalog.revision)) };
                catalog.revision = keys.revision();
                let rewrites = catalog.rewrites(sizes.segment, sizes.rewrite);
                OutcomeKind::Planned { catalog, rewrites, rows }
            }
            Self::Encode { rows: mut rest, bytes } => {
                let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
                let segment = rest.rows.as_mut().and_then(|rows| segment::encode(rows, bytes));
                OutcomeKind::Encoded { segment, rest }
            }
            Self::Merge(mut parts) => {
                let bytes: u64 = parts.iter().map(|(segment, _)| segment.live_bytes()).sum();
                if planted!(RewriteKeepsDropped) {
                    parts.iter_mut().for_each(|(segment, _)| segment.dropped.clear());
                }
                let parts = parts.iter().map(|(segment, file)| (&file[..], segment.dropped()));
                // The size of the garbage is an estimate.
                let segment = segment::merge(parts, (bytes + bytes / 8) as usize);
                OutcomeKind::Encoded { segment, rest: Unwritten::default() }
            }
            Self::Verify { id, segment, relocates } => {
                let is_intact = segment::verify(id, &segment);
                if let Some(keys) = relocates.filter(|_| is_intact) {
                    keys.relocate(id, &segment);
                }
                OutcomeKind::Intact(is_intact)
            }
            Self::VerifySnapshot(file) => OutcomeKind::Intact(snap::decode(&file).is_ok()),
            Self::Load { file, segments } => {
                let decoded = snap::decode(&file).map_err(|error| error.to_string());
                OutcomeKind::Loaded(decoded.and_then(|(_, file)| load(&file.data, &segments)))
            }
        }
    }
}

impl Outcome {
    /// The same outcome for a recording: segments are zeros, and a state lacks what the veil hides.
    pub(crate) fn covered(&self, veil: &Veil) -> Self {
        let mut covered = self.clone();
        match &mut *covered.0 {
            OutcomeKind::Encoded { segment: Some(segment), .. } => {
                segment.bytes = alloc::vec![0; segment.bytes.len()].into();
            }
            OutcomeKind::Loaded(Ok(loaded)) => {
                loaded.dump = Dump::decode(&loaded.dump.encode_covered(veil)).unwrap_or_default();
            }
            _ => {}
        }
        covered
    }
}

impl fmt::Debug for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.0 {
            WorkKind::Plan { keys, .. } => write!(f, "Plan({})", keys.revision()),
            WorkKind::Encode { .. } => f.write_str("Encode"),
            WorkKind::Merge(parts) => write!(f, "Merge({})", parts.len()),
            WorkKind::Verify { id, .. } => write!(f, "Verify({})", id.name()),
            WorkKind::VerifySnapshot(_) => f.write_str("VerifySnapshot"),
            WorkKind::Load { segments, .. } => write!(f, "Load({})", segments.len()),
        }
    }
}

impl fmt::Debug for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.0 {
            OutcomeKind::Planned { rewrites, .. } => write!(f, "Planned({rewrites:?})"),
            OutcomeKind::Encoded { segment, .. } => {
                write!(f, "Encoded({:?})", segment.as_ref().map(|segment| segment.id.name()))
            }
            OutcomeKind::Intact(is_intact) => write!(f, "Intact({is_intact})"),
            OutcomeKind::Loaded(loaded) => write!(f, "Loaded({:?})", loaded.as_ref().map(drop)),
        }
    }
}
