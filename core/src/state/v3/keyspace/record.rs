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
use super::value::LongValue;
use crate::proto::kv::KeyValue;
use crate::state::tree::TreeEntry;

/// Records share keys from this length on. It is the first length that does not fit in a byte with
/// [`EXTERNAL_KEY`].
const LONG_KEY_LEN: usize = EXTERNAL_KEY as usize;

/// What a record has in place of the length of a long key.
const EXTERNAL_KEY: u8 = u8::MAX;

/// Values from this size on are outside the record: readers share them, and they can stay on disk.
/// For shorter ones, the reference would take about as much memory as the value.
pub(super) const LONG_VALUE_LEN: usize = 128;

/// Values from this size on are not copied, if they are most of their log entry. The entry itself may
/// be a slice of a message with many entries, so it takes a large value to be worth that memory.
const SHARED_VALUE_LEN: usize = 1 << 16;

/// About how many bytes a record takes in the tree and in the history. It was measured.
const INDEX_OVERHEAD: usize = 120;

/// A key after one change. The tree, the history and the lease share it: a clone is cheap.
#[derive(Clone)]
pub(super) struct KeyRecord(ThinArc<RecordHeader, u8>);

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
pub(super) struct RecordMeta {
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
struct RecordHeader {
    meta: RecordMeta,
    extra: OnceBox<RecordExtra>,
}

/// What few records have.
#[derive(Default)]
struct RecordExtra {
    lease: i64,
    /// A long value; otherwise empty.
    value: LongValue,
    /// A long key, or the copy of a short one that [`KeyRecord::shared_key`] has made.
    key: OnceBox<Bytes>,
}

/// A key or a value, as a record gets it.
#[derive(Clone)]
pub(super) enum Payload<'a> {
    /// The record makes a copy.
    Inline(&'a [u8]),
    /// The record shares the memory.
    Shared(Bytes),
}

impl<'a> Payload<'a> {
    pub(super) fn key(key: &'a [u8]) -> Self {
        Self::new(key, LONG_KEY_LEN)
    }

    pub(super) fn value(value: &'a [u8]) -> Self {
        Self::new(value, LONG_VALUE_LEN)
    }

    /// A value that is a slice of a request with the length `request_len`. If the value is most of it, it is
    /// shared. Otherwise it is copied, so that small values do not keep large requests in memory.
    pub(super) fn from_request(value: &'a Bytes, request_len: usize) -> Self {
        if value.len() >= SHARED_VALUE_LEN && value.len() >= request_len / 2 {
            return Self::Shared(value.clone());
        }
        Self::value(value)
    }

    /// A value that is a slice of `file`. A long one is not copied.
    pub(super) fn from_file(file: &Bytes, value: &'a [u8]) -> Self {
        if value.len() < LONG_VALUE_LEN {
            Self::Inline(value)
        } else {
            Self::Shared(file.slice_ref(value))
        }
    }

    fn new(bytes: &'a [u8], min_shared_len: usize) -> Self {
        if bytes.len() < min_shared_len {
            Self::Inline(bytes)
        } else {
            Self::Shared(Bytes::copy_from_slice(bytes))
        }
    }
}

impl Deref for Payload<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Inline(bytes) => bytes,
            Self::Shared(bytes) => bytes,
        }
    }
}

impl KeyRecord {
    /// A record with a key and value. Use an empty value and no lease for a deletion.
    pub(super) fn new(meta: RecordMeta, key: Payload<'_>, value: Payload<'_>, lease: i64) -> Self {
        let mut extra = RecordExtra { lease, ..RecordExtra::default() };
        let (key_len, key) = match key {
            Payload::Inline(key) => (key.len() as u8, key),
            Payload::Shared(key) => {
                extra.key = OnceBox::with_value(Box::new(key));
                (EXTERNAL_KEY, &b""[..])
            }
        };
        let is_long = matches!(value, Payload::Shared(_));
        let value = match value {
            Payload::Inline(value) => value,
            Payload::Shared(value) => {
                extra.value = LongValue::new(value);
                b""
            }
        };
        let has_extra = lease != 0 || is_long || extra.key.get().is_some();
        let extra = if has_extra { OnceBox::with_value(Box::new(extra)) } else { OnceBox::new() };
        let mut inline = Vec::with_capacity(1 + key.len() + value.len());
        inline.push(key_len);
        inline.extend_from_slice(key);
        inline.extend_from_slice(value);
        Self(ThinArc::from_header_and_slice(RecordHeader { meta, extra }, &inline))
    }

