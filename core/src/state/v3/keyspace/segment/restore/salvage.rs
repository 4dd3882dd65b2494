//! Loads a keyspace from damaged segments, and tracks which of its records cannot be trusted.
//!
//! A segment's ID covers its index and the CRCs of its values. If the ID matches, damage is limited
//! to known values. Otherwise the segment is *unverified*: a value with a correct CRC may belong to
//! another key, and the segment may have had records that overwrote or deleted older ones.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::hash::Hasher as _;
use core::ops::ControlFlow;

use bytes::Bytes;
use siphasher::sip::SipHasher13;

use super::{Grant, Outline, SegmentLoader, draft};
use crate::state::span::KeySpan;
use crate::state::v3::keyspace::KeyspaceImage;
use crate::state::v3::keyspace::encode::MAX_REVISION;
use crate::state::v3::keyspace::lease::MISSING_TTL;
use crate::state::v3::keyspace::record::{KeyRecord, Payload, RecordId};
use crate::state::v3::keyspace::segment::{
    MAGIC, SegmentId, SegmentReader, SegmentRecord, id_of, segment_id, verify,
};
use crate::state::v3::keyspace::value::{CRC_LEN, is_intact};
use crate::state::v3::keyspace::write::WriteTxn;

/// A segment file with the result of its verification. The default stands for a missing file.
#[derive(Clone, Default)]
pub(crate) struct CheckedSegment {
    pub(crate) file: Bytes,
    pub(crate) is_intact: bool,
    /// Whether the index, and all values except those in `damaged`, match the segment's ID.
    pub(crate) is_verified: bool,
    /// The records whose values are damaged.
    pub(crate) damaged: BTreeSet<RecordId>,
}

impl CheckedSegment {
    pub(crate) fn new(id: SegmentId, file: Bytes) -> Self {
        let mut damaged = BTreeSet::new();
        if verify(id, &file) {
            return Self { file, is_intact: true, is_verified: true, damaged };
        }
        let file = with_crcs_from_index(id, &file).unwrap_or(file);
        let Some(items) = read_ignoring_magic(&file) else { return Self::default() };
        let index = items.index;
        let [mut stored, mut computed] = [SipHasher13::new(); 2];
        for item in items.filter(|item| item.version > 0) {
            stored.write(&item.stored[item.value().len()..]);
            computed.write(&crc32fast::hash(item.value()).to_le_bytes());
            damaged.extend((!is_intact(item.stored)).then_some(item.id));
        }
        let [has_crcs, has_values] = [stored, computed].map(|mut hasher| {
            hasher.write(index);
            segment_id(&hasher) == id
        });
        if has_values {
            damaged.clear();
        }
        Self { file, is_intact: false, is_verified: has_crcs || has_values, damaged }
    }
}

/// Restores the CRCs after the values, if the index is intact and has a copy of them.
fn with_crcs_from_index(id: SegmentId, file: &[u8]) -> Option<Bytes> {
    let mut items = read_ignoring_magic(file)?;
    let index = items.index;
    let lengths: Vec<_> =
        items.by_ref().filter(|it| it.version > 0).map(|it| it.stored.len()).collect();
    let crcs = Some(items.index).filter(|crcs| id_of(crcs, index) == id)?;
    let mut restored = file.to_vec();
    let mut end = MAGIC.len();
    for (len, crc) in lengths.into_iter().zip(crcs.as_chunks::<CRC_LEN>().0) {
        end += len;
        restored[end - CRC_LEN..end].copy_from_slice(crc);
    }
    (restored != file).then(|| restored.into())
}

pub(in crate::state::v3::keyspace::segment) fn read_ignoring_magic(
    segment: &[u8],
) -> Option<SegmentReader<'_>> {
    let (content, index_offset) = segment.split_last_chunk()?;
    let index_offset = usize::try_from(u64::from_le_bytes(*index_offset)).ok()?;
    let (values, index) = content.split_at_checked(index_offset)?;
    Some(SegmentReader { values: values.get(MAGIC.len()..)?, index, revision: 0 })
}

/// The records of an unverified segment, according to the manifest.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordRange {
    pub(crate) after: RecordId,
    pub(crate) last: RecordId,
    pub(crate) records: u64,
}

