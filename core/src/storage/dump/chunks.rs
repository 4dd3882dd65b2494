//! Encodes the replicated state sequentially, for a stream that cannot seek.
//!
//! The length of each section precedes its content, so the sections are measured first.

use alloc::vec::{self, Vec};
use core::{fmt, iter};

use bytes::Bytes;

use super::{SectionEncoder, StateSnapshot};

/// A chunk ends with the record that brings it to this many bytes, or with a section.
const CHUNK_BYTES: usize = if cfg!(test) { 100 } else { 256 << 10 };

/// Yields the output of [`StateSnapshot::encode`], with only one chunk in memory at a time.
#[derive(Clone)]
pub(crate) struct StateChunks {
    state: StateSnapshot,
    /// The current section, or the next one if `in_section` is false.
    section: SectionEncoder,
    in_section: bool,
    /// The headers of the sections that have not begun.
    headers: vec::IntoIter<Vec<u8>>,
    size: u64,
}

impl StateSnapshot {
    /// Returns the length of the encoding. Takes time linear in the number of records, but reads no
    /// v3 value.
    pub fn encoded_len(&self) -> u64 {
        StateChunks::new(self.clone()).size()
    }
}

impl StateChunks {
    /// Measures the sections: see [`StateSnapshot::encoded_len`].
    pub(crate) fn new(state: StateSnapshot) -> Self {
        let mut headers = Vec::new();
        let mut size = 0;
        let first = SectionEncoder::default();
        for section in iter::successors(Some(first.clone()), |section| section.next(&state)) {
            let len = content_len(section.clone(), &state);
            let header = section.header(&state, len);
            size += header.len() as u64 + len;
            headers.push(header);
        }
        Self { state, section: first, in_section: false, headers: headers.into_iter(), size }
    }

    /// Returns the total length of all chunks.
    pub(crate) const fn size(&self) -> u64 {
        self.size
    }
}

fn content_len(mut section: SectionEncoder, state: &StateSnapshot) -> u64 {
    if let (SectionEncoder::Keys(_), Some(v3)) = (&section, &state.v3) {
        return v3.keys.encoded_len();
    }
    let mut len = 0;
    let mut chunk = Vec::new();
    while !section.write(state, None, CHUNK_BYTES, &mut chunk) {
        len += chunk.len() as u64;
        chunk.clear();
    }
    len + chunk.len() as u64
}

impl Iterator for StateChunks {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        let mut chunk = if self.in_section { Vec::new() } else { self.headers.next()? };
        // The last record may exceed the limit.
        chunk.reserve(CHUNK_BYTES + CHUNK_BYTES / 8);
        self.in_section = !self.section.write(&self.state, None, CHUNK_BYTES, &mut chunk);
        if !self.in_section
            && let Some(next) = self.section.next(&self.state)
        {
            self.section = next;
        }
        Some(chunk.into())
    }
}

impl fmt::Debug for StateChunks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateChunks").field("size", &self.size).finish_non_exhaustive()
    }
}
