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

use bytes::Bytes;

use super::image::{Image, State};
use super::record::{Numbers, Record, Text};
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

/// Writes one image, at once or in pieces.
#[derive(Clone, Default)]
pub(crate) struct Encoder {
    /// The last record of the key with which the last piece has ended.
    last: Option<Record>,
}

impl Encoder {
    /// Appends whole keys to `out`, until that has `enough` bytes. Returns true once all is written.
    /// Hidden keys have another order, so they are written at once.
    pub(crate) fn write(
        &mut self,
        image: &Image,
        hide: Option<&dyn Hide>,
        enough: usize,
        out: &mut Vec<u8>,
    ) -> bool {
        let state = image.state();
        if self.last.is_none() {
            out.push(VERSION);
            number(out, state.revision.cast_unsigned());
            number(out, state.compacted.saturating_add(1).cast_unsigned());
            number(out, state.history.len_since(state.compacted));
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
            if let Some(last) = keys(out, state, before, rest, None, enough) {
                self.last = Some(last.clone());
                return false;
            }
        }
        number(out, state.leases.live() as u64);
        for lease in image.leases() {
            for part in [lease.id(), lease.granted_ttl(), lease.remaining_ttl()] {
                signed(out, part);
            }
        }
        true
    }
}

/// Writes the keys, each with its last record. Once `out` has `enough` bytes, pauses and returns the
/// record of the last key.
fn keys<'a>(
    out: &mut Vec<u8>,
    state: &'a State,
    mut key_before: &'a [u8],
    all: impl Iterator<Item = (&'a [u8], &'a Record)>,
    hide: Option<&dyn Hide>,
    enough: usize,
) -> Option<&'a Record> {
    let shown = |record: &'a Record| match hide {
        Some(hide) => Text::Long(hide.value(&record.value()).into_owned().into()),
        None => record.value(),
    };
    let before_first = state.history.position_of(state.compacted) - 1;
    let mut changes: Vec<&Record> = Vec::new();
    for (key, latest) in all {
        let mut older = Some(latest);
        let is_change =
            |record: &&Record| record.mod_revision >= state.compacted && record.position > 0;
        while let Some(record) = older.filter(is_change) {
            changes.push(record);
            // Most keys have one record. To look for another would take longer than all the rest.
            let change = state.history.get(record.position).filter(|_| record.depth > 0);
            older = change.and_then(|change| change.before());
        }
        let older = older.filter(|older| older.is_live());
        if older.is_none() && changes.is_empty() {
            continue;
        }
        let common = common_length(key, key_before);
        number(out, common as u64);
        number(out, (key.len() - common) as u64 + 1);
        out.extend_from_slice(&key[common..]);
        key_before = key;
        match older {
            Some(record) => old_record(out, record, record.lease(), &shown(record)),
            None => number(out, 0),
        }
        number(out, changes.len() as u64);
        let mut last = (before_first, 0);
        for record in changes.drain(..).rev() {
            let this = (record.position, record.mod_revision);
            number(out, this.0 - last.0);
            number(out, this.1.abs_diff(last.1));
            number(out, record.sub.into());
            last = this;
            if record.is_live() {
                number(out, record.value_len() as u64 + 1);
                out.extend_from_slice(&shown(record));
                signed(out, record.lease());
            } else {
                number(out, 0);
            }
        }
        if out.len() >= enough {
            return Some(latest);
        }
    }
    number(out, 0);
    number(out, 0);
    None
}

fn old_record(out: &mut Vec<u8>, numbers: &Numbers, lease: i64, value: &[u8]) {
    let Numbers { version, create_revision, mod_revision, sub, .. } = *numbers;
    for part in [version, create_revision, mod_revision] {
        number(out, part.cast_unsigned());
    }
    number(out, sub.into());
    signed(out, lease);
    number(out, value.len() as u64);
    out.extend_from_slice(value);
}

fn number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn signed(out: &mut Vec<u8>, signed: i64) {
    number(out, ((signed << 1) ^ (signed >> 63)).cast_unsigned());
}

#[cfg(test)]
mod tests;