/// The records of a keyspace that cannot be trusted.
#[derive(Default)]
pub(crate) struct RecordDamage {
    /// The records that have an empty value in place of a damaged one.
    values: BTreeSet<RecordId>,
    /// In revision order.
    pub(crate) unverified: Vec<RecordRange>,
    /// An unverified segment may have superseded any record up to this one.
    outdated_through: RecordId,
    /// The verified records that an unverified one has superseded, possibly under a damaged key.
    superseded: Vec<KeyRecord>,
}

/// Why the latest known record of a key cannot be trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyDefect {
    DamagedValue,
    /// Its lease is gone, so a lost record has superseded it.
    Outdated,
    UnverifiedSegment,
    MaybeOutdated,
}

/// A key whose latest known record cannot be trusted.
pub(crate) struct SuspectKey {
    record: KeyRecord,
    pub(crate) defect: KeyDefect,
    pub(crate) is_kept: bool,
}

impl SuspectKey {
    pub(crate) fn key(&self) -> &[u8] {
        self.record.key()
    }

    pub(crate) fn revision(&self) -> i64 {
        self.record.mod_revision
    }
}

/// Like [`SegmentLoader`], for segments that may be damaged.
pub(crate) struct SalvageLoader {
    loader: SegmentLoader,
    damage: RecordDamage,
}

impl SalvageLoader {
    pub(crate) fn new(outline: Outline) -> Self {
        Self { loader: SegmentLoader::new(outline), damage: RecordDamage::default() }
    }

    /// Adds the next segment. It ends with `last`, and has `records` besides the sorted `dropped`.
    pub(crate) fn add(
        &mut self,
        segment: &CheckedSegment,
        last: RecordId,
        records: u64,
        dropped: &[RecordId],
    ) {
        let Self { loader: SegmentLoader { outline, builder, last: previous }, damage } = self;
        let history = RecordId { revision: outline.history_revision, sub: outline.history_sub };
        if !segment.is_verified {
            damage.unverified.push(RecordRange { after: *previous, last, records });
            // The manifest lists as dropped whatever a record before the history has superseded.
            if last >= history {
                damage.outdated_through = last;
            }
        }
        for mut item in read_ignoring_magic(&segment.file).into_iter().flatten() {
            let is_valid = segment.is_verified
                || item.id > *previous
                    && item.id <= last
                    && is_plausible(&item)
                    && (item.id >= history || builder.latest(item.key).is_none());
            if !is_valid || dropped.binary_search(&item.id).is_ok() {
                continue;
            }
            *previous = item.id;
            if segment.damaged.contains(&item.id) {
                damage.values.insert(item.id);
                item.stored = b"";
            }
            if !segment.is_verified {
                let is_verified =
                    |it: &&KeyRecord| damage.doubt(it.id()) == Some(KeyDefect::MaybeOutdated);
                let before = builder.latest(item.key).filter(is_verified).filter(|it| it.is_live());
                damage.superseded.extend(before.cloned());
            }
            let draft = draft(&item, Payload::from_file(&segment.file, item.value()));
            if item.id >= history {
                builder.add_change(draft);
            } else {
                builder.add_base(draft);
            }
        }
        *previous = last;
    }

    /// Returns the keyspace. Its values must not be read before [`RecordDamage::remove_from`].
    pub(crate) fn finish(self) -> Result<(KeyspaceImage, RecordDamage), &'static str> {
        let (mut outline, records) = (self.loader.outline, self.loader.builder.link());
        let leases = &mut outline.leases;
        let placeholder = |id| Grant { id, granted_ttl: MISSING_TTL, remaining_ttl: 0 };
        leases.extend(records.keys_by_lease.keys().copied().map(placeholder));
        // The outline may be from a damaged snapshot, and a backup with this ID cannot be restored.
        leases.retain(|lease| lease.id != 0);
        leases.sort_by_key(|lease| lease.id);
        leases.dedup_by_key(|lease| lease.id);
        Ok((outline.complete(records)?.0, self.damage))
    }
}

