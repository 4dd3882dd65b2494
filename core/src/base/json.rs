//! Writes JSON text exactly as Go's `encoding/json` does.
//!
//! Clients compare and hash responses, so the exact text matters: no whitespace, fields in a fixed
//! order, and Go's escapes, which also make the text safe inside HTML.

pub mod go;

use alloc::vec::Vec;
use core::fmt::{self, Write as _};

use bytes::Bytes;
use serde::Serialize;

/// A buffer of JSON text.
#[derive(Debug, Default)]
pub(crate) struct JsonWriter {
    text: Vec<u8>,
}

impl JsonWriter {
    /// Creates a writer that appends to `text`, and reserves `capacity` more bytes.
    pub(crate) fn with_buffer(mut text: Vec<u8>, capacity: usize) -> Self {
        text.reserve(capacity);
        Self { text }
    }

    pub(crate) fn len(&self) -> usize {
        self.text.len()
    }

    pub(crate) fn into_buffer(self) -> Vec<u8> {
        self.text
    }

    /// Appends a line feed, and returns the buffer.
    pub(crate) fn finish_buffer(mut self) -> Vec<u8> {
        self.text.push(b'\n');
        self.text
    }

    pub(crate) fn finish(self) -> Bytes {
        self.text.into()
    }

    /// Appends a line feed, and returns the text.
    pub(crate) fn finish_line(self) -> Bytes {
        self.finish_buffer().into()
    }

    /// Appends `text` unescaped.
    #[inline]
    pub(crate) fn raw(&mut self, text: &str) {
        self.text.extend_from_slice(text.as_bytes());
    }

    pub(crate) fn object(&mut self, fields: impl FnOnce(&mut ObjectWriter<'_>)) {
        self.text.push(b'{');
        fields(&mut ObjectWriter { writer: self, first: true });
        self.text.push(b'}');
    }

    /// Writes an object with each field on its own line, as Go's `expvar` does.
    pub(crate) fn expvar_object(&mut self, fields: impl FnOnce(&mut ExpvarWriter<'_>)) {
        self.text.extend_from_slice(b"{\n");
        fields(&mut ExpvarWriter { writer: self, first: true });
        self.text.extend_from_slice(b"\n}");
    }

    /// Writes an array, calling `element` for each item.
    pub(crate) fn array<T>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        mut element: impl FnMut(&mut Self, T),
    ) {
        self.text.push(b'[');
        for (i, item) in items.into_iter().enumerate() {
            if i > 0 {
                self.text.push(b',');
            }
            element(self, item);
        }
        self.text.push(b']');
    }

    /// Writes a string. Each byte that is not UTF-8 becomes U+FFFD.
    pub(crate) fn string(&mut self, bytes: &[u8]) {
        self.write_string(bytes);
    }

    /// Returns the text of a string without its quotation marks.
    pub(crate) fn escape(bytes: Bytes) -> Bytes {
        if go::is_plain(&bytes) {
            return bytes;
        }
        let mut writer = Self::with_buffer(Vec::new(), bytes.len() * 2);
        go::write_string(&mut writer, &bytes).expect("writes to memory succeed");
        let end = writer.len() - 1;
        writer.finish().slice(1..end)
    }

    /// Writes a string. If it is not UTF-8, also writes a field `hex_name` with the exact bytes.
    pub(crate) fn lossless_string(&mut self, bytes: &[u8], hex_name: &str) {
        if !self.write_string(bytes) && str::from_utf8(bytes).is_err() {
            self.display(format_args!(",\"{hex_name}\":\""));
            for byte in bytes {
                write!(self, "{byte:02x}").expect("writes to memory succeed");
            }
            self.raw("\"");
        }
    }

    /// Returns true if the string needed no escapes, which implies that it is UTF-8.
    fn write_string(&mut self, bytes: &[u8]) -> bool {
        let is_plain = go::is_plain(bytes);
        if is_plain {
            self.text.reserve(bytes.len() + 2);
            self.text.push(b'"');
            self.text.extend_from_slice(bytes);
            self.text.push(b'"');
        } else {
            go::write_string(self, bytes).expect("writes to memory succeed");
        }
        is_plain
    }

    /// Writes a string that needs no escapes.
    pub(crate) fn plain_string(&mut self, value: impl fmt::Display) {
        self.text.push(b'"');
        self.display(value);
        self.text.push(b'"');
    }

    pub(crate) fn uint(&mut self, number: u64) {
        self.raw(itoa::Buffer::new().format(number));
    }

    /// Writes a value with `serde_json`.
    pub(crate) fn serialize(&mut self, value: &impl Serialize) {
        let text = serde_json::to_vec(value).expect("the value is representable as JSON");
        self.text.extend_from_slice(&text);
    }

    fn display(&mut self, value: impl fmt::Display) {
        write!(self, "{value}").expect("writes to memory succeed");
    }
}

impl fmt::Write for JsonWriter {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.raw(text);
        Ok(())
    }
}

