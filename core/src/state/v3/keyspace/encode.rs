//! The keyspace as bytes, for snapshots.
//!
//! The bytes depend only on what clients can see: not on how far a compaction is swept, nor on how
//! the trees have grown. So members with equal keyspaces write equal snapshots.
//!
//! ```text
//! section = 1 (the version) revision compacted+1 changes keys leases
//! keys    = { common length+1 rest older count change*count } 0 0
//! older   = 0                                            if the key is not older than the history
//!         | version create_revision mod_revision sub lease length value
//! change  = number revision sub 0                        a deletion
//!         | number revision sub length+1 value lease
//! leases  = count { id granted_ttl remaining_ttl }*count
//! ```
//!
//! - Integers are varints as in protobuf. Those that can be negative (leases and their times) are
//!   zigzag.
//! - The history has all changes from the compacted revision on. `changes` is how many there are.
//!   Only a keyspace of etcd may lack those of the compacted revision itself ([`records`]).
//! - Keys are in order. `common` is how many bytes a key shares with the key before it, and `rest`
//!   are the others.
//! - The changes of a key are in order. `varint` is the place of a change in the history, counted
//!   from 1. `varint` and `revision` are written as the difference to the change before it, or to 0.
//!   `sub` is the place within the revision. All else follows from the changes before it.
//! - The keys of a lease are those that name it.

mod decode;
mod records;

use alloc::vec::Vec;
use core::borrow::Borrow;

use bytes::Bytes;

use super::image::{KeyspaceImage, KeyspaceState};
use super::record::{KeyRecord, RecordMeta};
use crate::base::redact::Redact;
use crate::state::tree::common_prefix_len;

pub use decode::KeyspaceDecodeError;
pub use records::{RecordError, RecordImporter};

/// The version of the form.
const VERSION: u8 = 1;

/// The greatest revision that is accepted. It leaves room for all that can ever be written.
pub(super) const MAX_REVISION: u64 = 1 << 62;

impl KeyspaceImage {
    /// The keyspace as bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(usize::try_from(self.bytes() / 2).unwrap_or(0));
        KeyspaceEncoder::default().write(self, None, usize::MAX, &mut out);
        out
    }

    /// The length of what [`encode`](Self::encode) returns. No value is read.
    pub(crate) fn encoded_len(&self) -> u64 {
        let mut counter = ByteCounter(0);
        KeyspaceEncoder::default().write_to(self, None, usize::MAX, &mut counter);
        counter.0
    }

    /// Whether both have the same encoding, which is never in memory as a whole.
    pub(crate) fn has_same_encoding(&self, other: &Self) -> bool {
        const CHUNK_BYTES: usize = 1 << 20;
        // Equal keyspaces pause at the same places.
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

    /// Reads what [`encode`](Self::encode) has written.
    ///
    /// # Errors
    /// If it was not written so.
    pub fn decode(section: &[u8]) -> Result<Self, KeyspaceDecodeError> {
        decode::decode(section, None).map(Self::new)
    }

    /// As [`decode`](Self::decode), but long values stay in `file`, of which `section` is a slice.
    pub(crate) fn decode_in(file: &Bytes, section: &[u8]) -> Result<Self, KeyspaceDecodeError> {
        decode::decode(section, Some(file)).map(Self::new)
    }
}

/// Writes one image, at once or in chunks.
#[derive(Clone, Default)]
pub(crate) struct KeyspaceEncoder {
    /// The last record of the key in which the last chunk has ended.
    last: Option<KeyRecord>,
    /// The changes of that key that are not written yet.
    changes: PendingChanges<KeyRecord>,
}

/// Changes of one key that are to be written.
#[derive(Clone)]
struct PendingChanges<R> {
    /// The newest is the first.
    pending: Vec<R>,
    /// The position and the revision of the change before them.
    before: (u64, i64),
}

/// Takes the encoded bytes.
trait Sink {
    fn is_full(&self, limit: usize) -> bool;

    fn put(&mut self, bytes: &[u8]);

    fn put_value(&mut self, record: &KeyRecord, redact: Option<&dyn Redact>);
}

/// Counts bytes instead of keeping them.
struct ByteCounter(u64);

impl KeyspaceEncoder {
    /// Appends whole records to `out`, until that has `limit` bytes. Returns true once all is written.
    /// Hidden keys have another order, so they are written at once.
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
            out.put(&[VERSION]);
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
        for lease in image.leases() {
            for field in [lease.id(), lease.granted_ttl(), image.remaining_ttl(lease)] {
                zigzag(out, field);
            }
        }
        true
    }
}

/// Writes the keys, each with its last record. Once `out` has `limit` bytes, pauses and returns the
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
            // Most keys have one record. To look for another would take longer than all the rest.
            let change = state.history.get(record.position).filter(|_| record.depth > 0);
            base = change.and_then(|change| change.before());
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
    varint(out, 0);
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

fn varint(out: &mut impl Sink, mut varint: u64) {
    while varint >= 0x80 {
        out.put(&[varint as u8 | 0x80]);
        varint >>= 7;
    }
    out.put(&[varint as u8]);
}

fn zigzag(out: &mut impl Sink, zigzag: i64) {
    varint(out, ((zigzag << 1) ^ (zigzag >> 63)).cast_unsigned());
}

#[cfg(test)]
mod tests;
