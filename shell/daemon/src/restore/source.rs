//! Finds the backup that `-from` means. The core chooses among those in a directory.

use std::fs::File;
use std::io::{ErrorKind, Read as _};
use std::path::Path;

use quorate_core::base::error::Refusal;
use quorate_core::tools::backup::continuous::{LineageDir, RestorePoint};
use quorate_core::tools::backup::{BackupHeader, BackupSource, DirContents, Lineage};

use super::archive::ContinuousDir;

/// Enough bytes for the header of a backup.
const CHUNK_BYTES: u64 = 4096;

/// Passes the backup to `read`. If `-keep` deletes a scheduled backup before `read` has opened it,
/// the directory has a newer one, which is passed next.
pub(super) fn with_backup<T>(
    from: &str,
    point: RestorePoint,
    mut read: impl FnMut(&BackupSource) -> Result<T, Refusal>,
) -> Result<T, Refusal> {
    let has_vanished = |path: &str| {
        Path::new(path).symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound)
    };
    loop {
        let source = find(from, point)?;
        match (read(&source), &source) {
            (Err(_), BackupSource::File(path)) if path != from && has_vanished(path) => {}
            (result, _) => return result,
        }
    }
}

fn find(from: &str, point: RestorePoint) -> Result<BackupSource, Refusal> {
    if Path::new(from).is_dir() {
        let contents = DirContents::read(from, ContinuousDir::new, |it| identify(Path::new(it)));
        return contents?.choose(point);
    }
    Ok(match LineageDir::root_of_first(from).filter(|_| !Path::new(from).exists()) {
        Some(root) => BackupSource::Continuous(root.to_owned()),
        None => BackupSource::File(from.to_owned()),
    })
}

/// The header and the lineage of a backup. `None` if the file is damaged, or is no backup.
pub(crate) fn identify(path: &Path) -> Option<(BackupHeader, Lineage)> {
    let file = path.is_file().then(|| File::open(path))?.ok()?;
    Lineage::read(std::iter::from_fn(|| {
        let mut chunk = Vec::new();
        ((&file).take(CHUNK_BYTES).read_to_end(&mut chunk).ok()? > 0).then_some(chunk)
    }))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn newer_backup_is_read_if_the_chosen_one_is_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let [old, new] =
            [1, 2].map(|it| dir.path().join(format!("quorate-00000{it}-20260131T120000Z.backup")));
        fs::write(&old, "old").unwrap();
        let read_file = |source: &BackupSource| {
            let BackupSource::File(path) = source else { panic!("{source:?}") };
            fs::write(&new, "new").unwrap();
            let _ = fs::remove_file(&old);
            fs::read_to_string(path).map_err(|error| Refusal::new(error.to_string()))
        };
        let read_from =
            |from: &Path| with_backup(from.to_str().unwrap(), RestorePoint::Latest, read_file);
        assert_eq!(read_from(dir.path()).unwrap(), "new");
        assert!(read_from(&old).is_err(), "a file that the operator has named is not replaced");
    }
}
