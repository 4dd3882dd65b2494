//! The machine that runs `quorate backup -follow`, and its operator, who restores from it.
//!
//! The follower is the core's. It loses responses, is killed in any file operation, and loses power.
//! Once the faults have ended it must catch up; it is then restored a last time, and stopped.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::base::error::Refusal;
use quorate_core::base::http::Call;
use quorate_core::base::time::Now;
use quorate_core::tools::backup::continuous::{
    ArchiveDir as _, FollowRun, FollowerLimits, PollResponse, RestorePoint,
};
use quorate_core::tools::backup::fetch::BackupSources;
use quorate_core::tools::backup::{BackupError, BackupHeader, BackupReader};

use crate::environment::archive::{ARCHIVE_PATH, ArchiveDisk};
use crate::environment::clock::Clock;
use crate::environment::members::{CLIENT_PORT, host_name, host_number};
use crate::options::Options;
use crate::oracles::Oracles;
use crate::oracles::backups::follower::{FollowerOracle, FollowerTurn, Progress};
use crate::oracles::backups::lineages::check_lineages;
use crate::oracles::backups::responses::BackupRequest;
use crate::oracles::backups::restores::{damage, draw_point, start_restored_member};
use crate::oracles::backups::violation;
use crate::report::Violation;
use crate::report::record::{Actor, Recorder, Traced};
use crate::report::stats::Stats;
use crate::rng::{RngStream, SimRng};

const MS: u64 = 1_000_000;

/// How often the idle connection for bases looks for work.
const DOWNLOAD_POLL: u64 = 250 * MS;
/// The command waits two minutes for a silent member, which is longer than a run.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(4);
/// A turn with a base has about this many file operations.
const TURN_OPERATIONS: u64 = 16;

/// One of the follower's two connections, each with one request at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Connection {
    Changes,
    Base,
}

/// What a world does next for a connection.
#[derive(Debug)]
pub(crate) enum BackupAction {
    /// Asks again after this many nanoseconds.
    Sleep(u64),
    /// Sends this call to a host, passes the result to [`BackupClient::finish`], and asks again.
    Call(usize, Call),
    /// The backup has ended.
    Stop,
}

/// The parts of a world that the backup uses.
pub(crate) struct BackupContext<'a> {
    /// The true time.
    pub(crate) now: u64,
    /// Whether the safety phase still lasts.
    pub(crate) has_faults: bool,
    pub(crate) oracles: &'a mut Oracles,
    pub(crate) stats: &'a mut Stats,
    pub(crate) recorder: &'a Recorder,
}

impl BackupContext<'_> {
    fn record(&self, text: impl FnOnce() -> String) {
        let event = || Traced::Output(format!("{ARCHIVE_PATH}: {}", text()));
        self.recorder.record(self.now, Actor::World, event);
    }

    /// The follower's clocks, which show the true time.
    const fn clocks(&self) -> Now {
        Clock::new(0, 0).now(self.now)
    }
}

/// The follower's machine.
#[derive(Debug)]
pub(crate) struct BackupClient {
    rng: SimRng,
    hosts: usize,
    keep_for: Duration,
    limits: FollowerLimits,
    mean_uptime: u64,
    disk: ArchiveDisk,
    oracle: FollowerOracle,
    process: Option<Process>,
    /// When the next poll is due, or the next process starts.
    wake_at: u64,
    /// Whether the operator will delete one file of the running backup.
    deletes_file: bool,
    has_started_member: bool,
    is_stopped: bool,
}

#[derive(Debug)]
struct Process {
    run: FollowRun,
    dies_at: u64,
    /// The pending request for changes, and whether it was sent after the faults.
    poll: Option<(BackupRequest, bool)>,
    download: Option<Download>,
    /// Whether a download has ended since the last turn.
    has_downloaded: bool,
}

#[derive(Debug)]
struct Download {
    sources: BackupSources,
    request: Option<BackupRequest>,
    /// A backup whose header has arrived, and when the rest has. A large one takes many polls.
    received: Option<(Bytes, u64)>,
    name: Option<String>,
}

