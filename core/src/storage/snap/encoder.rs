//! Encodes a snapshot file in chunks, so that it is never in memory as a whole.
//!
//! File and section headers contain lengths. So the encoder leaves a gap for each header, and fills
//! it once the content is written.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::{fmt, mem};

use bytes::Bytes;
use crc32fast::Hasher;
use serde::{Deserialize, Serialize};

use crate::base::id::{LogId, LogOwner};
use crate::raft::ConfState;
use crate::storage::catalog::Catalog;
use crate::storage::dump::{self, SectionEncoder, StateSnapshot};

/// Encodes the remaining chunks of a snapshot file.
///
/// Serialization omits its state, because the replay of a recorded node reads each chunk from the
/// recording.
#[derive(Clone, Serialize, Deserialize)]
pub struct SnapshotEncoder {
    #[serde(skip)]
    encoder: Option<Box<EncoderState>>,
}

/// An encoded chunk of a snapshot file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotChunk {
    pub(super) writes: Vec<FileWrite>,
    /// The encoder for the next chunk, or `None` if the file is complete.
    pub(crate) rest: Option<SnapshotEncoder>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct FileWrite {
    pub(super) at: u64,
    #[serde(with = "crate::base::sparse")]
    pub(super) bytes: Bytes,
}

#[derive(Clone)]
struct EncoderState {
    owner: LogOwner,
    last: LogId,
    conf: ConfState,
    state: StateSnapshot,
    version: u32,
    section: SectionEncoder,
    /// The finished sections, with their headers.
    data: RunningCrc,
    /// The content of the current section so far.
    content: RunningCrc,
}

/// The length and the CRC of bytes that are no longer in memory.
#[derive(Clone, Default)]
struct RunningCrc {
    len: u64,
    crc: Hasher,
}

impl SnapshotEncoder {
    /// Creates an encoder for the state at the entry `last`. With a catalog, it writes a
    /// checkpoint.
    pub(crate) fn new(
        owner: LogOwner,
        last: LogId,
        conf: ConfState,
        state: StateSnapshot,
        catalog: Option<Arc<Catalog>>,
    ) -> Self {
        let section = SectionEncoder::first(catalog);
        let version = dump::version(&section.header(&state, 0));
        let (data, content) = Default::default();
        let encoder = EncoderState { owner, last, conf, state, version, section, data, content };
        Self { encoder: Some(Box::new(encoder)) }
    }

    /// Whether no part of the snapshot has been encoded yet, neither a chunk nor a segment.
    pub fn is_unstarted(&self) -> bool {
        self.encoder.as_ref().is_some_and(|encoder| {
            encoder.data.len + encoder.content.len == 0
                && matches!(encoder.section, SectionEncoder::Store(_, None))
        })
    }

    /// Encodes the whole file in memory.
    pub(crate) fn into_file(self) -> Bytes {
        let mut file = Vec::new();
        let mut rest = Some(self);
        while let Some(chunk) = rest.map(|rest| rest.encode(1 << 20)) {
            for FileWrite { at, bytes } in chunk.writes {
                let range = at as usize..at as usize + bytes.len();
                file.resize(file.len().max(range.end), 0);
                file[range].copy_from_slice(&bytes);
            }
            rest = chunk.rest;
        }
        file.into()
    }

    /// Encodes the next chunk. It ends with the key that reaches `limit` bytes, or with a section.
    ///
    /// # Panics
    /// If the encoder was deserialized.
    pub fn encode(self, limit: usize) -> SnapshotChunk {
        let mut encoder = self.encoder.expect("a replay does not run encoders");
        let mut writes = Vec::new();
        let complete = encoder.write(limit, &mut writes);
        SnapshotChunk { writes, rest: (!complete).then_some(Self { encoder: Some(encoder) }) }
    }
}

impl fmt::Debug for SnapshotEncoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SnapshotEncoder").finish_non_exhaustive()
    }
}

impl SnapshotChunk {
    /// Returns the number of bytes to write.
    pub(crate) fn len(&self) -> u64 {
        self.writes.iter().map(|write| write.bytes.len() as u64).sum()
    }

    /// Returns a copy whose content is zeroed, for a recording.
    pub(crate) fn zeroed(&self) -> Self {
        let zeros = |len| alloc::vec![0; len].into();
        let zeroed =
            |write: &FileWrite| FileWrite { at: write.at, bytes: zeros(write.bytes.len()) };
        Self { writes: self.writes.iter().map(zeroed).collect(), rest: self.rest.clone() }
    }
}

impl EncoderState {
    /// Appends the writes of one chunk. Returns true once the file is complete.
    fn write(&mut self, limit: usize, writes: &mut Vec<FileWrite>) -> bool {
        let mut write = |at, bytes: Vec<u8>| {
            writes.extend((!bytes.is_empty()).then(|| FileWrite { at, bytes: bytes.into() }));
        };
        let section_at = self.header().len() as u64 + self.data.len;
        let content_at = section_at + self.section.header(&self.state, 0).len() as u64;
        let expected = match self.section {
            SectionEncoder::Store(..) => self.state.store.bytes(),
            SectionEncoder::Keys(_) => self.state.bytes(),
            SectionEncoder::Manifest(_) | SectionEncoder::Users | SectionEncoder::Alarms => 0,
        };
        // The last key may exceed `limit`.
        let capacity = limit.saturating_add(limit / 8).min(expected as usize);
        let mut bytes = Vec::with_capacity(capacity);
        let done = self.section.write(&self.state, None, limit, &mut bytes);
        let at = content_at + self.content.len;
        self.content.add(&bytes);
        write(at, bytes);
        if !done {
            return false;
        }

        let header = self.section.header(&self.state, self.content.len);
        self.data.add(&header);
        self.data.append(&mem::take(&mut self.content));
        write(section_at, header);
        if let Some(next) = self.section.next(&self.state) {
            self.section = next;
            return false;
        }

        let header = self.header();
        let mut file = RunningCrc::default();
        file.add(&header);
        file.append(&self.data);
        write(0, header);
        write(file.len, file.crc.finalize().to_le_bytes().into());
        true
    }

    /// Returns the file header for the finished sections.
    fn header(&self) -> Vec<u8> {
        super::encode_header(self.owner, self.last, &self.conf, self.version, self.data.len)
    }
}

impl RunningCrc {
    fn add(&mut self, bytes: &[u8]) {
        self.len += bytes.len() as u64;
        self.crc.update(bytes);
    }

    fn append(&mut self, next: &Self) {
        self.len += next.len;
        self.crc.combine(&next.crc);
    }
}

#[cfg(test)]
mod tests;
