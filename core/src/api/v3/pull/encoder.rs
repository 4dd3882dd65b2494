//! Encodes messages as protobuf or JSON, and leaves gaps for their long keys and values.
//!
//! A gap is filled only as the reader pulls it, so any number of readers share one value.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};

use crate::api::v3::json::{self, Object};
use crate::proto::kv::{Event, KeyValue};
use crate::state::v3::keyspace::scan::{SHARED_LEN, StoredValue};
use crate::state::v3::keyspace::{KeyspaceImage, Prefetch};

/// A field of a message: its protobuf tag, and its name in JSON.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Field {
    Single(u32, &'static str),
    Repeated(u32, &'static str),
}

const KEY: Field = Field::Single(1, "key");
const VALUE: Field = Field::Single(5, "value");

/// Encoded bytes that wait for their reader.
#[derive(Default)]
pub(super) struct Encoder {
    pub(super) is_json: bool,
    text: Vec<u8>,
    /// How much of `text` was pulled.
    pulled: usize,
    gaps: VecDeque<LongField>,
    /// The unpulled length of the gaps, as they are encoded.
    gap_bytes: usize,
    /// The memory of the keys in `gaps`.
    key_bytes: usize,
    /// The current JSON object, and those around it.
    object: JsonObject,
    outer: Vec<JsonObject>,
}

#[derive(Clone, Copy, Default)]
struct JsonObject {
    has_fields: bool,
    /// The tag of the list that is open.
    list: Option<u32>,
}

/// A long key or value.
struct LongField {
    /// Its offset in the text.
    at: usize,
    len: usize,
    pulled: usize,
    /// `None` while it is [parked](Encoder::park).
    bytes: Option<Bytes>,
    stored: Option<StoredValue>,
    is_value: bool,
    /// These identify its record.
    key: Bytes,
    mod_revision: i64,
    version: i64,
}

impl Encoder {
    pub(super) fn new(is_json: bool) -> Self {
        Self { is_json, ..Self::default() }
    }

    /// The bytes that are left to pull.
    pub(super) const fn len(&self) -> usize {
        self.text.len() - self.pulled + self.gap_bytes
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.text.capacity() + self.gaps.capacity() * size_of::<LongField>() + self.key_bytes
    }

    pub(super) fn write_raw(&mut self, bytes: &[u8]) {
        self.text.extend_from_slice(bytes);
    }

    /// Adds the fields of an encoded message to the current one.
    pub(super) fn write_encoded(&mut self, message: &[u8]) {
        if !self.is_json {
            self.write_raw(message);
        } else if let [b'{', fields @ .., b'}'] = message
            && !fields.is_empty()
        {
            self.separate_field();
            self.write_raw(fields);
        }
    }

    fn write_fields(&mut self, message: &(impl Message + Object)) {
        if self.is_json {
            self.write_encoded(&json::write(message));
        } else {
            message.encode(&mut self.text).expect("a vector has room");
        }
    }

    /// Begins a nested message, whose protobuf encoding has `len` bytes.
    pub(super) fn open(&mut self, field: Field, len: usize) {
        self.begin_field(field, len);
        self.open_root();
    }

    pub(super) fn open_root(&mut self) {
        if self.is_json {
            self.text.push(b'{');
            self.outer.push(core::mem::take(&mut self.object));
        }
    }

    pub(super) fn close(&mut self) {
        if let Some(outer) = self.outer.pop() {
            self.close_list();
            self.text.push(b'}');
            self.object = outer;
        }
    }

    pub(super) fn write_kv(&mut self, field: Field, kv: &KeyValue) {
        self.open(field, kv.encoded_len());
        if kv.key.len().max(kv.value.len()) < SHARED_LEN {
            self.write_fields(kv);
        } else {
            self.write_bytes(KEY, &kv.key, kv);
            self.write_fields(&KeyValue {
                key: Bytes::new(),
                value: Bytes::new(),
                lease: 0,
                ..*kv
            });
            self.write_bytes(VALUE, &kv.value, kv);
            self.write_fields(&KeyValue { lease: kv.lease, ..KeyValue::default() });
        }
        self.close();
    }

    pub(super) fn write_events(&mut self, events: &[Event]) {
        for event in events {
            self.open(Field::Repeated(11, "events"), event.encoded_len());
            self.write_fields(&Event { r#type: event.r#type, ..Event::default() });
            if let Some(kv) = &event.kv {
                self.write_kv(Field::Single(2, "kv"), kv);
            }
            if let Some(kv) = &event.prev_kv {
                self.write_kv(Field::Single(3, "prev_kv"), kv);
            }
            self.close();
        }
    }

    fn write_bytes(&mut self, field: Field, bytes: &Bytes, kv: &KeyValue) {
        if bytes.is_empty() {
            return;
        }
        self.begin_field(field, bytes.len());
        let quote = self.is_json.then_some(b'"');
        self.text.extend(quote);
        if bytes.len() >= SHARED_LEN {
            self.gap_bytes += if self.is_json { bytes.len().div_ceil(3) * 4 } else { bytes.len() };
            self.key_bytes += kv.key.len().min(SHARED_LEN);
            self.gaps.push_back(LongField {
                at: self.text.len(),
                len: bytes.len(),
                pulled: 0,
                bytes: Some(bytes.clone()),
                stored: None,
                is_value: field == VALUE,
                key: kv.key.clone(),
                mod_revision: kv.mod_revision,
                version: kv.version,
            });
        } else if self.is_json {
            self.write_raw(STANDARD.encode(bytes).as_bytes());
        } else {
            self.write_raw(bytes);
        }
        self.text.extend(quote);
    }

    fn begin_field(&mut self, field: Field, len: usize) {
        let (Field::Single(tag, name) | Field::Repeated(tag, name)) = field;
        if !self.is_json {
            encode_key(tag, WireType::LengthDelimited, &mut self.text);
            encode_varint(len as u64, &mut self.text);
        } else if self.object.list == Some(tag) {
            self.text.push(b',');
        } else {
            self.separate_field();
            for part in ["\"", name, "\":"] {
                self.write_raw(part.as_bytes());
            }
            if matches!(field, Field::Repeated(..)) {
                self.text.push(b'[');
                self.object.list = Some(tag);
            }
        }
    }

    fn separate_field(&mut self) {
        self.close_list();
        if core::mem::replace(&mut self.object.has_fields, true) {
            self.text.push(b',');
        }
    }

    fn close_list(&mut self) {
        self.text.extend(self.object.list.take().map(|_| b']'));
    }

    /// Frees all that was written, but stays within the current message.
    pub(super) fn clear(&mut self) {
        let outer = core::mem::take(&mut self.outer);
        *self = Self { object: self.object, outer, ..Self::new(self.is_json) };
    }

    /// Appends about `room` bytes to `out`, or fewer if they end or the next gap is parked.
    pub(super) fn pull(&mut self, room: usize, out: &mut BytesMut) {
        let end = out.len() + room.min(self.len());
        // A group of base64 is never split.
        out.reserve(end - out.len() + 3);
        while let Some(room @ 1..) = end.checked_sub(out.len()) {
            let Some(gap) = self.gaps.front_mut().filter(|gap| gap.at == self.pulled) else {
                let until =
                    self.gaps.front().map_or(self.text.len(), |gap| gap.at).min(self.pulled + room);
                out.extend_from_slice(&self.text[self.pulled..until]);
                self.pulled = until;
                continue;
            };
            let Some(bytes) = &gap.bytes else { return };
            let len = if self.is_json { room.div_ceil(4) * 3 } else { room };
            let (chunk, before) = (&bytes[gap.pulled..gap.len.min(gap.pulled + len)], out.len());
            if self.is_json {
                out.extend_from_slice(STANDARD.encode(chunk).as_bytes());
            } else {
                out.extend_from_slice(chunk);
            }
            gap.pulled += chunk.len();
            self.gap_bytes -= out.len() - before;
            self.gaps.pop_front_if(|gap| gap.pulled == gap.len);
        }
        if self.len() == 0 {
            self.clear();
        }
    }

    /// Replaces each value by its position in `keys`. Returns the length of the gaps that `keys` lacks.
    ///
    /// The bytes of a value must not be kept for long. On the heap, they would outlast the checkpoint
    /// that moves the value. In a file, they may be read from the disk again, and then are unverified.
    pub(super) fn park(&mut self, keys: &KeyspaceImage) -> usize {
        let mut missing = 0;
        for gap in &mut self.gaps {
            match keys.find_value(&gap.key, gap.mod_revision, gap.version) {
                Some(stored) => gap.stored = gap.is_value.then_some(stored),
                None => missing += gap.len,
            }
            gap.bytes.take_if(|_| gap.stored.is_some());
        }
        missing
    }

    pub(super) fn is_parked(&self) -> bool {
        self.gaps.front().is_some_and(|gap| gap.bytes.is_none())
    }

    /// Reads the next parked values, up to about `max_bytes`.
    pub(super) fn unpark(&mut self, max_bytes: usize, prefetch: Prefetch) {
        let mut bytes = 0;
        for gap in self.gaps.iter_mut().filter(|gap| gap.bytes.is_none()) {
            gap.bytes = gap.stored.as_ref().map(|stored| stored.read(prefetch));
            bytes += gap.len;
            if bytes >= max_bytes {
                return;
            }
        }
    }
}
