//! Reading an encoded keyspace. All of it is checked, and memory is taken only for what is there.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;
use thiserror::Error;

use super::{MAX_REVISION, VERSION};
use crate::state::tree::Tree;
use crate::state::v3::keyspace::change::KeyChange;
use crate::state::v3::keyspace::history::ChangeHistory;
use crate::state::v3::keyspace::image::{KeyspaceState, SizeStats};
use crate::state::v3::keyspace::lease::Lease;
use crate::state::v3::keyspace::record::{KeyRecord, Payload, RecordMeta};
use crate::state::v3::keyspace::sequence::{self, PersistentQueue};

/// Why bytes are no keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("not a keyspace: {reason} at byte {at}")]
pub struct KeyspaceDecodeError {
    reason: &'static str,
    at: usize,
}

/// A change in the history.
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
    if input.bytes(1)? != [VERSION] {
        return Err(input.damaged("an unknown version"));
    }
    let revision = input.revision()?;
    let compacted = input.revision()? - 1;
    if compacted > revision {
        return Err(input.damaged("a compaction in the future"));
    }
    let count = input.varint()?;
    // Each takes four bytes or more.
    let count = usize::try_from(count).ok().filter(|count| *count <= input.rest.len() / 4);
    let count = input.expect(count, "more changes than bytes")?;
    let mut content = DecodedKeys {
        revision,
        compacted,
        changes: Vec::new(),
        keys: Vec::new(),
        attached: BTreeMap::new(),
        size: SizeStats::default(),
        lacks_compacted: false,
    };
    content.changes.resize_with(count, || None);
    while content.read_key(&mut input)? {}
    let mut changes = PersistentQueue::new();
    let mut last = (0, 0);
    for change in content.changes {
        let change = input.expect(change, "a change without a key")?;
        let this = (change.revision, change.sub);
        let follows = match change.sub {
            0 => change.revision > last.0,
            sub => last == (change.revision, sub - 1),
        };
        if !follows {
            return Err(input.damaged("changes out of order"));
        }
        last = this;
        let DecodedChange { after, before, key_delta, .. } = change;
        changes.push(KeyChange::new(after, before, key_delta, &changes));
    }
    let leases = read_leases(&mut input, &mut content.attached)?;
    if !content.attached.is_empty() {
        return Err(input.damaged("a key with an unknown lease"));
    }
    if !input.rest.is_empty() {
        return Err(input.damaged("more than a keyspace"));
    }
    let history = ChangeHistory::from_changes(changes);
    let (keys, size) = (Tree::from_sorted(content.keys), content.size);
    let swept = if content.lacks_compacted { compacted } else { compacted.max(0) - 1 };
    Ok(KeyspaceState { keys, history, leases, lease_clock: 0, revision, compacted, swept, size })
}

/// What the keys tell.
struct DecodedKeys {
    /// The revisions of the whole.
    revision: i64,
    compacted: i64,
    /// In the order of the history.
    changes: Vec<Option<DecodedChange>>,
    /// The last record of each key.
    keys: Vec<KeyRecord>,
    /// The keys of each lease.
    attached: BTreeMap<i64, Vec<KeyRecord>>,
    size: SizeStats,
    /// Whether changes of the compacted revision are not in the history.
    lacks_compacted: bool,
}

