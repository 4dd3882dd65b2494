//! The backup file format, with a streaming writer and reader.
//!
//! The encoded state is split into chunks of 64 KiB. The header and each chunk are followed by the
//! CRC of the whole file up to that point. So a reader detects corruption at once, and locates it.
//!
//! Format version 1, little-endian: magic (8), version (4), zero (4), backup ID (16); member ID,
//! cluster ID, last entry's term, last entry's index, v2 store index, Unix time in nanoseconds,
//! length of the state (8 each); CRC (4). Then each chunk with its CRC (4).

use alloc::vec::Vec;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use super::BackupHeader;
use crate::base::id::{ClusterId, LogId, MemberId};
use crate::base::time::WallTime;
use crate::storage::dump::{StateChunks, StateSnapshot};
use crate::storage::wal::cursor::Cursor;

const MAGIC: [u8; 8] = *b"QUORBKP\n";
const VERSION: u32 = 1;
const CRC_LEN: usize = 4;

/// Magic, version and zero.
const PREAMBLE_LEN: usize = 16;
/// The header without its CRC.
const HEADER_LEN: usize = PREAMBLE_LEN + 16 + 7 * 8;

/// The size of a chunk, without its CRC.
pub const CHUNK_BYTES: usize = 64 << 10;

/// Why a file is not a complete backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// The file does not start with the magic bytes.
    #[error("it is not a backup")]
    Foreign,
    /// The file was written by a later release.
    #[error("it has format version {0}, which this release cannot read")]
    Version(u32),
    /// A CRC is wrong.
    #[error("the {len} bytes at offset {at} have a wrong checksum")]
    Checksum {
        /// The offset of the corrupt chunk.
        at: u64,
        /// The length of the corrupt chunk in bytes.
        len: u64,
    },
    /// The file is truncated.
    #[error("it ends at offset {at}, and {missing} bytes are missing")]
    Short {
        /// The length of the file in bytes.
        at: u64,
        /// How many bytes are missing, at least.
        missing: u64,
    },
    /// The file has trailing data.
    #[error("it has extra data after its end at offset {at}")]
    Long {
        /// The offset at which the file should end.
        at: u64,
    },
}

/// An iterator over the chunks of a backup file.
#[derive(Debug)]
pub struct BackupWriter {
    header: Option<BackupHeader>,
    /// The bytes of the state that are encoded, but not yet returned.
    dump: Bytes,
    /// The part of the state that is still to be encoded.
    chunks: Option<StateChunks>,
    crc: crc32fast::Hasher,
}

impl BackupWriter {
    /// Writes the encoded state `dump`. Its length replaces the one in `header`.
    pub fn new(header: BackupHeader, dump: Bytes) -> Self {
        let header = Some(BackupHeader { len: dump.len() as u64, ..header });
        Self { header, dump, chunks: None, crc: crc32fast::Hasher::new() }
    }

    /// Encodes `state` lazily, so it is never in memory as a whole. Its encoded length replaces the
    /// one in `header`; see [`StateSnapshot::encoded_len`] for the cost.
    pub fn streaming(header: BackupHeader, state: StateSnapshot) -> Self {
        let chunks = StateChunks::new(state);
        let header = Some(BackupHeader { len: chunks.size(), ..header });
        Self { header, dump: Bytes::new(), chunks: Some(chunks), crc: crc32fast::Hasher::new() }
    }

    /// The first bytes of a file with this header.
    pub fn encode_header(header: &BackupHeader) -> Vec<u8> {
        let mut out = encode(header);
        out.put_u32_le(crc32fast::hash(&out));
        out
    }

    fn append_crc(&mut self, mut out: Vec<u8>) -> Bytes {
        self.crc.update(&out);
        let crc = self.crc.clone().finalize().to_le_bytes();
        self.crc.update(&crc);
        out.put_slice(&crc);
        out.into()
    }
}

impl Iterator for BackupWriter {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        if let Some(header) = self.header.take() {
            return Some(self.append_crc(encode(&header)));
        }
        let mut out = Vec::with_capacity(CHUNK_BYTES + CRC_LEN);
        while out.len() < CHUNK_BYTES {
            if self.dump.is_empty() {
                let Some(chunk) = self.chunks.as_mut().and_then(StateChunks::next) else { break };
                self.dump = chunk;
            }
            out.put((&mut self.dump).take(CHUNK_BYTES - out.len()));
        }
        (!out.is_empty()).then(|| self.append_crc(out))
    }
}

/// Verifies a backup incrementally, as its bytes arrive.
#[derive(Debug)]
pub struct BackupReader {
    buffer: BytesMut,
    /// The file offset of `buffer`.
    at: u64,
    crc: crc32fast::Hasher,
    header: Option<BackupHeader>,
    /// The bytes of the encoded state that are still to come.
    remaining: u64,
    dump: Option<BytesMut>,
}

impl BackupReader {
    /// A reader that only checks the backup.
    pub fn checking() -> Self {
        Self {
            buffer: BytesMut::new(),
            at: 0,
            crc: crc32fast::Hasher::new(),
            header: None,
            remaining: 0,
            dump: None,
        }
    }

