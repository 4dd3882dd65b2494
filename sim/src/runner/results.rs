//! The results file, which accumulates simulation results across many invocations of `sim run`.
//!
//! Each batch of runs is one line with a JSON object, and lines are only ever appended. So an
//! interrupted invocation loses only the results that it has not yet appended.

mod batch;
mod sum;

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};

pub use batch::{Batch, FinishedRuns, Origin};
pub use sum::{Totals, WorldTotals};

/// A results file, locked for this process.
#[derive(Debug)]
pub struct ResultsFile {
    path: PathBuf,
    file: File,
    batches: Vec<Batch>,
    /// Describes the lines that could not be read.
    warnings: Vec<String>,
    /// Whether the last line is incomplete because the process that wrote it was killed.
    torn: bool,
}

/// Why a results file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ResultsError {
    /// The operating system refused an operation.
    #[error("{path}: {source}")]
    Io {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// Another process is appending to the file.
    #[error("{0} is in use by another run; use a second file, and add up both with `sim results`")]
    InUse(PathBuf),
    /// The highest possible seed has been used.
    #[error("{0}: there is no seed after the last one")]
    Exhausted(PathBuf),
}

impl ResultsFile {
    /// Opens a results file for appending, and creates it if it does not exist. It stays locked
    /// against other processes as long as this value lives.
    ///
    /// # Errors
    /// The file cannot be read or created, or another process has it open.
    pub fn open(path: &Path) -> Result<Self, ResultsError> {
        let io = |source| ResultsError::Io { path: path.to_owned(), source };
        let mut options = OpenOptions::new();
        let mut file = options.create(true).read(true).append(true).open(path).map_err(io)?;
        file.try_lock().map_err(|e| match e {
            TryLockError::WouldBlock => ResultsError::InUse(path.to_owned()),
            TryLockError::Error(source) => io(source),
        })?;
        let mut text = String::new();
        file.read_to_string(&mut text).map_err(io)?;
        let torn = !text.is_empty() && !text.ends_with('\n');
        let (batches, warnings) = parse(path, &text);
        Ok(Self { path: path.to_owned(), file, batches, warnings, torn })
    }

    /// Reads the batches of a results file, also while another process appends to it. Returns
    /// descriptions of the unreadable lines too.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read(path: &Path) -> Result<(Vec<Batch>, Vec<String>), ResultsError> {
        let io = |source| ResultsError::Io { path: path.to_owned(), source };
        std::fs::read_to_string(path).map(|text| parse(path, &text)).map_err(io)
    }

    /// Descriptions of the unreadable lines.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// The seed after the highest one that has run in a world; 0 if none has.
    ///
    /// # Errors
    /// There is no higher seed.
    pub fn next_seed(&self, world: &str) -> Result<u64, ResultsError> {
        let of_world = self.batches.iter().filter(|batch| batch.origin.world == world);
        let last = of_world.map(|batch| batch.first.saturating_add(batch.seeds)).max();
        match last {
            Some(u64::MAX) => Err(ResultsError::Exhausted(self.path.clone())),
            last => Ok(last.unwrap_or(0)),
        }
    }

    /// Appends a batch.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn append(&mut self, batch: Batch) -> Result<(), ResultsError> {
        let json = serde_json::to_string(&batch).expect("a batch can be written as JSON");
        let prefix = if std::mem::take(&mut self.torn) { "\n" } else { "" };
        let line = format!("{prefix}{json}\n");
        let io = |source| ResultsError::Io { path: self.path.clone(), source };
        self.file.write_all(line.as_bytes()).map_err(io)?;
        self.batches.push(batch);
        Ok(())
    }
}

fn parse(path: &Path, text: &str) -> (Vec<Batch>, Vec<String>) {
    let mut batches = Vec::new();
    let mut warnings = Vec::new();
    for (at, line) in text.lines().enumerate().filter(|(_, line)| !line.is_empty()) {
        match serde_json::from_str(line) {
            Ok(batch) => batches.push(batch),
            Err(e) => warnings.push(format!("{}: line {} is ignored: {e}", path.display(), at + 1)),
        }
    }
    (batches, warnings)
}

#[cfg(test)]
mod tests;