    pub(super) fn key(&self) -> &[u8] {
        self.inline_parts().0
    }

    pub(super) fn id(&self) -> RecordId {
        RecordId { revision: self.mod_revision, sub: self.sub }
    }

    /// The value. A long one may have to be read from the disk.
    pub(super) fn value(&self) -> Payload<'_> {
        match self.long_value() {
            Some(value) => Payload::Shared(value.get()),
            None => Payload::Inline(self.inline_parts().1),
        }
    }

    /// The length of the value, without reading it.
    pub(super) fn value_len(&self) -> usize {
        self.long_value().map_or_else(|| self.inline_parts().1.len(), LongValue::len)
    }

    /// How many of its [`bytes`](Self::bytes) can stay on disk.
    pub(super) fn disk_bytes(&self) -> u64 {
        self.long_value().map_or(0, LongValue::len) as u64
    }

    /// How many of its [`bytes`](Self::bytes) are on the heap now.
    pub(super) fn heap_bytes(&self) -> u64 {
        let stored = self.long_value().is_some_and(LongValue::is_in_segment);
        self.bytes() - if stored { self.disk_bytes() } else { 0 }
    }

    /// Moves a long value into a segment: see [`LongValue::relocate`].
    pub(super) fn relocate(&self, segment: SegmentId, file: &Bytes, stored: &[u8]) {
        if let Some(value) = self.long_value() {
            value.relocate(segment, file.slice_ref(stored));
        }
    }

    /// The lease; 0 for none.
    pub(super) fn lease(&self) -> i64 {
        self.extra().map_or(0, |extra| extra.lease)
    }

    /// The key as it is shared. The first call for a short key takes memory that stays as long as the
    /// record does.
    pub(super) fn shared_key(&self) -> &Bytes {
        let extra = self.0.header.header.extra.get_or_init(Box::default);
        extra.key.get_or_init(|| Box::new(Bytes::copy_from_slice(self.key())))
    }

    /// The key for another record.
    pub(super) fn key_payload(&self) -> Payload<'_> {
        match self.0.slice.first() {
            Some(&EXTERNAL_KEY) => Payload::Shared(self.shared_key().clone()),
            _ => Payload::Inline(self.key()),
        }
    }

    /// Whether the key exists after the change.
    pub(super) fn is_live(&self) -> bool {
        self.version > 0
    }

    /// About how many bytes it takes, in memory and on disk together.
    pub(super) fn bytes(&self) -> u64 {
        let extra = if self.extra().is_some() { mem::size_of::<RecordExtra>() } else { 0 };
        (self.key().len()
            + self.value_len()
            + mem::size_of::<RecordHeader>()
            + extra
            + INDEX_OVERHEAD) as u64
    }

    /// The key as clients see it.
    pub(super) fn to_kv(&self) -> KeyValue {
        let value = match self.value() {
            Payload::Inline(value) => Bytes::copy_from_slice(value),
            Payload::Shared(value) => value,
        };
        KeyValue { value, ..self.to_kv_without_value() }
    }

    /// The key as clients see it, but for the value.
    pub(super) fn to_kv_without_value(&self) -> KeyValue {
        let RecordMeta { create_revision, mod_revision, version, .. } = **self;
        // The first clone of a text takes memory that stays as long as the text does. So short keys
        // are copied.
        let key = match self.key_payload() {
            Payload::Inline(key) => Bytes::copy_from_slice(key),
            Payload::Shared(key) => key,
        };
        let (value, lease) = (Bytes::new(), self.lease());
        KeyValue { key, create_revision, mod_revision, version, value, lease }
    }

    fn extra(&self) -> Option<&RecordExtra> {
        self.0.header.header.extra.get()
    }

    fn long_value(&self) -> Option<&LongValue> {
        let value = &self.extra()?.value;
        (value.len() > 0).then_some(value)
    }

    /// The key, and the value if it is short.
    fn inline_parts(&self) -> (&[u8], &[u8]) {
        let (len, rest) = self.0.slice.split_first().unwrap_or((&0, &[]));
        match *len {
            EXTERNAL_KEY => {
                let key = self.extra().and_then(|extra| extra.key.get());
                (key.map_or(&b""[..], |key| key), rest)
            }
            len => rest.split_at(usize::from(len).min(rest.len())),
        }
    }
}

