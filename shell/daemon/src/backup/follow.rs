//! `quorate backup -follow`: fetches the changes of a cluster every second, and stores them.
//!
//! Each file gets its name only once it is durable, so the process may be killed at any time.

use std::convert::Infallible;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::panic::resume_unwind;
use std::path::Path;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use quorate_core::Config;
use quorate_core::base::error::Refusal;
use quorate_core::tools::backup::continuous::{BackupFollower, FollowerStep};
use quorate_core::tools::backup::fetch::BackupSources;
use quorate_core::tools::backup::{self, BackupHeader};
use quorate_shell::{FetchResult, Platform as _, fetch};
use tempfile::NamedTempFile;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

use super::directory::{BackupDir, remove};
use super::{BackupFile, sync_and_verify};
use crate::console;
use crate::platform::{TokioPlatform, sync_dir};
use crate::restore::archive::{read_changes, scan};
use crate::serve::runtime;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The file of changes that is being written.
const PARTIAL: &str = ".quorate-changes.partial";

/// A base that is durable, but has no name yet.
type Base = (BackupHeader, NamedTempFile);

struct FollowRun<'a> {
    to: &'a str,
    dir: BackupDir,
    config: &'a Config,
    platform: TokioPlatform,
    follower: BackupFollower,
    next_review: Instant,
    download: Option<JoinHandle<Result<Base, Refusal>>>,
    /// Waits for the changes up to its last entry.
    downloaded: Option<Base>,
    /// The pause after a failed download.
    backoff: Duration,
}

/// Follows the cluster until a signal arrives.
pub(super) fn run(
    to: &str,
    keep_for: Duration,
    sources: BackupSources,
    config: &Config,
) -> Result<Infallible, Refusal> {
    let runtime = runtime()?;
    exit_on_signal(&runtime);
    let dir = BackupDir::open(to, 0)?;
    // This frees the space of a base that a killed run has left.
    dir.create_partial().map_err(|error| unwritable(to, &error))?;
    let archive = scan(to)?;
    archive.check_lineage(to)?;
    archive.problems().into_iter().chain(archive.spans()).for_each(console::line);
    let mut run = FollowRun {
        to,
        dir,
        config,
        platform: TokioPlatform::new(runtime.handle().clone(), config, None),
        follower: BackupFollower::new(sources, keep_for, &archive),
        next_review: Instant::now(),
        download: None,
        downloaded: None,
        backoff: POLL_INTERVAL,
    };
    // A full disk may have ended the last run.
    let (expired, _) = run.follower.review(&archive, run.platform.wall());
    run.delete(&expired)?;
    drop(archive);
    loop {
        let started = Instant::now();
        let step = runtime.block_on(run.poll())?;
        for (name, content) in &step.write {
            write_file(Path::new(to), name, content).map_err(|error| unwritable(to, &error))?;
        }
        run.delete(&step.delete)?;
        step.notices.iter().for_each(console::line);
        run.finish_base()?;
        if step.needs_review || !step.write.is_empty() && Instant::now() >= run.next_review {
            run.review()?;
        }
        if !step.is_urgent {
            thread::sleep(POLL_INTERVAL.saturating_sub(started.elapsed()));
        }
    }
}

