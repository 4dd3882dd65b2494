//! The in-memory record of one version of a v3 key: a put or a tombstone.
//!
//! Millions of small keys can dominate a member's memory. So a record is a single allocation, with
//! key and value after the header. Rarely used fields are in a separate allocation.

use alloc::boxed::Box;
use core::hint::black_box;
use core::mem;
use core::ops::Deref;

use bytes::Bytes;
use once_cell::race::OnceBox;
use serde::{Deserialize, Serialize};
use triomphe::ThinArc;

use super::value::{LongValue, ValueLocation};
use crate::proto::kv::KeyValue;
use crate::state::tree::TreeEntry;

/// Keys of at least this length are stored outside the record, and shared between records.
const LONG_KEY_LEN: usize = EXTERNAL_KEY as usize;

/// The length byte of a record whose key is stored outside it.
const EXTERNAL_KEY: u8 = u8::MAX;

/// Values of at least this length are stored outside the record, so that readers can share them and
/// they can stay on disk. For shorter values, the reference would cost about as much as the value.
pub(super) const LONG_VALUE_LEN: usize = 128;

/// Values of at least this length are not copied if they make up most of their log entry. Sharing
/// can keep a whole Raft message with many entries in memory, which only a large value justifies.
const SHARED_VALUE_LEN: usize = 1 << 16;

/// The measured, approximate overhead of a record in the tree and the history, in bytes.
const INDEX_OVERHEAD: usize = 120;

/// The approximate overhead of a record in a segment, in bytes.
pub(super) const SEGMENT_OVERHEAD: usize = 12;

/// One version of a key, shared by the tree, the history and the lease. Cloning is cheap.
#[derive(Clone)]
pub(super) struct KeyRecord(ThinArc<RecordHeader, u8>);

/// The revision and sub-revision of a record, which identify and order it on every member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct RecordId {
    pub(crate) revision: i64,
    pub(crate) sub: u32,
}

impl RecordId {
    /// Returns the lowest ID after this one.
    pub(crate) const fn next(self) -> Self {
        Self { sub: self.sub.saturating_add(1), ..self }
    }
}

/// The metadata of a record, named as in [`KeyValue`]. A tombstone has version and create revision
/// 0.
#[derive(Clone, Copy, Default)]
pub(super) struct RecordMeta {
    pub(super) create_revision: i64,
    pub(super) mod_revision: i64,
    pub(super) version: i64,
    /// The position in the history, or 0 if the record was loaded as older than the history.
    pub(super) position: u64,
    /// The sub-revision: the index of the change within its revision.
    pub(super) sub: u32,
    /// The number of known earlier changes of the key.
    pub(super) earlier_records: u32,
}

impl RecordMeta {
    /// Returns the metadata of the change that follows `before`. `create_revision` and `version` are 0,
    /// as in a tombstone; a put overrides them.
    pub(super) fn of_change(id: RecordId, position: u64, before: Option<&KeyRecord>) -> Self {
        Self {
            mod_revision: id.revision,
            position,
            sub: id.sub,
            earlier_records: before.map_or(0, |before| before.earlier_records.saturating_add(1)),
            ..Self::default()
        }
    }
}

/// Precedes the inline bytes, which are the key's length (1 byte), the key and the value.
struct RecordHeader {
    meta: RecordMeta,
    extra: OnceBox<RecordExtra>,
}

/// The fields that most records do not need.
#[derive(Default)]
struct RecordExtra {
    lease: i64,
    /// Empty if the value is inline.
    value: LongValue,
    /// A long key, or the copy of a short key made by [`KeyRecord::shared_key`].
    key: OnceBox<Bytes>,
}

/// A key or value that is passed to or from a record.
#[derive(Clone)]
pub(super) enum Payload<'a> {
    /// Copied into the record.
    Inline(&'a [u8]),
    /// Shared with the record.
    Shared(Bytes),
    /// A value that is shared with a file, which may be memory-mapped.
    Mapped(Bytes),
}

impl<'a> Payload<'a> {
    /// Stands for a long value until [`KeyRecord::relocate`] is called.
    const UNLOCATED: Self = Self::Shared(Bytes::new());

    pub(super) fn key(key: &'a [u8]) -> Self {
        Self::new(key, LONG_KEY_LEN)
    }

    pub(super) fn value(value: &'a [u8]) -> Self {
        Self::new(value, LONG_VALUE_LEN)
    }

