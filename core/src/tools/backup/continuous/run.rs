//! One process of `quorate backup -follow`: when it polls, stores, deletes and takes a base.
//!
//! Its caller makes the requests. It polls in a loop, and downloads one base at a time beside that.
//! A bucket cannot rename a file. So a download pauses after its header, until the run has named it.

#[cfg(test)]
mod tests;

use alloc::format;
use alloc::string::String;

use bytes::Bytes;

use super::archive::base_name;
use super::batch::MAX_TIME_ERROR;
use super::catalog::{FileCatalog, SpanScan};
use super::clocks::PollTimes;
use super::directory::{ArchiveDir, path_of};
use super::follower::{BackupFollower, FollowerLimits};
use super::reserve::check_reserve;
use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse};
use crate::base::time::{Duration, Instant, Now, WallTime};
use crate::tools::backup::fetch::BackupSources;
use crate::tools::backup::lineage::Lineage;
use crate::tools::backup::{BackupHeader, refusals};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The result of a request to a member.
#[derive(Debug)]
pub enum PollResponse {
    /// The status was 200, and this is the whole body.
    Body(Bytes),
    /// The status was another one.
    Refused(CallResponse),
    /// No complete response arrived, for this reason.
    Broken(String),
}

/// What the caller does after a response.
#[derive(Debug)]
pub struct NextPoll {
    /// When to send the next request. It may be in the past.
    pub at: Instant,
    /// If set, the members to ask for a base. Each header goes to [`FollowRun::handle_base_header`], and
    /// the result to [`FollowRun::handle_download`].
    pub download: Option<BackupSources>,
    /// If set, the name under which to store the announced base, or why to ask the next member instead.
    pub base_name: Option<Result<String, String>>,
    /// If set, this run has ended, and the members have this history. It needs another directory.
    pub successor: Option<Lineage>,
}

#[derive(Debug)]
enum NextBase {
    NotDue,
    Requested,
    /// It waits for the changes up to its last entry.
    Announced(BackupHeader),
    /// It is being stored, with this index and name.
    Named(u64, String),
}

/// A running continuous backup.
#[derive(Debug)]
pub struct FollowRun {
    follower: BackupFollower,
    catalog: FileCatalog,
    last_poll: Instant,
    next_review: Instant,
    /// Set while a review reads the files that the latest state needs.
    scan: Option<SpanScan>,
    /// Whether a review has more expired files to delete.
    is_deleting: bool,
    base: NextBase,
    /// When the last download began.
    base_requested: WallTime,
    /// The pause after a failed download.
    backoff: Duration,
}

impl FollowRun {
    /// Continues the backup in `dir`, which may be empty.
    ///
    /// # Errors
    /// The directory is unusable, or has files of several clusters.
    pub fn start(
        dir: &mut impl ArchiveDir,
        sources: BackupSources,
        keep_for: Duration,
        limits: FollowerLimits,
        now: Now,
    ) -> Result<Self, Refusal> {
        // A killed run may have left a name that is not durable. If a power loss took it away but
        // kept the next file, the backup would have a hole.
        dir.sync().map_err(|cause| unwritable(dir.path(), &cause))?;
        let (catalog, summary) = FileCatalog::open(dir)?;
        summary.check_lineage(dir.path())?;
        summary.problems().into_iter().chain(summary.spans()).for_each(|line| dir.print(&line));
        let mut follower = BackupFollower::new(sources, keep_for, &summary).for_run(limits);
        follower.fingerprint =
            summary.last_changes().and_then(|it| dir.read_fingerprint(&it.file_name()));
        let mut run = Self {
            follower,
            catalog,
            last_poll: now.mono,
            next_review: now.mono,
            scan: None,
            is_deleting: true,
            base: NextBase::NotDue,
            base_requested: now.wall,
            backoff: POLL_INTERVAL,
        };
        // A full disk may have ended the last run.
        while run.is_deleting {
            run.delete_expired(dir, now)?;
        }
        Ok(run)
    }

