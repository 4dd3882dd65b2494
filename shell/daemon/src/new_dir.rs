//! Creates a data directory atomically, for `quorate import` and `quorate restore`.
//!
//! The core decides the contents. They are written to a sibling staging directory, which is renamed
//! once it is durable. An existing target may be a mount point or a symbolic link, which cannot be
//! replaced, so in that case the staging directory is inside the target. It also is if the target
//! holds `-wal-dir`.

use std::ffi::OsStr;
use std::fmt::Display;
use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{self, Path, PathBuf};

use quorate_core::base::disk::{DiskOps, Op};
use quorate_core::base::error::Refusal;
use quorate_core::config::host::HostSyscalls as _;
use quorate_core::config::storage::wal_segment_bytes;
use quorate_core::storage::directory::{DataDirContent, DataDirWriter};
use quorate_core::storage::disk_state::{LOCK, ROOT, is_vacant};
use quorate_core::storage::dump::StateSnapshot;
use quorate_core::storage::layout::DirLayout;
use quorate_core::tools::destination::check_destination;
use quorate_ctl::progress::{Progress, Unit};
use quorate_shell::{DiskExecutor, FileOps as _};

use crate::host::{LocalHost, nearest_dir};
use crate::mmap::drop_in_background;
use crate::platform::{DataDir, TokioPlatform, layout_of, parent_dir, sync_dir};

/// A data directory to create.
pub(crate) struct DataDirBuilder<'a> {
    dir: &'a str,
    /// The separate log directory, if any.
    wal_dir: Option<&'a str>,
    /// The directory that is written until it is complete.
    staging: PathBuf,
    /// Whether `staging` is inside `dir`.
    is_nested: bool,
    layout: DirLayout,
    /// See [`expecting`](Self::expecting).
    state_bytes: u64,
}

impl<'a> DataDirBuilder<'a> {
    /// Checks that the target is usable. `operation`, such as `importing`, becomes part of the
    /// staging directory's name.
    ///
    /// # Errors
    /// The directory is not empty, or an earlier attempt was interrupted.
    pub(crate) fn new(
        dir: &'a str,
        wal_dir: Option<&'a str>,
        operation: &str,
    ) -> Result<Self, Refusal> {
        check_destination("-data-dir", dir)?;
        wal_dir.map_or(Ok(()), |dir| check_destination("-wal-dir", dir))?;
        let inner_wal_dir = wal_dir.and_then(|wal_dir| relative_to(dir, wal_dir));
        let is_nested = Path::new(dir).is_dir() || inner_wal_dir.is_some();
        let staging = staging_dir(dir, operation, is_nested);
        if staging.exists() {
            return Err(staging_exists(&staging));
        }
        let wal_entry = inner_wal_dir.as_ref().and_then(|path| path.iter().next());
        require_empty(dir, wal_entry, "data directory", "-data-dir")?;
        if let Some(wal_dir) = wal_dir {
            require_empty(wal_dir, None, "log directory", "-wal-dir")?;
        }
        let layout = layout_of(Path::new(dir));
        Ok(Self { dir, wal_dir, staging, is_nested, layout, state_bytes: 0 })
    }

    /// Sets about how many bytes the state has in its file, for the progress bar.
    pub(crate) fn expecting(self, state_bytes: u64) -> Self {
        Self { state_bytes, ..self }
    }

    /// Returns an existing directory on the file system that will hold the data.
    pub(crate) fn nearest_existing_dir(&self) -> &Path {
        nearest_dir(&self.staging)
    }

    /// Writes the directory and moves it into place. On failure the staging directory is deleted,
    /// so that the command can be retried. For `state`, see [`DataDirWriter::with_state`].
    ///
    /// # Errors
    /// The disk failed, or another process created the directory first.
    pub(crate) fn create(
        self,
        content: DataDirContent,
        state: Option<StateSnapshot>,
    ) -> Result<(), Refusal> {
        self.create_staging()?;
        let result = self
            .write(content, state.clone())
            .and_then(|()| self.move_into_place().map_err(|error| create_error(self.dir, &error)));
        if result.is_err() {
            // The first error is the one to report.
            let _ = fs::remove_dir_all(&self.staging);
        }
        // The command is about to exit, and need not wait until each record is freed.
        drop_in_background(state);
        result
    }

    /// Creates the staging directory. This fails if it exists, so it also acts as a lock.
    fn create_staging(&self) -> Result<(), Refusal> {
        let mut parent = DataDir::new(parent_dir(&self.staging).to_owned());
        parent.make_dir("").map_err(|error| create_error(self.dir, &error.message))?;
        let created = DirBuilder::new().mode(0o700).create(&self.staging);
        created.map_err(|error| match error.kind() {
            ErrorKind::AlreadyExists => staging_exists(&self.staging),
            _ => create_error(self.dir, &error),
        })
    }

