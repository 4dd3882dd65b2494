//! Notices that another program has replaced a file that this process is writing.

use std::fs::{self, File, Metadata};
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;

/// How much of a write is remembered. It covers the checksum of a batch in the log.
const SAMPLE_BYTES: usize = 32;

/// The offset and the first bytes of a write.
type Sample = (u64, [u8; SAMPLE_BYTES]);

/// A file that is open for reading and writing.
#[derive(Debug)]
pub(crate) struct OpenFile {
    pub(super) file: File,
    latest: Option<Sample>,
    /// The latest write as of the last check, or the first one. Writes that follow an overwrite are intact.
    checked: Option<Sample>,
}

impl OpenFile {
    pub(super) const fn new(file: File) -> Self {
        Self { file, latest: None, checked: None }
    }

    pub(super) fn record_write(&mut self, at: u64, bytes: &[u8]) {
        self.forget_samples(&(at..at + bytes.len() as u64));
        self.latest = bytes.first_chunk().map(|first| (at, *first));
        self.checked = self.checked.or(self.latest);
    }

    /// Forgets the samples in a range that this process changes.
    pub(super) fn forget_samples(&mut self, range: &Range<u64>) {
        for sample in [&mut self.latest, &mut self.checked] {
            sample.take_if(|(at, _)| *at < range.end && range.start < *at + SAMPLE_BYTES as u64);
        }
    }

    /// Whether an older copy was written over the file, as by `cp`, which keeps the inode.
    pub(super) fn is_overwritten(&mut self) -> bool {
        let earlier = std::mem::replace(&mut self.checked, self.latest);
        earlier.into_iter().chain(self.latest).any(|(at, written)| {
            let mut found = [0; SAMPLE_BYTES];
            self.file.read_exact_at(&mut found, at).is_ok() && found != written
        })
    }
}

/// Whether `path` leads to another file than `open`.
pub(super) fn is_other_inode(open: &File, path: &Path) -> bool {
    let id = |meta: Metadata| (meta.dev(), meta.ino());
    matches!((open.metadata().map(id), fs::metadata(path).map(id)), (Ok(a), Ok(b)) if a != b)
}
