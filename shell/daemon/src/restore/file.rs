//! Reads one backup, or a snapshot of etcd.

use std::fs::File;
use std::io::{self, Read, Write as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use quorate_core::base::error::Refusal;
use quorate_core::proto::bbolt::read::Database;
use quorate_core::storage::dump::StateSnapshot;
use quorate_core::tools::backup::{self, BackupError, BackupHeader, BackupReader};
use quorate_shell::Platform as _;

use crate::mmap::map;
use crate::new_dir::progress_bar;
use crate::platform::TokioPlatform;
use crate::repository::Repository;

/// The number of bytes that are read at a time.
const CHUNK_BYTES: usize = 1 << 20;

/// Backups up to this size stay in memory, and need no temporary file.
const MAX_IN_MEMORY_BYTES: usize = if cfg!(test) { CHUNK_BYTES } else { 8 << 20 };

/// The places for large temporary files unless `TMPDIR` is set. `/tmp` is often in memory. In the
/// image, the working directory is the volume.
const TEMP_DIRS: [&str; 3] = ["/var/tmp", ".", "/tmp"];

pub(super) struct LoadedBackup {
    pub(super) header: BackupHeader,
    pub(super) state: StateSnapshot,
    /// The file, if it is a snapshot of etcd.
    pub(super) etcd_file: Option<Bytes>,
}

/// Reads a file. If it is large, its long values stay in a mapped file. `skips_hash` applies only to an
/// etcd snapshot.
pub(super) fn read(
    repository: &Repository,
    path: &str,
    skips_hash: bool,
    mut spool: SpoolFile<'_>,
) -> Result<LoadedBackup, Refusal> {
    let name = describe_path(path);
    let unreadable = |error: io::Error| backup::unreadable(name, &error.to_string());
    let mut file = repository.open(path).map_err(unreadable)?;
    let (bar, mut chunk) = (progress_bar("reading", file.len), Vec::with_capacity(CHUNK_BYTES));
    let mut next_chunk = |chunk: &mut Vec<u8>| {
        read_chunk(&mut file.reader, chunk).map_err(unreadable)?;
        bar.inc(chunk.len() as u64);
        Ok::<_, Refusal>(())
    };
    next_chunk(&mut chunk)?;
    if Database::open(&chunk).is_ok() {
        while !file.is_mappable && !chunk.is_empty() {
            spool.append(&chunk).map_err(|error| spool.error(&error))?;
            next_chunk(&mut chunk)?;
        }
        bar.finish_and_clear();
        let map_original = || File::open(path).and_then(|file| map(&file)).map_err(unreadable);
        let file = spool.map()?.map_or_else(map_original, Ok)?;
        let decode = if skips_hash { backup::decode_etcd_unverified } else { backup::decode_etcd };
        let (header, state) = decode(name, &file, TokioPlatform::sha256())?;
        return Ok(LoadedBackup { header, state, etcd_file: Some(file) });
    }
    let (mut reader, mut total) = (BackupReader::keeping(), 0);
    while !chunk.is_empty() {
        reader.push(&chunk).map_err(|damage| damage.to_refusal(name))?;
        total += chunk.len();
        if total > MAX_IN_MEMORY_BYTES {
            spool.append(&reader.drain()).map_err(|error| spool.error(&error))?;
        }
        next_chunk(&mut chunk)?;
    }
    bar.finish_and_clear();
    let (header, dump) = reader.finish().map_err(|damage| damage.to_refusal(name))?;
    let state = backup::decode(&header, &spool.map()?.unwrap_or(dump))?;
    Ok(LoadedBackup { header, state, etcd_file: None })
}

/// A path as a message names it.
pub(super) fn describe_path(path: &str) -> &str {
    if path == "-" { "standard input" } else { path }
}

/// Fills `chunk`, unless the file ends first.
fn read_chunk(file: impl Read, chunk: &mut Vec<u8>) -> io::Result<()> {
    chunk.clear();
    file.take(CHUNK_BYTES as u64).read_to_end(chunk).map(drop)
}

/// Verifies the checksums of a backup.
pub(super) fn verify(repository: &Repository, path: &str) -> io::Result<Result<(), BackupError>> {
    let (mut file, mut reader) = (repository.open(path)?, BackupReader::checking());
    let mut chunk = Vec::with_capacity(CHUNK_BYTES);
    loop {
        read_chunk(&mut file.reader, &mut chunk)?;
        match reader.push(&chunk) {
            Ok(()) if chunk.is_empty() => return Ok(reader.finish().map(drop)),
            Ok(()) => {}
            damage => return Ok(damage),
        }
    }
}

/// The directory for large temporary files.
pub(crate) fn temp_dir() -> PathBuf {
    let dir = std::env::var_os("TMPDIR").filter(|dir| !dir.is_empty());
    let writable = || TEMP_DIRS.into_iter().find(|dir| tempfile::tempfile_in(dir).is_ok());
    dir.map_or_else(|| writable().unwrap_or(TEMP_DIRS[0]).into(), PathBuf::from)
}

/// A temporary file for the state snapshot. The backup itself cannot be mapped, because checksums
/// split its values into chunks. The file is unlinked, so it disappears however the process exits.
pub(super) struct SpoolFile<'a> {
    dir: &'a Path,
    /// The flag or variable that chooses the directory.
    setting: &'static str,
    file: Option<File>,
}

