//! One directory of a repository, as the core's continuous backup reads and writes it.

use std::cell::OnceCell;
use std::io::{self, Write as _};

use bytes::Bytes;
use quorate_core::config::host::{DiskSpace, HostSyscalls as _};
use quorate_core::tools::backup::continuous::{
    ArchiveDir, ArchiveFiles, ChangeBatch, FileLabel, FileStart, Fingerprint, POSITION_FILE,
    path_of,
};
use quorate_ctl::progress::Progress;

use super::{Claim, Keys, Repository, encryption};
use crate::console;
use crate::host::LocalHost;
use crate::new_dir::progress_bar;

pub(crate) struct RepositoryDir<'a> {
    pub(crate) repository: &'a Repository,
    path: String,
    /// Set for a continuous backup in a bucket.
    pub(crate) claim: Option<&'a Claim>,
    /// Whether it has stored a file.
    pub(crate) has_written: bool,
    has_failed_to_delete: bool,
    /// The label of the progress bar for reading changes, and their bytes if those are known.
    pub(crate) progress: Option<(&'static str, Option<u64>)>,
    /// It appears with the first changes, because a base has a bar of its own.
    bar: OnceCell<Progress>,
}

impl<'a> RepositoryDir<'a> {
    pub(super) fn new(repository: &'a Repository, path: &str) -> Self {
        Self {
            repository,
            path: path.to_owned(),
            claim: None,
            has_written: false,
            has_failed_to_delete: false,
            progress: None,
            bar: OnceCell::new(),
        }
    }

    pub(crate) fn file(&self, name: &str) -> String {
        path_of(&self.path, name)
    }

    fn files(&self, names: &[String]) -> Vec<String> {
        names.iter().map(|name| self.file(name)).collect()
    }

    pub(crate) fn clear_bar(&self) {
        if let Some(bar) = self.bar.get() {
            bar.finish_and_clear();
        }
    }

    fn encrypt(&self, content: &Bytes) -> io::Result<Bytes> {
        let Keys::Public(keys) = &self.repository.keys else { return Ok(content.clone()) };
        let label = FileLabel::of_changes(content, keys.hash).map_err(io::Error::other)?;
        let mut file = keys.encrypt(&label, Vec::with_capacity(content.len()))?;
        file.write_all(content)?;
        file.finish().map(Bytes::from)
    }
}

impl ArchiveFiles for RepositoryDir<'_> {
    fn path(&self) -> &str {
        &self.path
    }

    fn list(&self) -> Result<Vec<String>, String> {
        self.repository.storage.list(&self.path).map_err(|error| error.to_string())
    }

    fn exists(&self, name: &str) -> bool {
        self.repository.exists(&self.file(name))
    }

    fn read(&self, name: &str) -> Result<Bytes, String> {
        let content = self.repository.read(&self.file(name)).map_err(|error| error.to_string())?;
        if let Some((label, total)) = self.progress {
            let bar = self.bar.get_or_init(|| progress_bar(label, total.unwrap_or(0)));
            if total.is_none() {
                bar.inc_length(content.len() as u64);
            }
            bar.inc(content.len() as u64);
        }
        Ok(content)
    }

    fn read_starts(&self, names: &[String]) -> Vec<Result<FileStart, String>> {
        let starts = self.repository.read_starts(&self.files(names)).into_iter();
        starts.map(|start| start.map_err(|error| error.to_string())).collect()
    }

    fn read_ahead(&self, names: &[String]) {
        self.repository.storage.read_ahead(&self.files(names));
    }
}

impl ArchiveDir for RepositoryDir<'_> {
    fn write(&mut self, name: &str, content: &Bytes) -> Result<(), String> {
        let storage = &self.repository.storage;
        let claimed = self.claim.map_or(Ok(()), |claim| claim.confirm(self.repository, &self.path));
        let stored = claimed.and_then(|()| self.encrypt(content));
        let written =
            stored.and_then(|it| storage.write(&self.path, name, &it, name == POSITION_FILE));
        self.has_written |= written.is_ok();
        written.map_err(|error| error.to_string())
    }

    fn remove(&mut self, names: &[String]) -> Result<(), String> {
        match self.repository.remove(&self.files(names)) {
            // A policy may forbid it. A bucket does not run full, so the backup must go on.
            Err(error) if self.repository.is_bucket && !self.repository.has_fault() => {
                if !std::mem::replace(&mut self.has_failed_to_delete, true) {
                    self.print(&format!(
                        "old files stay in {}, so it keeps growing: {error}",
                        self.path
                    ));
                }
                Ok(())
            }
            removed => removed.map_err(|error| error.to_string()),
        }
    }

    fn sync(&mut self) -> Result<(), String> {
        self.repository.storage.sync(&self.path).map_err(|error| error.to_string())
    }

    fn read_fingerprint(&self, name: &str) -> Option<Fingerprint> {
        let stored = self.repository.storage.read(&self.file(name)).ok()?;
        if stored.starts_with(encryption::MAGIC) {
            return encryption::read_label(&stored[..], stored.len() as u64).ok()?.0?.fingerprint;
        }
        ChangeBatch::decode(&stored).ok()?.fingerprint()
    }

    fn space(&self) -> Option<DiskSpace> {
        (!self.repository.is_bucket).then(|| LocalHost.disk_space(&self.path))?
    }

    fn print(&mut self, line: &str) {
        console::message(line);
    }
}
