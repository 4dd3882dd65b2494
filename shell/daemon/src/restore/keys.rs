//! Reads the v3 keys of a backup, for `quorate revert` and `quorate history`.

use quorate_core::base::error::Refusal;
use quorate_core::state::v3::keyspace::KeyspaceImage;
use quorate_core::tools::backup::continuous::{HistoryReader, RestorePoint, restore_keys};
use quorate_core::tools::backup::{BackupHeader, BackupSource};

use super::file::{LoadedBackup, SpoolFile, temp_dir};
use super::{archive, read_at, source};
use crate::console;
use crate::repository::Repository;

/// Returns keys whose history should have `point`. Warns if a gap follows that point.
pub(crate) fn read(
    repository: &Repository,
    from: &str,
    point: RestorePoint,
) -> Result<(BackupHeader, KeyspaceImage), Refusal> {
    let temp = temp_dir();
    let (header, state, gap) = source::with_backup(repository, from, point, |source| {
        let spool = SpoolFile::new(&temp, "TMPDIR");
        let point = match (source, point) {
            (BackupSource::File(_), RestorePoint::Revision(_)) => RestorePoint::Latest,
            (BackupSource::File(_), _) => point,
            (BackupSource::Continuous(path), _) => {
                let restored = archive::load(repository, path, &spool, |dir, load| {
                    restore_keys(dir, point, load)
                })?;
                return Ok((restored.header, restored.state, restored.gap_after));
            }
        };
        let LoadedBackup { header, state, .. } = read_at(repository, source, point, false, spool)?;
        Ok((header, state, None))
    })?;
    let v3 = state.v3.ok_or_else(|| {
        Refusal::new(format!("{from} has no v3 keys")).hint("'quorate restore' recovers v2 keys")
    })?;
    if let Some(revision) = gap {
        console::error(format_args!(
            "quorate: warning: {from} has a gap after revision {revision}. If the cluster returned \
             to an older state then, these keys may be from the abandoned history; check them with \
             --dry-run"
        ));
    }
    Ok((header, v3.keys))
}

pub(crate) fn read_history(
    repository: &Repository,
    from: &str,
    reader: HistoryReader<'_>,
) -> Result<(), Refusal> {
    // A revision selects a continuous backup, even beside a newer scheduled one.
    let (path, keys) =
        source::with_backup(repository, from, RestorePoint::Revision(1), |source| match source {
            BackupSource::File(file) => {
                Ok((file.clone(), Some(read(repository, file, RestorePoint::Latest)?.1)))
            }
            BackupSource::Continuous(dir) => Ok((dir.clone(), None)),
        })?;
    if let Some(keys) = keys {
        return reader.read_keys(&path, &keys);
    }
    let (dir, temp) = (repository.dir(&path), temp_dir());
    reader.read_dir(&dir, |name| archive::load_base(&dir, name, &SpoolFile::new(&temp, "TMPDIR")))
}
