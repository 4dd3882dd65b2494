//! Reading an encoded keyspace. All of it is checked, and memory is taken only for what is there.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;
use thiserror::Error;

use super::{GREATEST_REVISION, VERSION};
use crate::base::tree::Tree;
use crate::keyspace::change::Change;
use crate::keyspace::history::History;
use crate::keyspace::image::{Size, State};
use crate::keyspace::lease::Lease;
use crate::keyspace::record::{Numbers, Record, Text};
use crate::keyspace::sequence::{self, Sequence};

/// Why bytes are no keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("not a keyspace: {what} at byte {at}")]
pub struct Damaged {
    what: &'static str,
    at: usize,
}

/// A change in the history.
struct Found {
    revision: i64,
    sub: u32,
    after: Record,
    before: Option<Record>,
    growth: i8,
}

pub(super) fn decode(section: &[u8], file: Option<&Bytes>) -> Result<State, Damaged> {
    let mut input = Input { whole: section, rest: section, file };
    if input.bytes(1)? != [VERSION] {
        return Err(input.damaged("an unknown version"));
    }
    let revision = input.revision()?;
    let compacted = input.revision()? - 1;
    if compacted > revision {
        return Err(input.damaged("a compaction in the future"));
    }
    let count = input.number()?;
    // Each takes four bytes or more.
    let count = usize::try_from(count).ok().filter(|count| *count <= input.rest.len() / 4);
    let count = input.expect(count, "more changes than bytes")?;
    let mut content = Content {
        revision,
        compacted,
        changes: Vec::new(),
        keys: Vec::new(),
        attached: BTreeMap::new(),
        size: Size::default(),
        lacks_compacted: false,
    };
    content.changes.resize_with(count, || None);
    while content.read_key(&mut input)? {}
    let mut changes = Sequence::new();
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
        let Found { after, before, growth, .. } = change;
        changes.push(Change::new(after, before, growth, &changes));
    }
    let leases = read_leases(&mut input, &mut content.attached)?;
    if !content.attached.is_empty() {
        return Err(input.damaged("a key with an unknown lease"));
    }
    if !input.rest.is_empty() {
        return Err(input.damaged("more than a keyspace"));
    }
    let history = History::restored(changes);
    let (keys, size) = (Tree::from_sorted(content.keys), content.size);
    let swept = if content.lacks_compacted { compacted } else { compacted.max(0) - 1 };
    Ok(State { keys, history, leases, lease_clock: 0, revision, compacted, swept, size })
}

/// What the keys tell.
struct Content {
    /// The revisions of the whole.
    revision: i64,
    compacted: i64,
    /// In the order of the history.
    changes: Vec<Option<Found>>,
    /// The last record of each key.
    keys: Vec<Record>,
    /// The keys of each lease.
    attached: BTreeMap<i64, Vec<Record>>,
    size: Size,
    /// Whether changes of the compacted revision are not in the history.
    lacks_compacted: bool,
}

