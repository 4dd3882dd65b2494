//! Accepts what clients of etcd send as the authority of a request.
//!
//! It should be a host and a port. Clients of etcd 3.4 also send a URL, and some of 3.5 a list of
//! endpoints. Go's server does not care, but the library that is used here refuses such requests. So
//! the text is replaced by a valid one before the library sees it. The new text has the same length
//! in both of its forms. So neither the frames change, nor the table of headers that both ends keep.

use std::io;
use std::mem::{self, MaybeUninit};
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use hyper::http::uri::Authority;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::huffman;

/// The most bytes that one read takes.
const READ_BYTES: usize = 8 * 1024;

/// What comes before the first frame, in bytes.
pub(super) const PREFACE: usize = 24;
/// The head of a frame, in bytes.
pub(super) const HEAD: usize = 9;
/// The longest frame that is accepted, in bytes without its head.
const FRAME: usize = 16 * 1024;

/// The type of frames that begin a request, and their flags.
pub(super) const HEADERS: u8 = 1;
const PADDED: u8 = 8;
const PRIORITY: u8 = 32;

/// The index of the name in the table of well-known headers.
const AUTHORITY: usize = 1;

/// A connection whose requests have valid authorities.
pub(super) struct Tolerant<S> {
    stream: S,
    frames: Frames,
    /// What the reader gets next.
    ready: Vec<u8>,
}

