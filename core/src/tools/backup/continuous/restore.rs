//! `quorate restore` for the directory of a continuous backup: builds one state, or verifies all files.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::archive::{Archive, RestorePoint};
use super::directory::{ArchiveFiles, read_changes, scan};
use super::replay::ChangeReplay;
use crate::base::error::Refusal;
use crate::storage::dump::StateSnapshot;
use crate::tools::backup::BackupHeader;

/// The state in a base. The inner error is a fault of that file; the outer one ends the command.
pub type LoadedBase = Result<Result<StateSnapshot, String>, Refusal>;

/// One state of a continuous backup.
#[derive(Debug)]
pub struct RestoredState {
    /// Describes the state, as if it were an ordinary backup.
    pub header: BackupHeader,
    /// The state.
    pub state: StateSnapshot,
    /// The problems with files that this state does not need.
    pub warnings: Vec<String>,
}

/// Builds the state at `point`. `load_base` reads the base with the given name.
///
/// # Errors
/// The directory cannot restore that point.
pub fn restore(
    dir: &impl ArchiveFiles,
    point: RestorePoint,
    mut load_base: impl FnMut(&str) -> LoadedBase,
) -> Result<RestoredState, Refusal> {
    let path = dir.path();
    let mut archive = scan(dir)?;
    let mut replay = loop {
        let name = archive.base_for(path, point)?;
        match load_base(&name)?.and_then(|state| ChangeReplay::new(&archive, &name, state, point)) {
            Ok(replay) => break replay,
            Err(cause) => archive.reject(&name, cause),
        }
    };
    let refuse =
        |archive: &Archive| archive.refusal(format!("{path} cannot be restored to {point}"));
    while !replay.is_done() {
        let name = replay.next_file(&archive).ok_or_else(|| refuse(&archive))?;
        match read_changes(dir, &name) {
            Ok(batch) => replay.apply(&batch).map_err(|cause| {
                archive.reject(&name, cause);
                refuse(&archive)
            })?,
            // Files overlap after a merge, so another one may have the same entries.
            Err(cause) if dir.exists(&name) => archive.reject(&name, cause),
            // The follower has merged it into another file.
            Err(_) => {
                archive = scan(dir)?;
                archive.check_lineage(path)?;
            }
        }
    }
    let (header, state) = replay.finish();
    let warnings = archive.problems().into_iter().chain(archive.notices()).collect();
    Ok(RestoredState { header, state, warnings })
}

/// Verifies all files that a [`scan`] has found. Returns the lines to print.
///
/// # Errors
/// A file is damaged or missing.
pub fn check(
    dir: &impl ArchiveFiles,
    mut archive: Archive,
    mut load_base: impl FnMut(&str) -> LoadedBase,
) -> Result<Vec<String>, Refusal> {
    let path = dir.path();
    archive.check_lineage(path)?;
    // The newest come first, because the follower will soon merge them.
    for (name, _) in archive.change_files().into_iter().rev() {
        if let Err(cause) = read_changes(dir, &name)
            && dir.exists(&name)
        {
            archive.reject(&name, cause);
        }
    }
    for name in archive.base_names() {
        let begin = |state| ChangeReplay::new(&archive, &name, state, RestorePoint::Latest);
        if let Err(cause) = load_base(&name)?.and_then(begin) {
            archive.reject(&name, cause);
        }
    }
    let spans = archive.spans();
    if spans.is_empty() || !archive.problems().is_empty() {
        return Err(archive.refusal(format!("{path} is not an intact continuous backup")));
    }
    Ok(archive.notices().chain(spans).chain(["it is intact".into()]).collect())
}
