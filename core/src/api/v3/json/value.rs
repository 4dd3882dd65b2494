//! How each protobuf field type is parsed from and written to JSON.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Write as _;

use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

use super::Object;
use super::read::{EnumNames, List, Slot};
use crate::base::json::JsonWriter;

/// The value of a field. For an enum, `names` holds the names of its values.
pub(super) trait Value {
    /// Resets the value and returns it for parsing.
    fn slot(&mut self, names: EnumNames) -> Slot<'_>;

    /// Returns whether this is the default value, which the output omits.
    fn is_zero(&self) -> bool;

    /// Writes the value, even if it is the default.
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

/// prost represents enums as `i32`.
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
