//! `quorate backup -follow`: makes the requests and the file operations of the core's `FollowRun`.
//!
//! After a fault of the bucket, the command begins a new run, exactly as a new process would.

use std::convert::Infallible;
use std::io::Write as _;
use std::sync::mpsc::{self, Sender};
use std::thread::{self, Scope};
use std::time::Duration;

use quorate_core::base::error::Refusal;
use quorate_core::base::http::Call;
use quorate_core::tools::backup::continuous::{
    ArchiveDir as _, ArchiveFiles as _, ChangeBatch, FollowRun, FollowerLimits, LineageDir,
    PollResponse, path_of,
};
use quorate_core::tools::backup::fetch::BackupSources;
use quorate_core::tools::backup::{BackupHeader, Lineage};
use quorate_shell::{FetchResult, Platform as _, fetch};
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use tokio::task::block_in_place;

use super::claim::{Claim, stand_by};
use super::download::Download;
use super::{Job, write_refusal};
use crate::console;
use crate::platform::TokioPlatform;
use crate::repository::{Fault, RepositoryDir, partial};
use crate::threads::runtime;

const RESTART_PAUSE: Duration = Duration::from_secs(1);

/// Follows the cluster until a signal arrives.
pub(super) fn run(job: &Job, to: &str, keep_for: Duration) -> Result<Infallible, Refusal> {
    let runtime = runtime()?;
    exit_on_signal(&runtime);
    partial::delete_on(&[libc::SIGHUP])?;
    let platform = TokioPlatform::new(runtime.handle().clone(), &job.config, None);
    let claim = job.repository.is_bucket.then(Claim::new);
    let mut command = Follow {
        job,
        root: to,
        keep_for,
        runtime,
        platform,
        claim,
        lineage: None,
        interruption: None,
    };
    loop {
        let Err(refusal) = command.follow_lineages();
        match job.repository.take_fault() {
            None => return Err(refusal),
            Some(Fault { refusal, is_transient: false }) => return Err(refusal),
            Some(Fault { refusal: Refusal { message, hints, .. }, .. }) => {
                if command.interruption.replace(message.clone()).is_none() {
                    console::message(&format!("{message}; retrying. {}", hints.join("; ")));
                }
                thread::sleep(RESTART_PAUSE);
            }
        }
    }
}

struct Follow<'a> {
    job: &'a Job,
    root: &'a str,
    keep_for: Duration,
    runtime: Runtime,
    platform: TokioPlatform,
    /// Set in a bucket.
    claim: Option<Claim>,
    /// The directory, once it is known, and the cluster for which it was created.
    lineage: Option<(LineageDir, Option<Lineage>)>,
    /// The fault that has ended the last run, until another has begun.
    interruption: Option<String>,
}

/// Why a run has ended without an error.
enum RunEnd {
    /// The members have this other history.
    Replaced(Lineage),
    /// Another job has taken over.
    Displaced,
}

/// What the thread of a download sends.
enum BaseEvent {
    /// It waits for the name.
    Header(BackupHeader, Sender<Result<String, String>>),
    Ended(Result<(), Refusal>),
}

impl<'a> Follow<'a> {
    fn follow_lineages(&mut self) -> Result<Infallible, Refusal> {
        let (root, repository) = (self.root, &self.job.repository);
        let prepare =
            |path: &str| repository.prepare_dir(path).map_err(|it| write_refusal(path, &it));
        let open = |path: &str| repository.dir(path);
        let _root_lock = prepare(root)?;
        loop {
            let (current, expected) = match self.lineage {
                Some(known) => known,
                None => {
                    let last = LineageDir::all(&open(root))?.pop().unwrap_or(LineageDir::FIRST);
                    self.job.check_continuation(&last.path(root))?;
                    (LineageDir::current(root, open)?, None)
                }
            };
            let path = current.path(root);
            let _lock = (current != LineageDir::FIRST).then(|| prepare(&path)).transpose()?;
            // The thread of a download ends once the run has dropped its channels.
            match thread::scope(|scope| self.follow(open(&path), expected, scope))? {
                RunEnd::Displaced => {
                    console::message(&format!(
                        "another job has taken over {path}; waiting until it stops"
                    ));
                    stand_by(&open(&path));
                }
                RunEnd::Replaced(lineage) => {
                    let next = current.successor(root, lineage, open)?;
                    self.check_fault()?;
                    console::message(&format!(
                        "the cluster was restored, forced or formed again, so its backup continues in \
                         {}. The earlier files stay, and can be restored as {}",
                        next.path(root),
                        current.name_in(root)
                    ));
                    self.lineage = Some((next, Some(lineage)));
                }
            }
        }
    }

