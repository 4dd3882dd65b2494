//! Reads the directory of a continuous backup for the core, which decides what to restore from it.

use std::cell::OnceCell;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use quorate_core::base::error::Refusal;
use quorate_core::tools::backup::continuous::{
    self, Archive, ArchiveFiles, LoadedBase, RestoredState,
};
use quorate_ctl::progress::Progress;

use super::SpoolFile;
use crate::console;
use crate::new_dir::progress_bar;

/// The directory of a continuous backup.
pub(crate) struct ContinuousDir {
    path: String,
    /// The label of the progress bar for reading changes, and their bytes if those are known.
    progress: Option<(&'static str, Option<u64>)>,
    /// It appears with the first changes, because a base has a bar of its own.
    bar: OnceCell<Progress>,
}

impl ContinuousDir {
    pub(crate) fn new(path: &str) -> Self {
        Self { path: path.to_owned(), progress: None, bar: OnceCell::new() }
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        Path::new(&self.path).join(name)
    }

    fn clear_bar(&self) {
        if let Some(bar) = self.bar.get() {
            bar.finish_and_clear();
        }
    }

    pub(super) fn load_base(&self, name: &str, spool: &SpoolFile<'_>) -> LoadedBase {
        self.clear_bar();
        let path = self.file(name);
        let spool = SpoolFile::new(spool.dir, spool.setting);
        match super::read(&path.to_string_lossy(), false, spool) {
            Ok((_, state)) => Ok(Ok(state)),
            Err(refusal) => match File::open(path).and_then(|file| super::verify(&file)) {
                Ok(Ok(())) => Err(refusal),
                Ok(Err(damage)) => Ok(Err(damage.to_string())),
                Err(error) => Ok(Err(error.to_string())),
            },
        }
    }
}

impl ArchiveFiles for ContinuousDir {
    fn path(&self) -> &str {
        &self.path
    }

    fn list(&self) -> Result<Vec<String>, String> {
        let name = |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
        let names: io::Result<Vec<String>> =
            fs::read_dir(&self.path).and_then(|all| all.map(|entry| entry.map(name)).collect());
        names.map_err(|error| error.to_string())
    }

    fn exists(&self, name: &str) -> bool {
        let found = self.file(name).symlink_metadata();
        !found.is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    }

    fn read_start(&self, name: &str) -> Result<(Vec<u8>, u64), String> {
        read_start(&self.file(name)).map_err(|error| error.to_string())
    }

    fn read(&self, name: &str) -> Result<Bytes, String> {
        let content = fs::read(self.file(name)).map_err(|error| error.to_string())?;
        if let Some((label, total)) = self.progress {
            let bar = self.bar.get_or_init(|| progress_bar(label, total.unwrap_or(0)));
            if total.is_none() {
                bar.inc_length(content.len() as u64);
            }
            bar.inc(content.len() as u64);
        }
        Ok(content.into())
    }
}

fn read_start(path: &Path) -> io::Result<(Vec<u8>, u64)> {
    let file = File::open(path)?;
    let mut start = Vec::new();
    (&file).take(Archive::HEADER_BYTES).read_to_end(&mut start)?;
    Ok((start, file.metadata()?.len()))
}

/// Builds a state with `restore`. Warns of problems with the files that this does not need.
pub(super) fn load(
    path: &str,
    spool: &SpoolFile<'_>,
    restore: impl FnOnce(&ContinuousDir, &dyn Fn(&str) -> LoadedBase) -> Result<RestoredState, Refusal>,
) -> Result<RestoredState, Refusal> {
    let mut dir = ContinuousDir::new(path);
    dir.progress = Some(("applying changes", None));
    let restored = restore(&dir, &|name| dir.load_base(name, spool));
    dir.clear_bar();
    let restored = restored?;
    for warning in &restored.warnings {
        console::error(format_args!("quorate: warning: {warning}"));
    }
    Ok(restored)
}

/// Verifies all files. Returns the lines to print.
pub(super) fn check(path: &str, spool: &SpoolFile<'_>) -> Result<Vec<String>, Refusal> {
    let mut dir = ContinuousDir::new(path);
    let archive = continuous::scan(&dir)?;
    let bytes: u64 = archive.change_files().iter().map(|(_, bytes)| bytes).sum();
    dir.progress = Some(("verifying changes", Some(bytes)));
    let lines = continuous::check(&dir, archive, |name| dir.load_base(name, spool));
    dir.clear_bar();
    lines
}
