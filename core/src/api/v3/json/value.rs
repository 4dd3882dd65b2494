//! The types of fields: how they are read, and how they are written.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Write as _;

use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

use super::Object;
use super::read::{EnumNames, List, Slot};
use crate::base::json::JsonWriter;

/// The value of a field. `names` are those of an enum's values.
pub(super) trait Value {
    /// Its place, emptied, to read another value into.
    fn slot(&mut self, names: EnumNames) -> Slot<'_>;

    /// Whether it is left out.
    fn is_zero(&self) -> bool;

    /// Writes it, even if it is zero.
    fn write(&self, writer: &mut JsonWriter, names: EnumNames);
}

fn literal(writer: &mut JsonWriter, text: &str) {
    writer.write_str(text).expect("writes to memory succeed");
}

impl Value for bool {
    fn slot(&mut self, _: EnumNames) -> Slot<'_> {
        Slot::Bool(self)
    }

    fn is_zero(&self) -> bool {
        !self
    }

    fn write(&self, writer: &mut JsonWriter, _: EnumNames) {
        literal(writer, if *self { "true" } else { "false" });
    }
}

impl Value for String {
    fn slot(&mut self, _: EnumNames) -> Slot<'_> {
        Slot::Text(self)
    }

    fn is_zero(&self) -> bool {
        self.is_empty()
    }

    fn write(&self, writer: &mut JsonWriter, _: EnumNames) {
        writer.string(self.as_bytes());
    }
}

impl Value for Bytes {
    fn slot(&mut self, _: EnumNames) -> Slot<'_> {
        Slot::Bytes(self)
    }

    fn is_zero(&self) -> bool {
        self.is_empty()
    }

    fn write(&self, writer: &mut JsonWriter, _: EnumNames) {
        writer.plain_string(Base64Display::new(self, &STANDARD));
    }
}

impl Value for i64 {
    fn slot(&mut self, _: EnumNames) -> Slot<'_> {
        Slot::I64(self)
    }

    fn is_zero(&self) -> bool {
        *self == 0
    }

    fn write(&self, writer: &mut JsonWriter, _: EnumNames) {
        writer.plain_string(itoa::Buffer::new().format(*self));
    }
}

impl Value for u64 {
    fn slot(&mut self, _: EnumNames) -> Slot<'_> {
        Slot::U64(self)
    }

    fn is_zero(&self) -> bool {
        *self == 0
    }

    fn write(&self, writer: &mut JsonWriter, _: EnumNames) {
        writer.plain_string(itoa::Buffer::new().format(*self));
    }
}

impl Value for u32 {
    fn slot(&mut self, _: EnumNames) -> Slot<'_> {
        Slot::U32(self)
    }

    fn is_zero(&self) -> bool {
        *self == 0
    }

    fn write(&self, writer: &mut JsonWriter, _: EnumNames) {
        writer.uint((*self).into());
    }
}

/// An enum.
impl Value for i32 {
    fn slot(&mut self, names: EnumNames) -> Slot<'_> {
        Slot::Enum(self, names)
    }

    fn is_zero(&self) -> bool {
        *self == 0
    }

    /// A value without a name is written as a number.
    fn write(&self, writer: &mut JsonWriter, names: EnumNames) {
        match usize::try_from(*self).ok().and_then(|value| names.get(value)) {
            Some(name) => writer.plain_string(name),
            None => literal(writer, itoa::Buffer::new().format(*self)),
        }
    }
}

impl<T: Object> Value for T {
    fn slot(&mut self, _: EnumNames) -> Slot<'_> {
        Slot::Object(self)
    }

    fn is_zero(&self) -> bool {
        false
    }

    fn write(&self, writer: &mut JsonWriter, _: EnumNames) {
        writer.object(|fields| self.write_fields(fields));
    }
}

impl<T: Object + Default> Value for Option<T> {
    fn slot(&mut self, _: EnumNames) -> Slot<'_> {
        Slot::Object(self.insert(T::default()))
    }

    fn is_zero(&self) -> bool {
        self.is_none()
    }

    fn write(&self, writer: &mut JsonWriter, names: EnumNames) {
        if let Some(message) = self {
            message.write(writer, names);
        }
    }
}

impl<T: Value + Default> Value for Vec<T> {
    fn slot(&mut self, names: EnumNames) -> Slot<'_> {
        self.clear();
        Slot::List(self, names)
    }

    fn is_zero(&self) -> bool {
        self.is_empty()
    }

    fn write(&self, writer: &mut JsonWriter, names: EnumNames) {
        writer.array(self, |writer, value| value.write(writer, names));
    }
}

impl<T: Value + Default> List for Vec<T> {
    fn push(&mut self, names: EnumNames) -> Slot<'_> {
        self.push_mut(T::default()).slot(names)
    }
}
