//! Checksums for everything that Quorate members exchange without TLS.
//!
//! TCP's own checksum misses some damage, and none that a host does. The disk's checksums are computed
//! afterwards, so they would certify a changed value.
//!
//! A request has the [header](CHECKSUM_HEADER), and the response has it if the request had. A stream
//! whose response has it consists of checksummed chunks. etcd and earlier releases ignore the header,
//! and never send it.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::{Buf as _, Bytes};
use crc32fast::{Hasher, hash};

/// The CRC-32 of the head and that of the body, in hex. It must precede the headers that it covers,
/// so that no changed line ending can both hide it and alter one of them.
pub const CHECKSUM_HEADER: &str = "x-quorate-checksum";

/// Says that a request has a checksum. One changed bit can hide that header, and the stream that the
/// request opens would then have no checksums for as long as it lasts.
pub const SEALED_HEADER: &str = "x-quorate-sealed";

/// The headers of etcd's protocol. Other headers are not covered, because proxies change them.
const ETCD_HEADERS: [&str; 6] = [
    "x-server-from",
    "x-server-version",
    "x-min-cluster-version",
    "x-etcd-cluster-id",
    "x-raft-to",
    "x-peerurls",
];

/// The size of a chunk's header: the marker, and three big-endian `u32`. These are the length of the
/// data, its CRC-32, and the CRC-32 of the header so far.
pub const CHUNK_HEADER_BYTES: usize = 13;

/// No frame of etcd's streams begins with this byte. So a reader that has missed the response's header
/// fails at once.
const CHUNK_MARKER: u8 = 0xff;

/// Data has changed on its way between two members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("checksum mismatch: data has changed on its way; check the network and both hosts")]
pub struct ChecksumMismatch;

/// The first line of an HTTP message.
#[derive(Clone, Copy, Debug)]
pub enum StartLine<'a> {
    /// The path and the query of a request.
    Request(&'a str, &'a str),
    /// The status of a response.
    Response(u16),
}

/// Returns the value of the [header](CHECKSUM_HEADER) for a message.
pub fn seal<'a>(
    start: StartLine<'_>,
    headers: impl Iterator<Item = (&'a str, &'a [u8])>,
    body: &[u8],
) -> String {
    let body = hash(body);
    format!("{:08x}-{body:08x}", head_checksum(start, headers, body))
}

/// Verifies the head of a message. Returns the check of its body, unless it has no checksum.
///
/// # Errors
/// The head has changed.
pub fn verify_head<'a>(
    start: StartLine<'_>,
    headers: impl Iterator<Item = (&'a str, &'a [u8])>,
) -> Result<Option<BodyCheck>, ChecksumMismatch> {
    let headers = Vec::from_iter(headers);
    plant!(TrustPeerBytes, return Ok(None));
    let find = |wanted| headers.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted));
    let value = match (find(CHECKSUM_HEADER), find(SEALED_HEADER)) {
        (Some((_, value)), _) => value,
        (None, Some(_)) => return Err(ChecksumMismatch),
        (None, None) => return Ok(None),
    };
    let (head, body) = parse(value).ok_or(ChecksumMismatch)?;
    let is_intact = head == head_checksum(start, headers.into_iter(), body);
    is_intact.then(|| Some(BodyCheck::new(body))).ok_or(ChecksumMismatch)
}

fn parse(value: &[u8]) -> Option<(u32, u32)> {
    let (head, body) = str::from_utf8(value).ok()?.split_once('-')?;
    u32::from_str_radix(head, 16).ok().zip(u32::from_str_radix(body, 16).ok())
}

/// The sum depends on neither the order of the headers nor the case of their names.
fn head_checksum<'a>(
    start: StartLine<'_>,
    headers: impl Iterator<Item = (&'a str, &'a [u8])>,
    body: u32,
) -> u32 {
    let start = match start {
        StartLine::Request(path, query) => format!("{path}?{query} {body}"),
        StartLine::Response(status) => format!("{status} {body}"),
    };
    let checksums = headers.filter_map(|(name, value)| {
        let (name, value) = (name.to_ascii_lowercase(), value.trim_ascii());
        let is_covered = name.starts_with("x-quorate-") && name != CHECKSUM_HEADER
            || ETCD_HEADERS.contains(&name.as_str());
        // Servers and proxies omit a header that is empty, or that HTTP cannot carry.
        let is_sent = !value.is_empty() && !value.iter().any(u8::is_ascii_control);
        (is_covered && is_sent).then(|| hash(&[name.as_bytes(), b":", value].concat()))
    });
    checksums.fold(hash(start.as_bytes()), u32::wrapping_add)
}

/// Compares a body with its checksum.
#[derive(Clone, Debug)]
pub struct BodyCheck {
    expected: u32,
    hasher: Hasher,
}

impl BodyCheck {
    fn new(expected: u32) -> Self {
        Self { expected, hasher: Hasher::new() }
    }

    /// Adds the next bytes of the body.
    pub fn update(&mut self, bytes: &[u8]) {
        self.hasher.update(bytes);
    }

    /// Ends the body.
    ///
    /// # Errors
    /// The body has changed.
    pub fn finish(self) -> Result<(), ChecksumMismatch> {
        (self.hasher.finalize() == self.expected).then_some(()).ok_or(ChecksumMismatch)
    }
}

