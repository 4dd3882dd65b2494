//! Encodes the v3 keyspace for snapshots.
//!
//! The encoding depends only on the state that clients can observe, not on sweep progress or tree
//! shape. So members with equal keyspaces write equal snapshots, unless only some of them have
//! [purged](super::Keyspace::purge_deleted) a large deletion.
//!
//! ```text
//! section = 1 (the version) revision compacted+1 changes keys leases
//! keys    = { common length+1 rest base count change*count } swept 0
//! base    = 0                                            if no record is older than the history
//!         | version create_revision mod_revision sub lease length value
//! change  = number revision sub 0                        a deletion
//!         | number revision sub length+1 value lease
//! leases  = count { id granted_ttl remaining_ttl }*count
//! ```
//!
//! - Integers are protobuf varints. Lease IDs and TTLs can be negative, and are zigzag-encoded.
//! - `changes` is the number of changes from the compacted revision on. Only a keyspace imported
//!   from etcd may lack the changes of the compacted revision itself ([`records`]).
//! - `swept` is 1 in that case, and otherwise 0. Releases before 0.4.0 write 0, and ignore the value.
//! - Keys are sorted and prefix-compressed: `common` bytes of the previous key, then `rest`.
//! - `number` is the 1-based position of a change in the history. `number` and `revision` are
//!   deltas to the key's previous change, or to 0. `sub` is the sub-revision.
//! - Versions, create revisions and the keys of each lease are derived while decoding.

mod decode;
mod records;

use alloc::vec::Vec;
use core::borrow::Borrow;

use bytes::Bytes;

use super::record::{KeyRecord, RecordMeta};
use super::{KeyspaceImage, KeyspaceState};
use crate::base::redact::Redact;
use crate::state::tree::common_prefix_len;

pub use decode::KeyspaceDecodeError;
pub use records::{RecordError, RecordImporter};

/// The format version, which is the first byte of the encoding.
pub(crate) const KEYSPACE_VERSION: u8 = 1;

/// The highest accepted revision. It is low enough that later writes cannot overflow.
pub(super) const MAX_REVISION: u64 = 1 << 62;

impl KeyspaceImage {
    /// Encodes the keyspace for a snapshot.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(usize::try_from(self.bytes() / 2).unwrap_or(0));
        KeyspaceEncoder::default().write(self, None, usize::MAX, &mut out);
        out
    }

    /// Returns the length of the encoding, without reading any value.
    pub(crate) fn encoded_len(&self) -> u64 {
        let mut counter = ByteCounter(0);
        KeyspaceEncoder::default().write_to(self, None, usize::MAX, &mut counter);
        counter.0
    }

    /// Compares the encodings of two images chunk by chunk.
    pub(crate) fn has_same_encoding(&self, other: &Self) -> bool {
        const CHUNK_BYTES: usize = 1 << 20;
        // Equal keyspaces have the same chunk boundaries.
        let mut sides = [self, other].map(|image| (image, KeyspaceEncoder::default()));
        loop {
            let [ours, theirs] = sides.each_mut().map(|(image, encoder)| {
                let mut chunk = Vec::new();
                (encoder.write(image, None, CHUNK_BYTES, &mut chunk), chunk)
            });
            if ours != theirs || ours.0 {
                return ours == theirs;
            }
        }
    }

    /// Decodes the output of [`encode`](Self::encode).
    ///
    /// # Errors
    /// The version is unknown, or the data is malformed.
    pub fn decode(section: &[u8]) -> Result<Self, KeyspaceDecodeError> {
        Self::decode_in(None, section)
    }

    /// Like [`decode`](Self::decode), but long values stay in `file`, which contains `section`.
    pub(crate) fn decode_in(
        file: Option<&Bytes>,
        section: &[u8],
    ) -> Result<Self, KeyspaceDecodeError> {
        decode::decode(section, file).map(Self::new)
    }
}

/// Encodes one image, at once or in chunks.
#[derive(Clone, Default)]
pub(crate) struct KeyspaceEncoder {
    /// The latest record of the key at which the previous chunk ended.
    last: Option<KeyRecord>,
    changes: PendingChanges<KeyRecord>,
}

/// The changes of one key that remain to be written.
#[derive(Clone)]
struct PendingChanges<R> {
    /// Newest first.
    pending: Vec<R>,
    /// The position and revision of the last written change.
    before: (u64, i64),
}

trait Sink {
    fn is_full(&self, limit: usize) -> bool;

    fn put(&mut self, bytes: &[u8]);

    fn put_value(&mut self, record: &KeyRecord, redact: Option<&dyn Redact>);
}

struct ByteCounter(u64);

impl KeyspaceEncoder {
    /// Appends whole records until `out` has `limit` bytes, and returns true when done. Redaction
    /// reorders the keys, so a redacted keyspace is written at once.
    pub(crate) fn write(
        &mut self,
        image: &KeyspaceImage,
        redact: Option<&dyn Redact>,
        limit: usize,
        out: &mut Vec<u8>,
    ) -> bool {
        self.write_to(image, redact, limit, out)
    }

