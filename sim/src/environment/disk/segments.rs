//! Damage to the segments of checkpoints, and the records that it destroys.
//!
//! The parser here is independent of the core's, so that the core does not decide which records
//! still have an intact copy.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use prost::encoding::decode_varint;

use super::damage::{Damage, ValueDamage, ValuePart};
use super::loss::FileLoss;
use super::{FileKind, FileSystem};

const MAGIC_BYTES: usize = 8;
const CRC_BYTES: usize = 4;

/// The revision of a record, and its position within that.
pub(crate) type RecordId = (u64, u64);

struct Record {
    id: RecordId,
    /// The offset after its key.
    key_end: usize,
    /// Where its value is. The checksum follows. `None` for a deletion.
    value: Option<Range<usize>>,
}

/// The records of a segment; `None` if its index is malformed.
fn parse(file: &[u8]) -> Option<Vec<Record>> {
    let (content, index_offset) = file.split_last_chunk()?;
    let index = &mut content.get(usize::try_from(u64::from_le_bytes(*index_offset)).ok()?..)?;
    let number = |index: &mut &[u8]| decode_varint(index).ok();
    let (mut records, mut revision, mut at) = (Vec::new(), 0_u64, MAGIC_BYTES);
    while !index.is_empty() {
        // The copy of the checksums follows.
        let Some(delta) = Some(number(index)?).filter(|delta| *delta < u64::MAX) else { break };
        revision = revision.checked_add(delta)?;
        let id = (revision, number(index)?);
        let key_len = number(index)? as usize;
        *index = index.get(key_len..)?;
        let key_end = content.len() - index.len();
        let mut value = None;
        if number(index)? > 0 {
            let (_age, _lease, len) = (number(index)?, number(index)?, number(index)?);
            let end = at.checked_add(len as usize).filter(|end| *end <= content.len())?;
            value = Some(at..end);
            at = end + CRC_BYTES;
        }
        records.push(Record { id, key_end, value });
    }
    Some(records)
}

pub(super) fn segment_id(path: &str) -> Option<u64> {
    let name = path.rsplit_once('/')?.1.strip_suffix(".seg")?;
    u64::from_str_radix(name, 16).ok()
}

/// The effect of a fault on one segment.
#[derive(Debug)]
pub(crate) struct SegmentChange {
    path: Arc<str>,
    /// Whether an earlier fault has hit the file.
    was_damaged: bool,
    before: Vec<u8>,
    /// `None` if the file is deleted.
    after: Option<Vec<u8>>,
}

impl SegmentChange {
    /// The ID of the segment, and what a process that has mapped it reads from now on. A deleted
    /// file stays mapped as it was, and pages beyond the end of a truncated one read as zeros.
    pub(crate) fn mapping(&self) -> Option<(u64, Bytes)> {
        let mut after = self.after.clone()?;
        after.resize(self.before.len(), 0);
        Some((segment_id(&self.path)?, after.into()))
    }

    /// The records that the file no longer has; `None` if earlier damage hides them.
    ///
    /// If the index changes, no record is certain, and a rebuild needs them all from peers.
    pub(crate) fn lost_records(&self) -> Option<BTreeSet<RecordId>> {
        if self.was_damaged {
            return None;
        }
        let records = parse(&self.before)?;
        let mut restored = self.after.clone().unwrap_or_default();
        let mut lost = BTreeSet::new();
        for Record { id, value, .. } in &records {
            let Some(value) = value else { continue };
            let range = value.start..value.end + CRC_BYTES;
            if let Some(stored) = restored.get_mut(range.clone())
                && *stored != self.before[range.clone()]
            {
                stored.copy_from_slice(&self.before[range]);
                lost.insert(*id);
            }
        }
        Some(if restored == self.before { lost } else { records.iter().map(|it| it.id).collect() })
    }
}

impl ValueDamage {
    fn apply(self, file: &mut [u8], until: Option<RecordId>) {
        for Record { id: id @ (revision, _), key_end, value } in parse(file).unwrap_or_default() {
            let Some(value) = value.filter(|value| !value.is_empty()) else { continue };
            if revision % self.every.max(1) != self.offset || until.is_some_and(|last| id > last) {
                continue;
            }
            // Unlike a flip, an increment cannot undo earlier damage.
            let (at, step) = match self.part {
                // The next key would be one that the clients use too.
                ValuePart::Key => (key_end - 1, 65),
                _ => (value.start + revision as usize % value.len(), 1),
            };
            file[at] = file[at].wrapping_add(step);
            if self.part == ValuePart::WithChecksum {
                file[value.end] = file[value.end].wrapping_add(1);
            }
        }
    }
}

impl FileSystem {
    /// What `damage` would do to the segments. A [`ValueDamage`] spares the records after `until`.
    pub(crate) fn segment_changes(
        &self,
        damage: Damage,
        until: Option<RecordId>,
    ) -> Vec<SegmentChange> {
        let is_durable = |path: &&Arc<str>| self.durable_names.get(*path) == self.names.get(*path);
        let (mut paths, age): (Vec<Arc<str>>, _) = match damage {
            // This also hits the segments of a checkpoint or a download that is not complete.
            Damage::Rot(rot) => {
                let all = self.names.keys().filter(|path| FileKind::Segment.matches(path));
                (all.cloned().collect(), Some(rot.age))
            }
            Damage::Loss(loss) => (self.newest_segments(), loss.age),
            Damage::Values(_) => (self.newest_segments(), None),
        };
        paths.retain(|path| is_durable(&path));
        if let Some(at) = age.and_then(|age| age.checked_rem(paths.len())) {
            paths = vec![paths.swap_remove(at)];
        }
        let change = |path: Arc<str>| {
            let file = &self.files[&self.names[&path]];
            let before = file.durable();
            let mut after = before.clone();
            match damage {
                Damage::Rot(rot) => drop(rot.corrupt(&mut after, usize::MAX)),
                Damage::Values(values) => values.apply(&mut after, until),
                Damage::Loss(FileLoss { kept_ppm, .. }) => {
                    after.truncate((file.len() * kept_ppm.unwrap_or(0) / 1_000_000) as usize);
                }
            }
            let is_deleted = matches!(damage, Damage::Loss(FileLoss { kept_ppm: None, .. }));
            let after = if is_deleted { None } else { Some(after) };
            SegmentChange { path, was_damaged: file.is_corrupt(), before, after }
        };
        let changes = paths.into_iter().map(change);
        changes.filter(|change| change.after.as_ref() != Some(&change.before)).collect()
    }

    /// Makes one of the [`segment_changes`](Self::segment_changes).
    pub(crate) fn change_segment(&mut self, change: &SegmentChange) {
        self.was_damaged = true;
        let file = self.names.get(&change.path).and_then(|inode| self.files.get_mut(inode));
        match (&change.after, file) {
            (Some(after), Some(file)) if after.len() == change.before.len() => {
                file.corrupt(|content| {
                    content.copy_from_slice(after);
                    true
                });
            }
            (after, _) => self.take_away(&change.path, after.as_ref().map(|it| it.len() as u64)),
        }
    }

    /// The last record that the newest checkpoint is known to cover.
    pub(crate) fn last_saved_record(&self) -> Option<RecordId> {
        let paths = self.newest_segments();
        let files = paths.iter().map(|path| &self.files[&self.names[path]]);
        let intact = files.filter(|file| !file.is_corrupt());
        intact.filter_map(|file| Some(parse(&file.content())?.last()?.id)).max()
    }
}
