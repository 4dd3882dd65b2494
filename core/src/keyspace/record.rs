//! One write or deletion of a key.
//!
//! A million small keys take most of a member's memory. So a record is one piece of memory, in which
//! the key and the value follow the numbers. What few records have is apart.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem;
use core::ops::Deref;

use bytes::Bytes;
use once_cell::race::OnceBox;
use serde::{Deserialize, Serialize};
use triomphe::ThinArc;

use super::segment::SegmentId;
use super::value::Value;
use crate::base::tree::Entry;
use crate::messages::kv::KeyValue;

/// Records share keys from this length on. It is the first length that does not fit in a byte with
/// [`KEY_IS_APART`].
const LONG_KEY: usize = KEY_IS_APART as usize;

/// What a record has in place of the length of a long key.
const KEY_IS_APART: u8 = u8::MAX;

/// Values from this size on are outside the record: readers share them, and they can stay on disk.
/// For shorter ones, the reference would take about as much memory as the value.
pub(super) const LONG_VALUE: usize = 128;

/// Values from this size on are not copied, if they are most of their log entry. The entry itself may
/// be a slice of a message with many entries, so it takes a large value to be worth that memory.
const LARGE: usize = 1 << 16;

/// About how many bytes a record takes in the tree and in the history. It was measured.
const PLACES: usize = 120;

/// A key after one change. The tree, the history and the lease share it: a clone is cheap.
#[derive(Clone)]
pub(super) struct Record(ThinArc<Head, u8>);

/// Identifies a record on every member. Records are made in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct RecordId {
    pub(crate) revision: i64,
    /// The number of the change within its revision.
    pub(crate) sub: u32,
}

/// The numbers of a record. Those that clients see have the names of [`KeyValue`]; after a deletion,
/// only `mod_revision` is there.
#[derive(Clone, Copy, Default)]
pub(super) struct Numbers {
    pub(super) create_revision: i64,
    pub(super) mod_revision: i64,
    pub(super) version: i64,
    /// The position of the change in the history; 0 if it was never there.
    pub(super) position: u64,
    /// The number of the change within its revision.
    pub(super) sub: u32,
    /// How many changes of the key came before it, as far as is known.
    pub(super) depth: u32,
}

/// What comes before the key and the value. The first byte after it is the length of the key.
struct Head {
    numbers: Numbers,
    rare: OnceBox<Rare>,
}

/// What few records have.
#[derive(Default)]
struct Rare {
    lease: i64,
    /// A long value; otherwise empty.
    value: Value,
    /// A long key, or the copy of a short one that [`Record::shared_key`] has made.
    key: OnceBox<Bytes>,
}

/// A key or a value, as a record gets it.
#[derive(Clone)]
pub(super) enum Text<'a> {
    /// The record makes a copy.
    Short(&'a [u8]),
    /// The record shares the memory.
    Long(Bytes),
}

impl<'a> Text<'a> {
    pub(super) fn key(key: &'a [u8]) -> Self {
        Self::new(key, LONG_KEY)
    }

    pub(super) fn value(value: &'a [u8]) -> Self {
        Self::new(value, LONG_VALUE)
    }

    /// A value that is a slice of a request with the length `whole`. If the value is most of it, it is
    /// shared. Otherwise it is copied, so that small values do not keep large requests in memory.
    pub(super) fn value_of_request(value: &'a Bytes, whole: usize) -> Self {
        if value.len() >= LARGE && value.len() >= whole / 2 {
            return Self::Long(value.clone());
        }
        Self::value(value)
    }

    /// A value that is a slice of `file`. A long one is not copied.
    pub(super) fn value_in(file: &Bytes, value: &'a [u8]) -> Self {
        if value.len() < LONG_VALUE {
            Self::Short(value)
        } else {
            Self::Long(file.slice_ref(value))
        }
    }

    fn new(text: &'a [u8], long: usize) -> Self {
        if text.len() < long { Self::Short(text) } else { Self::Long(Bytes::copy_from_slice(text)) }
    }
}

impl Deref for Text<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Short(text) => text,
            Self::Long(text) => text,
        }
    }
}

