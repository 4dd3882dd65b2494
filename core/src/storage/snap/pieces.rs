//! Encodes a snapshot file piece by piece, so that it is never in memory as a whole.
//!
//! The heads of the file and of its sections hold lengths. So each head is written after its content,
//! into a gap that was left for it.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::{fmt, mem};

use bytes::Bytes;
use crc32fast::Hasher;
use serde::{Deserialize, Serialize};

use crate::base::id::{LogId, Owner};
use crate::raft::ConfState;
use crate::storage::checkpoint::Catalog;
use crate::storage::dump::{self, Dump, Section};

/// The pieces of a snapshot file that are still to be encoded.
///
/// It is serialized without its content: a replay takes each piece from the recording.
#[derive(Clone, Serialize, Deserialize)]
pub struct Pieces {
    #[serde(skip)]
    encoder: Option<Box<Encoder>>,
}

/// A piece of a snapshot file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Piece {
    pub(super) writes: Vec<Write>,
    /// What follows, unless the file is complete.
    pub(crate) rest: Option<Pieces>,
}

/// Bytes for an offset of the file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Write {
    pub(super) at: u64,
    #[serde(with = "crate::base::sparse")]
    pub(super) bytes: Bytes,
}

#[derive(Clone)]
struct Encoder {
    owner: Owner,
    last: LogId,
    conf: ConfState,
    dump: Dump,
    version: u32,
    section: Section,
    /// The sections before this one, with their heads.
    data: Sum,
    /// The content of this section so far.
    content: Sum,
}

/// The length and the CRC of bytes that are no longer in memory.
#[derive(Clone, Default)]
struct Sum {
    len: u64,
    crc: Hasher,
}

impl Pieces {
    /// All pieces of the file for a state as of the entry `last`. With a catalog, the v3 records are in
    /// its segments.
    pub(crate) fn new(
        owner: Owner,
        last: LogId,
        conf: ConfState,
        dump: Dump,
        catalog: Option<Arc<Catalog>>,
    ) -> Self {
        let section = Section::first(catalog);
        let version = dump::version(&section.head(&dump, 0));
        let (data, content) = Default::default();
        let encoder = Encoder { owner, last, conf, dump, version, section, data, content };
        Self { encoder: Some(Box::new(encoder)) }
    }

    /// Whether nothing of the snapshot was encoded yet: no piece, and no segment.
    pub fn is_whole(&self) -> bool {
        self.encoder.as_ref().is_some_and(|encoder| {
            encoder.data.len + encoder.content.len == 0
                && matches!(encoder.section, Section::Store(_, None))
        })
    }

    /// Encodes the next piece. It ends with the key that brings it to `enough` bytes, or with a section.
    ///
    /// # Panics
    /// If these pieces were deserialized.
    pub fn encode(self, enough: usize) -> Piece {
        let mut encoder = self.encoder.expect("a replay computes nothing");
        let mut writes = Vec::new();
        let complete = encoder.write(enough, &mut writes);
        Piece { writes, rest: (!complete).then_some(Self { encoder: Some(encoder) }) }
    }
}

impl fmt::Debug for Pieces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pieces").finish_non_exhaustive()
    }
}

impl Piece {
    /// How many bytes it writes.
    pub(crate) fn len(&self) -> u64 {
        self.writes.iter().map(|write| write.bytes.len() as u64).sum()
    }

    /// The same piece with zeros as its content.
    pub(crate) fn blank(&self) -> Self {
        let zeros = |len| alloc::vec![0; len].into();
        let blank = |write: &Write| Write { at: write.at, bytes: zeros(write.bytes.len()) };
        Self { writes: self.writes.iter().map(blank).collect(), rest: self.rest.clone() }
    }
}

impl Encoder {
    /// Adds the writes of one piece. Returns true once the file is complete.
    fn write(&mut self, enough: usize, writes: &mut Vec<Write>) -> bool {
        let mut write = |at, bytes: Vec<u8>| {
            writes.extend((!bytes.is_empty()).then(|| Write { at, bytes: bytes.into() }));
        };
        let section_at = self.head().len() as u64 + self.data.len;
        let content_at = section_at + self.section.head(&self.dump, 0).len() as u64;
        // The last key goes beyond `enough`.
        let room = enough.saturating_add(enough / 8).min(self.dump.bytes() as usize);
        let mut bytes = Vec::with_capacity(room);
        let ended = self.section.write(&self.dump, None, enough, &mut bytes);
        let at = content_at + self.content.len;
        self.content.add(&bytes);
        write(at, bytes);
        if !ended {
            return false;
        }

        let head = self.section.head(&self.dump, self.content.len);
        self.data.add(&head);
        self.data.append(&mem::take(&mut self.content));
        write(section_at, head);
        if let Some(next) = self.section.next(&self.dump) {
            self.section = next;
            return false;
        }

        let (head, mut file) = (self.head(), Sum::default());
        file.add(&head);
        file.append(&self.data);
        write(0, head);
        write(file.len, file.crc.finalize().to_le_bytes().into());
        true
    }

    /// The head of a file that ends before the current section.
    fn head(&self) -> Vec<u8> {
        super::head(self.owner, self.last, &self.conf, self.version, self.data.len)
    }
}

impl Sum {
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
