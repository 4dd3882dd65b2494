//! A minimal reader and writer of protobuf fields, for hot paths that bypass prost.

use alloc::vec::Vec;
use core::ops::Range;

use bytes::Bytes;
use prost::encoding::decode_varint;

// Wire types: the lowest three bits of a field's key.
const VARINT: u64 = 0;
const FIXED_64: u64 = 1;
const BYTES: u64 = 2;
const FIXED_32: u64 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ProtoError(pub(super) &'static str);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum FieldValue {
    Number(u64),
    /// The position of the bytes in the message.
    Bytes(Range<usize>),
    /// A fixed-width value, which none of the relevant fields has.
    Other,
}

pub(super) struct FieldReader<'a> {
    data: &'a [u8],
    at: usize,
}

impl<'a> FieldReader<'a> {
    pub(super) const fn new(data: &'a [u8]) -> Self {
        Self { data, at: 0 }
    }

    /// Returns the number and value of the next field; `None` at the end.
    pub(super) fn next(&mut self) -> Result<Option<(u64, FieldValue)>, ProtoError> {
        if self.at == self.data.len() {
            return Ok(None);
        }
        let key = self.varint()?;
        let value = match key & 7 {
            VARINT => FieldValue::Number(self.varint()?),
            BYTES => {
                let len = self.varint()?;
                FieldValue::Bytes(self.skip(len)?)
            }
            FIXED_64 => self.skip(8).map(|_| FieldValue::Other)?,
            FIXED_32 => self.skip(4).map(|_| FieldValue::Other)?,
            _ => return Err(ProtoError("a field has an unknown type")),
        };
        match key >> 3 {
            0 => Err(ProtoError("a field has the number 0")),
            field => Ok(Some((field, value))),
        }
    }

    fn skip(&mut self, len: u64) -> Result<Range<usize>, ProtoError> {
        let rest = self.data.len() - self.at;
        let len = usize::try_from(len).ok().filter(|len| *len <= rest).ok_or(TRUNCATED)?;
        let range = self.at..self.at + len;
        self.at = range.end;
        Ok(range)
    }

    #[inline(always)]
    fn varint(&mut self) -> Result<u64, ProtoError> {
        let mut rest = &self.data[self.at..];
        // A number has at most ten bytes.
        let error = if rest.len() < 10 { TRUNCATED } else { ProtoError("a number is too long") };
        let number = decode_varint(&mut rest).or(Err(error))?;
        self.at = self.data.len() - rest.len();
        Ok(number)
    }
}

const TRUNCATED: ProtoError = ProtoError("unexpected end of data");

pub(super) struct FieldWriter(Vec<u8>);

impl FieldWriter {
    pub(super) fn with_capacity(bytes: usize) -> Self {
        Self(Vec::with_capacity(bytes))
    }

    pub(super) fn number(&mut self, field: u64, number: u64) {
        self.varint(field << 3 | VARINT);
        self.varint(number);
    }

    pub(super) fn flag(&mut self, field: u64, flag: bool) {
        self.number(field, flag.into());
    }

    pub(super) fn bytes(&mut self, field: u64, bytes: &[u8]) {
        self.varint(field << 3 | BYTES);
        self.varint(bytes.len() as u64);
        self.0.extend_from_slice(bytes);
    }

    pub(super) fn finish(self) -> Bytes {
        self.0.into()
    }

    fn varint(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.0.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.0.push(number as u8);
    }
}