impl Record {
    /// A record with a key and value. Use an empty value and no lease for a deletion.
    pub(super) fn new(numbers: Numbers, key: Text<'_>, value: Text<'_>, lease: i64) -> Self {
        let mut rare = Rare { lease, ..Rare::default() };
        let (key_len, key) = match key {
            Text::Short(key) => (key.len() as u8, key),
            Text::Long(key) => {
                rare.key = OnceBox::with_value(Box::new(key));
                (KEY_IS_APART, &b""[..])
            }
        };
        let is_long = matches!(value, Text::Long(_));
        let value = match value {
            Text::Short(value) => value,
            Text::Long(value) => {
                rare.value = Value::new(value);
                b""
            }
        };
        let is_rare = lease != 0 || is_long || rare.key.get().is_some();
        let rare = if is_rare { OnceBox::with_value(Box::new(rare)) } else { OnceBox::new() };
        let mut texts = Vec::with_capacity(1 + key.len() + value.len());
        texts.push(key_len);
        texts.extend_from_slice(key);
        texts.extend_from_slice(value);
        Self(ThinArc::from_header_and_slice(Head { numbers, rare }, &texts))
    }

    pub(super) fn key(&self) -> &[u8] {
        self.texts().0
    }

    pub(super) fn id(&self) -> RecordId {
        RecordId { revision: self.mod_revision, sub: self.sub }
    }

    /// The value. A long one may have to be read from the disk.
    pub(super) fn value(&self) -> Text<'_> {
        match self.long_value() {
            Some(value) => Text::Long(value.get()),
            None => Text::Short(self.texts().1),
        }
    }

    /// The length of the value, without reading it.
    pub(super) fn value_len(&self) -> usize {
        self.long_value().map_or_else(|| self.texts().1.len(), Value::len)
    }

    /// How many of its [`bytes`](Self::bytes) can stay on disk.
    pub(super) fn disk_bytes(&self) -> u64 {
        self.long_value().map_or(0, Value::len) as u64
    }

    /// How many of its [`bytes`](Self::bytes) are on the heap now.
    pub(super) fn heap_bytes(&self) -> u64 {
        let stored = self.long_value().is_some_and(Value::is_in_segment);
        self.bytes() - if stored { self.disk_bytes() } else { 0 }
    }

    /// Moves a long value into a segment: see [`Value::relocate`].
    pub(super) fn relocate(&self, segment: SegmentId, file: &Bytes, stored: &[u8]) {
        if let Some(value) = self.long_value() {
            value.relocate(segment, file.slice_ref(stored));
        }
    }

    /// The lease; 0 for none.
    pub(super) fn lease(&self) -> i64 {
        self.rare().map_or(0, |rare| rare.lease)
    }

    /// The key as it is shared. The first call for a short key takes memory that stays as long as the
    /// record does.
    pub(super) fn shared_key(&self) -> &Bytes {
        let rare = self.0.header.header.rare.get_or_init(Box::default);
        rare.key.get_or_init(|| Box::new(Bytes::copy_from_slice(self.key())))
    }

    /// The key for another record.
    pub(super) fn key_text(&self) -> Text<'_> {
        match self.0.slice.first() {
            Some(&KEY_IS_APART) => Text::Long(self.shared_key().clone()),
            _ => Text::Short(self.key()),
        }
    }

    /// Whether the key exists after the change.
    pub(super) fn is_live(&self) -> bool {
        self.version > 0
    }

    /// About how many bytes it takes, in memory and on disk together.
    pub(super) fn bytes(&self) -> u64 {
        let rare = if self.rare().is_some() { mem::size_of::<Rare>() } else { 0 };
        (self.key().len() + self.value_len() + mem::size_of::<Head>() + rare + PLACES) as u64
    }

    /// The key as clients see it.
    pub(super) fn shown(&self) -> KeyValue {
        let value = match self.value() {
            Text::Short(value) => Bytes::copy_from_slice(value),
            Text::Long(value) => value,
        };
        KeyValue { value, ..self.shown_without_value() }
    }

    /// The key as clients see it, but for the value.
    pub(super) fn shown_without_value(&self) -> KeyValue {
        let Numbers { create_revision, mod_revision, version, .. } = **self;
        // The first clone of a text takes memory that stays as long as the text does. So short keys
        // are copied.
        let key = match self.key_text() {
            Text::Short(key) => Bytes::copy_from_slice(key),
            Text::Long(key) => key,
        };
        let (value, lease) = (Bytes::new(), self.lease());
        KeyValue { key, create_revision, mod_revision, version, value, lease }
    }

    fn rare(&self) -> Option<&Rare> {
        self.0.header.header.rare.get()
    }

    fn long_value(&self) -> Option<&Value> {
        let value = &self.rare()?.value;
        (value.len() > 0).then_some(value)
    }

    /// The key, and the value if it is short.
    fn texts(&self) -> (&[u8], &[u8]) {
        let (len, rest) = self.0.slice.split_first().unwrap_or((&0, &[]));
        match *len {
            KEY_IS_APART => {
                let key = self.rare().and_then(|rare| rare.key.get());
                (key.map_or(&b""[..], |key| key), rest)
            }
            len => rest.split_at(usize::from(len).min(rest.len())),
        }
    }
}

