//! `quorate restore`: creates a member's data directory from a backup, for a new cluster.
//!
//! `quorate_core::tools::backup` decides the directory's contents. This module does the I/O.

pub(crate) mod archive;
pub(crate) mod keys;
mod seed;
pub(crate) mod source;

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use quorate_core::Config;
use quorate_core::base::error::Refusal;
use quorate_core::base::units::format_bytes;
use quorate_core::config::{MemberSource, Settings};
use quorate_core::proto::bbolt::read::Database;
use quorate_core::state::cluster::list::InitialCluster;
use quorate_core::storage::dump::StateSnapshot;
use quorate_core::tools::backup::continuous::{RestorePoint, restore};
use quorate_core::tools::backup::{
    self, BackupError, BackupHeader, BackupReader, BackupSource, RestoredMember, RevisionBump,
};

use crate::flags::CommandLine;
use crate::mmap::map;
use crate::new_dir::{DataDirBuilder, progress_bar};
use crate::platform::{TokioPlatform, resolve_wal_dir};
use crate::serve::locate_data;

/// The number of bytes that are read at a time.
const CHUNK_BYTES: usize = 1 << 20;

/// Backups up to this size stay in memory, and need no temporary file.
const MAX_IN_MEMORY_BYTES: usize = if cfg!(test) { CHUNK_BYTES } else { 8 << 20 };

/// The places for large temporary files unless `TMPDIR` is set. `/tmp` is often in memory. In the
/// image, the working directory is the volume.
const TEMP_DIRS: [&str; 3] = ["/var/tmp", ".", "/tmp"];

/// Part of the name of the directory that is being written.
const OPERATION: &str = "restoring";

/// Restores the backup, or with `-check` verifies it. Returns the lines to print.
pub(crate) fn run(cli: &CommandLine) -> Result<Vec<String>, Refusal> {
    let from = cli.subcommand_flag("from").filter(|from| !from.is_empty());
    let from = from.ok_or_else(|| {
        backup::missing_flag("restore", "from", "a backup, or a snapshot of etcd")
            .hint("use 'quorate restore FILE'")
    })?;
    let revisions = cli.subcommand_flag("bump-revision");
    let bump = RevisionBump::parse(revisions, cli.is_subcommand_flag_set("mark-compacted"))?;
    let point = RestorePoint::parse(cli.subcommand_flag("rev"), cli.subcommand_flag("time"))?;
    // Only the seed listens. A restore must not fail over a member's variable that it does not use.
    let mut settings = cli.settings.clone().only(|flag| flag != "listen-peer-urls");
    if cli.is_subcommand_flag_set("seed") && !cli.is_subcommand_flag_set("check") {
        let config = Config::validate(locate_data(settings.clone()), TokioPlatform::random())?;
        match seed::decide(&config, cli.settings.text("listen-peer-urls"))? {
            ControlFlow::Continue(list) => settings = settings.flag("initial-cluster", list),
            ControlFlow::Break(reason) => {
                return Ok(vec![format!("nothing is restored: {reason}")]);
            }
        }
    }
    source::with_backup(from, point, |source| {
        restore_from(source, point, bump, settings.clone(), cli)
    })
}

