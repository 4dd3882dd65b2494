//! The operations on the directory of a continuous backup, and the order that makes them safe.
//!
//! A follower may write to the directory while a restore reads it, and may be killed at any time.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;

use super::archive::{Archive, FileStart, POSITION_FILE};
use super::batch::{ChangeBatch, Fingerprint};
use crate::base::error::Refusal;
use crate::config::host::DiskSpace;
use crate::tools::backup::refusals;

/// The file of changes that is being written.
const PARTIAL: &str = ".quorate-changes.partial";

/// How many files of changes a reader announces before it needs them.
pub(super) const READ_AHEAD_FILES: usize = 8;

/// Reads a directory, or a prefix in a bucket. Each error is a cause for the operator.
pub trait ArchiveFiles {
    /// The path of the directory, for messages.
    fn path(&self) -> &str;

    /// The names of all files. Bytes that are not UTF-8 become replacement characters.
    fn list(&self) -> Result<Vec<String>, String>;

    /// Whether a file exists, or may exist.
    fn exists(&self, name: &str) -> bool;

    /// The clear text of a file.
    fn read(&self, name: &str) -> Result<Bytes, String>;

    /// The start of each file. A bucket reads several at once.
    fn read_starts(&self, names: &[String]) -> Vec<Result<FileStart, String>> {
        names.iter().map(|name| self.read(name).map(|content| FileStart::of(&content))).collect()
    }

    /// Announces the files that will probably be read next.
    fn read_ahead(&self, _names: &[String]) {}
}

/// Changes the directory, and prints. Each error is a cause for the operator.
pub trait ArchiveDir: ArchiveFiles {
    /// Writes a file durably. It gets its name only once it is complete. Only the position is replaced.
    fn write(&mut self, name: &str, content: &Bytes) -> Result<(), String>;

    /// Removes those of the files that exist.
    fn remove(&mut self, names: &[String]) -> Result<(), String>;

    /// Makes all names durable.
    fn sync(&mut self) -> Result<(), String>;

    /// The fingerprint of a file of changes. An encrypted file has it in its label.
    fn read_fingerprint(&self, name: &str) -> Option<Fingerprint> {
        ChangeBatch::decode(&self.read(name).ok()?).ok()?.fingerprint()
    }

    /// The space on the volume, if it is known.
    fn space(&self) -> Option<DiskSpace>;

    /// Prints a line for the operator.
    fn print(&mut self, line: &str);
}

/// The system calls with which a directory on a disk implements [`ArchiveDir::write`].
pub trait DirSyscalls {
    /// The cause of a failure.
    type Error;

    /// Creates a file that does not exist, and makes its content durable.
    fn create(&mut self, name: &str, content: &Bytes) -> Result<(), Self::Error>;

    /// Renames a file, and replaces the target.
    fn rename(&mut self, from: &str, to: &str) -> Result<(), Self::Error>;

    /// Removes a file, if it exists.
    fn unlink(&mut self, name: &str) -> Result<(), Self::Error>;

    /// Makes all names durable.
    fn sync_names(&mut self) -> Result<(), Self::Error>;

    /// Writes a file durably. It gets its name only once it is complete.
    fn write_durably(&mut self, name: &str, content: &Bytes) -> Result<(), Self::Error> {
        self.unlink(PARTIAL)?;
        self.create(PARTIAL, content)?;
        self.rename(PARTIAL, name)?;
        self.sync_names()
    }
}

/// Adds these files to `archive`, and reads the headers of those whose names are of interest.
pub(super) fn read_headers(
    dir: &impl ArchiveFiles,
    names: impl IntoIterator<Item = String>,
    archive: &mut Archive,
) {
    let names = Vec::from_iter(names.into_iter().filter(|name| archive.accepts(name)));
    for (name, start) in names.iter().zip(dir.read_starts(&names)) {
        archive.add(name, start);
    }
}

/// Reads the headers of all files.
///
/// # Errors
/// The directory cannot be listed.
pub fn scan(dir: &impl ArchiveFiles) -> Result<Archive, Refusal> {
    let mut archive = Archive::default();
    update(dir, &mut archive)?;
    Ok(archive)
}

/// Adds the new files to `archive`, and removes those that have vanished.
///
/// A listing is not atomic. While the follower merges or deletes files, a listing may have files that
/// are gone, and lack their replacement. Such a problem disappears with the next listing, so a problem
/// counts only if two listings in a row have it. Each header is read once, so the repetition is short.
fn update(dir: &impl ArchiveFiles, archive: &mut Archive) -> Result<(), Refusal> {
    let mut earlier_problems = Vec::new();
    loop {
        // This is written last, so all files that it knows of are listed after it.
        let position = dir.exists(POSITION_FILE).then(|| dir.read_starts(&[POSITION_FILE.into()]));
        let names = dir.list().map_err(|cause| refusals::unreadable(dir.path(), &cause))?;
        let mut unread = BTreeSet::from_iter(names);
        unread.remove(POSITION_FILE);
        archive.retain(|name| unread.remove(name));
        position.into_iter().flatten().for_each(|start| archive.add(POSITION_FILE, start));
        read_headers(dir, unread, archive);
        let problems = archive.problems();
        if problems.is_empty() || problems == earlier_problems {
            return Ok(());
        }
        earlier_problems = problems;
    }
}

/// Updates `archive` if the follower has merged or deleted the file `name`. Returns whether it has.
///
/// # Errors
/// The directory cannot be listed, or now has files of several clusters.
pub(super) fn update_if_vanished(
    dir: &impl ArchiveFiles,
    archive: &mut Archive,
    name: &str,
) -> Result<bool, Refusal> {
    if dir.exists(name) {
        return Ok(false);
    }
    update(dir, archive)?;
    archive.check_lineage(dir.path())?;
    Ok(true)
}

/// Removes a file that cannot be read from `archive`. The file is damaged only if it still exists.
/// Returns whether it has vanished instead, so that `archive` may have new files.
///
/// # Errors
/// As for [`update_if_vanished`].
pub(super) fn discard(
    dir: &impl ArchiveFiles,
    archive: &mut Archive,
    name: &str,
    cause: String,
) -> Result<bool, Refusal> {
    let has_vanished = update_if_vanished(dir, archive, name)?;
    if !has_vanished {
        archive.reject(name, cause);
    }
    Ok(has_vanished)
}

/// Reads and verifies a file of changes.
pub(super) fn read_changes(dir: &impl ArchiveFiles, name: &str) -> Result<ChangeBatch, String> {
    ChangeBatch::decode(&dir.read(name)?).map_err(|damage| damage.to_string())
}

/// The path of `name` in `dir`.
pub fn path_of(dir: &str, name: &str) -> String {
    format!("{}/{name}", dir.strip_suffix('/').unwrap_or(dir))
}