/// Writes the fields of an object in call order. Names are not escaped.
#[derive(Debug)]
pub(crate) struct ObjectWriter<'a> {
    writer: &'a mut JsonWriter,
    first: bool,
}

impl ObjectWriter<'_> {
    /// Writes a field name, then calls `value` to write its value.
    pub(crate) fn value(&mut self, name: &str, value: impl FnOnce(&mut JsonWriter)) {
        if !self.first {
            self.writer.text.push(b',');
        }
        self.first = false;
        self.writer.text.push(b'"');
        self.writer.text.extend_from_slice(name.as_bytes());
        self.writer.text.extend_from_slice(b"\":");
        value(self.writer);
    }

    pub(crate) fn string(&mut self, name: &str, value: &[u8]) {
        self.value(name, |writer| writer.string(value));
    }

    pub(crate) fn strings<'s>(&mut self, name: &str, values: impl IntoIterator<Item = &'s str>) {
        self.value(name, |writer| writer.array(values, |w, s| w.string(s.as_bytes())));
    }

    /// Writes a string that needs no escapes.
    pub(crate) fn plain_string(&mut self, name: &str, value: impl fmt::Display) {
        self.value(name, |writer| writer.plain_string(value));
    }

    pub(crate) fn uint(&mut self, name: &str, value: u64) {
        self.value(name, |writer| writer.uint(value));
    }

    pub(crate) fn int(&mut self, name: &str, value: i64) {
        self.value(name, |writer| writer.display(value));
    }

    /// Writes a float. It must be neither tiny nor huge, because Go would use an exponent.
    pub(crate) fn float(&mut self, name: &str, value: f64) {
        self.value(name, |writer| writer.display(value));
    }

    pub(crate) fn null(&mut self, name: &str) {
        self.value(name, |writer| writer.raw("null"));
    }

    pub(crate) fn bool(&mut self, name: &str, value: bool) {
        self.value(name, |writer| writer.display(value));
    }

    pub(crate) fn set_true(&mut self, name: &str) {
        self.value(name, |writer| writer.raw("true"));
    }
}

/// Writes the fields of an object, each on its own line.
#[derive(Debug)]
pub(crate) struct ExpvarWriter<'a> {
    writer: &'a mut JsonWriter,
    first: bool,
}

impl ExpvarWriter<'_> {
    /// Writes a field name, then calls `value` to write its value.
    pub(crate) fn value(&mut self, name: &str, value: impl FnOnce(&mut JsonWriter)) {
        if !self.first {
            self.writer.text.extend_from_slice(b",\n");
        }
        self.first = false;
        self.writer.display(format_args!("\"{name}\": "));
        value(self.writer);
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::JsonWriter;

    #[test]
    fn integers_are_written_in_decimal() {
        for number in [0, 9, 10, 12_087_160_956_821_666_428, u64::MAX] {
            let mut writer = JsonWriter::default();
            writer.uint(number);
            assert_eq!(writer.finish(), number.to_string());
        }
    }

    proptest! {
        #[test]
        fn arrays_and_objects_are_valid_json(items in prop::collection::vec(any::<(u64, i64)>(), 0..4)) {
            let mut writer = JsonWriter::default();
            writer.array(&items, |w, (uint, int)| w.object(|fields| {
                fields.uint("u", *uint);
                fields.int("i", *int);
            }));
            let read: Vec<serde_json::Value> = serde_json::from_slice(&writer.finish()).unwrap();
            let read: Vec<_> =
                read.iter().map(|v| (v["u"].as_u64().unwrap(), v["i"].as_i64().unwrap())).collect();
            prop_assert_eq!(read, items);
        }
    }
}