impl Process {
    /// Stores the base that is being downloaded, if it has a name and has arrived by `now`.
    fn store_base(&mut self, disk: &mut ArchiveDisk, now: u64, clocks: Now) -> Result<(), Refusal> {
        let Some(download) = &mut self.download else { return Ok(()) };
        let has_arrived = |(_, at): &mut (Bytes, u64)| *at <= now && download.name.is_some();
        let Some(((file, _), name)) =
            download.received.take_if(has_arrived).zip(download.name.clone())
        else {
            return Ok(());
        };
        download.name = None;
        if let Err(damage) = verify(&file) {
            download.sources.damaged(&damage);
            return Ok(());
        }
        disk.write(&name, &file).map_err(Refusal::new)?;
        (self.download, self.has_downloaded) = (None, true);
        self.run.handle_download(disk, Ok(()), clocks.mono)
    }
}

impl BackupClient {
    /// Returns `None` for a run without a continuous backup.
    pub(crate) fn new(options: &Options, seed: u64) -> Option<Self> {
        options.feed_limits()?;
        let mut rng = SimRng::new(seed, RngStream::Backup);
        let keep_for = match options.backup_keep_ms {
            0 => Duration::MAX,
            millis => Duration::from_millis(millis),
        };
        let limits = FollowerLimits {
            merged_files: [1, 3, 8][rng.index(3)],
            merged_bytes: [4000, 1 << 20][rng.index(2)],
            rebase_bytes: [20_000, 1 << 30][rng.index(2)],
            idle_interval: Duration::from_secs([0, 0, 3][rng.index(3)]),
        };
        Some(Self {
            hosts: options.hosts(),
            keep_for,
            limits,
            mean_uptime: options.backup_uptime_ms * MS,
            disk: ArchiveDisk::default(),
            oracle: FollowerOracle::new(options.hosts(), keep_for, limits),
            process: None,
            wake_at: rng.below(4000 * MS),
            // Otherwise the next base would be due only after minutes.
            deletes_file: options.backup_keep_ms > 0 && rng.below(4) == 0,
            has_started_member: false,
            is_stopped: false,
            rng,
        })
    }

    /// Decides what an idle connection does.
    pub(crate) fn next(
        &mut self,
        connection: Connection,
        cx: &mut BackupContext<'_>,
    ) -> Result<BackupAction, Violation> {
        let action = match connection {
            _ if self.is_stopped => Ok(BackupAction::Stop),
            Connection::Changes => self.next_poll(cx),
            Connection::Base => Ok(self.next_download(cx)),
        };
        self.conclude(action, cx)
    }

    /// Handles the result of the connection's call.
    pub(crate) fn finish(
        &mut self,
        connection: Connection,
        response: PollResponse,
        cx: &mut BackupContext<'_>,
    ) -> Result<(), Violation> {
        let verdict = match connection {
            Connection::Changes => self.finish_poll(response, cx),
            Connection::Base => self.finish_download(response, cx),
        };
        self.conclude(verdict, cx)
    }

    /// Stops the backup at a violation. A world may continue after one, if it follows from a
    /// history that was replaced, and liveness must then not wait for this backup.
    fn conclude<T>(
        &mut self,
        result: Result<T, String>,
        cx: &mut BackupContext<'_>,
    ) -> Result<T, Violation> {
        self.take_printed(cx);
        if result.is_err() {
            self.stop(cx);
        }
        result.map_err(violation)
    }

    fn stop(&mut self, cx: &mut BackupContext<'_>) {
        cx.oracles.backups.end();
        (self.process, self.is_stopped) = (None, true);
    }

    /// Records what the follower has done, and returns the lines that it has printed.
    fn take_printed(&mut self, cx: &BackupContext<'_>) -> Vec<String> {
        let printed = std::mem::take(&mut self.disk.printed);
        let changes = std::mem::take(&mut self.disk.changes);
        changes.iter().chain(&printed).for_each(|line| cx.record(|| line.clone()));
        printed
    }

