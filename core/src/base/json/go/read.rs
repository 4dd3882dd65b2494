//! Decodes JSON objects as leniently as Go's `encoding/json`.
//!
//! etcd's clients rely on case-insensitive field names (`PeerURLs`), on repeated fields, and on
//! `null` for a missing value.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize as _, de};

/// A struct that is decoded in place, as in Go. Fields that the text omits keep their values. A
/// repeated field replaces a string or a list, and merges into an object.
pub(crate) trait GoObject {
    /// Returns the destination for the field with the lower-case `name`; `None` if it is unknown.
    fn field(&mut self, name: &str) -> Option<FieldMut<'_>>;

    /// Called if the value is an object, even an empty one.
    fn on_object(&mut self) {}

    /// Called if the value is `null`.
    fn on_null(&mut self) {}
}

/// The destination of a decoded value.
pub(crate) enum FieldMut<'a> {
    /// `null` leaves the string unchanged.
    String(&'a mut String),
    /// `null` becomes `None`, which differs from an empty list.
    Strings(&'a mut Option<Vec<String>>),
    GoObject(&'a mut dyn GoObject),
}

/// An object that may be absent: Go's pointer to a struct.
impl<T: GoObject + Default> GoObject for Option<T> {
    fn field(&mut self, name: &str) -> Option<FieldMut<'_>> {
        self.get_or_insert_default().field(name)
    }

    fn on_object(&mut self) {
        self.get_or_insert_default();
    }

    fn on_null(&mut self) {
        *self = None;
    }
}

/// Decodes the object at the start of `text` and ignores the rest, like Go's `Decoder`.
///
/// # Errors
/// The text is malformed, or a field has the wrong type.
pub(crate) fn decode_first<T: GoObject + Default>(text: &[u8]) -> serde_json::Result<T> {
    let mut object = T::default();
    FieldMut::GoObject(&mut object).deserialize(&mut serde_json::Deserializer::from_slice(text))?;
    Ok(object)
}

/// Decodes a text that consists of one object, like Go's `Unmarshal`.
///
/// # Errors
/// Those of [`decode_first`], or more text follows the object.
pub(crate) fn unmarshal<T: GoObject + Default>(text: &[u8]) -> serde_json::Result<T> {
    let mut object = T::default();
    let mut reader = serde_json::Deserializer::from_slice(text);
    FieldMut::GoObject(&mut object).deserialize(&mut reader)?;
    reader.end()?;
    Ok(object)
}

impl<'de> DeserializeSeed<'de> for FieldMut<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        match self {
            Self::String(text) => {
                if let Some(new) = Option::deserialize(from)? {
                    *text = new;
                }
            }
            Self::Strings(strings) => {
                let new = Option::<Vec<Option<String>>>::deserialize(from)?;
                *strings = new.map(|new| new.into_iter().map(Option::unwrap_or_default).collect());
            }
            Self::GoObject(object) => from.deserialize_any(ObjectVisitor(object))?,
        }
        Ok(())
    }
}

struct ObjectVisitor<'a>(&'a mut dyn GoObject);

impl<'de> Visitor<'de> for ObjectVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.0.on_null();
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        self.0.on_object();
        while let Some(name) = map.next_key::<String>()? {
            match self.0.field(&fold_case(&name)) {
                Some(field) => map.next_value_seed(field)?,
                None => drop(map.next_value::<IgnoredAny>()?),
            }
        }
        Ok(())
    }
}

/// Lower-cases a name. Like Go, this also folds the long s and the Kelvin sign to ASCII.
fn fold_case(name: &str) -> String {
    let fold = |letter: char| match letter {
        '\u{17f}' => 's',
        '\u{212a}' => 'k',
        other => other.to_ascii_lowercase(),
    };
    name.chars().map(fold).collect()
}

#[cfg(test)]
mod tests {
    use alloc::borrow::ToOwned as _;

    use super::*;

    #[derive(Debug, Default, PartialEq)]
    struct Outer {
        task: String,
        list: Option<Vec<String>>,
        inner: Inner,
        maybe: Option<Inner>,
    }

    #[derive(Debug, Default, PartialEq)]
    struct Inner {
        a: String,
        b: Option<Vec<String>>,
    }

    impl GoObject for Outer {
        fn field(&mut self, name: &str) -> Option<FieldMut<'_>> {
            Some(match name {
                "task" => FieldMut::String(&mut self.task),
                "list" => FieldMut::Strings(&mut self.list),
                "inner" => FieldMut::GoObject(&mut self.inner),
                "maybe" => FieldMut::GoObject(&mut self.maybe),
                _ => return None,
            })
        }
    }

    impl GoObject for Inner {
        fn field(&mut self, name: &str) -> Option<FieldMut<'_>> {
            Some(match name {
                "a" => FieldMut::String(&mut self.a),
                "b" => FieldMut::Strings(&mut self.b),
                _ => return None,
            })
        }
    }

    fn strings(list: &[&str]) -> Vec<String> {
        list.iter().map(|&text| text.to_owned()).collect()
    }

    /// The expected values are what a Go program with these two types prints.
    #[test]
    fn objects_are_decoded_like_go() {
        let inner = |a: &str, b| Inner { a: a.to_owned(), b };
        let new = Outer::default;
        for (text, read) in [
            ("null", new()),
            ("{}", new()),
            (r#"{"TASK":"x","other":[{"task":1}]}"#, Outer { task: "x".into(), ..new() }),
            ("{\"ta\u{17f}\u{212a}\":\"x\"}", Outer { task: "x".into(), ..new() }),
            (r#"{"task":"x","Task":"y"}"#, Outer { task: "y".into(), ..new() }),
            (r#"{"Task":"x","task":"y","TASK":null}"#, Outer { task: "y".into(), ..new() }),
            (r#"{"list":["a","b"],"List":["c"]}"#, Outer { list: Some(strings(&["c"])), ..new() }),
            (r#"{"list":["a"],"LIST":null}"#, new()),
            (r#"{"list":["a",null]}"#, Outer { list: Some(strings(&["a", ""])), ..new() }),
            (
                r#"{"inner":{"A":"x"},"Inner":{"b":[]},"INNER":null}"#,
                Outer { inner: inner("x", Some(strings(&[]))), ..new() },
            ),
            (r#"{"maybe":{}}"#, Outer { maybe: Some(inner("", None)), ..new() }),
            (
                r#"{"maybe":{"a":"x"},"Maybe":{"B":["y"]}}"#,
                Outer { maybe: Some(inner("x", Some(strings(&["y"])))), ..new() },
            ),
            (r#"{"maybe":{"a":"x"},"Maybe":null}"#, new()),
        ] {
            assert_eq!(unmarshal::<Outer>(text.as_bytes()).unwrap(), read, "{text}");
        }
    }

    #[test]
    fn wrong_type_or_truncated_input_is_rejected() {
        for text in [
            "",
            "[]",
            "1",
            r#"{"task":1}"#,
            r#"{"Task":1,"task":"x"}"#,
            r#"{"list":"a"}"#,
            r#"{"list":[1]}"#,
            r#"{"inner":[]}"#,
            r#"{"task":"x""#,
        ] {
            assert!(decode_first::<Outer>(text.as_bytes()).is_err(), "{text}");
        }
        assert!(decode_first::<Outer>(b"{} x").is_ok() && unmarshal::<Outer>(b"{} x").is_err());
    }
}