impl FollowRun<'_> {
    async fn poll(&mut self) -> Result<FollowerStep, Refusal> {
        let mut body = Vec::new();
        let call = self.follower.next_call()?;
        match fetch(&self.platform, &call, |bytes| body.write_all(bytes)).await {
            FetchResult::Whole => self.follower.handle_body(&body.into()),
            FetchResult::Refused(response) => self.follower.handle_refusal(&response),
            FetchResult::Stopped(cause) => self.follower.handle_failure(&cause.to_string()),
            FetchResult::Broken(cause) => self.follower.handle_failure(&cause),
        }
    }

    /// Deletes the expired files, and begins a base if one is due.
    fn review(&mut self) -> Result<(), Refusal> {
        self.next_review = Instant::now() + self.follower.review_interval();
        let archive = scan(self.to)?;
        // The base of another cluster must not make any file expire.
        archive.check_lineage(self.to)?;
        let (expired, sources) = self.follower.review(&archive, self.platform.wall());
        self.delete(&expired)?;
        if !expired.is_empty() {
            console::line(format_args!("expired files were deleted: {}", expired.len()));
        }
        let is_idle = self.download.is_none() && self.downloaded.is_none();
        let Some(sources) = sources.filter(|_| is_idle) else { return Ok(()) };
        console::line("taking a new base");
        let (to, config, file) =
            (self.to.to_owned(), self.config.clone(), self.dir.create_partial());
        let download = thread::Builder::new().spawn(move || {
            let mut base = BackupFile::new(&to, file)?;
            let header = base.download_from_any(sources, &config)?;
            sync_and_verify(base.file.as_file()).map_err(|error| unwritable(&to, &error))?;
            Ok((header, base.file))
        });
        self.download = Some(
            download.map_err(|error| Refusal::new(format!("cannot start a thread: {error}")))?,
        );
        Ok(())
    }

    /// Names a downloaded base, once the changes have reached it.
    fn finish_base(&mut self) -> Result<(), Refusal> {
        if let Some(download) = self.download.take_if(|download| download.is_finished()) {
            match download.join().unwrap_or_else(|panic| resume_unwind(panic)) {
                Ok(base) => self.downloaded = Some(base),
                Err(Refusal { message, hints, .. }) => {
                    self.retry_base(&format!("{message}; {}", hints.join("; ")));
                }
            }
        }
        let Some((header, file)) = self.downloaded.take_if(|it| self.follower.has_reached(&it.0))
        else {
            return Ok(());
        };
        let index = header.last.index;
        let changes = scan(self.to)?.file_at(index).filter(|_| self.follower.is_own(&header));
        let Some(name) =
            changes.and_then(|name| read_changes(self.to, &name).ok()?.base_name(index))
        else {
            self.retry_base(&format!("the stored changes cannot be applied on top of {header}"));
            return Ok(());
        };
        let path = Path::new(self.to).join(name);
        let named = file.persist(&path).map_err(|failure| failure.error);
        named
            .and_then(|_| sync_dir(Path::new(self.to)))
            .map_err(|error| unwritable(self.to, &error))?;
        console::line(format_args!("the base was saved to {}", path.display()));
        (self.next_review, self.backoff) = (Instant::now(), POLL_INTERVAL);
        Ok(())
    }

    fn retry_base(&mut self, cause: &str) {
        console::line(format_args!("the base has failed, and will be retried: {cause}"));
        self.next_review = Instant::now() + self.backoff;
        self.backoff = self.follower.review_interval().min(self.backoff * 2);
    }

    fn delete(&self, names: &[String]) -> Result<(), Refusal> {
        names.iter().map(|name| Path::new(self.to).join(name)).try_for_each(|path| {
            remove(&path)
                .map_err(|error| backup::undeletable(&path.to_string_lossy(), &error.to_string()))
        })
    }
}

fn write_file(dir: &Path, name: &str, content: &[u8]) -> io::Result<()> {
    let partial = dir.join(PARTIAL);
    remove(&partial)?;
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&partial)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(partial, dir.join(name))?;
    sync_dir(dir)
}

fn unwritable(dir: &str, error: &io::Error) -> Refusal {
    Refusal::new(format!("cannot write to {dir}: {error}"))
        .hint("make it writable, or free space on its disk; the same command then continues the backup")
        .hint("a shorter -keep-for needs less space")
}

/// The first process of a container ignores signals that have no handler.
fn exit_on_signal(runtime: &Runtime) {
    let _guard = runtime.enter();
    for mut signals in
        [SignalKind::interrupt(), SignalKind::terminate()].into_iter().flat_map(signal)
    {
        runtime.spawn(async move {
            if signals.recv().await.is_some() {
                std::process::exit(0);
            }
        });
    }
}