    fn next_poll(&mut self, cx: &mut BackupContext<'_>) -> Result<BackupAction, String> {
        // A machine that is down returns when the faults end.
        if cx.now < self.wake_at && (cx.has_faults || self.process.is_some()) {
            return Ok(BackupAction::Sleep((self.wake_at - cx.now).min(1000 * MS)));
        }
        let Some(process) = &mut self.process else {
            self.start(cx)?;
            return Ok(BackupAction::Sleep(MS));
        };
        let call = process.run.begin_poll(cx.clocks().mono).map_err(|it| exit(&it))?;
        let host = host_of(&call, self.hosts);
        let request = cx.oracles.backup_truth(cx.now).on_request(host, &call);
        cx.record(|| format!("asks {}", call.url));
        self.oracle.on_request(&request, self.disk.visible())?;
        process.poll = Some((request, !cx.has_faults));
        Ok(BackupAction::Call(host, call))
    }

    fn start(&mut self, cx: &mut BackupContext<'_>) -> Result<(), String> {
        let url = |host| format!("http://{}:{CLIENT_PORT}", host_name(host));
        let mut urls: Vec<String> = (0..self.hosts).map(url).collect();
        self.rng.shuffle(&mut urls);
        let sources = BackupSources::parse(&urls.join(","), false).expect("the URLs are valid");
        cx.record(|| "starts".to_owned());
        let run =
            FollowRun::start(&mut self.disk, sources, self.keep_for, self.limits, cx.clocks());
        let dies_at = match self.mean_uptime {
            0 => u64::MAX,
            mean => cx.now + self.rng.exp_delay(mean),
        };
        let run = run.map_err(|it| exit(&it))?;
        self.process =
            Some(Process { run, dies_at, poll: None, download: None, has_downloaded: false });
        self.wake_at = cx.now;
        Ok(())
    }

    /// Loses or damages some of the responses that arrive during the faults. Returns whether the
    /// response is unchanged.
    fn disturb(&mut self, response: &mut PollResponse, cx: &BackupContext<'_>) -> bool {
        let PollResponse::Body(body) = response else { return true };
        if !cx.has_faults || self.rng.below(12) > 0 {
            return true;
        }
        *response = match damage(body, &mut self.rng) {
            Some(damaged) => PollResponse::Body(damaged),
            None => PollResponse::Broken("connection reset".to_owned()),
        };
        false
    }

    fn finish_poll(
        &mut self,
        mut response: PollResponse,
        cx: &mut BackupContext<'_>,
    ) -> Result<(), String> {
        let Some((request, is_after_faults)) = self.process.as_mut().and_then(|it| it.poll.take())
        else {
            return Ok(());
        };
        let mut body = None;
        if let PollResponse::Body(sent) = &response {
            let verdict = cx.oracles.backup_truth(cx.now).check_changes(&request, sent);
            verdict.map_err(|cause| format!("the changes from n{}: {cause}", request.host))?;
            body = Some(sent.clone());
        }
        if !self.disturb(&mut response, cx) {
            body = None;
        }
        cx.record(|| describe(&response));
        let Some(process) = &mut self.process else { return Ok(()) };
        let dies = cx.has_faults && cx.now >= process.dies_at;
        if dies {
            self.disk.operations_left = Some(self.rng.below(TURN_OPERATIONS));
        }
        let arrived_by = if cx.has_faults { cx.now } else { u64::MAX };
        let stored = process.store_base(&mut self.disk, arrived_by, cx.clocks());
        let next = stored
            .and_then(|()| process.run.handle_response(&mut self.disk, response, cx.clocks()));
        let next = match next {
            Ok(next) => next,
            Err(_) if self.disk.operations_left == Some(0) => return self.crash(cx),
            Err(refusal) => return Err(exit(&refusal)),
        };
        self.wake_at = next.at.as_nanos().max(cx.now + MS);
        match (next.base_name, &mut process.download) {
            (None, _) => {}
            (Some(Ok(name)), Some(download)) => download.name = Some(name),
            (Some(Err(cause)), Some(download)) => {
                download.sources.failed(&cause);
                download.received = None;
            }
            (Some(_), None) => return Err("names a base that it does not download".to_owned()),
        }
        let begins_download = next.download.is_some();
        if let Some(sources) = next.download {
            let download = Download { sources, request: None, received: None, name: None };
            if process.download.replace(download).is_some() {
                return Err("downloads two bases at once".to_owned());
            }
        }
        let is_downloading =
            std::mem::take(&mut process.has_downloaded) || process.download.is_some();
        let printed = &self.take_printed(cx);
        let is_foreign =
            |it: &String| it.contains("history differs") || it.contains("it is a member of");
        if next.successor.is_some() || printed.iter().any(is_foreign) {
            return Err(format!("takes its cluster for another one: {printed:?}"));
        }
        let (request, body) = (&request, body.as_ref());
        let turn = FollowerTurn { request, body, printed, begins_download, is_downloading };
        let truth = cx.oracles.backup_truth(cx.now);
        let progress = self.oracle.on_turn(&truth, &turn, self.disk.visible())?;
        let has_printed = |text| printed.iter().any(|line| line.contains(text));
        cx.stats.backup_gaps += u64::from(has_printed("has a gap"));
        cx.stats.backup_expiries += u64::from(has_printed("expired files"));
        match progress {
            _ if dies => self.crash(cx),
            Progress::Stored { is_current: true } if is_after_faults => self.finish_run(cx),
            Progress::Stored { .. } => self.operate(cx),
            Progress::Restarted | Progress::None => Ok(()),
        }
    }

