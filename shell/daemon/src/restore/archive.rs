//! Reads the directory of a continuous backup, to which a follower may be writing.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;

use quorate_core::base::error::Refusal;
use quorate_core::storage::dump::StateSnapshot;
use quorate_core::tools::backup::continuous::{
    Archive, ChangeBatch, ChangeReplay, POSITION_FILE, RestorePoint,
};
use quorate_core::tools::backup::{self, BackupHeader};

use super::SpoolFile;
use crate::console;
use crate::new_dir::progress_bar;

/// Reads the headers of all files.
pub(crate) fn scan(dir: &str) -> Result<Archive, Refusal> {
    let unreadable = |error: io::Error| backup::unreadable(dir, &error.to_string());
    loop {
        let mut archive = Archive::default();
        // Returns whether the file still exists.
        let mut add = |name: &str| {
            let path = Path::new(dir).join(name);
            archive.add(name, || read_start(&path).map_err(|error| error.to_string()));
            name.starts_with('.') || exists(dir, name)
        };
        // This is written last, so all files that it knows of are listed after it.
        let mut is_stable = !exists(dir, POSITION_FILE) || add(POSITION_FILE);
        // A slow listing could miss a new file, and include the one after it.
        let entries: Vec<_> = fs::read_dir(dir).map_err(unreadable)?.collect();
        for entry in entries {
            match entry.map_err(unreadable)?.file_name().into_string() {
                Ok(name) => is_stable &= name == POSITION_FILE || add(&name),
                Err(name) => _ = add(&name.to_string_lossy()),
            }
        }
        if is_stable {
            return Ok(archive);
        }
    }
}

fn exists(dir: &str, name: &str) -> bool {
    let found = Path::new(dir).join(name).symlink_metadata();
    !found.is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

fn read_start(path: &Path) -> io::Result<(Vec<u8>, u64)> {
    let file = File::open(path)?;
    let mut start = Vec::new();
    (&file).take(Archive::HEADER_BYTES).read_to_end(&mut start)?;
    Ok((start, file.metadata()?.len()))
}

/// Reads and verifies a file of changes.
pub(crate) fn read_changes(dir: &str, name: &str) -> Result<ChangeBatch, String> {
    let file = fs::read(Path::new(dir).join(name)).map_err(|error| error.to_string())?;
    ChangeBatch::decode(&file.into()).map_err(|damage| damage.to_string())
}

/// Loads a base. The inner error is a fault of that file.
fn read_base(
    dir: &str,
    name: &str,
    archive: &Archive,
    point: RestorePoint,
    spool: &SpoolFile<'_>,
) -> Result<Result<ChangeReplay, String>, Refusal> {
    let path = Path::new(dir).join(name);
    match super::read(&path.to_string_lossy(), false, SpoolFile::new(spool.dir, spool.setting)) {
        Ok((_, state)) => Ok(ChangeReplay::new(archive, name, state, point)),
        Err(refusal) => match File::open(path).and_then(|file| super::verify(&file)) {
            Ok(Ok(())) => Err(refusal),
            Ok(Err(damage)) => Ok(Err(damage.to_string())),
            Err(error) => Ok(Err(error.to_string())),
        },
    }
}

/// Builds the state at `point`. Warns of problems with the files that this does not need.
pub(super) fn load(
    dir: &str,
    point: RestorePoint,
    spool: &SpoolFile<'_>,
) -> Result<(BackupHeader, StateSnapshot), Refusal> {
    let mut archive = scan(dir)?;
    let mut replay = loop {
        let name = archive.base_for(dir, point)?;
        match read_base(dir, &name, &archive, point, spool)? {
            Ok(replay) => break replay,
            Err(cause) => archive.reject(&name, cause),
        }
    };
    let refuse =
        |archive: &Archive| archive.refusal(format!("{dir} cannot be restored to {point}"));
    let bar = progress_bar("applying changes", 0);
    while !replay.is_done() {
        let name = replay.next_file(&archive).ok_or_else(|| refuse(&archive))?;
        let applied = match read_changes(dir, &name) {
            // The follower has merged it into another file.
            Err(_) if !exists(dir, &name) => {
                archive = scan(dir)?;
                archive.check_lineage(dir)?;
                continue;
            }
            read => {
                read.and_then(|batch| replay.apply(&batch).map(|()| batch.encoded_len() as u64))
            }
        };
        let bytes = applied.map_err(|cause| {
            archive.reject(&name, cause);
            refuse(&archive)
        })?;
        bar.inc_length(bytes);
        bar.inc(bytes);
    }
    bar.finish_and_clear();
    for warning in archive.problems().into_iter().chain(archive.notices()) {
        console::error(format_args!("quorate: warning: {warning}"));
    }
    Ok(replay.finish())
}

/// Verifies all files. Returns the lines to print.
pub(super) fn check(dir: &str, spool: &SpoolFile<'_>) -> Result<Vec<String>, Refusal> {
    let mut archive = scan(dir)?;
    archive.check_lineage(dir)?;
    let files = archive.change_files();
    let bar = progress_bar("verifying changes", files.iter().map(|(_, bytes)| bytes).sum());
    // The newest come first, because the follower will soon merge them.
    for (name, bytes) in files.into_iter().rev() {
        if let Some(cause) = read_changes(dir, &name).err().filter(|_| exists(dir, &name)) {
            archive.reject(&name, cause);
        }
        bar.inc(bytes);
    }
    bar.finish_and_clear();
    for name in archive.base_names() {
        if let Err(cause) = read_base(dir, &name, &archive, RestorePoint::Latest, spool)? {
            archive.reject(&name, cause);
        }
    }
    let spans = archive.spans();
    if spans.is_empty() || !archive.problems().is_empty() {
        return Err(archive.refusal(format!("{dir} is not an intact continuous backup")));
    }
    Ok(archive.notices().chain(spans).chain(["it is intact".to_owned()]).collect())
}
