//! Reads the v3 keys of a backup, for `quorate revert` and `quorate history`.

use quorate_core::base::error::Refusal;
use quorate_core::state::v3::keyspace::KeyspaceImage;
use quorate_core::tools::backup::continuous::{HistoryReader, RestorePoint, restore_keys};
use quorate_core::tools::backup::{BackupHeader, BackupSource};

use super::archive::{self, ContinuousDir};
use super::{SpoolFile, read_at, source, temp_dir};
use crate::console;

/// Returns keys whose history should have `point`. Warns if a gap follows that point.
pub(crate) fn read(
    from: &str,
    point: RestorePoint,
) -> Result<(BackupHeader, KeyspaceImage), Refusal> {
    let temp = temp_dir();
    let ((header, state), gap) = source::with_backup(from, point, |source| {
        let spool = SpoolFile::new(&temp, "TMPDIR");
        Ok(match (source, point) {
            (BackupSource::File(_), RestorePoint::Revision(_)) => {
                (read_at(source, RestorePoint::Latest, false, spool)?, None)
            }
            (BackupSource::File(_), _) => (read_at(source, point, false, spool)?, None),
            (BackupSource::Continuous(path), _) => {
                let restored =
                    archive::load(path, &spool, |dir, load| restore_keys(dir, point, load))?;
                ((restored.header, restored.state), restored.gap_after)
            }
        })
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

pub(crate) fn read_history(from: &str, reader: HistoryReader<'_>) -> Result<(), Refusal> {
    // A revision selects a continuous backup, even beside a newer scheduled one.
    let (path, keys) =
        source::with_backup(from, RestorePoint::Revision(1), |source| match source {
            BackupSource::File(file) => {
                Ok((file.clone(), Some(read(file, RestorePoint::Latest)?.1)))
            }
            BackupSource::Continuous(dir) => Ok((dir.clone(), None)),
        })?;
    if let Some(keys) = keys {
        return reader.read_keys(&path, &keys);
    }
    let (dir, temp) = (ContinuousDir::new(&path), temp_dir());
    reader.read_dir(&dir, |name| dir.load_base(name, &SpoolFile::new(&temp, "TMPDIR")))
}