    fn write_to(
        &mut self,
        image: &KeyspaceImage,
        redact: Option<&dyn Redact>,
        limit: usize,
        out: &mut impl Sink,
    ) -> bool {
        let state = image.state();
        if self.last.is_none() {
            out.put(&[KEYSPACE_VERSION]);
            varint(out, state.revision.cast_unsigned());
            varint(out, state.compacted.saturating_add(1).cast_unsigned());
            varint(out, state.history.len_since(state.compacted));
        }
        if !self.changes.pending.is_empty() {
            self.changes.write(redact, limit, out);
            if out.is_full(limit) {
                return false;
            }
        }
        let rest = state.keys.after(self.last.as_ref());
        if let Some(redact) = redact {
            let mut all: Vec<_> = rest.map(|last| (redact.key(last.key()), last)).collect();
            all.sort_unstable_by(|one, other| one.0.cmp(&other.0));
            let all = all.iter().map(|(key, last)| (&**key, *last));
            write_keys(out, state, b"", all, Some(redact), usize::MAX);
        } else {
            let before = self.last.as_ref().map_or(&[][..], |last| last.key());
            let rest = rest.map(|last| (last.key(), last));
            if let Some(paused) = write_keys(out, state, before, rest, None, limit) {
                *self = paused;
                return false;
            }
        }
        varint(out, state.leases.live_count() as u64);
        for lease in state.leases.iter() {
            for field in [lease.id(), lease.granted_ttl(), image.remaining_ttl(lease)] {
                zigzag(out, field);
            }
        }
        true
    }
}

/// Writes the keys, given with their latest records. Once `out` has `limit` bytes, returns an
/// encoder that resumes there.
fn write_keys<'a>(
    out: &mut impl Sink,
    state: &'a KeyspaceState,
    mut key_before: &'a [u8],
    all: impl Iterator<Item = (&'a [u8], &'a KeyRecord)>,
    redact: Option<&dyn Redact>,
    limit: usize,
) -> Option<KeyspaceEncoder> {
    let before_first = state.history.position_of(state.compacted) - 1;
    let mut changes = PendingChanges::<&KeyRecord>::default();
    for (key, latest) in all {
        let mut base = Some(latest);
        let is_change =
            |record: &&KeyRecord| record.mod_revision >= state.compacted && record.position > 0;
        while let Some(record) = base.filter(is_change) {
            changes.pending.push(record);
            // Most keys have one record, and a lookup in the history would dominate the cost.
            let position = (record.earlier_records > 0).then_some(record.position);
            base = position.and_then(|position| state.history.get(position)?.before());
        }
        let base = base.filter(|base| base.is_live());
        if base.is_none() && changes.pending.is_empty() {
            continue;
        }
        let common = common_prefix_len(key, key_before);
        varint(out, common as u64);
        varint(out, (key.len() - common) as u64 + 1);
        out.put(&key[common..]);
        key_before = key;
        match base {
            Some(record) => write_base_record(out, record, redact),
            None => varint(out, 0),
        }
        varint(out, changes.pending.len() as u64);
        changes.before = (before_first, 0);
        changes.write(redact, limit, out);
        if out.is_full(limit) {
            let pending = changes.pending.into_iter().cloned().collect();
            let changes = PendingChanges { pending, before: changes.before };
            return Some(KeyspaceEncoder { last: Some(latest.clone()), changes });
        }
    }
    varint(out, (state.compacted > 0 && state.swept_revision >= state.compacted).into());
    varint(out, 0);
    None
}

impl<R> Default for PendingChanges<R> {
    fn default() -> Self {
        Self { pending: Vec::new(), before: (0, 0) }
    }
}

impl<R: Borrow<KeyRecord>> PendingChanges<R> {
    /// Writes at least one change, and more until `out` has `limit` bytes.
    fn write(&mut self, redact: Option<&dyn Redact>, limit: usize, out: &mut impl Sink) {
        while let Some(record) = self.pending.pop() {
            let record: &KeyRecord = record.borrow();
            varint(out, record.position - self.before.0);
            varint(out, record.mod_revision.abs_diff(self.before.1));
            varint(out, record.sub.into());
            self.before = (record.position, record.mod_revision);
            if record.is_live() {
                varint(out, record.value_len() as u64 + 1);
                out.put_value(record, redact);
                zigzag(out, record.lease());
            } else {
                varint(out, 0);
            }
            if out.is_full(limit) {
                return;
            }
        }
    }
}

impl Sink for Vec<u8> {
    fn is_full(&self, limit: usize) -> bool {
        self.len() >= limit
    }

    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }

    fn put_value(&mut self, record: &KeyRecord, redact: Option<&dyn Redact>) {
        match redact {
            Some(redact) => self.put(&redact.value(&record.value())),
            None => self.put(&record.value()),
        }
    }
}

impl Sink for ByteCounter {
    fn is_full(&self, _: usize) -> bool {
        false
    }

    fn put(&mut self, bytes: &[u8]) {
        self.0 += bytes.len() as u64;
    }

    fn put_value(&mut self, record: &KeyRecord, _: Option<&dyn Redact>) {
        self.0 += record.value_len() as u64;
    }
}

fn write_base_record(out: &mut impl Sink, record: &KeyRecord, redact: Option<&dyn Redact>) {
    let RecordMeta { version, create_revision, mod_revision, sub, .. } = **record;
    for field in [version, create_revision, mod_revision] {
        varint(out, field.cast_unsigned());
    }
    varint(out, sub.into());
    zigzag(out, record.lease());
    varint(out, record.value_len() as u64);
    out.put_value(record, redact);
}

fn varint(out: &mut impl Sink, mut value: u64) {
    while value >= 0x80 {
        out.put(&[value as u8 | 0x80]);
        value >>= 7;
    }
    out.put(&[value as u8]);
}

fn zigzag(out: &mut impl Sink, value: i64) {
    varint(out, ((value << 1) ^ (value >> 63)).cast_unsigned());
}

#[cfg(test)]
mod tests;