    /// Lets an empty directory follow only the cluster for which it was created.
    pub fn expect(&mut self, lineage: Option<Lineage>) {
        self.follower.lineage = self.follower.lineage.or(lineage);
    }

    /// The request for the next changes, which the caller sends `now`.
    ///
    /// # Errors
    /// There are no endpoints.
    pub fn begin_poll(&mut self, now: Instant) -> Result<Call, Refusal> {
        self.last_poll = now;
        self.follower.next_call()
    }

    /// Handles the response to that request.
    ///
    /// # Errors
    /// The command must exit.
    pub fn handle_response(
        &mut self,
        dir: &mut impl ArchiveDir,
        response: PollResponse,
        now: Now,
    ) -> Result<NextPoll, Refusal> {
        let elapsed = i64::try_from(now.mono.since(self.last_poll).as_nanos()).unwrap_or(i64::MAX);
        let sent = WallTime::from_unix_nanos(now.wall.unix_nanos().saturating_sub(elapsed));
        let poll = PollTimes { sent, received: now.wall };
        let step = match response {
            PollResponse::Body(body) => self.follower.handle_body(&body, poll),
            PollResponse::Refused(response) => self.follower.handle_refusal(&response),
            PollResponse::Broken(cause) => self.follower.handle_failure(&cause),
        }?;
        for (name, content) in &step.write {
            // The follower has gone back behind this file, so it is damaged.
            if self.catalog.has(name) {
                delete(dir, core::slice::from_ref(name))?;
            }
            let has_room = check_reserve(dir.space(), content.len() as u64);
            let written = has_room.and_then(|()| dir.write(name, content));
            written.map_err(|cause| with_deletable_files(dir, unwritable(dir.path(), &cause)))?;
            self.catalog.add(name);
        }
        delete(dir, &step.delete)?;
        step.delete.iter().for_each(|name| self.catalog.remove_changes(name));
        step.notices.iter().for_each(|line| dir.print(line));
        if step.needs_review {
            // A new span needs its base at once, even if a download for the previous one fails first.
            self.backoff = POLL_INTERVAL;
        }
        let base_name = self.name_base(now.wall);
        let is_due = !step.write.is_empty() && now.mono >= self.next_review && self.scan.is_none();
        if is_due || step.needs_review {
            self.next_review = now.mono + self.follower.review_interval();
            (self.scan, self.is_deleting) = (Some(self.catalog.begin_scan(dir)), true);
        }
        let download = self.continue_review(dir, now)?;
        let at = if step.is_urgent { now.mono } else { self.last_poll + POLL_INTERVAL };
        Ok(NextPoll { at, download, base_name, successor: self.follower.successor.take() })
    }

    /// Handles the header of a base that a member has begun to send. A later [`NextPoll`] names it.
    pub fn handle_base_header(&mut self, header: BackupHeader) {
        self.base = NextBase::Announced(header);
    }

    /// Handles the end of a download. After a success, the base is durable under its name.
    ///
    /// # Errors
    /// A file that the base replaces cannot be deleted.
    pub fn handle_download(
        &mut self,
        dir: &mut impl ArchiveDir,
        result: Result<(), Refusal>,
        now: Instant,
    ) -> Result<(), Refusal> {
        match (result, core::mem::replace(&mut self.base, NextBase::NotDue)) {
            (Ok(()), NextBase::Named(index, name)) => {
                dir.print(&format!("the base was saved to {}", path_of(dir.path(), &name)));
                delete(dir, &self.catalog.replace_base(index, &name))?;
                if self.follower.keeps_everything() {
                    // No file expires, so the catalog would grow for ever.
                    self.catalog.forget_before(index);
                }
                // A scan that began before this base would ask for another one.
                (self.scan, self.next_review, self.backoff) = (None, now, POLL_INTERVAL);
            }
            (Ok(()), base) => unreachable!("a base was stored without a name: {base:?}"),
            (Err(Refusal { message, hints, .. }), _) => {
                let hints = hints.join("; ");
                dir.print(&format!("the base has failed, and will be retried: {message}; {hints}"));
                self.next_review = now + self.backoff;
                self.backoff = self.follower.review_interval().min(self.backoff * 2);
            }
        }
        Ok(())
    }