impl<S> Tolerant<S> {
    /// `arrived` was read from the connection already.
    pub(super) fn new(stream: S, arrived: &[u8]) -> Self {
        let (mut frames, mut ready) = (Frames::new(), Vec::new());
        frames.pass(arrived, &mut ready);
        Self { stream, frames, ready }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Tolerant<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { stream, frames, ready } = &mut *self;
        while ready.is_empty() {
            if frames.pass_all {
                return Pin::new(stream).poll_read(cx, buffer);
            }
            let mut bytes = [const { MaybeUninit::<u8>::uninit() }; READ_BYTES];
            let mut part = ReadBuf::uninit(&mut bytes);
            ready!(Pin::new(&mut *stream).poll_read(cx, &mut part))?;
            if part.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            frames.pass(part.filled(), ready);
        }
        let fitting = buffer.remaining().min(ready.len());
        buffer.put_slice(&ready[..fitting]);
        ready.drain(..fitting);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Tolerant<S> {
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

/// Finds the frames that begin requests.
struct Frames {
    /// Whether the client sends a valid authority. Then it always does.
    pass_all: bool,
    /// How many bytes are passed on as they are.
    skip: usize,
    /// The beginning of a frame.
    held: Vec<u8>,
}

impl Frames {
    const fn new() -> Self {
        Self { pass_all: false, skip: PREFACE, held: Vec::new() }
    }

    /// Takes what has arrived, and appends what can be passed on to `out`.
    fn pass(&mut self, arrived: &[u8], out: &mut Vec<u8>) {
        self.held.extend_from_slice(arrived);
        let mut passed = 0;
        while !self.pass_all {
            let left = &mut self.held[passed..];
            let skipped = self.skip.min(left.len());
            if skipped > 0 {
                self.skip -= skipped;
                passed += skipped;
                continue;
            }
            let [a, b, c, kind, flags, _, _, _, _, ..] = *left else { break };
            let length = usize::from(a) << 16 | usize::from(b) << 8 | usize::from(c);
            if kind == HEADERS && length <= FRAME {
                let Some(payload) = left.get_mut(HEAD..HEAD + length) else { break };
                let valid = block(payload, flags).and_then(correct);
                self.pass_all = valid == Some(true);
            }
            self.skip = HEAD + length;
        }
        if self.pass_all {
            out.append(&mut mem::take(&mut self.held));
        } else {
            out.extend(self.held.drain(..passed));
        }
    }
}

/// What is passed on of `bytes`, which arrive in pieces of `size`.
#[cfg(feature = "fuzzing")]
pub(crate) fn rewrite_authorities(bytes: &[u8], size: usize) -> Vec<u8> {
    let (mut frames, mut out) = (Frames::new(), Vec::new());
    bytes.chunks(size).for_each(|piece| frames.pass(piece, &mut out));
    out
}

/// The headers in the payload of a frame.
fn block(payload: &mut [u8], flags: u8) -> Option<&mut [u8]> {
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

/// Makes the authority valid, if the headers have one in full. Returns whether it was valid.
fn correct(headers: &mut [u8]) -> Option<bool> {
    let mut at = 0;
    loop {
        // How a header is written: RFC 7541, section 6.
        let name = match *headers.get(at)? {
            0x80.. => {
                integer(headers, &mut at, 7)?;
                continue;
            }
            0x40..0x80 => integer(headers, &mut at, 6)?,
            0x20..0x40 => {
                integer(headers, &mut at, 5)?;
                continue;
            }
            _ => integer(headers, &mut at, 4)?,
        };
        let mut is_authority = name == AUTHORITY;
        if name == 0 {
            let (_, name) = text(headers, &mut at)?;
            is_authority = &headers[name] == b":authority";
        }
        let (packed, value) = text(headers, &mut at)?;
        if is_authority {
            return replace(&mut headers[value], packed);
        }
    }
}

fn replace(value: &mut [u8], packed: bool) -> Option<bool> {
    let is_valid = |text: &[u8]| Authority::try_from(text).is_ok();
    if packed {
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

/// Reads a number whose first byte has `bits` bits for it.
fn integer(headers: &[u8], at: &mut usize, bits: u32) -> Option<usize> {
    let most = (1 << bits) - 1;
    let mut number = usize::from(*headers.get(*at)?) & most;
    *at += 1;
    if number < most {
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

/// Finds a text. Returns whether it is packed with Huffman's code.
fn text(headers: &[u8], at: &mut usize) -> Option<(bool, Range<usize>)> {
    let packed = *headers.get(*at)? >= 0x80;
    let length = integer(headers, at, 7)?;
    let range = *at..*at + length;
    *at = range.end;
    (range.end <= headers.len()).then_some((packed, range))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request with an authority, in the form that Go's client chooses, then another frame.
    fn request(authority: &str) -> Vec<u8> {
        let packed = huffman::encode(authority.as_bytes());
        let mut headers = vec![0x83, 0x86, 0x3f, 0xe1, 0x1f, 0x41, 0x80 | packed.len() as u8];
        headers.extend_from_slice(&packed);
        headers.extend_from_slice(b"\x84\x40\x01x\x01y");
        let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0".to_vec();
        bytes.extend_from_slice(&[0, 0, headers.len() as u8, HEADERS, 4, 0, 0, 0, 1]);
        bytes.extend_from_slice(&headers);
        bytes.extend_from_slice(b"\0\0\x03\0\x01\0\0\0\x01abc");
        bytes
    }

    fn passed(bytes: &[u8], size: usize) -> (Vec<u8>, bool) {
        let (mut frames, mut out) = (Frames::new(), Vec::new());
        bytes.chunks(size).for_each(|part| frames.pass(part, &mut out));
        (out, frames.pass_all)
    }

    #[test]
    fn a_valid_authority_is_passed_on() {
        for authority in ["localhost:2379", "127.0.0.1:2379", "[::1]:2379"] {
            let bytes = request(authority);
            for size in 1..bytes.len() + 1 {
                assert_eq!(passed(&bytes, size), (bytes.clone(), true));
            }
        }
    }

    #[test]
    fn another_authority_becomes_a_valid_one_of_the_same_length() {
        for authority in ["http://127.0.0.1:2379", "#initially=[http://a:1;http://b:2]", "/a.sock"]
        {
            let bytes = request(authority);
            let (corrected, pass_all) = passed(&bytes, bytes.len());
            assert!(!pass_all && corrected.len() == bytes.len());
            assert_ne!(corrected, bytes);
            let packed = huffman::encode(authority.as_bytes());
            let at = bytes.windows(packed.len()).position(|part| part == packed).unwrap();
            let end = at + packed.len();
            assert_eq!((&corrected[..at], &corrected[end..]), (&bytes[..at], &bytes[end..]));
            let (text, _) = huffman::decode(&corrected[at..end]).unwrap();
            assert_eq!(text.len(), authority.len());
            assert!(Authority::try_from(&*text).is_ok());
            for size in 1..bytes.len() {
                assert_eq!(passed(&bytes, size).0, corrected, "{size}");
            }
        }
        let mut plain = *b"\x83\x01\x08http://a";
        assert_eq!((correct(&mut plain), &plain), (Some(false), b"\x83\x01\x08aaaaaaaa"));
    }

    #[test]
    fn malformed_headers_are_left_alone() {
        for headers in [&b""[..], b"\x41", b"\x41\x05ab", b"\x41\x82\xff\xff", b"\x7f\xff\xff\xff"]
        {
            let mut copy = headers.to_vec();
            assert_eq!(correct(&mut copy), None);
            assert_eq!(copy, headers);
        }
    }
}
