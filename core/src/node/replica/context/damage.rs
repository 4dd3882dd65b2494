//! The files that a running member has found damaged, and has not replaced yet.

use alloc::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::base::damage::DamagedValue;
use crate::state::v3::keyspace::segment::SegmentId;
use crate::storage::checkpoint::StoredFile;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DamagedFiles {
    pub(crate) files: BTreeSet<StoredFile>,
    /// The segments from which damaged values may still be mapped.
    pub(crate) suspects: BTreeSet<SegmentId>,
    /// Whether the mapped values must be verified.
    pub(crate) needs_scan: bool,
}

impl DamagedFiles {
    /// Records that a read has met a damaged value.
    pub(crate) fn report_value(&mut self, value: DamagedValue) {
        match value.segment {
            Some(id) => self.report(StoredFile::Segment(SegmentId(id))),
            None => self.needs_scan = true,
        }
    }

    pub(crate) fn report(&mut self, file: StoredFile) {
        match file {
            StoredFile::Segment(id) => self.needs_scan |= self.suspects.insert(id),
            StoredFile::Snapshot(_) => self.needs_scan = true,
            StoredFile::Small(_) | StoredFile::Log(_) => {}
        }
        self.files.insert(file);
    }

    /// The damaged segments, and whether the memory has all values of each.
    pub(crate) fn segments(&self) -> BTreeMap<SegmentId, bool> {
        let segments = self.files.iter().filter_map(|file| match file {
            StoredFile::Segment(id) => Some((*id, !self.suspects.contains(id))),
            _ => None,
        });
        segments.collect()
    }
}
