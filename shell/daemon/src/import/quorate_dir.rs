//! Reads the data directory that an import has created, to compare it with etcd's.

use std::path::Path;

use quorate_core::base::disk::DiskError;
use quorate_core::base::error::Refusal;
use quorate_core::base::failure::Failure;
use quorate_core::base::id::LogOwner;
use quorate_core::raft::Snapshot;
use quorate_core::storage::snap;
use quorate_core::storage::wal::{self, RecoveredWal, WalReader};
use quorate_shell::FileOps as _;

use crate::new_dir::progress_bar;
use crate::platform::DataDir;

/// The log and the snapshots of a data directory.
pub(super) struct DirContents {
    pub(super) recovered: RecoveredWal,
    pub(super) snapshots: Vec<(LogOwner, Snapshot)>,
}

/// Reads a directory. Its member must not be running.
pub(super) fn read(dir: &str, wal_dir: Option<&str>) -> Result<DirContents, Refusal> {
    if !Path::new(dir).is_dir() {
        return Err(Refusal::new(format!("there is no directory {dir}"))
            .hint("set -data-dir to the imported data directory"));
    }
    let mut files = DataDir::new(dir.into()).with_wal_dir(wal_dir);
    files.lock().map_err(|error| read_error(&error))?;
    let segments = files.list(wal::DIR).map_err(|error| read_error(&error))?;
    let bar = progress_bar("comparing", segments.iter().map(|segment| segment.len).sum());
    let mut replay = WalReader::open(&segments, false).map_err(Failure::into_refusal)?;
    while let Some(path) = replay.next_file() {
        let segment = files.read(&path).map_err(|error| read_error(&error))?;
        replay.feed(&segment).map_err(Failure::into_refusal)?;
        bar.inc(segment.len() as u64);
    }
    bar.finish_and_clear();
    let recovered = replay.finish().map_err(Failure::into_refusal)?.ok_or_else(|| {
        Refusal::new(format!("there is no log in {dir}"))
            .hint("import etcd's data first, without -check")
    })?;
    let mut snapshots = Vec::new();
    for entry in files.list(snap::DIR).map_err(|error| read_error(&error))? {
        let file = files.read(&format!("{}/{}", snap::DIR, entry.name));
        let file = file.map_err(|error| read_error(&error))?;
        snapshots.extend(snap::decode(&file));
    }
    Ok(DirContents { recovered, snapshots })
}

fn read_error(error: &DiskError) -> Refusal {
    Refusal::new(format!("cannot read the data directory: {}", error.message))
        .hint("if a member is running on it, stop that member first; nothing was changed")
}
