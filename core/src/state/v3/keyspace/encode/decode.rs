//! Decodes and validates the v3 keyspace in a snapshot. Allocations are bounded by the input size.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::encoding::{decode_varint, encoded_len_varint};
use thiserror::Error;

use super::{KEYSPACE_VERSION, MAX_REVISION};
use crate::base::thresholds::Thresholds;
use crate::state::tree::Tree;
use crate::state::v3::keyspace::change::KeyChange;
use crate::state::v3::keyspace::history::ChangeHistory;
use crate::state::v3::keyspace::lease::Lease;
use crate::state::v3::keyspace::record::{KeyRecord, Payload, RecordMeta};
use crate::state::v3::keyspace::sequence::{self, PersistentQueue};
use crate::state::v3::keyspace::{KeyspaceState, Residue, SizeStats};

/// An error from decoding a keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("not a keyspace: {reason} at byte {at}")]
pub struct KeyspaceDecodeError {
    reason: &'static str,
    at: usize,
}

struct DecodedChange {
    revision: i64,
    sub: u32,
    after: KeyRecord,
    before: Option<KeyRecord>,
    key_delta: i8,
}

pub(super) fn decode(
    section: &[u8],
    file: Option<&Bytes>,
) -> Result<KeyspaceState, KeyspaceDecodeError> {
    let mut input = SectionReader { section, rest: section, file };
    if input.bytes(1)? != [KEYSPACE_VERSION] {
        return Err(input.damaged("an unknown version"));
    }
    let revision = input.revision()?;
    let compacted = input.revision()? - 1;
    if compacted > revision {
        return Err(input.damaged("a compaction in the future"));
    }
    let count = input.varint()?;
    // Each change takes at least four bytes.
    let count = usize::try_from(count).ok().filter(|count| *count <= input.rest.len() / 4);
    let count = input.expect(count, "a change count above the data size")?;
    let mut content = DecodedKeys {
        revision,
        compacted,
        changes: core::iter::repeat_with(|| None).take(count).collect(),
        keys: Vec::new(),
        attached: BTreeMap::new(),
        size: SizeStats::default(),
        lacks_compacted: false,
    };
    while content.read_key(&mut input)? {}
    let mut changes = PersistentQueue::new();
    let mut last = (0, 0);
    for change in content.changes {
        let change = input.expect(change, "a change without a key")?;
        let follows = match change.sub {
            0 => change.revision > last.0,
            sub => last == (change.revision, sub - 1),
        };
        if !follows {
            return Err(input.damaged("changes out of order"));
        }
        last = (change.revision, change.sub);
        let DecodedChange { after, before, key_delta, .. } = change;
        changes.push(KeyChange::new(after, before, key_delta, &changes));
    }
    let DecodedKeys { keys, mut attached, size, .. } = content;
    let leases = read_leases(&mut input, &mut attached)?;
    if !attached.is_empty() {
        return Err(input.damaged("a key with an unknown lease"));
    }
    if !input.rest.is_empty() {
        return Err(input.damaged("trailing data"));
    }
    let history = ChangeHistory::from_changes(changes);
    let keys = Tree::from_sorted(keys);
    let swept_revision = if content.lacks_compacted { compacted } else { compacted.max(0) - 1 };
    Ok(KeyspaceState {
        keys,
        history,
        leases,
        lease_clock: 0,
        prefetch: None,
        thresholds: Thresholds::DEFAULT,
        revision,
        compacted,
        previous_compacted: None,
        swept_revision,
        purged_revision: revision,
        size,
        residue: Residue::default(),
    })
}

/// The state accumulated while the keys are decoded.
struct DecodedKeys {
    revision: i64,
    compacted: i64,
    /// Indexed by position in the history.
    changes: Vec<Option<DecodedChange>>,
    /// The latest record of each key.
    keys: Vec<KeyRecord>,
    /// The keys of each lease.
    attached: BTreeMap<i64, Vec<KeyRecord>>,
    size: SizeStats,
    /// Whether the history lacks changes of the compacted revision.
    lacks_compacted: bool,
}

impl DecodedKeys {
    /// Reads a key with all its records. Returns false after the last one.
    fn read_key(&mut self, input: &mut SectionReader<'_>) -> Result<bool, KeyspaceDecodeError> {
        let common = input.varint()?;
        let Some(len) = input.varint()?.checked_sub(1) else {
            self.lacks_compacted |= common == 1;
            return Ok(false);
        };
        let before = self.keys.last().map_or(&b""[..], KeyRecord::key);
        let common = usize::try_from(common).ok().and_then(|common| before.get(..common));
        let common = input.expect(common, "an invalid shared prefix length")?;
        let rest = input.bytes(len)?;
        if !self.keys.is_empty() && rest <= &before[common.len()..] {
            return Err(input.damaged("keys out of order"));
        }
        // All versions of a long key share one allocation.
        let whole_key = [common, rest].concat();
        let key = Payload::key(&whole_key);
        let mut latest = read_base_record(input, &key, self.compacted)?;
        if let Some(base) = &latest {
            self.size.add(base, None);
        }
        let count = input.varint()?;
        let first = latest.as_ref().map_or(0, |base| base.mod_revision + 1).max(self.compacted);
        self.lacks_compacted |= first > self.compacted;
        let mut number = 0;
        let mut revision = 0;
        for _ in 0..count {
            number += usize::try_from(input.revision()?).unwrap_or(usize::MAX >> 2);
            revision += input.revision()?;
            if !(first..=self.revision).contains(&revision) {
                return Err(input.damaged("a change out of range"));
            }
            let sub = input.sub()?;
            let (value, lease) = match input.varint()? {
                0 => (None, 0),
                len => (Some(input.bytes(len - 1)?), input.zigzag()?),
            };
            let slot = number.checked_sub(1).and_then(|at| self.changes.get_mut(at));
            let slot = slot.filter(|slot| slot.is_none());
            let slot = input.expect(slot, "a misplaced change")?;
            let before = latest.as_ref().filter(|before| before.is_live());
            let key_delta = i8::from(value.is_some()) - i8::from(before.is_some());
            let mut meta = RecordMeta {
                mod_revision: revision,
                position: sequence::FIRST_POSITION + number as u64 - 1,
                sub,
                earlier_records: latest
                    .as_ref()
                    .map_or(0, |before| before.earlier_records.saturating_add(1)),
                ..RecordMeta::default()
            };
            if value.is_some() {
                meta.create_revision = before.map_or(revision, |before| before.create_revision);
                meta.version = before.map_or(0, |before| before.version) + 1;
            }
            let value = input.payload(value.unwrap_or_default());
            let after = KeyRecord::new(meta, key.clone(), value, lease);
            self.size.add(&after, latest.as_ref());
            let before = latest.replace(after.clone());
            *slot = Some(DecodedChange { revision, sub, after, before, key_delta });
        }
        let latest = input.expect(latest, "a key without a record")?;
        if latest.lease() != 0 {
            self.attached.entry(latest.lease()).or_default().push(latest.clone());
        }
        self.keys.push(latest);
        Ok(true)
    }
}

