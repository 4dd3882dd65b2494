//! Reads files from the device for the scrubber. The page cache could hide their damage.

use std::fs::{File, OpenOptions};
use std::io::{self, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use bytes::Bytes;
use memmap2::MmapMut;
use rustix::fs::{Advice, fadvise};

use crate::{mmap, syscall};

/// Direct reads need aligned lengths. No file system has larger blocks.
const ALIGNMENT: usize = 64 << 10;

/// Only a snapshot with a huge v2 store is larger. It is mapped, so that it takes no memory.
const MAX_BYTES: u64 = 128 << 20;

/// Returns at least the first `len` bytes of a file, or all of a shorter one.
pub(super) fn read(path: &Path, len: u64) -> io::Result<Bytes> {
    let cached = File::open(path)?;
    let len = len.min(cached.metadata()?.len());
    if len > MAX_BYTES {
        return mmap::map_checksummed(&cached);
    }
    let direct = OpenOptions::new().read(true).custom_flags(libc::O_DIRECT).open(path);
    match direct.and_then(|file| read_aligned(&file, len as usize)) {
        // The file system does not support direct reads. Evicting the file comes close.
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
            syscall::check("fadvise64", fadvise(&cached, 0, None, Advice::DontNeed));
            read_aligned(&cached, len as usize)
        }
        result => result,
    }
}

fn read_aligned(mut file: &File, len: usize) -> io::Result<Bytes> {
    // A lack of memory must not pass for damage.
    let no_space = |error| io::Error::new(io::ErrorKind::StorageFull, error);
    let mut buffer = MmapMut::map_anon(len.next_multiple_of(ALIGNMENT)).map_err(no_space)?;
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
