//! Chooses what to read from a directory of scheduled or continuous backups.
//!
//! After all volumes are lost, the newest backup is that of the empty cluster that formed next. So
//! the choice between two lineages is left to the operator.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::continuous::internal::{ArchiveFiles, LineageDir, path_of, scan};
use super::continuous::{Archive, RestorePoint};
use super::lineage::Lineage;
use super::retention::BackupName;
use super::{BackupHeader, refusals};
use crate::base::error::Refusal;
use crate::base::time::rfc3339::Rfc3339;

/// The path of something that can be restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupSource {
    /// A backup, or a snapshot of etcd.
    File(String),
    /// The files of one continuous backup.
    Continuous(String),
}

/// The backups in a directory.
#[derive(Debug)]
pub struct DirContents {
    path: String,
    continuous: Vec<(LineageDir, Archive)>,
    /// The path and the header of the newest scheduled backup of each lineage.
    scheduled: BTreeMap<Lineage, (String, BackupHeader)>,
    /// The path of the newest scheduled backup. It may be damaged, which must not go unnoticed.
    newest: Option<String>,
}

impl DirContents {
    /// Reads the directory at `path`. `open` opens a directory, and `identify` passes a file to
    /// [`Lineage::read`].
    ///
    /// # Errors
    /// A directory cannot be listed.
    pub fn read<D: ArchiveFiles>(
        path: &str,
        open: impl Fn(&str) -> D,
        identify: impl Fn(&str) -> Option<(BackupHeader, Lineage)>,
    ) -> Result<Self, Refusal> {
        let root = open(path);
        let mut continuous = Vec::new();
        for dir in LineageDir::all(&root)? {
            let archive = scan(&open(&dir.path(path)))?;
            continuous.extend(archive.has_files().then_some((dir, archive)));
        }
        let names = root.list().map_err(|cause| refusals::unreadable(path, &cause))?;
        let mut names: Vec<_> = names.iter().filter_map(|name| BackupName::parse(name)).collect();
        names.sort_unstable();
        let (mut scheduled, mut newest) = (BTreeMap::new(), None);
        for file in names.iter().map(|name| path_of(path, &name.to_string())) {
            if let Some((header, lineage)) = identify(&file) {
                scheduled.insert(lineage, (file.clone(), header));
            }
            newest = Some(file);
        }
        Ok(Self { path: path.into(), continuous, scheduled, newest })
    }

    /// Chooses the backup that has `point`.
    ///
    /// # Errors
    /// Several lineages may be meant. The hints list them.
    pub fn choose(&self, point: RestorePoint) -> Result<BackupSource, Refusal> {
        let source = |dir: &LineageDir| BackupSource::Continuous(dir.path(&self.path));
        // Unlike a revision, a time usually belongs to one cluster.
        let mut matching = self.continuous.iter().filter(|(_, it)| it.base_for("", point).is_ok());
        if matches!(point, RestorePoint::Time(_))
            && let (Some((dir, _)), None) = (matching.next(), matching.next())
        {
            return Ok(source(dir));
        }
        let is_own = |archive: &Archive, lineage: &Lineage| archive.lineage() == Some(*lineage);
        match (&self.continuous[..], &self.newest) {
            ([], None) => Ok(source(&LineageDir::FIRST)),
            ([], Some(file)) if self.scheduled.len() <= 1 => Ok(BackupSource::File(file.clone())),
            ([(dir, archive)], _) if self.scheduled.keys().all(|it| is_own(archive, it)) => {
                let later = self.scheduled.values().find(|(_, header)| {
                    point == RestorePoint::Latest && header.last.index > archive.last_index()
                });
                Ok(later.map_or_else(|| source(dir), |(file, _)| BackupSource::File(file.clone())))
            }
            _ => Err(self.ambiguity()),
        }
    }

    fn ambiguity(&self) -> Refusal {
        let continuous = self.continuous.iter().map(|(dir, archive)| {
            let spans = Some(archive.spans().join("; ")).filter(|text| !text.is_empty());
            let spans = spans.as_deref().unwrap_or("nothing can be restored");
            format!("{}: {spans}", dir.name_in(&self.path))
        });
        let mut scheduled: Vec<_> = self.scheduled.values().collect();
        scheduled.sort_by_key(|(file, _)| file);
        let scheduled = scheduled.into_iter().map(|(file, BackupHeader { taken, last, .. })| {
            let (taken, index) = (Rfc3339(taken.unix_nanos()), last.index);
            format!("{file}: the newest of its cluster, taken at {taken}, at log index {index}")
        });
        let refusal = Refusal::new(format!("{} has backups of more than one cluster", self.path));
        continuous.chain(scheduled).fold(refusal, Refusal::hint).hint(
            "name one of these paths instead. The last cluster may have formed empty after a loss",
        )
    }
}
