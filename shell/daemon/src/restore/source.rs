//! Finds the backup that `-from` means. The core chooses among those in a directory.

use quorate_core::base::error::Refusal;
use quorate_core::tools::backup::continuous::{LineageDir, RestorePoint};
use quorate_core::tools::backup::{BackupSource, DirContents};

use crate::repository::Repository;

/// Passes the backup to `read`. If `-keep` deletes a scheduled backup before `read` has opened it,
/// the directory has a newer one, which is passed next.
pub(super) fn with_backup<T>(
    repository: &Repository,
    from: &str,
    point: RestorePoint,
    mut read: impl FnMut(&BackupSource) -> Result<T, Refusal>,
) -> Result<T, Refusal> {
    loop {
        let source = find(repository, from, point)?;
        match (read(&source), &source) {
            (Err(_), BackupSource::File(path)) if path != from && !repository.exists(path) => {}
            (result, _) => return result,
        }
    }
}

fn find(repository: &Repository, from: &str, point: RestorePoint) -> Result<BackupSource, Refusal> {
    let first_lineage = LineageDir::root_of_first(from);
    if repository.is_dir(from) && !(repository.is_bucket && first_lineage.is_some()) {
        let contents =
            DirContents::read(from, |it| repository.dir(it), |it| repository.identify(it));
        return contents?.choose(point);
    }
    Ok(match first_lineage.filter(|_| !repository.exists(from)) {
        Some(root) => BackupSource::Continuous(root.to_owned()),
        None => BackupSource::File(from.to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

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
        let read_from = |from: &Path| {
            let from = from.to_str().unwrap();
            Repository::read_from(from, &[], |it| {
                with_backup(it, from, RestorePoint::Latest, read_file)
            })
        };
        assert_eq!(read_from(dir.path()).unwrap(), "new");
        assert!(read_from(&old).is_err(), "a file that the operator has named is not replaced");
    }
}