    /// Wraps a value that is a slice of a request. It is shared only if it is large and makes up
    /// most of the request, so that small values do not keep large requests in memory.
    pub(super) fn from_request(value: &'a Bytes, request_len: usize) -> Self {
        if value.len() >= SHARED_VALUE_LEN && value.len() >= request_len / 2 {
            return Self::Shared(value.clone());
        }
        Self::value(value)
    }

    /// Wraps a value that is a slice of `file`. A long value is shared.
    pub(super) fn from_file(file: &Bytes, value: &'a [u8]) -> Self {
        if value.len() < LONG_VALUE_LEN {
            Self::Inline(value)
        } else {
            Self::Mapped(file.slice_ref(value))
        }
    }

    fn new(bytes: &'a [u8], min_shared_len: usize) -> Self {
        if bytes.len() < min_shared_len {
            Self::Inline(bytes)
        } else {
            Self::Shared(Bytes::copy_from_slice(bytes))
        }
    }

    fn into_bytes(self) -> Bytes {
        match self {
            Self::Inline(bytes) => Bytes::copy_from_slice(bytes),
            Self::Shared(bytes) | Self::Mapped(bytes) => bytes,
        }
    }
}

impl Deref for Payload<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Inline(bytes) => bytes,
            Self::Shared(bytes) | Self::Mapped(bytes) => bytes,
        }
    }
}

impl KeyRecord {
    /// Creates a record. A tombstone takes an empty value and the lease 0.
    pub(super) fn new(meta: RecordMeta, key: Payload<'_>, value: Payload<'_>, lease: i64) -> Self {
        let mut extra = RecordExtra { lease, ..RecordExtra::default() };
        let (key_len, key) = match key {
            Payload::Inline(key) => {
                assert!(key.len() < LONG_KEY_LEN, "a long key must be shared");
                (key.len() as u8, key)
            }
            Payload::Shared(key) | Payload::Mapped(key) => {
                extra.key = OnceBox::with_value(Box::new(key));
                (EXTERNAL_KEY, &b""[..])
            }
        };
        let is_long = !matches!(value, Payload::Inline(_));
        let value = match value {
            Payload::Inline(value) => value,
            Payload::Shared(value) => {
                extra.value = LongValue::new(value);
                b""
            }
            Payload::Mapped(value) => {
                extra.value = LongValue::in_file(value);
                b""
            }
        };
        let has_extra = lease != 0 || is_long || extra.key.get().is_some();
        let extra = if has_extra { OnceBox::with_value(Box::new(extra)) } else { OnceBox::new() };
        let mut buffer = [0; LONG_KEY_LEN + LONG_VALUE_LEN];
        let inline = &mut buffer[..1 + key.len() + value.len()];
        inline[0] = key_len;
        inline[1..=key.len()].copy_from_slice(key);
        inline[1 + key.len()..].copy_from_slice(value);
        Self(ThinArc::from_header_and_slice(RecordHeader { meta, extra }, inline))
    }

    /// Creates a record with the same key and value. A long value is not read, and keeps its
    /// location and checksum.
    pub(super) fn with_same_value(&self, meta: RecordMeta, lease: i64) -> Self {
        self.copy(meta, self.key_payload(), lease)
    }

    /// Returns this record as the change after `before`, with which it shares a long key.
    pub(super) fn following(&self, before: &Self) -> Self {
        let earlier_records = before.earlier_records.saturating_add(1);
        self.copy(RecordMeta { earlier_records, ..**self }, before.key_payload(), self.lease())
    }

    fn copy(&self, meta: RecordMeta, key: Payload<'_>, lease: i64) -> Self {
        let Some(value) = self.long_value() else {
            return Self::new(meta, key, self.value(), lease);
        };
        let record = Self::new(meta, key, Payload::UNLOCATED, lease);
        record.relocate(value.location());
        record
    }

    /// Creates the record that deletes this one.
    pub(super) fn tombstone(&self, id: RecordId, position: u64) -> Self {
        let meta = RecordMeta::of_change(id, position, Some(self));
        Self::new(meta, self.key_payload(), Payload::Inline(b""), 0)
    }

    /// Returns the [`bytes`](Self::bytes) of that record.
    pub(super) fn tombstone_bytes(&self) -> u64 {
        (self.key().len() + Self::overhead(self.0.slice.first() == Some(&EXTERNAL_KEY))) as u64
    }

    pub(super) fn key(&self) -> &[u8] {
        self.inline_parts().0
    }

    pub(super) fn id(&self) -> RecordId {
        RecordId { revision: self.mod_revision, sub: self.sub }
    }

