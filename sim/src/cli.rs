//! The subcommands of the `sim` binary.

pub(crate) mod digests;
#[cfg(feature = "planted")]
pub(crate) mod planted;
pub(crate) mod replay;
pub(crate) mod run;
pub(crate) mod shrink;
pub(crate) mod timeline;

mod output;
mod progress;
mod settings;
mod source;

use std::fs;
use std::path::Path;

use sim::oracles::Kind;

/// The kind of violation that a run found, if any; or a usage error.
type CommandResult = Result<Option<Kind>, String>;

fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|e| format!("{}: {e}", path.display()))
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    fs::write(path, text).map_err(|e| format!("{}: {e}", path.display()))
}
