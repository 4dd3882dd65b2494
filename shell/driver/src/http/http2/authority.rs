//! Rewrites the invalid `:authority` headers that some etcd clients send.
//!
//! An authority should be a host and a port. But etcd 3.4 clients may send a URL, and some 3.5
//! clients a list of endpoints. Go's server accepts these and h2 does not, so the value is replaced
//! before h2 sees it. The replacement has the same length, both Huffman-coded and decoded. So
//! neither the frame sizes nor the HPACK dynamic table get out of step.

use std::io;
use std::mem::{self, MaybeUninit};
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use hyper::http::uri::Authority;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::frame::{FRAME_HEADER_LEN, FrameHeader, HEADERS, PADDED, PREFACE_LEN, PRIORITY};
use super::huffman;

/// Maximum size of one read.
const READ_BYTES: usize = 8 * 1024;

/// Maximum payload size of a frame.
const MAX_FRAME_LEN: usize = 16 * 1024;

/// The index of `:authority` in the HPACK static table.
const AUTHORITY_INDEX: usize = 1;

/// A stream adapter that makes the authority of each request valid.
pub(super) struct AuthorityRewriter<S> {
    stream: S,
    scanner: FrameScanner,
    /// Scanned bytes that the reader has not consumed yet.
    ready: Vec<u8>,
}