/// Whether a snapshot can hold a record from an unverified index.
fn is_plausible(item: &SegmentRecord<'_>) -> bool {
    !item.key.is_empty()
        && item.create_revision >= 0
        && item.version.cast_unsigned() < MAX_REVISION / 2
}

impl RecordDamage {
    /// Why a record may not be the latest of its key.
    fn doubt(&self, id: RecordId) -> Option<KeyDefect> {
        let range = self.unverified.get(self.unverified.partition_point(|range| range.last < id));
        if range.is_some_and(|range| range.after < id) {
            return Some(KeyDefect::UnverifiedSegment);
        }
        (id <= self.outdated_through).then_some(KeyDefect::MaybeOutdated)
    }

    /// Whether the `loaded` keyspace has exactly the keys of `span`, with their true metadata.
    pub(crate) fn knows_keys(&self, loaded: &KeyspaceImage, span: KeySpan<'_>) -> bool {
        let latest = || span.single().and_then(|key| loaded.state().keys.get(key));
        self.unverified.is_empty() || latest().is_some_and(|it| self.doubt(it.id()).is_none())
    }

    /// Whether the current value of a key in `span` is damaged.
    pub(crate) fn lacks_value(&self, keys: &KeyspaceImage, span: KeySpan<'_>) -> bool {
        let mut found = false;
        keys.state().visit(span, i64::MAX, |record| {
            found |= self.values.contains(&record.id());
            ControlFlow::Continue(())
        });
        found
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.values.is_empty() && self.unverified.is_empty()
    }

    /// Deletes the keys that cannot be trusted, and compacts the history until it has no such
    /// record. Returns these keys. With `keeps_unverified`, those that may be right stay.
    pub(crate) fn remove_from(
        &self,
        keys: &mut KeyspaceImage,
        keeps_unverified: bool,
    ) -> Vec<SuspectKey> {
        if self.is_empty() {
            return Vec::new();
        }
        let is_damaged = |record: &KeyRecord| self.values.contains(&record.id());
        let suspect = |record: &KeyRecord| {
            let lacks_lease = record.lease() != 0 && keys.lease(record.lease()).is_none();
            let (defect, is_kept) = match self.doubt(record.id()) {
                _ if is_damaged(record) => (KeyDefect::DamagedValue, false),
                Some(_) if lacks_lease => (KeyDefect::Outdated, false),
                doubt => (doubt?, keeps_unverified),
            };
            Some(SuspectKey { record: record.clone(), defect, is_kept })
        };
        let live = keys.state().keys.iter().filter(|record| record.is_live());
        let mut suspects: Vec<SuspectKey> = live.filter_map(suspect).collect();
        let lost = suspects.iter().filter(|it| !it.is_kept).map(|it| it.record.clone());
        let lost: Vec<_> = lost.collect();
        let is_gone =
            |it: &&KeyRecord| !keys.state().keys.get(it.key()).is_some_and(KeyRecord::is_live);
        suspects.extend(self.superseded.iter().filter(is_gone).map(|record| SuspectKey {
            record: record.clone(),
            defect: KeyDefect::MaybeOutdated,
            is_kept: false,
        }));
        WriteTxn::new(keys.state_mut(), 0).delete(&Vec::from_iter(&lost), None);
        // A change keeps the record that it has superseded.
        let changes = keys.changes(keys.compacted());
        let last_use = changes.filter(|change| change.before().is_some_and(is_damaged)).last();
        let oldest_intact = last_use.map_or_else(|| keys.compacted(), |it| it.revision() + 1);
        if self.unverified.is_empty() && oldest_intact <= keys.revision() {
            keys.state_mut().compacted = oldest_intact;
        } else {
            *keys = keys.clone().with_bumped_revision(1);
        }
        suspects
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::v3::keyspace::Keyspace;

    #[test]
    fn lease_whose_id_was_damaged_to_zero_is_dropped() {
        let mut outline = Keyspace::new().as_image().outline();
        outline.leases.extend([0, 7].map(|id| Grant { id, granted_ttl: 60, remaining_ttl: 60 }));
        let (keys, _) = SalvageLoader::new(outline).finish().unwrap();
        assert_eq!([0, 7].map(|id| keys.lease(id).is_some()), [false, true]);
    }
}