    fn crash(&mut self, cx: &mut BackupContext<'_>) -> Result<(), String> {
        self.take_printed(cx);
        let loses_power = self.rng.coin();
        cx.record(|| (if loses_power { "loses power" } else { "is killed" }).to_owned());
        cx.stats.backup_crashes += 1;
        self.process = None;
        self.disk.crash(loses_power.then_some(&mut self.rng));
        let mean_downtime = [100 * MS, 4000 * MS][self.rng.index(2)];
        self.wake_at = cx.now + self.rng.exp_delay(mean_downtime);
        let (truth, files) = (cx.oracles.backup_truth(cx.now), self.disk.visible());
        self.oracle.on_crash(&truth, files)?;
        truth.check_restore(files, RestorePoint::Latest, cx.stats).map(drop)
    }

    /// What the operator may do after the follower has stored a position.
    fn operate(&mut self, cx: &mut BackupContext<'_>) -> Result<(), String> {
        let (truth, files) = (cx.oracles.backup_truth(cx.now), self.disk.visible());
        match self.rng.below(12) {
            0..3 => {
                truth.check_restore(files, draw_point(files, &mut self.rng)?, cx.stats).map(drop)
            }
            3 | 4 => truth.check_damage(&self.oracle, files, &mut self.rng, cx.stats),
            5 if self.deletes_file && cx.has_faults => {
                self.deletes_file = false;
                let names: Vec<&String> = files.0.keys().collect();
                let name = names[self.rng.index(names.len())].clone();
                cx.record(|| "the operator deletes a file".to_owned());
                self.disk.remove(&[name]).and_then(|()| self.disk.sync())?;
                self.oracle.on_deletion(self.disk.visible())
            }
            _ => Ok(()),
        }
    }

    /// Ends the backup, which has all that the cluster has committed, unless it still lacks a base.
    fn finish_run(&mut self, cx: &mut BackupContext<'_>) -> Result<(), String> {
        if !self.oracle.is_complete() {
            cx.oracles.backups.unmet = Some("the continuous backup lacks a base".to_owned());
            return Ok(());
        }
        let (truth, files) = (cx.oracles.backup_truth(cx.now), self.disk.visible());
        for _ in 0..2 {
            truth.check_restore(files, draw_point(files, &mut self.rng)?, cx.stats)?;
        }
        truth.check_damage(&self.oracle, files, &mut self.rng, cx.stats)?;
        if let Some(latest) = truth.check_restore(files, RestorePoint::Latest, cx.stats)? {
            let first = start_restored_member(&latest.header, &latest.state, &mut self.rng)?;
            if first.cluster.nonce.is_some() && self.rng.coin() {
                let second = start_restored_member(&latest.header, &latest.state, &mut self.rng)?;
                check_lineages([&first, &second], cx.clocks(), &mut self.rng)?;
                cx.stats.lineages_compared += 1;
            }
            cx.stats.restored_members += 1;
        }
        cx.record(|| "has caught up, and is stopped".to_owned());
        self.stop(cx);
        Ok(())
    }

