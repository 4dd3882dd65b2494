//! Decompresses gRPC messages in the gzip format (RFC 1952).
//!
//! A message announces its decompressed size. So the size limit and the memory budget are checked
//! before anything is allocated, and a message that exceeds its announcement is refused.

use alloc::format;
use alloc::vec;

use bytes::Bytes;
use miniz_oxide::inflate::decompress_slice_iter_to_slice;

use super::{GrpcCode, Status};

/// The name of the format in the header `grpc-encoding`.
pub const ENCODING: &str = "gzip";

const FLAG_HEADER_CRC: u8 = 2;
const FLAG_EXTRA: u8 = 4;
const FLAG_NAME: u8 = 8;
const FLAG_COMMENT: u8 = 16;

/// DEFLATE cannot shrink data by more than this factor.
const MAX_RATIO: usize = 1032;

/// A compressed message with a valid header.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct GzipMessage<'a> {
    deflated: &'a [u8],
    crc: u32,
    size: usize,
}

impl<'a> GzipMessage<'a> {
    /// Parses the header and trailer of a message that may decompress to `limit` bytes.
    ///
    /// # Errors
    /// The message is not in the gzip format, or is too large.
    pub fn parse(message: &'a [u8], limit: usize) -> Result<Self, Status> {
        let parsed = Self::split(message).ok_or_else(|| corrupt("invalid header"))?;
        if parsed.size / MAX_RATIO > parsed.deflated.len() {
            return Err(corrupt("invalid size"));
        }
        if parsed.size > limit {
            let text = format!(
                "grpc: received message after decompression larger than max ({} vs. {limit})",
                parsed.size
            );
            return Err(Status::new(GrpcCode::ResourceExhausted, text));
        }
        Ok(parsed)
    }

    fn split(message: &'a [u8]) -> Option<Self> {
        let (&[0x1f, 0x8b, 8, flags, ..], mut rest) = message.split_first_chunk::<10>()? else {
            return None;
        };
        if flags & FLAG_EXTRA != 0 {
            let (len, extra) = rest.split_first_chunk()?;
            rest = extra.get(usize::from(u16::from_le_bytes(*len))..)?;
        }
        for text in [FLAG_NAME, FLAG_COMMENT] {
            if flags & text != 0 {
                rest = &rest[rest.iter().position(|byte| *byte == 0)? + 1..];
            }
        }
        if flags & FLAG_HEADER_CRC != 0 {
            rest = rest.get(2..)?;
        }
        let (rest, size) = rest.split_last_chunk()?;
        let (deflated, crc) = rest.split_last_chunk()?;
        let size = usize::try_from(u32::from_le_bytes(*size)).ok()?;
        Some(Self { deflated, crc: u32::from_le_bytes(*crc), size })
    }

    /// The number of bytes that [`Self::decompress`] allocates.
    pub const fn size(&self) -> usize {
        self.size
    }

    /// Returns the message.
    ///
    /// # Errors
    /// The data is corrupt, or has another size than it announced.
    pub fn decompress(&self) -> Result<Bytes, Status> {
        let mut message = vec![0; self.size];
        let input = core::iter::once(self.deflated);
        let (has_zlib_header, ignores_adler32) = (false, true);
        let len =
            decompress_slice_iter_to_slice(&mut message, input, has_zlib_header, ignores_adler32);
        if len != Ok(self.size) || crc32fast::hash(&message) != self.crc {
            return Err(corrupt("invalid checksum"));
        }
        Ok(message.into())
    }
}

fn corrupt(cause: &str) -> Status {
    Status::new(
        GrpcCode::Internal,
        format!("grpc: failed to decompress the message: gzip: {cause}"),
    )
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    /// 1000 times "a", and the empty message, as zlib compresses them.
    const LETTERS: &[u8] = b"\x1f\x8b\x08\0\0\0\0\0\x02\x03\
        \x4b\x4c\x1c\x05\xa3\x60\x14\x0c\x77\0\0\x03\xda\x38\x9a\xe8\x03\0\0";
    const EMPTY: &[u8] = b"\x1f\x8b\x08\0\0\0\0\0\x02\x03\x03\0\0\0\0\0\0\0\0\0";

    fn read(message: &[u8], limit: usize) -> Result<Bytes, GrpcCode> {
        GzipMessage::parse(message, limit).and_then(|it| it.decompress()).map_err(|it| it.code)
    }

    #[test]
    fn limit_applies_to_the_decompressed_size() {
        assert_eq!(read(LETTERS, 1000), Ok("a".repeat(1000).into()));
        assert_eq!(read(LETTERS, 999), Err(GrpcCode::ResourceExhausted));
        assert_eq!(read(EMPTY, 0), Ok(Bytes::new()));
    }

    #[test]
    fn optional_header_fields_are_skipped() {
        let header = b"\x1f\x8b\x08\x1e\0\0\0\0\0\0\x02\0xyname\0comment\0cc";
        assert_eq!(read(&[header, &LETTERS[10..]].concat(), 1000), read(LETTERS, 1000));
    }

    #[test]
    fn false_size_and_damage_are_refused() {
        let body = &LETTERS[..LETTERS.len() - 4];
        for size in [0_u32, 999, 1001, u32::MAX] {
            let message = [body, &size.to_le_bytes()].concat();
            assert_eq!(read(&message, usize::MAX), Err(GrpcCode::Internal), "{size}");
        }
        for len in 0..LETTERS.len() {
            assert!(read(&LETTERS[..len], 1000).is_err(), "{len}");
        }
        let mut damaged: Vec<u8> = LETTERS.into();
        damaged[body.len() - 1] ^= 1;
        assert_eq!(read(&damaged, 1000), Err(GrpcCode::Internal));
    }
}
