//! Creates a data directory atomically. It is written beside its final place, and moved there once
//! all of it is durable. An existing directory may be a mounted volume or a symbolic link, which
//! cannot be replaced. Then the data is written inside it.
//!
//! The core decides what the directory holds.

use std::fmt::Display;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use quorate_core::base::disk::{Op, Script};
use quorate_core::base::error::Refusal;
use quorate_core::storage::directory::{Content, Making};
use quorate_core::storage::disk_state::{ROOT, is_vacant};
use quorate_core::storage::dump::Dump;
use quorate_core::storage::provenance::Provenance;
use quorate_core::storage::wal::SEGMENT_BYTES;
use quorate_ctl::progress::{Progress, Unit};
use quorate_shell::{Executor, Files as _};

use crate::platform::{DataDir, Tokio};

/// A data directory to create.
pub(crate) struct NewDir<'a> {
    dir: &'a str,
    /// The directory of its log, if that is separate.
    wal_dir: Option<&'a str>,
    /// Where it is written until it is complete.
    staging: PathBuf,
    /// Whether `staging` is inside `dir`.
    within: bool,
    provenance: Provenance,
}

impl<'a> NewDir<'a> {
    /// `doing` names the work, such as `importing`. It is part of the name of the staging
    /// directory.
    ///
    /// # Errors
    /// The directory is not empty, or an earlier attempt was cut off.
    pub(crate) fn vacant(
        dir: &'a str,
        wal_dir: Option<&'a str>,
        doing: &str,
    ) -> Result<Self, Refusal> {
        let within = Path::new(dir).is_dir();
        let staging = match within {
            true => Path::new(dir).join(format!("quorate.{doing}")),
            false => PathBuf::from(format!("{}.{doing}", dir.trim_end_matches('/'))),
        };
        if staging.exists() {
            return Err(taken(&staging));
        }
        require_vacant(dir, ("data directory", "-data-dir"))?;
        if let Some(wal_dir) = wal_dir {
            require_vacant(wal_dir, ("log directory", "-wal-dir"))?;
        }
        Ok(Self { dir, wal_dir, staging, within, provenance: Provenance::Current })
    }

    /// The same directory, for data that etcd 3 wrote if `is_of_etcd_3`.
    pub(crate) fn of_etcd_3(self, is_of_etcd_3: bool) -> Self {
        let provenance = if is_of_etcd_3 { Provenance::Etcd3 } else { Provenance::Current };
        Self { provenance, ..self }
    }

    /// An existing directory on the file system that will hold the data.
    pub(crate) fn file_system(&self) -> &Path {
        nearest_dir(&self.staging)
    }

    /// Writes the directory, and moves it to its place. If that fails, the staging directory is
    /// deleted, so that the next attempt finds none. For `state`, see [`Making::with_state`].
    ///
    /// # Errors
    /// The disk failed, or another process was faster.
    pub(crate) fn make(self, content: Content, state: Option<Dump>) -> Result<(), Refusal> {
        self.create_staging()?;
        let made = self
            .write(content, state)
            .and_then(|()| self.move_there().map_err(|error| failed(self.dir, &error)));
        if made.is_err() {
            // The first error is the one to report.
            let _ = fs::remove_dir_all(&self.staging);
        }
        made
    }

    /// Creates the staging directory. It then belongs to this process alone.
    fn create_staging(&self) -> Result<(), Refusal> {
        let mut above = DataDir::new(parent(&self.staging).to_owned());
        above.make_dir("").map_err(|error| failed(self.dir, &error.message))?;
        let created = DirBuilder::new().mode(0o700).create(&self.staging);
        created.map_err(|error| match error.kind() {
            ErrorKind::AlreadyExists => taken(&self.staging),
            _ => failed(self.dir, &error),
        })
    }

    fn write(&self, content: Content, state: Option<Dump>) -> Result<(), Refusal> {
        let mut announced = state.as_ref().map_or(0, Dump::encoded_len);
        let files = DataDir::new(self.staging.clone()).with_log(self.wal_dir);
        let mut executor = Executor::new(files);
        let mut script = Script::default();
        let mut making = Making::begin(content, Tokio::random(), SEGMENT_BYTES, &mut script)
            .with_log_in(self.wal_dir)
            .with_provenance(self.provenance)
            .with_state(state);
        let mut ended = false;
        let bar = bar("writing", announced);
        while !ended {
            let mut dones = Vec::new();
            let ops: Vec<Op> = script.drain().collect();
            let bytes: u64 = ops.iter().map(written).sum();
            bar.inc_length(bytes.saturating_sub(announced));
            announced = announced.saturating_sub(bytes);
            let ops = ops.into_iter().inspect(|op| bar.inc(written(op)));
            executor.run(ops, &mut |done| dones.push(done));
            assert!(!dones.is_empty(), "no disk operation is under way");
            for done in dones {
                ended |= making.handle(&done, &mut script)?;
            }
        }
        bar.finish_and_clear();
        Ok(())
    }

