//! Writes JSON text exactly as Go's `encoding/json` does.
//!
//! Clients compare and hash answers, so the exact text matters: no blanks, fields in a fixed order,
//! and Go's escapes, which also make the text safe inside HTML.

pub mod go;

use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;
use serde::Serialize;

/// A buffer of JSON text.
#[derive(Debug, Default)]
pub(crate) struct JsonWriter {
    text: Vec<u8>,
}

impl JsonWriter {
    /// A writer that writes into `text`, which is empty, and gets room for `capacity` bytes.
    pub(crate) fn with_buffer(mut text: Vec<u8>, capacity: usize) -> Self {
        text.reserve(capacity);
        Self { text }
    }

    /// The text, and a line feed, in its buffer.
    pub(crate) fn finish_buffer(mut self) -> Vec<u8> {
        self.text.push(b'\n');
        self.text
    }

    /// The text.
    pub(crate) fn finish(self) -> Bytes {
        self.text.into()
    }

    /// The text, and a line feed.
    pub(crate) fn finish_line(self) -> Bytes {
        self.finish_buffer().into()
    }

    /// An object with the fields that `fields` writes.
    pub(crate) fn object(&mut self, fields: impl FnOnce(&mut ObjectWriter<'_>)) {
        self.text.push(b'{');
        fields(&mut ObjectWriter { writer: self, first: true });
        self.text.push(b'}');
    }

    /// An object with each field on a line of its own, as Go's `expvar` prints it.
    pub(crate) fn expvar_object(&mut self, fields: impl FnOnce(&mut ExpvarWriter<'_>)) {
        self.text.extend_from_slice(b"{\n");
        fields(&mut ExpvarWriter { writer: self, first: true });
        self.text.extend_from_slice(b"\n}");
    }

    /// An array with one element, which `element` writes, for each of `items`.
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

    /// A string. Each byte that is not UTF-8 becomes U+FFFD.
    pub(crate) fn string(&mut self, bytes: &[u8]) {
        if go::is_plain(bytes) {
            self.text.reserve(bytes.len() + 2);
            self.text.push(b'"');
            self.text.extend_from_slice(bytes);
            self.text.push(b'"');
        } else {
            go::write_string(self, bytes).expect("writes to memory succeed");
        }
    }

    /// A string that needs no escapes.
    pub(crate) fn plain_string(&mut self, value: impl fmt::Display) {
        self.text.push(b'"');
        self.display(value);
        self.text.push(b'"');
    }

    /// A number.
    pub(crate) fn uint(&mut self, mut number: u64) {
        const MAX_DIGITS: usize = 20;
        let mut digits = [0; MAX_DIGITS];
        let mut start = MAX_DIGITS;
        loop {
            start -= 1;
            digits[start] = b'0' + (number % 10) as u8;
            number /= 10;
            if number == 0 {
                break;
            }
        }
        self.text.extend_from_slice(&digits[start..]);
    }

    /// A value that describes itself.
    pub(crate) fn serialize(&mut self, value: &impl Serialize) {
        let text = serde_json::to_vec(value).expect("it has only text, numbers and lists");
        self.text.extend_from_slice(&text);
    }

    fn display(&mut self, value: impl fmt::Display) {
        fmt::Write::write_fmt(self, format_args!("{value}")).expect("writes to memory succeed");
    }
}

impl fmt::Write for JsonWriter {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.text.extend_from_slice(text.as_bytes());
        Ok(())
    }
}

/// The fields of an object, in the order in which they are written. Names are not escaped.
#[derive(Debug)]
pub(crate) struct ObjectWriter<'a> {
    writer: &'a mut JsonWriter,
    first: bool,
}

impl ObjectWriter<'_> {
    /// A field whose value `value` writes.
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

    /// A string.
    pub(crate) fn string(&mut self, name: &str, value: &[u8]) {
        self.value(name, |writer| writer.string(value));
    }

    /// An array of strings.
    pub(crate) fn strings<'s>(&mut self, name: &str, values: impl IntoIterator<Item = &'s str>) {
        self.value(name, |writer| writer.array(values, |w, s| w.string(s.as_bytes())));
    }

    /// A string that needs no escapes.
    pub(crate) fn plain_string(&mut self, name: &str, value: impl fmt::Display) {
        self.value(name, |writer| writer.plain_string(value));
    }

    /// A number.
    pub(crate) fn uint(&mut self, name: &str, value: u64) {
        self.value(name, |writer| writer.uint(value));
    }

    /// A number that may be negative.
    pub(crate) fn int(&mut self, name: &str, value: i64) {
        self.value(name, |writer| writer.display(value));
    }

    /// A number that may have a fraction. It must be neither tiny nor huge, because Go writes those
    /// with an exponent.
    pub(crate) fn float(&mut self, name: &str, value: f64) {
        self.value(name, |writer| writer.display(value));
    }

    /// `null`
    pub(crate) fn null(&mut self, name: &str) {
        self.value(name, |writer| writer.text.extend_from_slice(b"null"));
    }

    /// `false` or `true`
    pub(crate) fn bool(&mut self, name: &str, value: bool) {
        self.value(name, |writer| writer.display(value));
    }

    /// `true`
    pub(crate) fn set_true(&mut self, name: &str) {
        self.value(name, |writer| writer.text.extend_from_slice(b"true"));
    }
}

/// The fields of an object, each on a line of its own.
#[derive(Debug)]
pub(crate) struct ExpvarWriter<'a> {
    writer: &'a mut JsonWriter,
    first: bool,
}

impl ExpvarWriter<'_> {
    /// A field whose value `value` writes.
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
