//! Encodes a dump from its first byte to its last, for a stream that cannot seek.
//!
//! The length of each section precedes its content, so the sections are measured first.

use alloc::vec::{self, Vec};
use core::{fmt, iter};

use bytes::Bytes;

use super::{Dump, Section};

/// A chunk ends with the record that brings it to this many bytes, or with a section.
const CHUNK: usize = if cfg!(test) { 100 } else { 256 << 10 };

/// The bytes of [`Dump::encode`], of which only one chunk is in memory.
pub(crate) struct Chunks {
    dump: Dump,
    /// The section that has begun, or the last one that has ended.
    section: Section,
    has_begun: bool,
    /// The heads of the sections that have not begun.
    heads: vec::IntoIter<Vec<u8>>,
    size: u64,
}

impl Dump {
    /// The length of what [`encode`](Self::encode) returns. It takes time in proportion to the number
    /// of records, but reads no v3 value.
    pub fn encoded_len(&self) -> u64 {
        Chunks::new(self.clone()).size()
    }
}

impl Chunks {
    /// Measures the dump: see [`Dump::encoded_len`].
    pub(crate) fn new(dump: Dump) -> Self {
        let (mut heads, mut size) = (Vec::new(), 0);
        for section in iter::successors(Some(Section::default()), |section| section.next(&dump)) {
            let len = content_len(section.clone(), &dump);
            let head = section.head(&dump, len);
            size += head.len() as u64 + len;
            heads.push(head);
        }
        Self { dump, section: Section::default(), has_begun: false, heads: heads.into_iter(), size }
    }

    /// The bytes of all chunks together.
    pub(crate) const fn size(&self) -> u64 {
        self.size
    }
}

fn content_len(mut section: Section, dump: &Dump) -> u64 {
    if let (Section::Keys(_), Some(v3)) = (&section, &dump.v3) {
        return v3.keys.encoded_len();
    }
    let (mut len, mut chunk, mut ended) = (0, Vec::new(), false);
    while !ended {
        chunk.clear();
        ended = section.write(dump, None, CHUNK, &mut chunk);
        len += chunk.len() as u64;
    }
    len
}

impl Iterator for Chunks {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        let mut chunk = if self.has_begun { Vec::new() } else { self.heads.next()? };
        // The last record goes beyond the size.
        chunk.reserve(CHUNK + CHUNK / 8);
        self.has_begun = !self.section.write(&self.dump, None, CHUNK, &mut chunk);
        if !self.has_begun
            && let Some(next) = self.section.next(&self.dump)
        {
            self.section = next;
        }
        Some(chunk.into())
    }
}

impl fmt::Debug for Chunks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Chunks").field("size", &self.size).finish_non_exhaustive()
    }
}
