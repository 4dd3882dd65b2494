//! The JSON encoding of v3 messages, as in etcd 3.4's gateway.
//!
//! Bytes are base64, and 64-bit integers are strings. Fields have their protobuf names. Zero values
//! are omitted, because clients treat the presence of a field as true.
//!
//! Clients may also send integers and enums as numbers, camel-case names, URL-safe or unpadded
//! base64, `null` for a missing field, and unknown fields. Parsing builds no intermediate tree.

mod messages;
mod read;
mod split;
mod value;

use bytes::Bytes;

use crate::base::json::{JsonWriter, ObjectWriter};
use read::Slot;
pub use split::Splitter;

/// A protobuf message with a JSON mapping, implemented in `messages.rs`.
pub(super) trait Object {
    /// Resets the field `name` and returns it for parsing, or `None` if there is no such field.
    fn field(&mut self, name: &str) -> Option<Slot<'_>>;

    /// Writes the fields that are not zero.
    fn write_fields(&self, fields: &mut ObjectWriter<'_>);
}

/// A protobuf `oneof`.
trait OneOf: Sized {
    /// Like [`Object::field`], and replaces the variant that was set before.
    fn field<'a>(chosen: &'a mut Option<Self>, name: &str) -> Option<Slot<'a>>;

    /// Writes the field that is set, even if it is zero.
    fn write_field(&self, fields: &mut ObjectWriter<'_>);
}

/// Parses the first message in `text`, ignoring the rest. An empty text is an empty message.
pub(super) fn read<T: Object + Default>(text: &[u8]) -> serde_json::Result<T> {
    let mut message = T::default();
    if !text.trim_ascii().is_empty() {
        read::read_into(text, Slot::Object(&mut message))?;
    }
    Ok(message)
}

pub(super) fn write(message: &impl Object) -> Bytes {
    let mut writer = JsonWriter::default();
    writer.object(|fields| message.write_fields(fields));
    writer.finish()
}

/// Returns whether `given` is the protobuf field `name`, in snake case or camel case.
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