impl<S> AuthorityRewriter<S> {
    /// `data` holds the bytes already read from the connection.
    pub(super) fn new(stream: S, data: &[u8]) -> Self {
        let mut scanner = FrameScanner::new();
        let mut ready = Vec::new();
        scanner.feed(data, &mut ready);
        Self { stream, scanner, ready }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for AuthorityRewriter<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { stream, scanner, ready } = &mut *self;
        while ready.is_empty() {
            if scanner.passthrough {
                return Pin::new(stream).poll_read(cx, buffer);
            }
            let mut bytes = [const { MaybeUninit::<u8>::uninit() }; READ_BYTES];
            let mut chunk = ReadBuf::uninit(&mut bytes);
            ready!(Pin::new(&mut *stream).poll_read(cx, &mut chunk))?;
            if chunk.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            scanner.feed(chunk.filled(), ready);
        }
        let len = buffer.remaining().min(ready.len());
        buffer.put_slice(&ready[..len]);
        ready.drain(..len);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for AuthorityRewriter<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// Finds the HEADERS frames in the input and rewrites them.
struct FrameScanner {
    /// Set once the client has sent a valid authority. It is assumed to keep doing so.
    passthrough: bool,
    /// Bytes to pass through unchanged before the next frame header.
    skip: usize,
    /// The start of an incomplete frame.
    buffer: Vec<u8>,
}

impl FrameScanner {
    const fn new() -> Self {
        Self { passthrough: false, skip: PREFACE_LEN, buffer: Vec::new() }
    }

    /// Consumes `data`, and appends the bytes that are ready for h2 to `out`.
    fn feed(&mut self, data: &[u8], out: &mut Vec<u8>) {
        self.buffer.extend_from_slice(data);
        let mut consumed = 0;
        while !self.passthrough {
            let rest = &mut self.buffer[consumed..];
            let skipped = self.skip.min(rest.len());
            if skipped > 0 {
                self.skip -= skipped;
                consumed += skipped;
                continue;
            }
            let Some(header) = rest.first_chunk() else { break };
            let FrameHeader { length, kind, flags } = FrameHeader::parse(header);
            if kind == HEADERS && length <= MAX_FRAME_LEN {
                let Some(payload) = rest.get_mut(FRAME_HEADER_LEN..FRAME_HEADER_LEN + length)
                else {
                    break;
                };
                let valid = header_block(payload, flags).and_then(fix_authority);
                self.passthrough = valid == Some(true);
            }
            self.skip = FRAME_HEADER_LEN + length;
        }
        if self.passthrough {
            out.append(&mut mem::take(&mut self.buffer));
        } else {
            out.extend(self.buffer.drain(..consumed));
        }
    }
}

/// Returns the rewritten form of `bytes`, which are fed in chunks of `size`.
#[cfg(feature = "fuzzing")]
pub(crate) fn rewrite_authorities(bytes: &[u8], size: usize) -> Vec<u8> {
    let mut scanner = FrameScanner::new();
    let mut out = Vec::new();
    for chunk in bytes.chunks(size) {
        scanner.feed(chunk, &mut out);
    }
    out
}

/// Returns the header block in the payload of a HEADERS frame.
fn header_block(payload: &mut [u8], flags: u8) -> Option<&mut [u8]> {
    let (mut from, mut to) = (0, payload.len());
    if flags & PADDED != 0 {
        to = to.checked_sub(usize::from(*payload.first()?))?;
        from += 1;
    }
    if flags & PRIORITY != 0 {
        from += 5;
    }
    payload.get_mut(from..to)
}

/// Makes a literal authority in `headers` valid. Returns whether it already was, or `None` if
/// there is none or it cannot be rewritten.
fn fix_authority(headers: &mut [u8]) -> Option<bool> {
    let mut at = 0;
    loop {
        // The header field representations of RFC 7541, section 6.
        let name = match *headers.get(at)? {
            0x80.. => {
                read_integer(headers, &mut at, 7)?;
                continue;
            }
            0x40..0x80 => read_integer(headers, &mut at, 6)?,
            0x20..0x40 => {
                read_integer(headers, &mut at, 5)?;
                continue;
            }
            _ => read_integer(headers, &mut at, 4)?,
        };
        let mut is_authority = name == AUTHORITY_INDEX;
        if name == 0 {
            let (_, name) = read_string(headers, &mut at)?;
            is_authority = &headers[name] == b":authority";
        }
        let (huffman_coded, value) = read_string(headers, &mut at)?;
        if is_authority {
            return replace_if_invalid(&mut headers[value], huffman_coded);
        }
    }
}

fn replace_if_invalid(value: &mut [u8], huffman_coded: bool) -> Option<bool> {
    let is_valid = |text: &[u8]| Authority::try_from(text).is_ok();
    if huffman_coded {
        let (text, bits) = huffman::decode(value)?;
        if is_valid(&text) {
            return Some(true);
        }
        huffman::fill(value, text.len(), bits)?;
    } else {
        if is_valid(value) {
            return Some(true);
        }
        value.fill(b'a');
    }
    Some(false)
}

/// Reads an HPACK integer with a prefix of `bits` bits.
fn read_integer(headers: &[u8], at: &mut usize, bits: u32) -> Option<usize> {
    let max = (1 << bits) - 1;
    let mut number = usize::from(*headers.get(*at)?) & max;
    *at += 1;
    if number < max {
        return Some(number);
    }
    for shift in [0, 7, 14] {
        let byte = usize::from(*headers.get(*at)?);
        *at += 1;
        number += (byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

/// Reads an HPACK string literal. Returns whether it is Huffman-coded, and its position.
fn read_string(headers: &[u8], at: &mut usize) -> Option<(bool, Range<usize>)> {
    let encoded = *headers.get(*at)? >= 0x80;
    let length = read_integer(headers, at, 7)?;
    let range = *at..*at + length;
    *at = range.end;
    (range.end <= headers.len()).then_some((encoded, range))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request with `authority`, encoded as Go's client does, followed by a DATA frame.
    fn request(authority: &str) -> Vec<u8> {
        let encoded = huffman::encode(authority.as_bytes());
        let mut headers = vec![0x83, 0x86, 0x3f, 0xe1, 0x1f, 0x41, 0x80 | encoded.len() as u8];
        headers.extend_from_slice(&encoded);
        headers.extend_from_slice(b"\x84\x40\x01x\x01y");
        let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0".to_vec();
        bytes.extend_from_slice(&[0, 0, headers.len() as u8, HEADERS, 4, 0, 0, 0, 1]);
        bytes.extend_from_slice(&headers);
        bytes.extend_from_slice(b"\0\0\x03\0\x01\0\0\0\x01abc");
        bytes
    }

    fn rewrite(bytes: &[u8], size: usize) -> (Vec<u8>, bool) {
        let mut scanner = FrameScanner::new();
        let mut out = Vec::new();
        for chunk in bytes.chunks(size) {
            scanner.feed(chunk, &mut out);
        }
        (out, scanner.passthrough)
    }

    #[test]
    fn valid_authority_is_unchanged() {
        for authority in ["localhost:2379", "127.0.0.1:2379", "[::1]:2379"] {
            let bytes = request(authority);
            for size in 1..bytes.len() + 1 {
                assert_eq!(rewrite(&bytes, size), (bytes.clone(), true));
            }
        }
    }

    #[test]
    fn invalid_authority_is_replaced_with_the_same_length() {
        for authority in ["http://127.0.0.1:2379", "#initially=[http://a:1;http://b:2]", "/a.sock"]
        {
            let bytes = request(authority);
            let (corrected, passthrough) = rewrite(&bytes, bytes.len());
            assert!(!passthrough && corrected.len() == bytes.len());
            assert_ne!(corrected, bytes);
            let encoded = huffman::encode(authority.as_bytes());
            let at = bytes.windows(encoded.len()).position(|chunk| chunk == encoded).unwrap();
            let end = at + encoded.len();
            assert_eq!((&corrected[..at], &corrected[end..]), (&bytes[..at], &bytes[end..]));
            let (text, _) = huffman::decode(&corrected[at..end]).unwrap();
            assert_eq!(text.len(), authority.len());
            assert!(Authority::try_from(&*text).is_ok());
            for size in 1..bytes.len() {
                assert_eq!(rewrite(&bytes, size).0, corrected, "{size}");
            }
        }
        let mut plain = *b"\x83\x01\x08http://a";
        assert_eq!((fix_authority(&mut plain), &plain), (Some(false), b"\x83\x01\x08aaaaaaaa"));
    }

    #[test]
    fn malformed_headers_are_unchanged() {
        for headers in [&b""[..], b"\x41", b"\x41\x05ab", b"\x41\x82\xff\xff", b"\x7f\xff\xff\xff"]
        {
            let mut copy = headers.to_vec();
            assert_eq!(fix_authority(&mut copy), None);
            assert_eq!(copy, headers);
        }
    }
}
