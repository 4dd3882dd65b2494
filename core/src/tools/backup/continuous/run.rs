//! One process of `quorate backup -follow`: when it polls, stores, deletes and takes a base.
//!
//! Its caller makes the requests. It polls in a loop, and downloads one base at a time beside that.

#[cfg(test)]
mod tests;

use alloc::format;
use alloc::string::String;

use bytes::Bytes;

use super::directory::{ArchiveDir, path_of, read_changes, scan, write};
use super::follower::{BackupFollower, FollowerLimits};
use super::reserve::check_reserve;
use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse};
use crate::base::time::{Duration, Instant, Now};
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
    /// If set, the members to ask for a base. The result goes to [`FollowRun::handle_download`].
    pub download: Option<BackupSources>,
    /// If set, this run has ended, and the members have this history. It needs another directory.
    pub successor: Option<Lineage>,
}

#[derive(Debug)]
enum NextBase<B> {
    NotDue,
    Downloading,
    /// It waits for the changes up to its last entry.
    Downloaded(BackupHeader, B),
}

/// A running continuous backup. `B` is a [base without a name](ArchiveDir::Base).
#[derive(Debug)]
pub struct FollowRun<B> {
    follower: BackupFollower,
    last_poll: Instant,
    next_review: Instant,
    base: NextBase<B>,
    /// The pause after a failed download.
    backoff: Duration,
}

impl<B> FollowRun<B> {
    /// Continues the backup in `dir`, which may be empty.
    ///
    /// # Errors
    /// The directory is unusable, or has files of several clusters.
    pub fn start(
        dir: &mut impl ArchiveDir<Base = B>,
        sources: BackupSources,
        keep_for: Duration,
        limits: FollowerLimits,
        now: Now,
    ) -> Result<Self, Refusal> {
        // A killed run may have left a name that is not durable. If a power loss took it away but
        // kept the next file, the backup would have a hole.
        dir.sync().map_err(|cause| unwritable(dir.path(), &cause))?;
        let archive = scan(dir)?;
        archive.check_lineage(dir.path())?;
        archive.problems().into_iter().chain(archive.spans()).for_each(|line| dir.print(&line));
        let mut follower = BackupFollower::new(sources, keep_for, &archive).for_run(limits);
        let last = archive.last_changes().and_then(|it| read_changes(dir, &it.file_name()).ok());
        follower.fingerprint = last.and_then(|batch| batch.fingerprint());
        // A full disk may have ended the last run.
        let (expired, _) = follower.review(&archive, now.wall);
        delete(dir, &expired)?;
        let (last_poll, next_review) = (now.mono, now.mono);
        Ok(Self {
            follower,
            last_poll,
            next_review,
            base: NextBase::NotDue,
            backoff: POLL_INTERVAL,
        })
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
        dir: &mut impl ArchiveDir<Base = B>,
        response: PollResponse,
        now: Now,
    ) -> Result<NextPoll, Refusal> {
        let step = match response {
            PollResponse::Body(body) => self.follower.handle_body(&body),
            PollResponse::Refused(response) => self.follower.handle_refusal(&response),
            PollResponse::Broken(cause) => self.follower.handle_failure(&cause),
        }?;
        for (name, content) in &step.write {
            let has_room = check_reserve(dir.space(), content.len() as u64);
            let written = has_room.and_then(|()| write(dir, name, content));
            written.map_err(|cause| with_deletable_files(dir, unwritable(dir.path(), &cause)))?;
        }
        delete(dir, &step.delete)?;
        step.notices.iter().for_each(|line| dir.print(line));
        if step.needs_review {
            // A new span needs its base at once, even if a download for the previous one fails first.
            self.backoff = POLL_INTERVAL;
        }
        self.name_base(dir, now.mono)?;
        let is_due = step.needs_review || !step.write.is_empty() && now.mono >= self.next_review;
        let download = if is_due { self.review(dir, now)? } else { None };
        let at = if step.is_urgent { now.mono } else { self.last_poll + POLL_INTERVAL };
        Ok(NextPoll { at, download, successor: self.follower.successor.take() })
    }

    /// Handles the result of the download that a [`NextPoll`] has asked for.
    pub fn handle_download(
        &mut self,
        dir: &mut impl ArchiveDir<Base = B>,
        result: Result<(BackupHeader, B), Refusal>,
        now: Instant,
    ) {
        match result {
            Ok((header, base)) => self.base = NextBase::Downloaded(header, base),
            Err(Refusal { message, hints, .. }) => {
                self.retry_base(dir, &format!("{message}; {}", hints.join("; ")), now);
            }
        }
    }

    /// Deletes the expired files. Returns the members to ask for a base, if one is due.
    fn review(
        &mut self,
        dir: &mut impl ArchiveDir,
        now: Now,
    ) -> Result<Option<BackupSources>, Refusal> {
        self.next_review = now.mono + self.follower.review_interval();
        let archive = scan(dir)?;
        // The base of another cluster must not make any file expire.
        archive.check_lineage(dir.path())?;
        let (expired, sources) = self.follower.review(&archive, now.wall);
        delete(dir, &expired)?;
        if !expired.is_empty() {
            dir.print(&format!("expired files were deleted: {}", expired.len()));
        }
        if sources.is_none() || !matches!(self.base, NextBase::NotDue) {
            return Ok(None);
        }
        dir.print("taking a new base");
        self.base = NextBase::Downloading;
        Ok(sources)
    }

    /// Names a downloaded base, once the changes have reached it.
    fn name_base(
        &mut self,
        dir: &mut impl ArchiveDir<Base = B>,
        now: Instant,
    ) -> Result<(), Refusal> {
        let (header, base) = match core::mem::replace(&mut self.base, NextBase::NotDue) {
            NextBase::Downloaded(header, base) if self.follower.has_reached(&header) => {
                (header, base)
            }
            other => {
                self.base = other;
                return Ok(());
            }
        };
        let index = header.last.index;
        let changes = if self.follower.is_own(&header) { scan(dir)?.file_at(index) } else { None };
        let Some(name) = changes.and_then(|name| read_changes(dir, &name).ok()?.base_name(index))
        else {
            let cause = format!("the stored changes cannot be applied on top of {header}");
            self.retry_base(dir, &cause, now);
            return Ok(());
        };
        let named = dir.name_base(base, &name).and_then(|()| dir.sync());
        named.map_err(|cause| unwritable(dir.path(), &cause))?;
        dir.print(&format!("the base was saved to {}", path_of(dir.path(), &name)));
        (self.next_review, self.backoff) = (now, POLL_INTERVAL);
        Ok(())
    }

    fn retry_base(&mut self, dir: &mut impl ArchiveDir, cause: &str, now: Instant) {
        dir.print(&format!("the base has failed, and will be retried: {cause}"));
        self.base = NextBase::NotDue;
        self.next_review = now + self.backoff;
        self.backoff = self.follower.review_interval().min(self.backoff * 2);
    }
}

fn delete(dir: &mut impl ArchiveDir, names: &[String]) -> Result<(), Refusal> {
    names.iter().try_for_each(|name| {
        dir.remove(name).map_err(|cause| refusals::undeletable(&path_of(dir.path(), name), &cause))
    })
}

/// Names the files that can go. A shorter `-keep-for` may free none, because it first needs a base.
fn with_deletable_files(dir: &impl ArchiveDir, refusal: Refusal) -> Refusal {
    match scan(dir).unwrap_or_default().current_base() {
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