/// Reads the record of `key` that is older than the history, if there is one.
fn read_base_record(
    input: &mut SectionReader<'_>,
    key: &Payload<'_>,
    compacted: i64,
) -> Result<Option<KeyRecord>, KeyspaceDecodeError> {
    let version = input.revision()?;
    if version == 0 {
        return Ok(None);
    }
    let create_revision = input.revision()?;
    let mod_revision = input.revision()?;
    if create_revision > mod_revision || mod_revision > compacted {
        return Err(input.damaged("a record out of order"));
    }
    let sub = input.sub()?;
    let lease = input.zigzag()?;
    let len = input.varint()?;
    let value = input.bytes(len)?;
    let meta = RecordMeta { create_revision, mod_revision, version, sub, ..RecordMeta::default() };
    Ok(Some(KeyRecord::new(meta, key.clone(), input.payload(value), lease)))
}

fn read_leases(
    input: &mut SectionReader<'_>,
    attached: &mut BTreeMap<i64, Vec<KeyRecord>>,
) -> Result<Tree<Lease>, KeyspaceDecodeError> {
    let mut leases: Vec<Lease> = Vec::new();
    for _ in 0..input.varint()? {
        let [id, granted, remaining] = [input.zigzag()?, input.zigzag()?, input.zigzag()?];
        if id == 0 || leases.last().is_some_and(|before| before.id() >= id) {
            return Err(input.damaged("leases out of order"));
        }
        let keys = Tree::from_sorted(attached.remove(&id).unwrap_or_default());
        plant!(LoseLeases, continue);
        leases.push(Lease::new(id, granted, remaining, keys));
    }
    Ok(Tree::from_sorted(leases))
}

struct SectionReader<'a> {
    section: &'a [u8],
    rest: &'a [u8],
    /// The file that contains `section`, if long values are to be shared instead of copied.
    file: Option<&'a Bytes>,
}

impl<'a> SectionReader<'a> {
    fn payload(&self, value: &'a [u8]) -> Payload<'a> {
        self.file.map_or_else(|| Payload::value(value), |file| Payload::from_file(file, value))
    }

    fn damaged(&self, reason: &'static str) -> KeyspaceDecodeError {
        KeyspaceDecodeError { reason, at: self.section.len() - self.rest.len() }
    }

    fn expect<T>(&self, found: Option<T>, message: &'static str) -> Result<T, KeyspaceDecodeError> {
        found.ok_or_else(|| self.damaged(message))
    }

    fn bytes(&mut self, len: u64) -> Result<&'a [u8], KeyspaceDecodeError> {
        let parts = usize::try_from(len).ok().and_then(|len| self.rest.split_at_checked(len));
        let (bytes, rest) = self.expect(parts, "unexpected end of data")?;
        self.rest = rest;
        Ok(bytes)
    }

    fn varint(&mut self) -> Result<u64, KeyspaceDecodeError> {
        let mut after = self.rest;
        let number = decode_varint(&mut after).ok();
        // A number has at most ten bytes, and only its shortest encoding is valid.
        let len = if number.is_some() { self.rest.len() - after.len() } else { 10 };
        let is_complete = len <= self.rest.len();
        self.rest = self.rest.get(len..).unwrap_or_default();
        let number = number.filter(|number| encoded_len_varint(*number) == len);
        self.expect(
            number,
            if is_complete { "a malformed number" } else { "unexpected end of data" },
        )
    }

    fn zigzag(&mut self) -> Result<i64, KeyspaceDecodeError> {
        let number = self.varint()?;
        Ok((number >> 1).cast_signed() ^ -(number & 1).cast_signed())
    }

    /// Reads a sub-revision.
    fn sub(&mut self) -> Result<u32, KeyspaceDecodeError> {
        let number = self.varint()?;
        u32::try_from(number).map_err(|_| self.damaged("too many changes"))
    }

    /// Reads a revision, or another counter with the same limit.
    fn revision(&mut self) -> Result<i64, KeyspaceDecodeError> {
        let number = self.varint()?;
        if number > MAX_REVISION {
            return Err(self.damaged("a revision out of range"));
        }
        Ok(number.cast_signed())
    }
}
