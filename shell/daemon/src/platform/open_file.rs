//! A file that this process is writing. It keeps small syncs cheap, and notices if another program
//! replaces it.

use std::fs::{self, File, Metadata};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;

/// How much of a write is remembered. It covers the checksum of a batch in the log.
const SAMPLE_BYTES: usize = 32;

/// How many zeros follow a small write into preallocated space. Larger writes amortize their sync.
const ZEROED_BYTES: u64 = 128 << 10;
const SMALL_WRITE_BYTES: usize = 16 << 10;

/// After a larger write, so many small ones get no zeros: under load, large ones would overwrite them.
const PAUSED_WRITES: u8 = 8;

/// Zeros are written page by page, or the kernel would cache and dirty them in larger units.
const PAGE_BYTES: u64 = 4096;

/// The offset and the first bytes of a write.
type Sample = (u64, [u8; SAMPLE_BYTES]);

/// A file that is open for reading and writing.
#[derive(Debug)]
pub(crate) struct OpenFile {
    pub(super) file: File,
    /// The preallocated space after all that was ever written.
    pub(super) unwritten: Range<u64>,
    /// How many more small writes get no zeros.
    pause: u8,
    /// Whether a write has replaced an unreadable page since the last check.
    has_lost_page: bool,
    latest: Option<Sample>,
    /// The latest write as of the last check, or the first one. Writes that follow an overwrite are intact.
    checked: Option<Sample>,
}

impl OpenFile {
    pub(super) const fn new(file: File) -> Self {
        Self { file, unwritten: 0..0, pause: 0, has_lost_page: false, latest: None, checked: None }
    }

    pub(super) fn write(&mut self, at: u64, bytes: &[u8]) -> io::Result<()> {
        let end = at + bytes.len() as u64;
        self.forget_samples(&(at..end));
        self.latest = bytes.first_chunk().map(|first| (at, *first));
        self.checked = self.checked.or(self.latest);
        let is_small = bytes.len() <= SMALL_WRITE_BYTES;
        self.pause = if is_small { self.pause.saturating_sub(1) } else { PAUSED_WRITES };
        if end > self.unwritten.start {
            self.unwritten.start = end.next_multiple_of(PAGE_BYTES);
            if self.pause == 0 {
                self.zero_ahead();
            }
        }
        self.has_lost_page |= super::bad_blocks::write(&self.file, bytes, at)?;
        Ok(())
    }

    /// The first write to a preallocated block changes the file's metadata, which doubles the cost of
    /// its sync. So one sync does that for many. Unlike a reused file, this leaves no stale records.
    fn zero_ahead(&mut self) {
        let end = self.unwritten.end.min(self.unwritten.start + ZEROED_BYTES);
        // A failure changes nothing, because the space reads as zeros anyway.
        while self.unwritten.start + PAGE_BYTES <= end
            && self.file.write_all_at(&[0; PAGE_BYTES as usize], self.unwritten.start).is_ok()
        {
            self.unwritten.start += PAGE_BYTES;
        }
    }

    /// Forgets the samples in a range that this process changes.
    pub(super) fn forget_samples(&mut self, range: &Range<u64>) {
        for sample in [&mut self.latest, &mut self.checked] {
            sample.take_if(|(at, _)| *at < range.end && range.start < *at + SAMPLE_BYTES as u64);
        }
    }

    /// Whether the latest writes have changed since the last call: by damage, or by a `cp` over the file.
    pub(super) fn has_lost_writes(&mut self) -> bool {
        let earlier = std::mem::replace(&mut self.checked, self.latest);
        let has_changed = earlier.into_iter().chain(self.latest).any(|(at, written)| {
            let mut found = [0; SAMPLE_BYTES];
            self.file.read_exact_at(&mut found, at).is_ok() && found != written
        });
        if has_changed {
            self.forget_samples(&(0..u64::MAX));
        }
        std::mem::take(&mut self.has_lost_page) || has_changed
    }
}

/// Whether `path` leads to another file than `open`.
pub(super) fn is_other_inode(open: &File, path: &Path) -> bool {
    let id = |meta: Metadata| (meta.dev(), meta.ino());
    matches!((open.metadata().map(id), fs::metadata(path).map(id)), (Ok(a), Ok(b)) if a != b)
}