    fn move_there(&self) -> io::Result<()> {
        let dir = Path::new(self.dir);
        if !self.within {
            fs::rename(&self.staging, dir)?;
            return File::open(parent(dir))?.sync_all();
        }
        // This rename makes `dir` a data directory.
        fs::rename(self.staging.join(ROOT), dir.join(ROOT))?;
        fs::remove_dir_all(&self.staging)?;
        File::open(dir)?.sync_all()
    }
}

/// Refuses a directory that holds more than lock files and what the system puts into each.
fn require_vacant(dir: &str, (what, flag): (&str, &str)) -> Result<(), Refusal> {
    let listing = DataDir::new(dir.into()).list("").map_err(|error| {
        Refusal::new(format!("cannot use the {what} {dir}: {}", error.message))
            .hint(format!("nothing was changed; use another {flag}"))
    })?;
    if is_vacant(&listing) {
        return Ok(());
    }
    Err(Refusal::new(format!("the {what} {dir} is not empty"))
        .hint(format!("nothing was changed; use a {flag} that is empty or does not exist")))
}

/// The directory that contains `path`.
pub(crate) fn parent(path: &Path) -> &Path {
    path.parent().filter(|path| !path.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."))
}

/// `path`, or the nearest directory above it that exists.
pub(crate) fn nearest_dir(path: &Path) -> &Path {
    path.ancestors().find(|path| path.is_dir()).unwrap_or_else(|| Path::new("."))
}

/// The progress of reading or writing so many bytes.
pub(crate) fn bar(what: &'static str, bytes: u64) -> Progress {
    Progress::new(what, Unit::Bytes, bytes)
}

/// The bytes that an operation writes.
fn written(op: &Op) -> u64 {
    match op {
        Op::Write { bytes, .. } => bytes.len() as u64,
        _ => 0,
    }
}

/// The refusal if the staging directory already exists.
fn taken(staging: &Path) -> Refusal {
    Refusal::new(format!("{} already exists", staging.display()))
        .hint("an earlier attempt was interrupted, or another one is running")
        .hint("if none is running, delete it and start again")
}

fn failed(dir: &str, error: &impl Display) -> Refusal {
    Refusal::new(format!("cannot create the data directory {dir}: {error}"))
        .hint("it was not created; use another -data-dir")
}

#[cfg(test)]
mod tests {
    use quorate_core::base::id::{ClusterId, LogId, MemberId, Owner};
    use quorate_core::keyspace::Keyspace;
    use quorate_core::messages::kv::PutRequest;
    use quorate_core::raft::{ConfState, HardState, Snapshot};
    use quorate_core::storage::dump::V3;
    use quorate_core::storage::snap;
    use quorate_core::users::Users;

    use super::*;

    fn content() -> Content {
        let last = LogId { term: 1, index: 1 };
        Content {
            owner: Owner { member: MemberId(1), cluster: ClusterId(2) },
            hard_state: HardState { term: 1, vote: None, commit: 1 },
            snapshot: Some(Snapshot { last, conf: ConfState::default(), data: "{}".into() }),
            entries: Vec::new(),
        }
    }

    #[test]
    fn a_failed_attempt_can_be_repeated() {
        for exists in [false, true] {
            let above = tempfile::tempdir().unwrap();
            let dir = above.path().join("infra0");
            if exists {
                fs::create_dir(&dir).unwrap();
            }
            let vacant = || NewDir::vacant(dir.to_str().unwrap(), None, "restoring");
            let new = vacant().unwrap();
            // Another program comes in between.
            let theirs = dir.join(ROOT).join("theirs");
            fs::create_dir_all(&theirs).unwrap();
            let refusal = new.make(content(), None).unwrap_err();
            assert!(
                refusal.message.starts_with("cannot create the data directory "),
                "{refusal:?}"
            );
            assert!(theirs.exists());
            fs::remove_dir_all(dir.join(ROOT)).unwrap();
            vacant().unwrap().make(content(), None).unwrap();
            assert!(dir.join(ROOT).exists());
            for left in [above.path(), dir.as_path()] {
                assert_eq!(fs::read_dir(left).unwrap().count(), 1, "nothing else is left");
            }
        }
    }

    #[test]
    fn state_of_several_chunks_becomes_the_snapshot() {
        let mut keys = Keyspace::new();
        for byte in 0..10 {
            let (key, value) = ("hot".into(), vec![byte; 1 << 20].into());
            keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
        }
        let v3 = V3 { keys: keys.image(), users: Users::new().image(), alarms: <_>::default() };
        let state = Dump { v3: Some(v3), ..Dump::default() };
        let dir = tempfile::tempdir().unwrap();
        let new = NewDir::vacant(dir.path().to_str().unwrap(), None, "restoring").unwrap();
        new.make(content(), Some(state.clone())).unwrap();
        let file = fs::read_dir(dir.path().join(snap::DIR)).unwrap().next().unwrap().unwrap();
        let (_, snapshot) = snap::decode(&fs::read(file.path()).unwrap().into()).unwrap();
        assert!(snapshot.data == state.encode());
    }
}
