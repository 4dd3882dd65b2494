//! Messages in JSON, as the gateway of etcd 3.4 reads and writes them.
//!
//! Bytes are base64, and 64-bit integers are strings. Fields have their names from protobuf, and
//! those that are zero are left out, because clients read the presence of a field as true.
//!
//! Clients may also send integers as numbers, names in camel case, enums as numbers, base64 with
//! another alphabet or without padding, `null` for a missing field, and unknown fields.
//!
//! `messages.rs` declares the fields of each message once. There is no tree of values between text
//! and message.

mod messages;
mod read;
mod split;
mod value;

use bytes::Bytes;

use crate::base::json::{JsonWriter, ObjectWriter};
use read::Slot;
pub use split::Splitter;

/// A message.
pub(super) trait Object {
    /// The place of a field, emptied, to read a value into. `None` if the message has no such
    /// field.
    fn field(&mut self, name: &str) -> Option<Slot<'_>>;

    /// Writes the fields that are not zero.
    fn write_fields(&self, fields: &mut ObjectWriter<'_>);
}

/// Fields of a message of which only one can be set.
trait OneOf: Sized {
    /// As [`Object::field`]. Sets the field in place of another.
    fn field<'a>(chosen: &'a mut Option<Self>, name: &str) -> Option<Slot<'a>>;

    /// Writes the field that is set, even if it is zero.
    fn write_field(&self, fields: &mut ObjectWriter<'_>);
}

/// Reads the message at the beginning of a text, and ignores what follows. An empty text is an
/// empty message.
pub(super) fn read<T: Object + Default>(text: &[u8]) -> serde_json::Result<T> {
    let mut message = T::default();
    if !text.trim_ascii().is_empty() {
        read::read_into(text, Slot::Object(&mut message))?;
    }
    Ok(message)
}

/// Writes a message.
pub(super) fn write(message: &impl Object) -> Bytes {
    let mut writer = JsonWriter::default();
    writer.object(|fields| message.write_fields(fields));
    writer.finish()
}

/// Whether `given` is the name of a field, as in protobuf or in camel case.
fn matches_field(name: &str, given: &str) -> bool {
    let mut rest = given.bytes();
    let mut capital = false;
    given == name
        || name.bytes().all(|byte| {
            let expected = if capital { byte.to_ascii_uppercase() } else { byte };
            capital = byte == b'_';
            capital || rest.next() == Some(expected)
        }) && rest.next().is_none()
}

#[cfg(test)]
mod tests;
