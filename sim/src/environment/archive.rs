//! The directory of a continuous backup, on a disk of its own that can lose power in any operation.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::config::host::DiskSpace;
use quorate_core::tools::backup::continuous::{ArchiveDir, ArchiveFiles, DirSyscalls};

use super::disk::FileSystem;
use crate::rng::SimRng;

/// The path of the directory in messages.
pub(crate) const ARCHIVE_PATH: &str = "continuous";

/// The files of the directory at one moment, by name.
#[derive(Clone, Debug, Default)]
pub(crate) struct ArchiveCopy(pub(crate) BTreeMap<String, Bytes>);

impl ArchiveFiles for ArchiveCopy {
    fn path(&self) -> &str {
        ARCHIVE_PATH
    }

    fn list(&self) -> Result<Vec<String>, String> {
        Ok(self.0.keys().cloned().collect())
    }

    fn exists(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    fn read(&self, name: &str) -> Result<Bytes, String> {
        self.0.get(name).cloned().ok_or_else(|| "no such file".to_owned())
    }
}

/// The directory as the follower uses it.
#[derive(Debug, Default)]
pub(crate) struct ArchiveDisk {
    files: FileSystem,
    /// What `files` shows to a reader. Reading this copies nothing.
    visible: ArchiveCopy,
    /// If set, the process dies after this many further operations, and the later ones fail.
    pub(crate) operations_left: Option<u64>,
    /// The lines that the follower has printed, until the caller takes them.
    pub(crate) printed: Vec<String>,
    /// The changes of names, for the trace, until the caller takes them.
    pub(crate) changes: Vec<String>,
}

impl ArchiveDisk {
    pub(crate) const fn visible(&self) -> &ArchiveCopy {
        &self.visible
    }

    /// Ends the process. A power loss also destroys a random part of what is not durable.
    pub(crate) fn crash(&mut self, power_loss: Option<&mut SimRng>) {
        self.operations_left = None;
        let Some(rng) = power_loss else { return self.files.kill() };
        self.files.lose_power(rng);
        let names = self.files.list("").into_iter().map(|entry| entry.name);
        let with_content = |name: String| self.files.peek(&name).map(|content| (name, content));
        self.visible = ArchiveCopy(names.filter_map(with_content).collect());
    }

    fn begin_operation(&mut self) -> Result<(), String> {
        if let Some(left) = &mut self.operations_left {
            *left = left.checked_sub(1).ok_or("the process is dead")?;
        }
        Ok(())
    }
}

impl ArchiveFiles for ArchiveDisk {
    fn path(&self) -> &str {
        ARCHIVE_PATH
    }

    fn list(&self) -> Result<Vec<String>, String> {
        self.visible.list()
    }

    fn exists(&self, name: &str) -> bool {
        self.visible.exists(name)
    }

    fn read(&self, name: &str) -> Result<Bytes, String> {
        self.visible.read(name)
    }
}

impl DirSyscalls for ArchiveDisk {
    type Error = String;

    fn create(&mut self, name: &str, content: &Bytes) -> Result<(), String> {
        self.begin_operation()?;
        let file = self.files.create(name).map_err(|error| error.message)?;
        self.files.write(file, 0, content.clone()).map_err(|error| error.message)?;
        self.visible.0.insert(name.to_owned(), content.clone());
        self.begin_operation()?;
        self.files.sync(file);
        self.files.close(file);
        Ok(())
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), String> {
        self.begin_operation()?;
        self.files.rename(from, to.into()).map_err(|error| error.message)?;
        if let Some(content) = self.visible.0.remove(from) {
            self.visible.0.insert(to.to_owned(), content);
        }
        self.changes.push(format!("writes {to}"));
        Ok(())
    }

    fn unlink(&mut self, name: &str) -> Result<(), String> {
        self.begin_operation()?;
        self.files.remove(name.into());
        if self.visible.0.remove(name).is_some() {
            self.changes.push(format!("removes {name}"));
        }
        Ok(())
    }

    fn sync_names(&mut self) -> Result<(), String> {
        self.begin_operation()?;
        self.files.sync_dir("");
        Ok(())
    }
}

impl ArchiveDir for ArchiveDisk {
    fn write(&mut self, name: &str, content: &Bytes) -> Result<(), String> {
        self.write_durably(name, content)
    }

    fn remove(&mut self, names: &[String]) -> Result<(), String> {
        names.iter().try_for_each(|name| self.unlink(name))
    }

    fn sync(&mut self) -> Result<(), String> {
        self.sync_names()
    }

    fn space(&self) -> Option<DiskSpace> {
        None
    }

    fn print(&mut self, line: &str) {
        self.printed.push(line.to_owned());
    }
}
