//! Reads files from the device for the scrubber. The page cache could hide their damage.

use std::fs::{File, OpenOptions};
use std::io::{self, Read as _};
use std::num::NonZero;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::LazyLock;

use bytes::Bytes;
use memmap2::MmapMut;
use rustix::fs::{Advice, fadvise};

use crate::{memory, mmap, syscall};

/// Direct reads need aligned lengths. No file system has larger blocks.
const ALIGNMENT: usize = 64 << 10;

/// The largest file that is read into a buffer. A log file or a snapshot may be half as large as the memory
/// of a small member.
static MAX_BUFFER_BYTES: LazyLock<u64> =
    LazyLock::new(|| (memory::limit().unwrap_or(u64::MAX) / 16).min(128 << 20));

/// Returns the first `len` bytes of a file or a few more, or all of a shorter one.
pub(super) fn read(path: &Path, len: u64) -> io::Result<Bytes> {
    read_within(path, len, *MAX_BUFFER_BYTES)
}

fn read_within(path: &Path, len: u64, max_buffer_bytes: u64) -> io::Result<Bytes> {
    let cached = File::open(path)?;
    let len = len.min(cached.metadata()?.len());
    // Where a direct read is impossible, evicting the file comes close.
    let evict =
        || syscall::check("fadvise64", fadvise(&cached, 0, NonZero::new(len), Advice::DontNeed));
    if len > max_buffer_bytes {
        // The kernel can reclaim mapped pages. The end of a log file still changes, so it is cut off.
        evict();
        let mut mapped = mmap::map_checksummed(&cached).map_err(not_damage)?;
        mapped.truncate(len as usize);
        return Ok(mapped);
    }
    let direct = OpenOptions::new().read(true).custom_flags(libc::O_DIRECT).open(path);
    match direct.and_then(|file| read_aligned(&file, len as usize)) {
        // The file system does not support direct reads.
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
            evict();
            read_aligned(&cached, len as usize)
        }
        result => result,
    }
}

/// A lack of memory must not pass for damage.
fn not_damage(error: io::Error) -> io::Error {
    io::Error::new(io::ErrorKind::StorageFull, error)
}

fn read_aligned(mut file: &File, len: usize) -> io::Result<Bytes> {
    let mut buffer = MmapMut::map_anon(len.next_multiple_of(ALIGNMENT)).map_err(not_damage)?;
    let mut filled = 0;
    while filled < len {
        // Short reads let the syncs of the log pass.
        let end = buffer.len().min(filled + (1 << 20));
        match file.read(&mut buffer[filled..end])? {
            0 => break,
            count => filled += count,
        }
    }
    Ok(Bytes::from_owner(buffer).slice(..filled))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn file_above_the_limit_takes_no_buffer() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let content = Vec::from_iter((0..300_000_u32).map(|at| (at % 251) as u8));
        fs::write(&path, &content).unwrap();
        for (limit, is_mapped) in [(200_000, false), (199_999, true)] {
            let bytes = read_within(&path, 200_000, limit).unwrap();
            assert!(bytes.starts_with(&content[..200_000]));
            let maps = fs::read_to_string("/proc/self/maps").unwrap();
            assert_eq!(maps.contains(path.to_str().unwrap()), is_mapped);
        }
    }
}