    fn write(&self, content: DataDirContent, state: Option<StateSnapshot>) -> Result<(), Refusal> {
        let mut estimate = self.state_bytes;
        // A log below the member's own directory moves into place with it.
        let inner = self.wal_dir.and_then(|wal_dir| relative_to(self.dir, wal_dir));
        let inner = inner.filter(|inner| inner.starts_with(self.layout.path(ROOT)));
        let staged = inner.map(|inner| self.staging.join(inner));
        let wal_dir = staged.as_deref().and_then(Path::to_str).or(self.wal_dir);
        let files = DataDir::with_layout(self.layout, self.staging.clone()).with_wal_dir(wal_dir);
        let mut executor = DiskExecutor::new(files);
        let mut pending = DiskOps::default();
        let disk = LocalHost.disk_space(wal_dir.unwrap_or(self.dir)).map(|disk| disk.size);
        let segment_bytes = wal_segment_bytes(disk);
        let mut writer =
            DataDirWriter::begin(content, TokioPlatform::random(), segment_bytes, &mut pending)
                .with_log_in(self.wal_dir)
                .with_state(state);
        let mut finished = false;
        let bar = progress_bar("writing", estimate);
        while !finished {
            let mut completions = Vec::new();
            let ops: Vec<Op> = pending.drain().collect();
            let bytes: u64 = ops.iter().map(bytes_written).sum();
            bar.inc_length(bytes.saturating_sub(estimate));
            estimate = estimate.saturating_sub(bytes);
            let ops = ops.into_iter().inspect(|op| bar.inc(bytes_written(op)));
            executor.run(ops, &mut |done| completions.push(done));
            assert!(!completions.is_empty(), "no disk operation is under way");
            for done in completions {
                finished |= writer.handle(&done, &mut pending)?;
            }
        }
        bar.finish_and_clear();
        Ok(())
    }

    fn move_into_place(&self) -> io::Result<()> {
        let dir = Path::new(self.dir);
        if !self.is_nested {
            fs::rename(&self.staging, dir)?;
            return sync_dir(parent_dir(dir));
        }
        let own = self.layout.path(ROOT);
        // A refused start may have left its lock there. The rename reports any other obstacle.
        if DataDir::new(dir.into()).list(ROOT).is_ok_and(|files| files.is_empty()) {
            let _ = fs::remove_file(dir.join(&own).join(LOCK));
        }
        // This rename makes `dir` a data directory.
        fs::rename(self.staging.join(&own), dir.join(&own))?;
        fs::remove_dir_all(&self.staging)?;
        sync_dir(dir)
    }
}

fn staging_dir(dir: &str, operation: &str, is_nested: bool) -> PathBuf {
    match is_nested {
        true => Path::new(dir).join(format!("quorate.{operation}")),
        false => PathBuf::from(format!("{}.{operation}", dir.trim_end_matches('/'))),
    }
}

/// Deletes what an interrupted `operation` has left.
pub(crate) fn discard_staging(dir: &str, operation: &str) -> Result<(), Refusal> {
    let all = [true, false].map(|is_nested| staging_dir(dir, operation, is_nested));
    let removed = all.iter().filter(|path| path.exists()).try_for_each(fs::remove_dir_all);
    removed.map_err(|error| create_error(dir, &error))
}

/// Returns the path of `inner` within `dir`, if it is there. Neither needs to exist.
fn relative_to(dir: &str, inner: &str) -> Option<PathBuf> {
    let [dir, inner] = [dir, inner].map(|path| path::absolute(path).ok());
    inner?.strip_prefix(dir?).ok().map(Path::to_owned)
}

/// Fails if a directory holds anything but lock files, entries that the system creates, and
/// `wal_entry`, which leads to `-wal-dir`.
fn require_empty(
    dir: &str,
    wal_entry: Option<&OsStr>,
    label: &str,
    flag: &str,
) -> Result<(), Refusal> {
    let mut listing = DataDir::new(dir.into()).list("").map_err(|error| {
        Refusal::new(format!("cannot use the {label} {dir}: {}", error.message))
            .hint(format!("nothing was changed; use another {flag}"))
    })?;
    // These two entries may also hold the data of a member.
    let wal_entry = wal_entry.filter(|name| *name != ROOT && *name != "member");
    listing.retain(|entry| wal_entry != Some(entry.name.as_ref()));
    if is_vacant(&listing) {
        return Ok(());
    }
    Err(Refusal::new(format!("the {label} {dir} is not empty"))
        .hint(format!("nothing was changed; use a {flag} that is empty or does not exist")))
}