impl Deref for KeyRecord {
    type Target = RecordMeta;

    fn deref(&self) -> &RecordMeta {
        &self.0.header.header.meta
    }
}

impl TreeEntry for KeyRecord {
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
    fn record_header_stays_small() {
        // With what counts the references, the length of the texts and two texts of 14 bytes, it has
        // 93 bytes. The allocator has pieces of 96.
        assert_eq!(mem::size_of::<RecordHeader>(), 48);
        assert_eq!(mem::size_of::<RecordExtra>(), 64);
        assert_eq!(mem::size_of::<Option<KeyRecord>>(), mem::size_of::<usize>());
    }

    #[test]
    fn keys_and_values_of_any_length_round_trip() {
        let lengths = [
            0,
            1,
            LONG_KEY_LEN - 1,
            LONG_KEY_LEN,
            LONG_VALUE_LEN - 1,
            LONG_VALUE_LEN,
            SHARED_VALUE_LEN + 1,
        ];
        for (key_len, value_len) in
            lengths.iter().flat_map(|key| lengths.map(|value| (*key, value)))
        {
            let (key, value) = (vec![b'k'; key_len], vec![b'v'; value_len]);
            for lease in [0, 7] {
                let meta = RecordMeta { version: 1, ..RecordMeta::default() };
                let first = KeyRecord::new(meta, Payload::key(&key), Payload::value(&value), lease);
                let copy = KeyRecord::new(meta, first.key_payload(), first.value(), lease);
                for record in [first, copy] {
                    assert!(record.key() == key && *record.value() == value);
                    assert_eq!(record.lease(), lease);
                    assert_eq!(record.shared_key()[..], key);
                    assert!(record.key() == key && *record.value() == value);
                    let kv = record.to_kv();
                    assert!(kv.key == key && kv.value == value && kv.lease == lease);
                    assert_eq!(
                        record.to_kv_without_value(),
                        KeyValue { value: Bytes::new(), ..kv }
                    );
                }
            }
        }
    }

    #[test]
    fn readers_share_long_values() {
        for (len, is_shared) in [(1, false), (LONG_VALUE_LEN - 1, false), (LONG_VALUE_LEN, true)] {
            let value = vec![7; len];
            let record = KeyRecord::new(
                RecordMeta::default(),
                Payload::key(b"k"),
                Payload::value(&value),
                0,
            );
            let [first, second] = [record.to_kv().value, record.to_kv().value];
            assert_eq!(first.as_ptr() == second.as_ptr(), is_shared);
        }
    }

    #[test]
    fn only_large_values_share_the_request_buffer() {
        let request = Bytes::from(vec![7; 3 * SHARED_VALUE_LEN]);
        let shares = |len: usize, request_len| {
            let value = request.slice(..len);
            let Payload::Shared(shared) = Payload::from_request(&value, request_len) else {
                return false;
            };
            shared.as_ptr() == request.as_ptr()
        };
        assert!(shares(SHARED_VALUE_LEN, 2 * SHARED_VALUE_LEN));
        assert!(!shares(SHARED_VALUE_LEN - 1, SHARED_VALUE_LEN));
        assert!(!shares(SHARED_VALUE_LEN, 3 * SHARED_VALUE_LEN));
    }
}
