//! `quorate backup -follow`: makes the requests and the file operations of the core's `FollowRun`.

use std::convert::Infallible;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::panic::resume_unwind;
use std::path::Path;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::Config;
use quorate_core::base::error::Refusal;
use quorate_core::base::http::Call;
use quorate_core::config::host::{DiskSpace, HostSyscalls as _};
use quorate_core::tools::backup::continuous::{
    ArchiveDir, ArchiveFiles, FollowRun, FollowerLimits, LineageDir, PollResponse, unwritable,
};
use quorate_core::tools::backup::fetch::BackupSources;
use quorate_core::tools::backup::{BackupHeader, Lineage};
use quorate_shell::{FetchResult, Platform as _, fetch};
use tempfile::NamedTempFile;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

use super::directory::{BackupDir, remove};
use super::{BackupFile, partial, sync_and_verify};
use crate::console;
use crate::host::LocalHost;
use crate::platform::{TokioPlatform, sync_dir};
use crate::restore::archive::ContinuousDir;
use crate::threads::runtime;

/// A thread that downloads a base, and makes it durable.
type Download = JoinHandle<Result<(BackupHeader, NamedTempFile), Refusal>>;

/// Follows the cluster until a signal arrives.
pub(super) fn run(
    to: &str,
    keep_for: Duration,
    sources: &BackupSources,
    config: &Config,
) -> Result<Infallible, Refusal> {
    let runtime = runtime()?;
    exit_on_signal(&runtime);
    partial::delete_on(&[libc::SIGHUP])?;
    let root = BackupDir::open(to, 0)?;
    let platform = TokioPlatform::new(runtime.handle().clone(), config, None);
    let mut current = LineageDir::all(&ContinuousDir::new(to))?.pop().unwrap_or(LineageDir::FIRST);
    let mut expected = None;
    loop {
        let path = current.path(to);
        let own = (current != LineageDir::FIRST).then(|| BackupDir::open(&path, 0)).transpose()?;
        let locked = own.as_ref().unwrap_or(&root);
        // This frees the space of a base that a killed run has left.
        locked.create_partial().map_err(|error| unwritable(&path, &error.to_string()))?;
        let (dir, limits) = (&mut ContinuousDir::new(&path), FollowerLimits::default());
        let mut run = FollowRun::start(dir, sources.clone(), keep_for, limits, platform.now())?;
        run.expect(expected);
        let lineage = follow(run, &path, locked, &runtime, &platform, config)?;
        let next = current.successor(to, lineage, ContinuousDir::new)?;
        console::line(format!(
            "the cluster was restored, forced or formed again, so its backup continues in {}. The \
             earlier files stay, and can be restored as {}",
            next.path(to),
            current.name_in(to)
        ));
        (current, expected) = (next, Some(lineage));
    }
}

/// Follows one lineage into the directory `to`. Returns the one that has replaced it.
fn follow(
    mut run: FollowRun<NamedTempFile>,
    to: &str,
    locked: &BackupDir,
    runtime: &Runtime,
    platform: &TokioPlatform,
    config: &Config,
) -> Result<Lineage, Refusal> {
    let mut dir = ContinuousDir::new(to);
    let mut download: Option<Download> = None;
    loop {
        let call = run.begin_poll(platform.mono())?;
        let response = runtime.block_on(poll(platform, &call));
        if let Some(download) = download.take_if(|download| download.is_finished()) {
            let result = download.join().unwrap_or_else(|panic| resume_unwind(panic));
            run.handle_download(&mut dir, result, platform.mono());
        }
        let next = run.handle_response(&mut dir, response, platform.now())?;
        if let Some(sources) = next.download {
            download = Some(begin_download(to, locked, sources, config)?);
        }
        thread::sleep(next.at.since(platform.mono()));
        // A download owns a file in this directory, so it must end first.
        if let (Some(lineage), None) = (next.successor, &download) {
            return Ok(lineage);
        }
    }
}

async fn poll(platform: &TokioPlatform, call: &Call) -> PollResponse {
    let mut body = Vec::new();
    match fetch(platform, call, |bytes| body.write_all(bytes)).await {
        FetchResult::Whole => PollResponse::Body(body.into()),
        FetchResult::Refused(response) => PollResponse::Refused(response),
        FetchResult::Stopped(cause) => PollResponse::Broken(cause.to_string()),
        FetchResult::Broken(cause) => PollResponse::Broken(cause),
    }
}

fn begin_download(
    to: &str,
    dir: &BackupDir,
    sources: BackupSources,
    config: &Config,
) -> Result<Download, Refusal> {
    let (to, config, file) = (to.to_owned(), config.clone(), dir.create_partial());
    let download = thread::Builder::new().spawn(move || {
        let mut base = BackupFile::new(&to, file)?;
        base.space = LocalHost.disk_space(&to);
        let header = base.download_from_any(sources, &config)?;
        sync_and_verify(base.file.as_file())
            .map_err(|error| unwritable(&to, &error.to_string()))?;
        Ok((header, base.file))
    });
    download.map_err(|error| Refusal::new(format!("cannot start a thread: {error}")))
}

impl ArchiveDir for ContinuousDir {
    type Base = NamedTempFile;

    fn create(&mut self, name: &str, content: &Bytes) -> Result<(), String> {
        create_synced(&self.file(name), content).map_err(|error| error.to_string())
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), String> {
        fs::rename(self.file(from), self.file(to)).map_err(|error| error.to_string())
    }

    fn name_base(&mut self, base: NamedTempFile, name: &str) -> Result<(), String> {
        base.persist(self.file(name)).map(drop).map_err(|failure| failure.error.to_string())
    }

    fn remove(&mut self, name: &str) -> Result<(), String> {
        remove(&self.file(name)).map_err(|error| error.to_string())
    }

    fn sync(&mut self) -> Result<(), String> {
        sync_dir(Path::new(ArchiveFiles::path(self))).map_err(|error| error.to_string())
    }

    fn space(&self) -> Option<DiskSpace> {
        LocalHost.disk_space(ArchiveFiles::path(self))
    }

    fn print(&mut self, line: &str) {
        console::line(line);
    }
}

fn create_synced(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(content)?;
    file.sync_all()
}

/// The first process of a container ignores signals that have no handler.
fn exit_on_signal(runtime: &Runtime) {
    let _guard = runtime.enter();
    for mut signals in
        [SignalKind::interrupt(), SignalKind::terminate()].into_iter().flat_map(signal)
    {
        runtime.spawn(async move {
            if signals.recv().await.is_some() {
                partial::delete_and_exit(0);
            }
        });
    }
}