/// Fills in the header of a stream's chunk, which is its first [`CHUNK_HEADER_BYTES`].
///
/// # Panics
/// If the chunk is shorter than that, or has 4 GiB.
pub fn seal_chunk(chunk: &mut [u8]) {
    let (header, data) = chunk.split_at_mut(CHUNK_HEADER_BYTES);
    let len = u32::try_from(data.len()).expect("a chunk has a few frames");
    header[0] = CHUNK_MARKER;
    header[1..5].copy_from_slice(&len.to_be_bytes());
    header[5..9].copy_from_slice(&hash(data).to_be_bytes());
    let checksum = hash(&header[..9]);
    header[9..].copy_from_slice(&checksum.to_be_bytes());
}

/// Verifies the chunks of a stream.
#[derive(Debug, Default)]
pub struct ChunkVerifier {
    header: Vec<u8>,
    /// After the header: how many bytes of the chunk are missing, and their check.
    body: Option<(usize, BodyCheck)>,
    unverified: Vec<Bytes>,
}

impl ChunkVerifier {
    /// Takes the next bytes of the stream, and passes the data of each complete chunk to `accept`.
    ///
    /// # Errors
    /// The stream has changed, and must be closed.
    pub fn push(
        &mut self,
        mut bytes: Bytes,
        mut accept: impl FnMut(&[u8]),
    ) -> Result<(), ChecksumMismatch> {
        while !bytes.is_empty() {
            if let Some((missing, check)) = &mut self.body {
                let data = bytes.split_to(bytes.len().min(*missing));
                *missing -= data.len();
                check.update(&data);
                self.unverified.push(data);
            } else {
                self.read_header(&mut bytes)?;
            }
            if let Some((_, check)) = self.body.take_if(|(missing, _)| *missing == 0) {
                check.finish()?;
                self.unverified.drain(..).for_each(|data| accept(&data));
            }
        }
        Ok(())
    }

    fn read_header(&mut self, bytes: &mut Bytes) -> Result<(), ChecksumMismatch> {
        let len = bytes.len().min(CHUNK_HEADER_BYTES - self.header.len());
        self.header.extend_from_slice(&bytes[..len]);
        bytes.advance(len);
        if self.header.len() == CHUNK_HEADER_BYTES {
            let mut fields = &self.header[1..];
            let (len, expected) = (fields.get_u32(), fields.get_u32());
            if fields.get_u32() != hash(&self.header[..9]) {
                return Err(ChecksumMismatch);
            }
            self.body = Some((len as usize, BodyCheck::new(expected)));
            self.header.clear();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(stream: &[u8], read_len: usize) -> (Vec<u8>, Result<(), ChecksumMismatch>) {
        let (mut verifier, mut data) = (ChunkVerifier::default(), Vec::new());
        let mut reads = stream.chunks(read_len).map(Bytes::copy_from_slice);
        let result = reads.try_for_each(|it| verifier.push(it, |it| data.extend_from_slice(it)));
        (data, result)
    }

    #[test]
    fn stream_yields_only_the_chunks_before_a_changed_bit() {
        let chunks = [&b"first"[..], b"second"].map(|data| {
            let mut chunk = [&[0; CHUNK_HEADER_BYTES], data].concat();
            seal_chunk(&mut chunk);
            chunk
        });
        let stream = chunks.concat();
        for read_len in 1..=stream.len() {
            assert_eq!(read(&stream, read_len), (b"firstsecond".to_vec(), Ok(())));
            for bit in 0..stream.len() * 8 {
                let mut changed = stream.clone();
                changed[bit / 8] ^= 1 << (bit % 8);
                let intact = if bit / 8 < chunks[0].len() { "" } else { "first" };
                assert_eq!(read(&changed, read_len), (intact.into(), Err(ChecksumMismatch)));
            }
        }
    }

    #[test]
    fn sealed_request_is_refused_if_its_checksum_is_hidden() {
        let verify = |names: &[&str]| {
            let headers = names.iter().map(|name| (*name, &b"1"[..]));
            verify_head(StartLine::Request("/raft", ""), headers).map(|check| check.is_some())
        };
        assert_eq!(verify(&["x-quorate-checksul"]), Ok(false));
        assert_eq!(verify(&["x-quorate-checksul", SEALED_HEADER]), Err(ChecksumMismatch));
    }

    #[test]
    fn message_passes_a_proxy_but_not_a_change() {
        let sent = [("X-Quorate-Nonce", "7"), ("X-Server-From", "a"), ("X-Quorate-Links", "")];
        let value = seal(
            StartLine::Response(200),
            sent.iter().map(|(name, it)| (*name, it.as_bytes())),
            b"body",
        );
        let verify = |status, nonce: &str, body: &[u8]| {
            let headers = [
                ("via", "proxy"),
                ("x-server-from", "a"),
                ("x-quorate-nonce", nonce),
                ("X-Quorate-Checksum", &value),
            ];
            let headers = headers.iter().map(|(name, it)| (*name, it.as_bytes()));
            let mut check = verify_head(StartLine::Response(status), headers)?.unwrap();
            check.update(body);
            check.finish()
        };
        assert_eq!(verify(200, "7", b"body"), Ok(()));
        assert_eq!(verify(410, "7", b"body"), Err(ChecksumMismatch));
        assert_eq!(verify(200, "8", b"body"), Err(ChecksumMismatch));
        assert_eq!(verify(200, "7", b"bod"), Err(ChecksumMismatch));
    }
}
