//! Reads and writes files that have blocks which the disk cannot read. Those read as zeros, so the core
//! finds a wrong checksum, and needs no second kind of damage.

use std::fs::File;
use std::io::{self, Read as _};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use bytes::Bytes;
use quorate_core::storage::wal::unreadable::mark_unreadable_log_end;

use crate::mmap;

/// The smallest unit in which reads fail.
const PAGE_BYTES: usize = 4096;

const CHUNK_BYTES: usize = 128 << 10;

/// Whether the device, or a checksum of the file system, has failed.
pub(crate) fn is_disk_fault(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EIO | libc::EBADMSG | libc::EUCLEAN))
}

/// Reads a whole file.
pub(super) fn read(path: &Path) -> io::Result<Bytes> {
    match read_sparsely(path) {
        Err(error) if is_disk_fault(&error) => {
            let file = File::open(path)?;
            let len = file.metadata()?.len();
            let (content, bad_bytes) = read_pages(len, |page, at| file.read_exact_at(page, at))?;
            if bad_bytes > 0 {
                tracing::error!(
                    event = "file_unreadable",
                    "the disk cannot read {bad_bytes} bytes of {}",
                    path.display()
                );
            }
            Ok(content)
        }
        result => result.map(Bytes::from),
    }
}

/// Reads a file into zeroed memory, and leaves the pages untouched that stay zero. Those take no
/// memory, and most of the last log file is preallocated zeros.
fn read_sparsely(path: &Path) -> io::Result<Vec<u8>> {
    static ZEROS: [u8; CHUNK_BYTES] = [0; CHUNK_BYTES];
    let mut file = File::open(path)?;
    let mut content = vec![0; file.metadata()?.len() as usize];
    let mut buffer = vec![0; CHUNK_BYTES.min(content.len())];
    for chunk in content.chunks_mut(CHUNK_BYTES) {
        let read = &mut buffer[..chunk.len()];
        file.read_exact(read)?;
        if *read != ZEROS[..read.len()] {
            chunk.copy_from_slice(read);
        }
    }
    // A directory, or a file that does not report its length.
    file.read_to_end(&mut content)?;
    Ok(content)
}

/// Copies a file of `len` bytes to the heap. Also returns how many of them the disk cannot read.
pub(crate) fn read_pages(
    len: u64,
    read_at: impl Fn(&mut [u8], u64) -> io::Result<()>,
) -> io::Result<(Bytes, u64)> {
    let (mut content, unreadable) = read_or_zero(len, read_at)?;
    mark_unreadable_log_end(&mut content, &unreadable);
    Ok((content.into(), unreadable.iter().map(|page| page.len() as u64).sum()))
}

/// Reads `len` bytes. Also returns the pages that are zero because the disk cannot read them.
fn read_or_zero(
    len: u64,
    read_at: impl Fn(&mut [u8], u64) -> io::Result<()>,
) -> io::Result<(Vec<u8>, Vec<Range<usize>>)> {
    let mut content = vec![0; len as usize];
    let mut unreadable = Vec::new();
    for (page, at) in content.chunks_mut(PAGE_BYTES).zip((0..).step_by(PAGE_BYTES)) {
        match read_at(page, at as u64) {
            Err(error) if is_disk_fault(&error) => {
                page.fill(0);
                unreadable.push(at..at + page.len());
            }
            result => result?,
        }
    }
    Ok((content, unreadable))
}

/// Writes at an offset. Returns whether that has replaced unreadable bytes by zeros.
///
/// The kernel reads a page before it changes a part of it. So a bad block ahead of the log would fail the
/// same write after each restart. Whole pages need no read, and make the disk replace the block.
pub(super) fn write(file: &File, bytes: &[u8], at: u64) -> io::Result<bool> {
    let error = match file.write_all_at(bytes, at) {
        Err(error) if is_disk_fault(&error) => error,
        result => return result.map(|()| false),
    };
    let (page, end) = (mmap::page_bytes() as u64, at + bytes.len() as u64);
    let start = at - at % page;
    let len = end.next_multiple_of(page).min(file.metadata()?.len()).saturating_sub(start);
    let (mut pages, unreadable) =
        read_or_zero(len, |page, offset| file.read_exact_at(page, start + offset))?;
    if unreadable.is_empty() {
        return Err(error);
    }
    pages.resize(len.max(end - start) as usize, 0);
    pages[(at - start) as usize..][..bytes.len()].copy_from_slice(bytes);
    file.write_all_at(&pages, start).map(|()| true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bad_sector_costs_only_its_page() {
        let failing_with = |code| {
            read_pages(2 * PAGE_BYTES as u64 + 5, |page, at| {
                page.fill(7);
                if at == PAGE_BYTES as u64 {
                    Err(io::Error::from_raw_os_error(code))
                } else {
                    Ok(())
                }
            })
        };
        let expected = [&[7; PAGE_BYTES][..], &[0; PAGE_BYTES], &[7; 5]].concat();
        assert_eq!(failing_with(libc::EIO).unwrap(), (expected.into(), PAGE_BYTES as u64));
        assert!(failing_with(libc::EACCES).is_err());
    }
}
