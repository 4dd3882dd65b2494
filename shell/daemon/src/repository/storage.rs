//! What a disk and a bucket have in common. Paths are as the operator writes them.

use std::io::{self, Read, Write};

use bytes::Bytes;

/// Has the header of a backup, or that of a file which is encrypted for dozens of classic keys.
pub(super) const START_BYTES: u64 = 4096;

/// The first [`START_BYTES`] of a file, and its length.
pub(super) type StoredStart = (Bytes, u64);

/// Stores bytes, whatever they mean.
pub(super) trait Storage: Send + Sync {
    fn is_dir(&self, path: &str) -> bool;

    /// Whether a file exists, or may exist.
    fn exists(&self, path: &str) -> bool;

    fn list(&self, dir: &str) -> io::Result<Vec<String>>;

    /// Returns a stream of the file, and its length.
    fn open(&self, path: &str) -> io::Result<(Box<dyn Read>, u64)>;

    fn read(&self, path: &str) -> io::Result<Bytes>;

    fn read_starts(&self, paths: &[String]) -> Vec<io::Result<StoredStart>>;

    /// Announces the files that will probably be [read](Self::read) next.
    fn read_ahead(&self, _paths: &[String]) {}

    /// Fails early if the file could not be created.
    fn prepare_file(&self, path: &str) -> io::Result<()>;

    /// Makes a directory ready for this job, until the result is dropped.
    fn prepare_dir(&self, dir: &str) -> io::Result<Box<dyn Send>>;

    /// Begins a file of about `len` bytes.
    fn create(&self, path: &str, len: u64) -> io::Result<Box<dyn NewFile>>;

    /// Writes a small file durably. It may exist only with `replaces`.
    fn write(&self, dir: &str, name: &str, content: &Bytes, replaces: bool) -> io::Result<()>;

    /// Removes those of the files that exist.
    fn remove(&self, paths: &[String]) -> io::Result<()>;

    /// Makes the names in a directory durable.
    fn sync(&self, _dir: &str) -> io::Result<()> {
        Ok(())
    }
}

/// A file that is invisible until it is committed, and is discarded otherwise.
pub(super) trait NewFile: Write {
    /// Makes the bytes durable, verifies them, and gives them the name unless another file has that.
    fn commit(self: Box<Self>) -> io::Result<()>;
}
