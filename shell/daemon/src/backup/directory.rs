//! A directory of dated backups, for `quorate backup -to-dir`.
//!
//! `quorate_core::tools::backup::retention` names the files, and chooses the ones to delete.

use std::path::Path;

use quorate_core::base::error::Refusal;
use quorate_core::tools::backup::continuous::ArchiveFiles as _;
use quorate_core::tools::backup::retention::{BackupName, expired};
use quorate_core::tools::backup::{self, BackupHeader, Lineage};

use super::write_refusal;
use crate::report::Report;
use crate::repository::{Repository, RepositoryDir};

pub(super) struct BackupDir<'a> {
    files: RepositoryDir<'a>,
    /// How many backups to keep; 0 for all.
    keep: usize,
    /// The backups from before this run. In a bucket, another job may add one, which then stays.
    earlier: Vec<BackupName>,
    _lock: Box<dyn Send>,
}

impl<'a> BackupDir<'a> {
    /// # Errors
    /// The directory is not writable, or another run has locked it.
    pub(super) fn open(
        repository: &'a Repository,
        dir: &str,
        keep: usize,
    ) -> Result<Self, Refusal> {
        let lock = repository.prepare_dir(dir).map_err(|error| write_refusal(dir, &error))?;
        let files = repository.dir(dir);
        let names = files.list().map_err(|cause| backup::unwritable(dir, &cause))?;
        let earlier = names.iter().filter_map(|name| BackupName::parse(name)).collect();
        Ok(Self { files, keep, earlier, _lock: lock })
    }

    pub(super) fn newest(&self) -> Option<String> {
        self.earlier.iter().max().map(BackupName::to_string)
    }

    /// The path of the new backup.
    pub(super) fn path_for(&self, new: &BackupHeader) -> String {
        self.path_of(BackupName::next(&self.earlier, new.taken))
    }

    fn path_of(&self, name: BackupName) -> String {
        self.files.file(&name.to_string())
    }

    /// Deletes the backups that `new`, which must be durable, replaces.
    ///
    /// # Errors
    /// A file cannot be deleted.
    pub(super) fn delete_expired(
        &self,
        new: &BackupHeader,
        report: &mut Report,
    ) -> Result<(), Refusal> {
        let own = (self.keep > 0).then(|| self.read_lineage(&self.path_for(new))).flatten();
        let Some(own) = own else { return Ok(()) };
        let with_lineage =
            |&name: &BackupName| Some((name, self.read_lineage(&self.path_of(name))?));
        let earlier: Vec<_> = self.earlier.iter().filter_map(with_lineage).collect();
        let paths = Vec::from_iter(
            expired(&own, &earlier, self.keep).into_iter().map(|it| self.path_of(it)),
        );
        for path in &paths {
            let removed = self.files.repository.remove(std::slice::from_ref(path));
            removed.map_err(|error| backup::undeletable(path, &error.to_string()))?;
            report.lines.push(format!("{path} was deleted"));
        }
        report.fields["deleted"] = paths.into();
        let others = self.earlier.len() - earlier.iter().filter(|(_, it)| *it == own).count();
        if others > 0 {
            report.lines.push(format!(
                "-keep does not count or delete {others} more: those files are not backups of \
                 cluster {}, or are from before it formed again",
                new.cluster
            ));
        }
        Ok(())
    }

    /// The cluster whose backup is at `path`. `None` for a link, which the operator has made.
    fn read_lineage(&self, path: &str) -> Option<Lineage> {
        Some(self.files.repository.identify(path).filter(|_| !Path::new(path).is_symlink())?.1)
    }
}
