//! Tracks the location of the log if it is outside the data directory (`-wal-dir`).
//!
//! Disk operations always use [`DIR`](super::DIR), which the platform maps to the real location.
//! The data directory records that location, so that a member started with another `-wal-dir` is
//! not mistaken for a new member.

use alloc::format;
use alloc::string::String;

use super::name;
use crate::base::command_line::quote;
use crate::base::disk::{AtomicWrite, DirEntry, DiskOps, SmallFile};
use crate::base::error::Refusal;
use crate::base::failure::{Failure, FailureKind};

/// The path of the log within the data directory. It is spelled differently from
/// [`DIR`](super::DIR), so the platform does not map it to another location.
pub(crate) const IN_DATA_DIR: &str = "quorate/./wal";

const FILE: SmallFile = SmallFile { path: "quorate/wal-dir", magic: b"QUORWDIR", version: 1 };

/// The file that records the location.
pub(crate) const LOCATION_FILE: &str = FILE.path;

/// Records that the log is in `dir`.
pub(crate) fn record(dir: &str, ops: &mut DiskOps) -> AtomicWrite {
    FILE.write(dir.as_bytes(), ops)
}

/// Returns the `-wal-dir` with which the member last ran.
pub(crate) fn decode(file: &[u8]) -> Result<String, Failure> {
    let content = FILE.decode(file)?;
    Ok(String::from_utf8_lossy(content).into_owned())
}

/// Whether a directory with this listing holds a log.
pub(crate) fn has_wal(listing: &[DirEntry]) -> bool {
    listing.iter().any(|entry| !entry.is_dir && name::parse(&entry.name, "wal").is_some())
}

/// Returns the error for an empty `-wal-dir` while the data directory has a log.
pub(crate) fn wal_in_data_dir(default_dir: &str, wal_dir: &str) -> Refusal {
    let [from, to] = [default_dir, wal_dir].map(quote);
    Refusal::new(format!("there is no log in -wal-dir {wal_dir}: it is in {default_dir}"))
        .hint(format!("to move it: mkdir -p {to} && mv {from}/* {to}/"))
        .hint("to leave it there, start without -wal-dir; nothing was changed")
}

/// Returns the error for a log in both directories.
pub(crate) fn duplicate_wal(default_dir: &str, wal_dir: &str) -> Refusal {
    Refusal::new(format!(
        "there are two logs: one in -wal-dir {wal_dir}, one in {default_dir}"
    ))
    .hint("find out which log was written last: it belongs to this member; move the other one away")
    .hint("nothing was changed")
}

/// Returns the error for a missing log. `recorded` is its last known location.
pub(crate) fn wal_not_found(default_dir: &str, wal_dir: Option<&str>, recorded: &str) -> Failure {
    let location = match wal_dir {
        Some(dir) => format!("in -wal-dir {dir}"),
        None => format!("in {default_dir}"),
    };
    if wal_dir == Some(recorded) {
        Failure::damaged(format!("the log of this member is missing: there is none {location}"))
            .hint("if the log is on a separate disk, mount that disk")
            .with_kind(FailureKind::MissingLog)
    } else {
        Failure::damaged(format!("there is no log {location}: it was in {recorded} before")).hint(
            format!("start with -wal-dir {}, or move the files of the log first", quote(recorded)),
        )
    }
}