fn restore_from(
    source: &BackupSource,
    point: RestorePoint,
    bump: RevisionBump,
    settings: Settings,
    cli: &CommandLine,
) -> Result<Vec<String>, Refusal> {
    let skips_hash = cli.is_subcommand_flag_set("skip-hash-check");
    let (BackupSource::File(from) | BackupSource::Continuous(from)) = source;
    let is_dir = matches!(source, BackupSource::Continuous(_));
    if cli.is_subcommand_flag_set("check") {
        let dir = temp_dir();
        let spool = SpoolFile::new(&dir, "TMPDIR");
        if is_dir && point == RestorePoint::Latest {
            return archive::check(from, &spool);
        }
        let (header, state) = read_at(source, point, skips_hash, spool)?;
        let verdict = match skips_hash && etcd_snapshot(from).is_some() {
            true => "it is readable; its checksum was not verified",
            false if is_dir => "that state can be restored",
            false => "it is intact",
        };
        let keys = backup::describe_keys(&state);
        let size = format_bytes(state.store.bytes() + state.v3.map_or(0, |v3| v3.keys.bytes()));
        return Ok(vec![
            format!("{from} is {header}; it has {keys}, and {size} of data"),
            verdict.to_owned(),
        ]);
    }
    let mut config = Config::validate(locate_data(settings), TokioPlatform::random())?;
    resolve_wal_dir(&mut config);
    let dir = DataDirBuilder::new(&config.data_dir, config.storage.wal_dir.as_deref(), OPERATION)?;
    let spool = SpoolFile::new(dir.nearest_existing_dir(), "-data-dir");
    let (mut header, mut state) = read_at(source, point, skips_hash, spool)?;
    let snapshot = etcd_snapshot(from);
    if let Some(file) = &snapshot {
        backup::keep_way_back(&config, file, &mut header, &mut state)?;
    }
    let way_back = match state.store.is_migrating() {
        true => Some(
            "the way back to etcd is open: start Quorate on all members, and later run 'quorate \
             migrate back' or 'quorate migrate finish'",
        ),
        false => snapshot.map(|_| {
            "the new cluster refuses etcd members; during a migration, restore with \
             -migrate-from-etcd instead"
        }),
    };
    let (restored, state) = backup::restore(&header, state, &config, bump)?;
    let RestoredMember { content, store_index } = restored;
    let owner = content.owner;
    let MemberSource::New(list) = config.bootstrap()?.members else {
        unreachable!("a restore refuses any other source of members")
    };
    let list = InitialCluster::parse(&list)?;
    let revision = bump.describe(&state);
    dir.create(content, Some(state))?;
    let dir = &config.data_dir;
    let mut lines = vec![
        format!("{from} is {header}"),
        format!(
            "{dir} is member {} of the new cluster {}, with X-Etcd-Index {store_index}",
            owner.member, owner.cluster
        ),
        describe_members(&list),
    ];
    lines.push(revision);
    lines.extend(way_back.map(str::to_owned));
    if cli.is_subcommand_flag_set("seed") {
        return Ok(lines);
    }
    if list.len() == 1 {
        lines.push(
            "this directory starts as a cluster of its own, whatever its flags then are. For more \
             members, delete it, and restore each member with all of them in -initial-cluster"
                .to_owned(),
        );
        return Ok(lines);
    }
    let source = if is_dir { "files and point, so that they get this cluster ID" } else { "file" };
    lines.push(format!(
        "restore the other members of the list from the same {source}, then start them all"
    ));
    Ok(lines)
}

/// Without `-initial-cluster`, all machines print the same cluster ID, so only this line shows that
/// each has become a cluster of its own.
fn describe_members(list: &InitialCluster) -> String {
    match list.len() {
        1 => format!("that cluster has only 1 member: {list}"),
        count => format!("that cluster has {count} members: {list}"),
    }
}

/// Verifies the checksums of a backup.
pub(crate) fn verify(mut file: &File) -> io::Result<Result<(), BackupError>> {
    let mut reader = BackupReader::checking();
    let mut chunk = vec![0; backup::CHUNK_BYTES];
    loop {
        match file.read(&mut chunk)? {
            0 => return Ok(reader.finish().map(drop)),
            len => {
                if let Err(damage) = reader.push(&chunk[..len]) {
                    return Ok(Err(damage));
                }
            }
        }
    }
}

/// The directory for large temporary files.
pub(crate) fn temp_dir() -> PathBuf {
    let dir = std::env::var_os("TMPDIR").filter(|dir| !dir.is_empty());
    let writable = || TEMP_DIRS.into_iter().find(|dir| tempfile::tempfile_in(dir).is_ok());
    dir.map_or_else(|| writable().unwrap_or(TEMP_DIRS[0]).into(), PathBuf::from)
}