    fn next_download(&mut self, cx: &mut BackupContext<'_>) -> BackupAction {
        let idle = BackupAction::Sleep(DOWNLOAD_POLL);
        let Some(process) = &mut self.process else { return idle };
        let Some(download) = &mut process.download else { return idle };
        if download.received.is_some() {
            return idle;
        }
        match download.sources.next_call() {
            Ok(call) => {
                let host = host_of(&call, self.hosts);
                download.request = Some(cx.oracles.backup_truth(cx.now).on_request(host, &call));
                cx.record(|| format!("asks {}", call.url));
                BackupAction::Call(host, Call { timeout: DOWNLOAD_TIMEOUT, ..call })
            }
            Err(refusal) => {
                (process.download, process.has_downloaded) = (None, true);
                let handled =
                    process.run.handle_download(&mut self.disk, Err(refusal), cx.clocks().mono);
                handled.expect("a failure deletes nothing");
                idle
            }
        }
    }

    fn finish_download(
        &mut self,
        mut response: PollResponse,
        cx: &mut BackupContext<'_>,
    ) -> Result<(), String> {
        // The process that sent the request may have died since.
        let download = self.process.as_mut().and_then(|it| it.download.as_mut());
        let Some(request) = download.and_then(|it| it.request.take()) else { return Ok(()) };
        if let PollResponse::Body(file) = &response {
            let verdict = cx.oracles.backup_truth(cx.now).check_base(&request, file);
            let (header, state) =
                verdict.map_err(|cause| format!("the backup from n{}: {cause}", request.host))?;
            cx.stats.backups_taken += 1;
            // A base is an ordinary backup, so this restores one that was taken among the faults.
            if self.rng.below(4) == 0 && !std::mem::replace(&mut self.has_started_member, true) {
                start_restored_member(&header, &state, &mut self.rng)?;
                cx.stats.restored_members += 1;
            }
        }
        self.disturb(&mut response, cx);
        cx.record(|| describe(&response));
        let delay = if self.rng.below(4) == 0 { self.rng.below(6000 * MS) } else { 0 };
        if let Some(Process { run, download: Some(download), .. }) = &mut self.process {
            match response {
                PollResponse::Body(file) => match read_header(&file) {
                    Ok(header) => {
                        run.handle_base_header(header);
                        download.received = Some((file, cx.now + delay));
                    }
                    Err(damage) => download.sources.damaged(&damage),
                },
                PollResponse::Refused(response) => download.sources.refused(&response),
                PollResponse::Broken(cause) => download.sources.failed(&cause),
            }
        }
        Ok(())
    }
}

/// The header of a backup whose later bytes may be damaged.
fn read_header(file: &Bytes) -> Result<BackupHeader, BackupError> {
    let mut reader = BackupReader::checking();
    let _ = reader.push(file);
    reader.header().copied().map_or_else(|| verify(file), Ok)
}

fn verify(file: &Bytes) -> Result<BackupHeader, BackupError> {
    let mut reader = BackupReader::checking();
    reader.push(file)?;
    reader.finish().map(|(header, _)| header)
}

fn host_of(call: &Call, hosts: usize) -> usize {
    let name = call.url.split(['/', ':']).nth(3).unwrap_or_default();
    host_number(name, hosts).expect("the endpoints are hosts")
}

fn describe(response: &PollResponse) -> String {
    match response {
        PollResponse::Body(body) => format!("gets {} bytes", body.len()),
        PollResponse::Refused(response) => format!("gets {}", response.summary()),
        PollResponse::Broken(cause) => format!("gets no response: {cause}"),
    }
}

/// No fault of a run is a reason for the command to exit.
fn exit(refusal: &Refusal) -> String {
    format!("the follower exits: {refusal:?}")
}