impl DecodedKeys {
    /// Reads a key with all its records. Returns false after the last one.
    fn read_key(&mut self, input: &mut SectionReader<'_>) -> Result<bool, KeyspaceDecodeError> {
        let common = input.varint()?;
        let Some(len) = input.varint()?.checked_sub(1) else { return Ok(false) };
        let before = self.keys.last().map_or(&b""[..], KeyRecord::key);
        let common = usize::try_from(common).ok().and_then(|common| before.get(..common));
        let common = input.expect(common, "more in common than there is")?;
        let rest = input.bytes(len)?;
        if !self.keys.is_empty() && rest <= &before[common.len()..] {
            return Err(input.damaged("keys out of order"));
        }
        let base = read_base_record(input, self.compacted)?;
        let count = input.varint()?;
        // A key can be long and have very many versions. They share it.
        let whole_key = [common, rest].concat();
        let key = Payload::key(&whole_key);
        let first = base.as_ref().map_or(0, |base| base.meta.mod_revision + 1);
        let first = first.max(self.compacted);
        self.lacks_compacted |= first > self.compacted;
        let mut latest = base.map(|BaseRecord { meta, lease, value }| {
            let record = KeyRecord::new(meta, key.clone(), input.payload(value), lease);
            self.size.add(&record);
            record
        });
        let (mut number, mut revision) = (0, 0);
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
            let slot = input.expect(slot, "a change in a wrong place")?;
            let before = latest.as_ref().filter(|before| before.is_live());
            let key_delta = i8::from(value.is_some()) - i8::from(before.is_some());
            let mut meta = RecordMeta {
                mod_revision: revision,
                position: sequence::FIRST_POSITION + number as u64 - 1,
                sub,
                depth: latest.as_ref().map_or(0, |before| before.depth.saturating_add(1)),
                ..RecordMeta::default()
            };
            if value.is_some() {
                meta.create_revision = before.map_or(revision, |before| before.create_revision);
                meta.version = before.map_or(0, |before| before.version) + 1;
            }
            let value = input.payload(value.unwrap_or_default());
            let after = KeyRecord::new(meta, key.clone(), value, lease);
            self.size.add(&after);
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

/// A key as it was before the history.
struct BaseRecord<'a> {
    meta: RecordMeta,
    lease: i64,
    value: &'a [u8],
}

fn read_base_record<'a>(
    input: &mut SectionReader<'a>,
    compacted: i64,
) -> Result<Option<BaseRecord<'a>>, KeyspaceDecodeError> {
    let version = input.revision()?;
    if version == 0 {
        return Ok(None);
    }
    let (create_revision, mod_revision) = (input.revision()?, input.revision()?);
    if create_revision > mod_revision || mod_revision > compacted {
        return Err(input.damaged("a record out of order"));
    }
    let (sub, lease) = (input.sub()?, input.zigzag()?);
    let len = input.varint()?;
    let meta = RecordMeta { create_revision, mod_revision, version, sub, ..RecordMeta::default() };
    Ok(Some(BaseRecord { meta, lease, value: input.bytes(len)? }))
}

fn read_leases(
    input: &mut SectionReader<'_>,
    attached: &mut BTreeMap<i64, Vec<KeyRecord>>,
) -> Result<Tree<Lease>, KeyspaceDecodeError> {
    let mut leases: Vec<Lease> = Vec::new();
    for _ in 0..input.varint()? {
        let (id, granted, remaining) = (input.zigzag()?, input.zigzag()?, input.zigzag()?);
        if id == 0 || leases.last().is_some_and(|before| before.id() >= id) {
            return Err(input.damaged("leases out of order"));
        }
        let keys = Tree::from_sorted(attached.remove(&id).unwrap_or_default());
        if !planted!(LoseLeases) {
            leases.push(Lease::new(id, granted, remaining, keys));
        }
    }
    Ok(Tree::from_sorted(leases))
}

struct SectionReader<'a> {
    section: &'a [u8],
    rest: &'a [u8],
    /// The file in which long values stay, if they are not to be copied.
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
        let (bytes, rest) = self.expect(parts, "an early end")?;
        self.rest = rest;
        Ok(bytes)
    }

    fn varint(&mut self) -> Result<u64, KeyspaceDecodeError> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let [byte] = *self.bytes(1)? else { break };
            let bits = u64::from(byte & 0x7f);
            // There is one form of each number: the shortest.
            if bits << shift >> shift != bits || byte == 0 && shift > 0 {
                break;
            }
            number |= bits << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(self.damaged("a malformed number"))
    }

    fn zigzag(&mut self) -> Result<i64, KeyspaceDecodeError> {
        let number = self.varint()?;
        Ok((number >> 1).cast_signed() ^ -(number & 1).cast_signed())
    }

    /// The place of a change within its revision.
    fn sub(&mut self) -> Result<u32, KeyspaceDecodeError> {
        let number = self.varint()?;
        u32::try_from(number).map_err(|_| self.damaged("too many changes"))
    }

    /// A revision, or something else that grows as slowly.
    fn revision(&mut self) -> Result<i64, KeyspaceDecodeError> {
        let number = self.varint()?;
        if number > MAX_REVISION {
            return Err(self.damaged("a revision out of range"));
        }
        Ok(number.cast_signed())
    }
}