    /// After a fault, no conclusion from the files holds. The caller reports the fault itself.
    fn check_fault(&self) -> Result<(), Refusal> {
        if self.job.repository.has_fault() {
            Err(Refusal::new("the run has met a fault"))
        } else {
            Ok(())
        }
    }

    /// Follows one lineage into `dir`.
    fn follow<'scope>(
        &mut self,
        mut dir: RepositoryDir<'_>,
        expected: Option<Lineage>,
        scope: &'scope Scope<'scope, '_>,
    ) -> Result<RunEnd, Refusal>
    where
        'a: 'scope,
    {
        let Self { job, keep_for, platform, claim, .. } = &*self;
        claim.iter().for_each(|claim| claim.take(&dir));
        let limits =
            if claim.is_some() { FollowerLimits::for_bucket() } else { FollowerLimits::default() };
        let mut run =
            FollowRun::start(&mut dir, job.sources.clone(), *keep_for, limits, platform.now())?;
        run.expect(expected);
        self.check_fault()?;
        if self.interruption.take().is_some() {
            console::message("the bucket responds again");
        }
        let Self { job, platform, runtime, claim, .. } = &*self;
        let (sender, events) = mpsc::channel();
        let (mut naming, mut _cancellation, mut checked_at) = (None, None, platform.mono());
        loop {
            let call = run.begin_poll(platform.mono())?;
            let response = runtime.block_on(poll(platform, &call));
            let received = platform.now();
            let has_entries =
                matches!(&response, PollResponse::Body(body) if ChangeBatch::has_entries(body));
            if has_entries || received.mono.since(checked_at) >= limits.idle_interval / 2 {
                checked_at = received.mono;
                if claim.as_ref().is_some_and(|claim| claim.is_lost(&dir)) {
                    return Ok(RunEnd::Displaced);
                }
            }
            self.check_fault()?;
            for event in events.try_iter() {
                match event {
                    BaseEvent::Header(header, reply) => {
                        run.handle_base_header(header);
                        naming = Some(reply);
                    }
                    BaseEvent::Ended(result) => {
                        run.handle_download(&mut dir, result, received.mono)?;
                    }
                }
            }
            let next = run.handle_response(&mut dir, response, received)?;
            if let Some(lineage) = next.successor {
                return Ok(RunEnd::Replaced(lineage));
            }
            if let Some((name, reply)) = next.base_name.zip(naming.clone()) {
                let _ = reply.send(name);
            }
            if let Some(sources) = next.download {
                _cancellation = Some(begin_download(job, &dir, sources, sender.clone(), scope)?);
            }
            thread::sleep(next.at.since(platform.mono()));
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

/// Starts the thread that stores a base. It is canceled when the result is dropped.
fn begin_download<'scope>(
    job: &'scope Job,
    dir: &RepositoryDir<'_>,
    sources: BackupSources,
    events: Sender<BaseEvent>,
    scope: &'scope Scope<'scope, '_>,
) -> Result<oneshot::Sender<Infallible>, Refusal> {
    let (cancel, cancellation) = oneshot::channel();
    let (to, space) = (dir.path().to_owned(), dir.space());
    let thread = thread::Builder::new().spawn_scoped(scope, move || {
        let mut download = Download::new(job, &to);
        (download.space, download.cancellation) = (space, Some(cancellation));
        let saved = download.run(sources, |header| {
            let (reply, name) = mpsc::channel();
            let _ = events.send(BaseEvent::Header(*header, reply));
            let name =
                block_in_place(|| name.recv()).map_err(|_| "the run has ended".to_owned())??;
            Ok(path_of(&to, &name))
        });
        let _ = events.send(BaseEvent::Ended(saved.map(drop)));
    });
    thread.map_err(|error| Refusal::new(format!("cannot start a thread: {error}")))?;
    Ok(cancel)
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
