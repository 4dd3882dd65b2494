//! Reads the v3 keys of a backup, for `quorate revert` and `quorate history`.

use quorate_core::base::error::Refusal;
use quorate_core::state::v3::keyspace::KeyspaceImage;
use quorate_core::tools::backup::BackupHeader;
use quorate_core::tools::backup::continuous::RestorePoint;
use quorate_core::tools::backup::continuous::internal::{
    HistoryReader, gap_after, point_with_keys, scan,
};
use quorate_core::tools::backup::internal::BackupSource;

use super::archive::ContinuousDir;
use super::{SpoolFile, read_at, source, temp_dir};
use crate::console;

/// Returns keys whose history should have `point`. Warns if a gap follows that point.
pub(crate) fn read(
    from: &str,
    point: RestorePoint,
) -> Result<(BackupHeader, KeyspaceImage), Refusal> {
    let source = source::find(from, point)?;
    let (point, gap) = match (&source, point) {
        (BackupSource::File(_), RestorePoint::Revision(_)) => (RestorePoint::Latest, None),
        (BackupSource::File(_), _) => (point, None),
        (BackupSource::Continuous(dir), _) => {
            let archive = scan(&ContinuousDir::new(dir))?;
            let point = point_with_keys(&archive, point);
            (point, gap_after(&archive, point))
        }
    };
    let (header, state) = read_at(&source, point, false, SpoolFile::new(&temp_dir(), "TMPDIR"))?;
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
    match source::find(from, RestorePoint::Revision(1))? {
        BackupSource::File(file) => reader.read_keys(&file, &read(&file, RestorePoint::Latest)?.1),
        BackupSource::Continuous(dir) => {
            let (dir, temp) = (ContinuousDir::new(&dir), temp_dir());
            reader.read_dir(&dir, |name| dir.load_base(name, &SpoolFile::new(&temp, "TMPDIR")))
        }
    }
}
