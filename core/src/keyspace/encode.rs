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
//! - The changes of a key are in order. `number` is the place of a change in the history, counted
//!   from 1. `number` and `revision` are written as the difference to the change before it, or to 0.
//!   `sub` is the place within the revision. All else follows from the changes before it.
//! - The keys of a lease are those that name it.

mod decode;
mod records;

use alloc::vec::Vec;
use core::borrow::Borrow;

use bytes::Bytes;

use super::image::{Image, State};
use super::record::{Numbers, Record};
use crate::base::hide::Hide;
use crate::base::tree::common_length;

pub use decode::Damaged;
pub use records::{Records, Unfit};

/// The version of the form.
const VERSION: u8 = 1;

/// The greatest revision that is accepted. It leaves room for all that can ever be written.
pub(super) const GREATEST_REVISION: u64 = 1 << 62;

impl Image {
    /// The keyspace as bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(usize::try_from(self.bytes() / 2).unwrap_or(0));
        Encoder::default().write(self, None, usize::MAX, &mut out);
        out
    }

    /// The length of what [`encode`](Self::encode) returns. No value is read.
    pub(crate) fn encoded_len(&self) -> u64 {
        let mut counter = Counter(0);
        Encoder::default().write_to(self, None, usize::MAX, &mut counter);
        counter.0
    }

    /// Whether both have the same encoding, which is never in memory as a whole.
    pub(crate) fn encodes_like(&self, other: &Self) -> bool {
        const CHUNK: usize = 1 << 20;
        // Equal keyspaces pause at the same places.
        let mut sides = [self, other].map(|image| (image, Encoder::default()));
        loop {
            let [own, others] = sides.each_mut().map(|(image, encoder)| {
                let mut chunk = Vec::new();
                (encoder.write(image, None, CHUNK, &mut chunk), chunk)
            });
            if own != others || own.0 {
                return own == others;
            }
        }
    }

    /// Reads what [`encode`](Self::encode) has written.
    ///
    /// # Errors
    /// If it was not written so.
    pub fn decode(section: &[u8]) -> Result<Self, Damaged> {
        decode::decode(section, None).map(Self::new)
    }

    /// As [`decode`](Self::decode), but long values stay in `file`, of which `section` is a slice.
    pub(crate) fn decode_in(file: &Bytes, section: &[u8]) -> Result<Self, Damaged> {
        decode::decode(section, Some(file)).map(Self::new)
    }
}

/// Writes one image, at once or in chunks.
#[derive(Clone, Default)]
pub(crate) struct Encoder {
    /// The last record of the key in which the last chunk has ended.
    last: Option<Record>,
    /// The changes of that key that are not written yet.
    changes: Changes<Record>,
}

/// Changes of one key that are to be written.
#[derive(Clone)]
struct Changes<R> {
    /// The newest is the first.
    left: Vec<R>,
    /// The position and the revision of the change before them.
    before: (u64, i64),
}

/// Takes the encoded bytes.
trait Sink {
    fn is_full(&self, enough: usize) -> bool;

    fn put(&mut self, bytes: &[u8]);

    fn put_value(&mut self, record: &Record, hide: Option<&dyn Hide>);
}

/// Counts bytes instead of keeping them.
struct Counter(u64);

impl Encoder {
    /// Appends whole records to `out`, until that has `enough` bytes. Returns true once all is written.
    /// Hidden keys have another order, so they are written at once.
    pub(crate) fn write(
        &mut self,
        image: &Image,
        hide: Option<&dyn Hide>,
        enough: usize,
        out: &mut Vec<u8>,
    ) -> bool {
        self.write_to(image, hide, enough, out)
    }

    fn write_to(
        &mut self,
        image: &Image,
        hide: Option<&dyn Hide>,
        enough: usize,
        out: &mut impl Sink,
    ) -> bool {
        let state = image.state();
        if self.last.is_none() {
            out.put(&[VERSION]);
            number(out, state.revision.cast_unsigned());
            number(out, state.compacted.saturating_add(1).cast_unsigned());
            number(out, state.history.len_since(state.compacted));
        }
        if !self.changes.left.is_empty() {
            self.changes.write(hide, enough, out);
            if out.is_full(enough) {
                return false;
            }
        }
        let rest = state.keys.after(self.last.as_ref());
        if let Some(hide) = hide {
            let mut all: Vec<_> = rest.map(|last| (hide.key(last.key()), last)).collect();
            all.sort_unstable_by(|one, other| one.0.cmp(&other.0));
            let all = all.iter().map(|(key, last)| (&**key, *last));
            keys(out, state, b"", all, Some(hide), usize::MAX);
        } else {
            let before = self.last.as_ref().map_or(&[][..], |last| last.key());
            let rest = rest.map(|last| (last.key(), last));
            if let Some(paused) = keys(out, state, before, rest, None, enough) {
                *self = paused;
                return false;
            }
        }
        number(out, state.leases.live() as u64);
        for lease in image.leases() {
            for part in [lease.id(), lease.granted_ttl(), image.remaining_ttl(lease)] {
                signed(out, part);
            }
        }
        true
    }
}