impl Content {
    /// Reads a key with all its records. Returns false after the last one.
    fn read_key(&mut self, input: &mut Input<'_>) -> Result<bool, Damaged> {
        let common = input.number()?;
        let Some(len) = input.number()?.checked_sub(1) else { return Ok(false) };
        let before = self.keys.last().map_or(&b""[..], Record::key);
        let common = usize::try_from(common).ok().and_then(|common| before.get(..common));
        let common = input.expect(common, "more in common than there is")?;
        let rest = input.bytes(len)?;
        if !self.keys.is_empty() && rest <= &before[common.len()..] {
            return Err(input.damaged("keys out of order"));
        }
        let older = read_old_record(input, self.compacted)?;
        let count = input.number()?;
        // A key can be long and have very many versions. They share it.
        let whole_key = [common, rest].concat();
        let key = Text::key(&whole_key);
        let first = older.as_ref().map_or(0, |older| older.numbers.mod_revision + 1);
        let first = first.max(self.compacted);
        self.lacks_compacted |= first > self.compacted;
        let mut latest = older.map(|Older { numbers, lease, value }| {
            let record = Record::new(numbers, key.clone(), input.text(value), lease);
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
            let (value, lease) = match input.number()? {
                0 => (None, 0),
                len => (Some(input.bytes(len - 1)?), input.signed()?),
            };
            let slot = number.checked_sub(1).and_then(|at| self.changes.get_mut(at));
            let slot = slot.filter(|slot| slot.is_none());
            let slot = input.expect(slot, "a change in a wrong place")?;
            let before = latest.as_ref().filter(|before| before.is_live());
            let growth = i8::from(value.is_some()) - i8::from(before.is_some());
            let mut numbers = Numbers {
                mod_revision: revision,
                position: sequence::FIRST + number as u64 - 1,
                sub,
                depth: latest.as_ref().map_or(0, |before| before.depth.saturating_add(1)),
                ..Numbers::default()
            };
            if value.is_some() {
                numbers.create_revision = before.map_or(revision, |before| before.create_revision);
                numbers.version = before.map_or(0, |before| before.version) + 1;
            }
            let value = input.text(value.unwrap_or_default());
            let after = Record::new(numbers, key.clone(), value, lease);
            self.size.add(&after);
            let before = latest.replace(after.clone());
            *slot = Some(Found { revision, sub, after, before, growth });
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
struct Older<'a> {
    numbers: Numbers,
    lease: i64,
    value: &'a [u8],
}

fn read_old_record<'a>(
    input: &mut Input<'a>,
    compacted: i64,
) -> Result<Option<Older<'a>>, Damaged> {
    let version = input.revision()?;
    if version == 0 {
        return Ok(None);
    }
    let (create_revision, mod_revision) = (input.revision()?, input.revision()?);
    if create_revision > mod_revision || mod_revision > compacted {
        return Err(input.damaged("a record out of order"));
    }
    let (sub, lease) = (input.sub()?, input.signed()?);
    let len = input.number()?;
    let numbers = Numbers { create_revision, mod_revision, version, sub, ..Numbers::default() };
    Ok(Some(Older { numbers, lease, value: input.bytes(len)? }))
}

fn read_leases(
    input: &mut Input<'_>,
    attached: &mut BTreeMap<i64, Vec<Record>>,
) -> Result<Tree<Lease>, Damaged> {
    let mut leases: Vec<Lease> = Vec::new();
    for _ in 0..input.number()? {
        let (id, granted, remaining) = (input.signed()?, input.signed()?, input.signed()?);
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

struct Input<'a> {
    whole: &'a [u8],
    rest: &'a [u8],
    /// The file in which long values stay, if they are not to be copied.
    file: Option<&'a Bytes>,
}

impl<'a> Input<'a> {
    fn text(&self, value: &'a [u8]) -> Text<'a> {
        self.file.map_or_else(|| Text::value(value), |file| Text::value_in(file, value))
    }

    fn damaged(&self, what: &'static str) -> Damaged {
        Damaged { what, at: self.whole.len() - self.rest.len() }
    }

    fn expect<T>(&self, found: Option<T>, otherwise: &'static str) -> Result<T, Damaged> {
        found.ok_or_else(|| self.damaged(otherwise))
    }

    fn bytes(&mut self, len: u64) -> Result<&'a [u8], Damaged> {
        let parts = usize::try_from(len).ok().and_then(|len| self.rest.split_at_checked(len));
        let (bytes, rest) = self.expect(parts, "an early end")?;
        self.rest = rest;
        Ok(bytes)
    }

    fn number(&mut self) -> Result<u64, Damaged> {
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

    fn signed(&mut self) -> Result<i64, Damaged> {
        let number = self.number()?;
        Ok((number >> 1).cast_signed() ^ -(number & 1).cast_signed())
    }

    /// The place of a change within its revision.
    fn sub(&mut self) -> Result<u32, Damaged> {
        let number = self.number()?;
        u32::try_from(number).map_err(|_| self.damaged("too many changes"))
    }

    /// A revision, or something else that grows as slowly.
    fn revision(&mut self) -> Result<i64, Damaged> {
        let number = self.number()?;
        if number > GREATEST_REVISION {
            return Err(self.damaged("a revision out of range"));
        }
        Ok(number.cast_signed())
    }
}
