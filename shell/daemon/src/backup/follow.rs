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
    ArchiveDir as _, ArchiveFiles as _, FollowRun, FollowerLimits, LineageDir, PollResponse,
    path_of,
};
use quorate_core::tools::backup::fetch::BackupSources;
use quorate_core::tools::backup::{BackupHeader, Lineage};
use quorate_shell::{FetchResult, Platform as _, fetch};
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

use super::download::Download;
use super::{Job, write_refusal};
use crate::console;
use crate::platform::TokioPlatform;
use crate::repository::{Claim, Fault, FaultKind, RepositoryDir, partial};
use crate::threads::runtime;

/// After a takeover, this also lets the earlier job end the write that it has begun.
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
        claim: claim.as_ref(),
        lineage: None,
        interruption: None,
    };
    loop {
        let Err(refusal) = command.follow_lineages();
        let Some(Fault { refusal, kind }) = job.repository.take_fault() else {
            return Err(refusal);
        };
        let (Some(claim), Refusal { message, hints, .. }) = (&claim, &refusal) else {
            return Err(refusal);
        };
        match kind {
            FaultKind::Permanent => return Err(refusal),
            FaultKind::Unexpected if !claim.was_held.get() => return Err(refusal),
            FaultKind::Unexpected | FaultKind::Transient => {
                if command.interruption.replace(message.clone()).as_ref() != Some(message) {
                    console::message(&format!("{message}; retrying. {}", hints.join("; ")));
                }
            }
            FaultKind::TookOver => console::message(message),
            FaultKind::Displaced => {
                console::message(&format!("{message}; waiting until it stops"));
                claim.stand_by(&job.repository);
            }
        }
        thread::sleep(RESTART_PAUSE);
    }
}

struct Follow<'a> {
    job: &'a Job,
    root: &'a str,
    keep_for: Duration,
    runtime: Runtime,
    platform: TokioPlatform,
    /// Set in a bucket.
    claim: Option<&'a Claim>,
    /// The directory, once it is known, and the cluster for which it was created.
    lineage: Option<(LineageDir, Option<Lineage>)>,
    /// The fault that has ended the last run, until another has stored a file.
    interruption: Option<String>,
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
            let lineage = thread::scope(|scope| self.follow(open(&path), expected, scope))?;
            let next = current.successor(root, lineage, open)?;
            check_fault(self.job)?;
            console::message(&format!(
                "the cluster was restored, forced or formed again, so its backup continues in {}. The \
                 earlier files stay, and can be restored as {}",
                next.path(root),
                current.name_in(root)
            ));
            self.lineage = Some((next, Some(lineage)));
        }
    }

    /// Follows one lineage into `dir`. Returns the one that has replaced it.
    fn follow<'scope>(
        &mut self,
        mut dir: RepositoryDir<'a>,
        expected: Option<Lineage>,
        scope: &'scope Scope<'scope, '_>,
    ) -> Result<Lineage, Refusal>
    where
        'a: 'scope,
    {
        let Self { job, keep_for, platform, claim, .. } = &*self;
        dir.claim = *claim;
        let limits =
            if claim.is_some() { FollowerLimits::for_bucket() } else { FollowerLimits::default() };
        let mut run =
            FollowRun::start(&mut dir, job.sources.clone(), *keep_for, limits, platform.now())?;
        run.expect(expected);
        check_fault(self.job)?;
        let Self { job, platform, runtime, interruption, .. } = self;
        let (sender, events) = mpsc::channel();
        let (mut naming, mut _cancellation) = (None, None);
        loop {
            let call = run.begin_poll(platform.mono())?;
            let response = runtime.block_on(poll(platform, &call));
            let received = platform.now();
            check_fault(job)?;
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
            if dir.has_written && interruption.take().is_some() {
                console::message("the bucket responds again");
            }
            if let Some(lineage) = next.successor {
                return Ok(lineage);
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

/// After a fault, no conclusion from the files holds. The caller reports the fault itself.
fn check_fault(job: &Job) -> Result<(), Refusal> {
    if job.repository.has_fault() { Err(Refusal::new("the run has met a fault")) } else { Ok(()) }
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
            let name = name.recv().map_err(|_| "the run has ended".to_owned())??;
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