/// Reads a file, or one state of a continuous backup.
fn read_at(
    source: &BackupSource,
    point: RestorePoint,
    skips_hash: bool,
    spool: SpoolFile<'_>,
) -> Result<(BackupHeader, StateSnapshot), Refusal> {
    match source {
        BackupSource::Continuous(path) => {
            let restored = archive::load(path, &spool, |dir, load| restore(dir, point, load))?;
            Ok((restored.header, restored.state))
        }
        BackupSource::File(path) if point != RestorePoint::Latest && Path::new(path).exists() => {
            Err(Refusal::new(format!("{path} is one backup, so it cannot be restored to {point}"))
                .hint("omit that flag, or name a directory of 'quorate backup -follow'"))
        }
        BackupSource::File(path) => read(path, skips_hash, spool),
    }
}

/// Reads a backup or an etcd snapshot. If it is large, its long values stay in a mapped file.
/// `skips_hash` applies only to an etcd snapshot.
fn read(
    path: &str,
    skips_hash: bool,
    mut spool: SpoolFile<'_>,
) -> Result<(BackupHeader, StateSnapshot), Refusal> {
    let unreadable = |error: io::Error| backup::unreadable(path, &error.to_string());
    let mut file = File::open(path).map_err(unreadable)?;
    let bar = progress_bar("reading", file.metadata().map_err(unreadable)?.len());
    let mut reader = BackupReader::keeping();
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut total = 0;
    loop {
        let len = file.read(&mut chunk).map_err(unreadable)?;
        if len == 0 {
            break;
        }
        bar.inc(len as u64);
        match reader.push(&chunk[..len]) {
            Err(BackupError::Foreign) if has_bbolt_header(&chunk[..len]) => {
                let file = map(&file).map_err(unreadable)?;
                return match skips_hash {
                    true => backup::decode_etcd_unverified(path, &file),
                    false => backup::decode_etcd(path, &file),
                };
            }
            pushed => pushed.map_err(|damage| damage.to_refusal(path))?,
        }
        total += len;
        if total > MAX_IN_MEMORY_BYTES {
            spool.append(&reader.drain()).map_err(|error| spool.error(&error))?;
        }
    }
    bar.finish_and_clear();
    let (header, mut dump) = reader.finish().map_err(|damage| damage.to_refusal(path))?;
    if let Some(file) = &spool.file {
        dump = map(file).map_err(|error| spool.error(&error))?;
    }
    Ok((header, backup::decode(&header, &dump)?))
}

/// A temporary file for the state snapshot. The backup itself cannot be mapped, because checksums
/// split its values into chunks. The file is unlinked, so it disappears however the process exits.
struct SpoolFile<'a> {
    dir: &'a Path,
    /// The flag or variable that chooses the directory.
    setting: &'static str,
    file: Option<File>,
}

impl<'a> SpoolFile<'a> {
    const fn new(dir: &'a Path, setting: &'static str) -> Self {
        Self { dir, setting, file: None }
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

/// The file that `read` accepted, if it is an etcd snapshot. Those are never read from a pipe.
fn etcd_snapshot(path: &str) -> Option<Bytes> {
    let mapped = Path::new(path).is_file().then(|| map(&File::open(path)?))?;
    mapped.ok().filter(|file| has_bbolt_header(file))
}

/// Whether a file starts like an etcd snapshot.
fn has_bbolt_header(start: &[u8]) -> bool {
    Database::open(start).is_ok()
}

#[cfg(test)]
mod tests {
    use quorate_core::state::v2::store::{Store, Ttl};
    use quorate_core::tools::backup::BackupWriter;

    use super::*;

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
        let absent = dir.path().join("absent");
        let (small, _) = write_backup(dir.path(), 10);
        read(&small, false, SpoolFile::new(&absent, "TMPDIR")).unwrap();

        let (large, dump) = write_backup(dir.path(), MAX_IN_MEMORY_BYTES);
        let refusal = read(&large, false, SpoolFile::new(&absent, "TMPDIR")).unwrap_err();
        assert!(refusal.message.starts_with("cannot keep a temporary copy"), "{refusal:?}");
        let (_, state) = read(&large, false, SpoolFile::new(dir.path(), "TMPDIR")).unwrap();
        assert!(state.encode() == dump);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 2, "a temporary file is left");
    }
}