impl Deref for Record {
    type Target = Numbers;

    fn deref(&self) -> &Numbers {
        &self.0.header.header.numbers
    }
}

impl Entry for Record {
    fn key(&self) -> &[u8] {
        Self::key(self)
    }

    fn is_live(&self) -> bool {
        Self::is_live(self)
    }

    fn revision(&self) -> i64 {
        self.mod_revision
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    #[test]
    fn a_small_record_takes_little_memory() {
        // With what counts the references, the length of the texts and two texts of 14 bytes, it has
        // 93 bytes. The allocator has pieces of 96.
        assert_eq!(mem::size_of::<Head>(), 48);
        assert_eq!(mem::size_of::<Rare>(), 64);
        assert_eq!(mem::size_of::<Option<Record>>(), mem::size_of::<usize>());
    }

    #[test]
    fn keys_and_values_of_each_length_are_kept() {
        let lengths = [0, 1, LONG_KEY - 1, LONG_KEY, LONG_VALUE - 1, LONG_VALUE, LARGE + 1];
        for (key_len, value_len) in
            lengths.iter().flat_map(|key| lengths.map(|value| (*key, value)))
        {
            let (key, value) = (vec![b'k'; key_len], vec![b'v'; value_len]);
            for lease in [0, 7] {
                let numbers = Numbers { version: 1, ..Numbers::default() };
                let first = Record::new(numbers, Text::key(&key), Text::value(&value), lease);
                let copy = Record::new(numbers, first.key_text(), first.value(), lease);
                for record in [first, copy] {
                    assert!(record.key() == key && *record.value() == value);
                    assert_eq!(record.lease(), lease);
                    assert_eq!(record.shared_key()[..], key);
                    assert!(record.key() == key && *record.value() == value);
                    let shown = record.shown();
                    assert!(shown.key == key && shown.value == value && shown.lease == lease);
                    assert_eq!(
                        record.shown_without_value(),
                        KeyValue { value: Bytes::new(), ..shown }
                    );
                }
            }
        }
    }

    #[test]
    fn readers_share_long_values() {
        for (len, is_shared) in [(1, false), (LONG_VALUE - 1, false), (LONG_VALUE, true)] {
            let value = vec![7; len];
            let record = Record::new(Numbers::default(), Text::key(b"k"), Text::value(&value), 0);
            let [first, second] = [record.shown().value, record.shown().value];
            assert_eq!(first.as_ptr() == second.as_ptr(), is_shared);
        }
    }

    #[test]
    fn only_a_large_value_keeps_its_request_in_memory() {
        let request = Bytes::from(vec![7; 3 * LARGE]);
        let shares = |len: usize, whole| {
            let value = request.slice(..len);
            let Text::Long(kept) = Text::value_of_request(&value, whole) else { return false };
            kept.as_ptr() == request.as_ptr()
        };
        assert!(shares(LARGE, 2 * LARGE));
        assert!(!shares(LARGE - 1, LARGE));
        assert!(!shares(LARGE, 3 * LARGE));
    }
}