/// Creates a progress bar for a total of `bytes`.
pub(crate) fn progress_bar(label: &'static str, bytes: u64) -> Progress {
    Progress::new(label, Unit::Bytes, bytes)
}

fn bytes_written(op: &Op) -> u64 {
    match op {
        Op::Write { bytes, .. } => bytes.len() as u64,
        _ => 0,
    }
}

fn staging_exists(staging: &Path) -> Refusal {
    Refusal::new(format!("{} already exists", staging.display()))
        .hint("an earlier attempt was interrupted, or another one is running")
        .hint("if none is running, delete it and start again")
}

fn create_error(dir: &str, error: &impl Display) -> Refusal {
    Refusal::new(format!("cannot create the data directory {dir}: {error}"))
        .hint("it was not created; use another -data-dir")
}

#[cfg(test)]
mod tests {
    use quorate_core::base::id::{ClusterId, LogId, LogOwner, MemberId};
    use quorate_core::proto::kv::PutRequest;
    use quorate_core::raft::{ConfState, HardState, Snapshot};
    use quorate_core::state::v3::auth::Users;
    use quorate_core::state::v3::keyspace::Keyspace;
    use quorate_core::storage::dump::V3State;
    use quorate_core::storage::snap;

    use super::*;

    fn content() -> DataDirContent {
        let last = LogId { term: 1, index: 1 };
        DataDirContent {
            owner: LogOwner { member: MemberId(1), cluster: ClusterId(2) },
            hard_state: HardState { term: 1, vote: None, commit: 1 },
            snapshot: Some(Snapshot { last, conf: ConfState::default(), data: "{}".into() }),
            entries: Vec::new(),
        }
    }

    #[test]
    fn failed_attempt_can_be_retried() {
        for exists in [false, true] {
            let parent = tempfile::tempdir().unwrap();
            let dir = parent.path().join("infra0");
            if exists {
                fs::create_dir(&dir).unwrap();
            }
            let builder = || DataDirBuilder::new(dir.to_str().unwrap(), None, "restoring");
            let new = builder().unwrap();
            // Another process creates the directory in the meantime.
            let foreign = dir.join("member").join("theirs");
            fs::create_dir_all(&foreign).unwrap();
            let refusal = new.create(content(), None).unwrap_err();
            assert!(
                refusal.message.starts_with("cannot create the data directory "),
                "{refusal:?}"
            );
            assert!(foreign.exists());
            fs::remove_dir_all(dir.join("member")).unwrap();
            builder().unwrap().create(content(), None).unwrap();
            assert!(dir.join("member").exists());
            for path in [parent.path(), dir.as_path()] {
                assert_eq!(fs::read_dir(path).unwrap().count(), 1, "a staging directory is left");
            }
        }
    }

    #[test]
    fn wal_dir_may_be_inside_the_new_directory() {
        for (inner, exists) in [
            ("wal", false),
            ("wal", true),
            ("member/wal", false),
            ("member/log", false),
            ("", false),
        ] {
            let parent = tempfile::tempdir().unwrap();
            let dir = parent.path().join("infra0");
            let wal_dir = dir.join(inner);
            if exists {
                fs::create_dir_all(&wal_dir).unwrap();
            }
            let new = DataDirBuilder::new(dir.to_str().unwrap(), wal_dir.to_str(), "importing");
            new.unwrap().create(content(), None).unwrap();
            assert!(dir.join("member/identity").exists(), "{inner}");
            assert!(wal_dir.join("0000000000000000-0000000000000002.wal").exists(), "{inner}");
        }
    }

    #[test]
    fn multi_chunk_state_is_written_as_snapshot() {
        let mut keys = Keyspace::new();
        for byte in 0..10 {
            let key = "hot".into();
            let value = vec![byte; 1 << 20].into();
            keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
        }
        let v3 =
            V3State { keys: keys.image(), users: Users::new().image(), alarms: <_>::default() };
        let state = StateSnapshot { v3: Some(v3), ..StateSnapshot::default() };
        let dir = tempfile::tempdir().unwrap();
        let new = DataDirBuilder::new(dir.path().to_str().unwrap(), None, "restoring").unwrap();
        new.create(content(), Some(state.clone())).unwrap();
        let file =
            fs::read_dir(dir.path().join("member/snapshots")).unwrap().next().unwrap().unwrap();
        let (_, snapshot) = snap::decode(&fs::read(file.path()).unwrap().into()).unwrap();
        assert!(snapshot.data == state.encode());
    }
}
