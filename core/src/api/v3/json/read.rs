//! Deserializes JSON directly into the fields of a message.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use base64::alphabet;
use base64::engine::{DecodePaddingMode, Engine as _, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use serde::Deserialize as _;
use serde::de::{
    DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Unexpected, Visitor,
};

use super::Object;

/// The names of an enum's values, from 0 on; empty for a plain number.
pub(crate) type EnumNames = &'static [&'static str];

/// A typed reference to the field into which a value is parsed.
pub(crate) enum Slot<'a> {
    Bool(&'a mut bool),
    Text(&'a mut String),
    Bytes(&'a mut Bytes),
    I64(&'a mut i64),
    U64(&'a mut u64),
    U32(&'a mut u32),
    Enum(&'a mut i32, EnumNames),
    Object(&'a mut dyn Object),
    List(&'a mut dyn List, EnumNames),
}

/// A repeated field.
pub(crate) trait List {
    /// Appends a default element and returns it for parsing.
    fn push(&mut self, names: EnumNames) -> Slot<'_>;
}

/// Parses the first value in `text` into `slot`.
pub(super) fn read_into(text: &[u8], slot: Slot<'_>) -> serde_json::Result<()> {
    let mut reader = serde_json::Deserializer::from_slice(text);
    Nullable::Slot(slot).deserialize(&mut reader)
}

impl<'de> DeserializeSeed<'de> for Slot<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        match self {
            Self::Bool(to) => *to = bool::deserialize(from)?,
            Self::Text(to) => *to = String::deserialize(from)?,
            Self::Bytes(to) => *to = from.deserialize_bytes(Base64Visitor)?,
            Self::I64(to) => *to = number(from, &[])?,
            Self::U64(to) => *to = number(from, &[])?,
            Self::U32(to) => *to = number(from, &[])?,
            Self::Enum(to, names) => *to = number(from, names)?,
            Self::Object(object) => from.deserialize_map(MessageVisitor(object))?,
            Self::List(list, names) => from.deserialize_seq(ListVisitor(list, names))?,
        }
        Ok(())
    }
}

/// The target of a value that may be `null`, which leaves the target unchanged.
enum Nullable<'a> {
    Slot(Slot<'a>),
    /// A possibly unknown field. It is looked up only for a non-null value, as that resets it.
    Field(&'a mut dyn Object, &'a str),
}

impl<'de> DeserializeSeed<'de> for Nullable<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        from.deserialize_option(self)
    }
}

impl<'de> Visitor<'de> for Nullable<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_none<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_some<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        match self {
            Self::Slot(slot) => slot.deserialize(from),
            Self::Field(object, name) => match object.field(name) {
                None => IgnoredAny::deserialize(from).map(drop),
                Some(slot) => slot
                    .deserialize(from)
                    .map_err(|error| D::Error::custom(format_args!("{name}: {error}"))),
            },
        }
    }
}

struct MessageVisitor<'a>(&'a mut dyn Object);

impl<'de> Visitor<'de> for MessageVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(name) = map.next_key::<String>()? {
            map.next_value_seed(Nullable::Field(self.0, &name))?;
        }
        Ok(())
    }
}

struct ListVisitor<'a>(&'a mut dyn List, EnumNames);

impl<'de> Visitor<'de> for ListVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<(), A::Error> {
        while let Some(()) = seq.next_element_seed(ElementSeed(self.0, self.1))? {}
        Ok(())
    }
}

struct ElementSeed<'a>(&'a mut dyn List, EnumNames);

impl<'de> DeserializeSeed<'de> for ElementSeed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        Nullable::Slot(self.0.push(self.1)).deserialize(from)
    }
}

fn number<'de, D, N>(from: D, names: EnumNames) -> Result<N, D::Error>
where
    D: Deserializer<'de>,
    N: TryFrom<i128>,
{
    let number = from.deserialize_any(NumberVisitor(names))?;
    N::try_from(number).map_err(|_| D::Error::custom(format_args!("{number} is out of range")))
}

/// Accepts an integer as a number or a string, or the name of an enum value.
struct NumberVisitor(EnumNames);

impl Visitor<'_> for NumberVisitor {
    type Value = i128;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an integer")
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<i128, E> {
        Ok(number.into())
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<i128, E> {
        Ok(number.into())
    }

    /// Some languages have only floats, and write `5.0`.
    fn visit_f64<E: Error>(self, number: f64) -> Result<i128, E> {
        let whole = number as i128;
        if whole as f64 == number {
            Ok(whole)
        } else {
            Err(E::invalid_value(Unexpected::Float(number), &self))
        }
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<i128, E> {
        if self.0.is_empty() {
            return text.trim().parse().map_err(|_| E::invalid_value(Unexpected::Str(text), &self));
        }
        let position = (0..).zip(self.0).find(|(_, name)| **name == text);
        position.map(|(value, _)| value).ok_or_else(|| E::unknown_variant(text, self.0))
    }
}

struct Base64Visitor;

impl Visitor<'_> for Base64Visitor {
    type Value = Bytes;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("base64")
    }

    fn visit_bytes<E: Error>(self, text: &[u8]) -> Result<Bytes, E> {
        decode(text).map(Bytes::from).ok_or_else(|| E::custom("illegal base64 data"))
    }
}

/// Decodes base64 with either alphabet, with or without padding. Like Go, it ignores line breaks
/// and the bits after the last byte.
fn decode(text: &[u8]) -> Option<Vec<u8>> {
    const LENIENT: GeneralPurposeConfig = GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent);
    const STANDARD: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, LENIENT);
    const URL_SAFE: GeneralPurpose = GeneralPurpose::new(&alphabet::URL_SAFE, LENIENT);
    let plain = |text: &[u8]| STANDARD.decode(text).or_else(|_| URL_SAFE.decode(text)).ok();
    let is_break = |byte: &u8| matches!(byte, b'\r' | b'\n');
    plain(text).or_else(|| {
        let text: Vec<u8> = text.iter().copied().filter(|byte| !is_break(byte)).collect();
        plain(&text)
    })
}