impl<'a> SpoolFile<'a> {
    pub(super) const fn new(dir: &'a Path, setting: &'static str) -> Self {
        Self { dir, setting, file: None }
    }

    /// Another file in the same place.
    pub(super) const fn another(&self) -> Self {
        Self::new(self.dir, self.setting)
    }

    fn map(&self) -> Result<Option<Bytes>, Refusal> {
        self.file.as_ref().map(map).transpose().map_err(|error| self.error(&error))
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.file {
            Some(file) => file.write_all(bytes),
            none => none.insert(tempfile::tempfile_in(self.dir)?).write_all(bytes),
        }
    }

    fn error(&self, error: &io::Error) -> Refusal {
        let dir = self.dir.display();
        Refusal::new(format!("cannot keep a temporary copy of the backup in {dir}: {error}"))
            .hint("-check needs free space for one copy of the backup, and a restore for two")
            .hint(format!("nothing was changed; free space, or use another {}", self.setting))
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::state::v2::store::{Store, Ttl};
    use quorate_core::tools::backup::{BackupWriter, Location};

    use super::*;
    use crate::repository::Keys;

    /// Writes a backup with a value of `len` bytes. Returns its path and its state snapshot.
    fn write_backup(dir: &Path, len: usize) -> (String, Vec<u8>) {
        let mut store = Store::new();
        store.set("/1/a", Some(&vec![b'x'; len]), Ttl::default()).unwrap();
        let dump = StateSnapshot { store: store.image(), v3: None }.encode();
        let (member, cluster, last, taken) = Default::default();
        let header =
            BackupHeader { id: [1; 16], member, cluster, last, store_index: 1, taken, len: 0 };
        let path = dir.join(len.to_string());
        std::fs::write(&path, BackupWriter::new(header, dump.clone()).collect::<Vec<_>>().concat())
            .unwrap();
        (path.display().to_string(), dump.into())
    }

    #[test]
    fn temporary_file_is_used_only_for_large_backup() {
        let dir = tempfile::tempdir().unwrap();
        let local = Repository::new(Location::Local, Keys::None).unwrap();
        let absent = dir.path().join("absent");
        let (small, _) = write_backup(dir.path(), 10);
        read(&local, &small, false, SpoolFile::new(&absent, "TMPDIR")).unwrap();

        let (large, dump) = write_backup(dir.path(), MAX_IN_MEMORY_BYTES);
        let refusal = read(&local, &large, false, SpoolFile::new(&absent, "TMPDIR")).err().unwrap();
        assert!(refusal.message.starts_with("cannot keep a temporary copy"), "{refusal:?}");
        let LoadedBackup { state, .. } =
            read(&local, &large, false, SpoolFile::new(dir.path(), "TMPDIR")).unwrap();
        assert!(state.encode() == dump);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 2, "a temporary file is left");
    }
}