/// Writes the keys, each with its last record. Once `out` has `enough` bytes, pauses and returns the
/// encoder that resumes there.
fn keys<'a>(
    out: &mut impl Sink,
    state: &'a State,
    mut key_before: &'a [u8],
    all: impl Iterator<Item = (&'a [u8], &'a Record)>,
    hide: Option<&dyn Hide>,
    enough: usize,
) -> Option<Encoder> {
    let before_first = state.history.position_of(state.compacted) - 1;
    let mut changes = Changes::<&Record>::default();
    for (key, latest) in all {
        let mut older = Some(latest);
        let is_change =
            |record: &&Record| record.mod_revision >= state.compacted && record.position > 0;
        while let Some(record) = older.filter(is_change) {
            changes.left.push(record);
            // Most keys have one record. To look for another would take longer than all the rest.
            let change = state.history.get(record.position).filter(|_| record.depth > 0);
            older = change.and_then(|change| change.before());
        }
        let older = older.filter(|older| older.is_live());
        if older.is_none() && changes.left.is_empty() {
            continue;
        }
        let common = common_length(key, key_before);
        number(out, common as u64);
        number(out, (key.len() - common) as u64 + 1);
        out.put(&key[common..]);
        key_before = key;
        match older {
            Some(record) => old_record(out, record, hide),
            None => number(out, 0),
        }
        number(out, changes.left.len() as u64);
        changes.before = (before_first, 0);
        changes.write(hide, enough, out);
        if out.is_full(enough) {
            let left = changes.left.into_iter().cloned().collect();
            let changes = Changes { left, before: changes.before };
            return Some(Encoder { last: Some(latest.clone()), changes });
        }
    }
    number(out, 0);
    number(out, 0);
    None
}

impl<R> Default for Changes<R> {
    fn default() -> Self {
        Self { left: Vec::new(), before: (0, 0) }
    }
}

impl<R: Borrow<Record>> Changes<R> {
    /// Writes at least one change, and more until `out` has `enough` bytes.
    fn write(&mut self, hide: Option<&dyn Hide>, enough: usize, out: &mut impl Sink) {
        while let Some(record) = self.left.pop() {
            let record: &Record = record.borrow();
            number(out, record.position - self.before.0);
            number(out, record.mod_revision.abs_diff(self.before.1));
            number(out, record.sub.into());
            self.before = (record.position, record.mod_revision);
            if record.is_live() {
                number(out, record.value_len() as u64 + 1);
                out.put_value(record, hide);
                signed(out, record.lease());
            } else {
                number(out, 0);
            }
            if out.is_full(enough) {
                return;
            }
        }
    }
}

impl Sink for Vec<u8> {
    fn is_full(&self, enough: usize) -> bool {
        self.len() >= enough
    }

    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }

    fn put_value(&mut self, record: &Record, hide: Option<&dyn Hide>) {
        match hide {
            Some(hide) => self.put(&hide.value(&record.value())),
            None => self.put(&record.value()),
        }
    }
}

impl Sink for Counter {
    fn is_full(&self, _: usize) -> bool {
        false
    }

    fn put(&mut self, bytes: &[u8]) {
        self.0 += bytes.len() as u64;
    }

    fn put_value(&mut self, record: &Record, _: Option<&dyn Hide>) {
        self.0 += record.value_len() as u64;
    }
}

fn old_record(out: &mut impl Sink, record: &Record, hide: Option<&dyn Hide>) {
    let Numbers { version, create_revision, mod_revision, sub, .. } = **record;
    for part in [version, create_revision, mod_revision] {
        number(out, part.cast_unsigned());
    }
    number(out, sub.into());
    signed(out, record.lease());
    number(out, record.value_len() as u64);
    out.put_value(record, hide);
}

fn number(out: &mut impl Sink, mut number: u64) {
    while number >= 0x80 {
        out.put(&[number as u8 | 0x80]);
        number >>= 7;
    }
    out.put(&[number as u8]);
}

fn signed(out: &mut impl Sink, signed: i64) {
    number(out, ((signed << 1) ^ (signed >> 63)).cast_unsigned());
}

#[cfg(test)]
mod tests;
