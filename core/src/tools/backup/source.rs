//! Chooses what to read from a directory of scheduled or continuous backups.
//!
//! After all volumes are lost, the newest backup is that of the empty cluster that formed next. So
//! the choice between two lineages is left to the operator.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::continuous::{Archive, ArchiveFiles, LineageDir, RestorePoint, path_of, scan};
use super::lineage::Lineage;
use super::retention::BackupName;
use super::{BackupHeader, refusals};
use crate::base::error::Refusal;
use crate::base::time::rfc3339::Rfc3339;

/// The Debian package keeps the continuous backup in this subdirectory of the scheduled ones.
const CONTINUOUS_DIR: &str = "continuous";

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
    continuous: Vec<ContinuousBackup>,
    /// The path and the header of the newest scheduled backup of each lineage.
    scheduled: BTreeMap<Lineage, (String, BackupHeader)>,
    /// The path of the newest scheduled backup. It may be damaged, which must not go unnoticed.
    newest: Option<String>,
}

/// One lineage of a continuous backup.
#[derive(Debug)]
struct ContinuousBackup {
    /// The follower's `-to-dir`.
    root: String,
    dir: LineageDir,
    archive: Archive,
}

impl ContinuousBackup {
    /// Reads the lineages in `root` that have any files.
    fn all<D: ArchiveFiles>(root: &str, open: impl Fn(&str) -> D) -> Result<Vec<Self>, Refusal> {
        let mut all = Vec::new();
        for dir in LineageDir::all(&open(root))? {
            let archive = scan(&open(&dir.path(root)))?;
            all.extend(archive.has_files().then(|| Self { root: root.into(), dir, archive }));
        }
        Ok(all)
    }

    fn source(&self) -> BackupSource {
        BackupSource::Continuous(self.dir.path(&self.root))
    }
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
        let mut continuous = ContinuousBackup::all(path, &open)?;
        let dir = open(path);
        let names = dir.list().map_err(|cause| refusals::unreadable(path, &cause))?;
        if names.iter().any(|name| name == CONTINUOUS_DIR) {
            // A follower that has not got its first base must not hide the scheduled backups.
            let nested = ContinuousBackup::all(&path_of(path, CONTINUOUS_DIR), &open)?;
            continuous.extend(nested.into_iter().filter(|it| !it.archive.spans().is_empty()));
        }
        let mut names: Vec<_> = names.iter().filter_map(|name| BackupName::parse(name)).collect();
        names.sort_unstable();
        let (mut scheduled, mut newest) = (BTreeMap::new(), None);
        for name in names.iter().map(BackupName::to_string) {
            let file = path_of(path, &name);
            if let Some((header, lineage)) = identify(&file) {
                scheduled.insert(lineage, (file.clone(), header));
            } else if dir.list().is_ok_and(|names| !names.contains(&name)) {
                // `-keep` deletes a backup after it has written a newer one, which the listing may lack.
                return Self::read(path, open, identify);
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
        // Unlike a revision, a time usually belongs to one cluster.
        let mut matching =
            self.continuous.iter().filter(|it| it.archive.base_for("", point).is_ok());
        if matches!(point, RestorePoint::Time(_))
            && let (Some(only), None) = (matching.next(), matching.next())
        {
            return Ok(only.source());
        }
        let is_own = |archive: &Archive, lineage: &Lineage| archive.lineage() == Some(*lineage);
        match (&self.continuous[..], &self.newest) {
            ([], None) => Ok(BackupSource::Continuous(self.path.clone())),
            ([], Some(file)) if self.scheduled.len() <= 1 => Ok(BackupSource::File(file.clone())),
            ([only], _) if self.scheduled.keys().all(|it| is_own(&only.archive, it)) => {
                let later = self.scheduled.values().find(|(_, header)| {
                    point == RestorePoint::Latest && header.last.index > only.archive.last_index()
                });
                Ok(later
                    .map_or_else(|| only.source(), |(file, _)| BackupSource::File(file.clone())))
            }
            _ => Err(self.ambiguity()),
        }
    }

    fn ambiguity(&self) -> Refusal {
        let continuous = self.continuous.iter().map(|ContinuousBackup { root, dir, archive }| {
            let spans = Some(archive.spans().join("; ")).filter(|text| !text.is_empty());
            let spans = spans.as_deref().unwrap_or("nothing can be restored");
            format!("{}: {spans}", dir.name_in(root))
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