    /// Takes the next step of a review, if one is under way. Returns the members to ask for a base, if
    /// the review finds that one is due.
    fn continue_review(
        &mut self,
        dir: &mut impl ArchiveDir,
        now: Now,
    ) -> Result<Option<BackupSources>, Refusal> {
        let mut sources = None;
        if let Some(scan) = self.scan.take_if(|scan| self.catalog.continue_scan(dir, scan)) {
            scan.archive.check_lineage_is(self.follower.lineage.unwrap_or_default(), dir.path())?;
            (_, sources) = self.follower.review(&scan.archive, now.wall);
        }
        if self.is_deleting
            && let count @ 1.. = self.delete_expired(dir, now)?
        {
            dir.print(&format!("expired files were deleted: {count}"));
        }
        if sources.is_none() || !matches!(self.base, NextBase::NotDue) {
            return Ok(None);
        }
        dir.print("taking a new base");
        (self.base, self.base_requested) = (NextBase::Requested, now.wall);
        Ok(sources)
    }

    /// Deletes one step's share of the expired files. Returns their number.
    fn delete_expired(&mut self, dir: &mut impl ArchiveDir, now: Now) -> Result<usize, Refusal> {
        let (lineage, expiry) =
            (self.follower.lineage.unwrap_or_default(), self.follower.expiry(now.wall));
        let (expired, has_more) = self.catalog.take_expired(dir, lineage, expiry)?;
        self.is_deleting = has_more;
        delete(dir, &expired)?;
        Ok(expired.len())
    }

    /// Names an announced base, once the changes have reached it.
    fn name_base(&mut self, now: WallTime) -> Option<Result<String, String>> {
        let header = match self.base {
            NextBase::Announced(header) if self.follower.has_reached(&header) => header,
            NextBase::NotDue => {
                self.follower.forget_entries(1);
                return None;
            }
            _ => return None,
        };
        let index = header.last.index;
        let entry = self.follower.stored_entry(index).filter(|_| self.follower.is_own(&header));
        let Some(entry) = entry else {
            self.base = NextBase::Requested;
            return Some(Err(format!("the stored changes cannot be applied on top of {header}")));
        };
        // By a member's clock that is behind, the base would pass for a state before its last changes.
        // Those may be much later than the request, if the first members did not respond.
        let latest = self.base_requested.unix_nanos().max(entry.time);
        let lag = latest.saturating_sub(header.taken.unix_nanos());
        // In an idle cluster, a base may replace one that is damaged, or has other recipients.
        let is_taken = self.catalog.has(&base_name(index, entry.revision, None));
        let name =
            base_name(index, entry.revision, (lag > MAX_TIME_ERROR || is_taken).then_some(now));
        self.base = NextBase::Named(index, name.clone());
        Some(Ok(name))
    }
}

fn delete(dir: &mut impl ArchiveDir, names: &[String]) -> Result<(), Refusal> {
    let Some(first) = names.first() else { return Ok(()) };
    dir.remove(names).map_err(|cause| refusals::undeletable(&path_of(dir.path(), first), &cause))
}

/// Names the files that can go. A shorter `-keep-for` may free none, because it first needs a base.
fn with_deletable_files(dir: &impl ArchiveDir, refusal: Refusal) -> Refusal {
    let (_, summary) = FileCatalog::open(dir).unwrap_or_default();
    match summary.current_base() {
        Some(base) => refusal.hint(format!(
            "the latest state needs only {}, position, and the changes that end at {:012} or later. \
             To free those too, move all files to another disk; the backup then begins again",
            base.name, base.header.last.index
        )),
        None => refusal,
    }
}

/// The directory of a continuous backup cannot be written.
pub fn unwritable(dir: &str, cause: &str) -> Refusal {
    Refusal::new(format!("cannot write to {dir}: {cause}"))
        .hint("make it writable, or free space on its disk; the same command then continues the backup")
        .hint("from then on, a shorter -keep-for needs less space")
}