    /// Returns the value. A long value may be read from disk.
    pub(super) fn value(&self) -> Payload<'_> {
        match self.long_value() {
            Some(value) => Payload::Shared(value.get()),
            None => Payload::Inline(self.inline_parts().1),
        }
    }

    /// Like [`value`](Self::value), but returns `None` if the value is corrupt on disk.
    pub(super) fn intact_value(&self) -> Option<Payload<'_>> {
        self.long_value().map_or_else(|| Some(self.value()), |it| it.try_get().map(Payload::Shared))
    }

    /// Returns the length of the value without reading it.
    pub(super) fn value_len(&self) -> usize {
        self.inline_parts().1.len() + self.long_value_len()
    }

    /// Returns the part of [`bytes`](Self::bytes) that can stay on disk.
    pub(super) fn disk_bytes(&self) -> u64 {
        self.long_value_len() as u64
    }

    /// Returns the part of [`bytes`](Self::bytes) that is currently on the heap.
    pub(super) fn heap_bytes(&self) -> u64 {
        let stored = self.long_value().and_then(LongValue::segment).is_some();
        self.bytes() - if stored { self.disk_bytes() } else { 0 }
    }

    /// Returns the approximate size of the record in a segment.
    pub(super) fn segment_bytes(&self) -> usize {
        self.key().len() + self.value_len() + SEGMENT_OVERHEAD
    }

    /// Moves the value, which must be long: see [`LongValue::relocate`].
    pub(super) fn relocate(&self, location: ValueLocation) {
        if let Some(extra) = self.extra() {
            extra.value.relocate(location);
        }
    }

    /// Returns the lease ID, or 0 for none.
    pub(super) fn lease(&self) -> i64 {
        self.extra().map_or(0, |extra| extra.lease)
    }

    /// For a short key, the first call allocates a copy that lives as long as the record.
    pub(super) fn shared_key(&self) -> &Bytes {
        let extra = self.0.header.header.extra.get_or_init(Box::default);
        extra.key.get_or_init(|| Box::new(Bytes::copy_from_slice(self.key())))
    }

    pub(super) fn key_payload(&self) -> Payload<'_> {
        match self.0.slice.first() {
            Some(&EXTERNAL_KEY) => Payload::Shared(self.shared_key().clone()),
            _ => Payload::Inline(self.key()),
        }
    }

    /// Whether this is a put rather than a tombstone.
    pub(super) fn is_live(&self) -> bool {
        self.version > 0
    }

    /// Returns the approximate total size, in memory and on disk.
    pub(super) fn bytes(&self) -> u64 {
        (self.key().len() + self.value_len() + Self::overhead(self.extra().is_some())) as u64
    }

    /// Returns the bytes of a record besides its key and value. A lease, a long key and a long value
    /// need the extra fields.
    pub(super) const fn overhead(has_extra: bool) -> usize {
        let extra = if has_extra { mem::size_of::<RecordExtra>() } else { 0 };
        mem::size_of::<RecordHeader>() + extra + INDEX_OVERHEAD
    }

    pub(super) fn to_kv(&self) -> KeyValue {
        KeyValue { value: self.value().into_bytes(), ..self.to_kv_without_value() }
    }

    pub(super) fn to_kv_without_value(&self) -> KeyValue {
        let RecordMeta { create_revision, mod_revision, version, .. } = **self;
        // Short keys are copied, because `shared_key` would allocate for the life of the record.
        let key = self.key_payload().into_bytes();
        let lease = self.lease();
        KeyValue { key, create_revision, mod_revision, version, value: Bytes::new(), lease }
    }

    fn extra(&self) -> Option<&RecordExtra> {
        self.0.header.header.extra.get()
    }

    pub(super) fn long_value(&self) -> Option<&LongValue> {
        let value = &self.extra()?.value;
        (value.len() > 0).then_some(value)
    }

    fn long_value_len(&self) -> usize {
        self.extra().map_or(0, |extra| extra.value.len())
    }

    /// Returns the key, and the value if it is inline.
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

    fn warm(&self) {
        black_box((ThinArc::strong_count(&self.0), self.0.slice.first().copied()));
    }

    fn warm_indirect(&self) {
        // These two may be in different cache lines.
        black_box((self.lease(), self.long_value_len()));
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    #[test]
    fn record_header_stays_small() {
        // With the reference count, the slice length, and a key and value of 14 bytes each, a
        // record takes 93 bytes.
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
            let key = vec![b'k'; key_len];
            let value = vec![b'v'; value_len];
            for lease in [0, 7] {
                let meta = RecordMeta { version: 1, ..RecordMeta::default() };
                let first = KeyRecord::new(meta, Payload::key(&key), Payload::value(&value), lease);
                let copy = first.with_same_value(meta, lease);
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