    /// A reader that also retains the encoded state.
    pub fn keeping() -> Self {
        Self { dump: Some(BytesMut::new()), ..Self::checking() }
    }

    /// Consumes the next bytes of the file.
    ///
    /// # Errors
    /// The bytes are corrupt. The reader must not be used after that.
    pub fn push(&mut self, bytes: &[u8]) -> Result<(), BackupError> {
        self.buffer.put_slice(bytes);
        loop {
            let len = match self.header {
                None => {
                    check_preamble(&self.buffer)?;
                    HEADER_LEN
                }
                Some(_) if self.remaining > 0 => self.next_chunk_len(),
                Some(_) if self.buffer.is_empty() => return Ok(()),
                Some(_) => return Err(BackupError::Long { at: self.at }),
            };
            if self.buffer.len() < len + CRC_LEN {
                return Ok(());
            }
            self.read_chunk(len)?;
        }
    }

    /// The header, once its bytes have arrived.
    pub const fn header(&self) -> Option<&BackupHeader> {
        self.header.as_ref()
    }

    /// Removes and returns the verified bytes of the state that have been retained so far.
    pub fn drain(&mut self) -> Bytes {
        self.dump.as_mut().map(|dump| dump.split().freeze()).unwrap_or_default()
    }

    /// Returns the header, and the encoded state if it was retained, at the end of the file.
    ///
    /// # Errors
    /// The file is truncated.
    pub fn finish(self) -> Result<(BackupHeader, Bytes), BackupError> {
        let at = self.at + self.buffer.len() as u64;
        let expected_len = match self.header {
            None => (HEADER_LEN + CRC_LEN) as u64,
            Some(_) if self.remaining == 0 => self.at,
            Some(_) => {
                let chunks = self.remaining.div_ceil(CHUNK_BYTES as u64);
                self.at.saturating_add(self.remaining).saturating_add(chunks * CRC_LEN as u64)
            }
        };
        match self.header {
            Some(header) if expected_len == at => {
                Ok((header, self.dump.unwrap_or_default().freeze()))
            }
            _ => Err(BackupError::Short { at, missing: expected_len - at }),
        }
    }

    fn next_chunk_len(&self) -> usize {
        usize::try_from(self.remaining).map_or(CHUNK_BYTES, |remaining| remaining.min(CHUNK_BYTES))
    }

    fn read_chunk(&mut self, len: usize) -> Result<(), BackupError> {
        let bytes = self.buffer.split_to(len);
        let crc = self.buffer.split_to(CRC_LEN);
        self.crc.update(&bytes);
        if self.crc.clone().finalize().to_le_bytes() != crc[..] {
            return Err(BackupError::Checksum { at: self.at, len: (len + CRC_LEN) as u64 });
        }
        self.crc.update(&crc);
        let at = self.at;
        self.at += (len + CRC_LEN) as u64;
        if self.header.is_none() {
            let header = decode(&bytes).ok_or(BackupError::Checksum { at, len: self.at })?;
            self.remaining = header.len;
            self.header = Some(header);
        } else {
            self.remaining -= len as u64;
            if let Some(dump) = &mut self.dump {
                dump.put_slice(&bytes);
            }
        }
        Ok(())
    }
}

/// Checks as much of the preamble as has arrived. The version is checked before the CRC, because a
/// later format may keep its CRC elsewhere.
fn check_preamble(prefix: &[u8]) -> Result<(), BackupError> {
    let len = prefix.len().min(MAGIC.len());
    if prefix[..len] != MAGIC[..len] {
        return Err(BackupError::Foreign);
    }
    let version = prefix.get(MAGIC.len()..).and_then(|rest| rest.first_chunk().copied());
    match version.map(u32::from_le_bytes) {
        None | Some(VERSION) => Ok(()),
        Some(version) => Err(BackupError::Version(version)),
    }
}

fn encode(header: &BackupHeader) -> Vec<u8> {
    let mut out = Vec::with_capacity(HEADER_LEN);
    out.put_slice(&MAGIC);
    out.put_u32_le(VERSION);
    out.put_u32_le(0);
    out.put_slice(&header.id);
    for number in [
        header.member.0,
        header.cluster.0,
        header.last.term,
        header.last.index,
        header.store_index,
        header.taken.unix_nanos().cast_unsigned(),
        header.len,
    ] {
        out.put_u64_le(number);
    }
    out
}

fn decode(bytes: &[u8]) -> Option<BackupHeader> {
    let mut cursor = Cursor::new(&bytes[PREAMBLE_LEN..]);
    Some(BackupHeader {
        id: cursor.array()?,
        member: MemberId(cursor.u64()?),
        cluster: ClusterId(cursor.u64()?),
        last: LogId { term: cursor.u64()?, index: cursor.u64()? },
        store_index: cursor.u64()?,
        taken: WallTime::from_unix_nanos(cursor.u64()?.cast_signed()),
        len: cursor.u64()?,
    })
}
