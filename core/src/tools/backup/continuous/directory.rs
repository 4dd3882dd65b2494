//! The operations on the directory of a continuous backup, and the order that makes them safe.
//!
//! A follower may write to the directory while a restore reads it, and may be killed at any time.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;

use super::archive::{Archive, POSITION_FILE};
use super::batch::ChangeBatch;
use crate::base::error::Refusal;
use crate::config::host::DiskSpace;
use crate::tools::backup::refusals;

/// The file of changes that is being written.
const PARTIAL: &str = ".quorate-changes.partial";

/// Reads the directory. Each error is the text of the operating system.
pub trait ArchiveFiles {
    /// The path of the directory, for messages.
    fn path(&self) -> &str;

    /// The names of all files. Bytes that are not UTF-8 become replacement characters.
    fn list(&self) -> Result<Vec<String>, String>;

    /// Whether a file exists, or may exist.
    fn exists(&self, name: &str) -> bool;

    /// The first [`Archive::HEADER_BYTES`] of a file, and its length.
    fn read_start(&self, name: &str) -> Result<(Vec<u8>, u64), String>;

    /// The content of a file.
    fn read(&self, name: &str) -> Result<Bytes, String>;
}

/// Changes the directory, and prints. Each error is the text of the operating system.
pub trait ArchiveDir: ArchiveFiles {
    /// A base whose content is durable, but that has no name yet.
    type Base;

    /// Creates a file that does not exist, and makes its content durable.
    fn create(&mut self, name: &str, content: &Bytes) -> Result<(), String>;

    /// Renames a file, and replaces the target.
    fn rename(&mut self, from: &str, to: &str) -> Result<(), String>;

    /// Gives a base its name.
    fn name_base(&mut self, base: Self::Base, name: &str) -> Result<(), String>;

    /// Removes a file, if it exists.
    fn remove(&mut self, name: &str) -> Result<(), String>;

    /// Makes all names durable.
    fn sync(&mut self) -> Result<(), String>;

    /// The space on the volume, if it is known.
    fn space(&self) -> Option<DiskSpace>;

    /// Prints a line for the operator.
    fn print(&mut self, line: &str);
}

/// Reads the headers of all files.
///
/// # Errors
/// The directory cannot be listed.
pub fn scan(dir: &impl ArchiveFiles) -> Result<Archive, Refusal> {
    loop {
        let mut archive = Archive::default();
        // Returns false if the file has vanished, because the listing may then lack its successor.
        let mut add = |name: &str| {
            archive.add(name, || dir.read_start(name));
            name.starts_with('.') || name.contains(char::REPLACEMENT_CHARACTER) || dir.exists(name)
        };
        // This is written last, so all files that it knows of are listed after it.
        let mut is_stable = !dir.exists(POSITION_FILE) || add(POSITION_FILE);
        for name in dir.list().map_err(|cause| refusals::unreadable(dir.path(), &cause))? {
            is_stable &= name == POSITION_FILE || add(&name);
        }
        if is_stable {
            return Ok(archive);
        }
    }
}

/// Reads and verifies a file of changes.
pub(super) fn read_changes(dir: &impl ArchiveFiles, name: &str) -> Result<ChangeBatch, String> {
    ChangeBatch::decode(&dir.read(name)?).map_err(|damage| damage.to_string())
}

/// Writes a file durably. It gets its name only once it is complete.
pub(super) fn write(dir: &mut impl ArchiveDir, name: &str, content: &Bytes) -> Result<(), String> {
    dir.remove(PARTIAL)?;
    dir.create(PARTIAL, content)?;
    dir.rename(PARTIAL, name)?;
    dir.sync()
}

/// The path of `name` in `dir`.
pub fn path_of(dir: &str, name: &str) -> String {
    format!("{}/{name}", dir.strip_suffix('/').unwrap_or(dir))
}
