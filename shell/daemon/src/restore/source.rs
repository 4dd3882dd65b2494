//! Finds the backup that `-from` means. The core chooses among those in a directory.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use quorate_core::base::error::Refusal;
use quorate_core::tools::backup::BackupHeader;
use quorate_core::tools::backup::continuous::RestorePoint;
use quorate_core::tools::backup::continuous::internal::LineageDir;
use quorate_core::tools::backup::internal::{BackupSource, DirContents, Lineage};

use super::archive::ContinuousDir;

/// Enough bytes for the header of a backup.
const CHUNK_BYTES: u64 = 4096;

pub(super) fn find(from: &str, point: RestorePoint) -> Result<BackupSource, Refusal> {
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
