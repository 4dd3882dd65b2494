//! Reads records from the segments of a checkpoint that cannot be loaded, and encodes them for peers.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use crate::base::repair::{EntryCopy, StoredRecords};
use crate::state::v3::keyspace::RecordId;
use crate::state::v3::keyspace::copies::{RecordCopy, RecordQuery};
use crate::state::v3::keyspace::segment::SegmentId;
use crate::state::v3::keyspace::segment::rebuild::{SegmentRebuilder, copies_in};
use crate::storage::catalog::{Manifest, decode_record_ids};
use crate::storage::dump;

/// A response to a peer that repairs itself.
#[derive(prost::Message)]
pub(crate) struct CopyPage {
    #[prost(message, repeated, tag = "1")]
    pub(crate) records: Vec<RecordCopy>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) entries: Vec<EntryCopy>,
}

impl CopyPage {
    /// Encodes the page in protobuf, followed by a little-endian CRC-32.
    pub(crate) fn to_bytes(&self) -> Bytes {
        let mut page = self.encode_to_vec();
        page.extend(crc32fast::hash(&page).to_le_bytes());
        page.into()
    }

    /// A damaged page is empty.
    pub(crate) fn from_bytes(page: &[u8]) -> Self {
        let parts = page.split_last_chunk();
        let intact = parts.filter(|(body, crc)| crc32fast::hash(body).to_le_bytes() == **crc);
        intact.and_then(|(body, _)| Self::decode(body).ok()).unwrap_or_default()
    }
}

pub(crate) fn encode_page(records: Vec<RecordCopy>) -> Bytes {
    CopyPage { records, entries: Vec::new() }.to_bytes()
}

pub(crate) fn decode_page(page: &[u8]) -> Vec<RecordCopy> {
    CopyPage::from_bytes(page).records
}

impl StoredRecords {
    fn manifest(&self) -> Manifest {
        dump::manifest(&self.snapshot).and_then(|it| Manifest::decode(it).ok()).unwrap_or_default()
    }

    /// Returns the requested records that any segment has, in order.
    pub(crate) fn copies(&self, query: RecordQuery) -> impl Iterator<Item = RecordCopy> {
        let manifest = self.manifest();
        let has_compacted_as_far = manifest.outline.history() >= query.history;
        let listed: BTreeMap<_, _> = manifest.segments.iter().map(|it| (it.id, it)).collect();
        let mut found = BTreeMap::new();
        for (id, file) in &self.segments {
            let listed = listed.get(&id.get()).filter(|_| has_compacted_as_far);
            let dropped = listed.map(|listed| decode_record_ids(&listed.dropped));
            let is_live = |id| dropped.as_ref().is_some_and(|it| it.binary_search(&id).is_err());
            let is_needed = |id| id >= query.history || is_live(id);
            for copy in copies_in(SegmentId(*id), file, query, is_needed) {
                if copy.is_certain || !found.contains_key(&copy.id()) {
                    found.insert(copy.id(), copy);
                }
            }
        }
        found.into_values()
    }

    /// Begins to rebuild a segment that the snapshot lists, with the records in all local files.
    pub(crate) fn rebuilder(&self, id: SegmentId) -> Option<SegmentRebuilder> {
        let manifest = self.manifest();
        let at = manifest.segments.iter().position(|listed| listed.id == id.0.get())?;
        let listed = &manifest.segments[at];
        let before = manifest.segments[..at].last();
        let first = before.map_or_else(RecordId::default, |before| before.last().next());
        let range = RecordQuery { first, last: listed.last(), history: manifest.outline.history() };
        let file = self.segments.get(&id.0).map_or(&[][..], |file| file);
        let dropped = decode_record_ids(&listed.dropped);
        let mut rebuilder = SegmentRebuilder::new(id, file, range, listed.live_records, dropped);
        for copy in self.copies(rebuilder.query()) {
            rebuilder.add(copy, usize::MAX);
        }
        Some(rebuilder)
    }
}
