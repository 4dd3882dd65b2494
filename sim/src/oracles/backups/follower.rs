//! Checks the directory after each step of the follower: it stores what it gets, reports each gap,
//! keeps what `-keep-for` promises, and deletes and renews in time.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::tools::backup::continuous::{
    ChangeBatch, FollowerLimits, POSITION_FILE, RestorePoint,
};

use super::Truth;
use super::catalog::Catalog;
use super::format::{Batch, read_base};
use super::responses::BackupRequest;
use crate::environment::archive::ArchiveCopy;

const SECOND: i64 = 1_000_000_000;

/// A task is overdue if this many reviews should have done it. A failed base postpones a review.
const MAX_MISSED_REVIEWS: u32 = 4;

/// One response, and what the follower made of it.
pub(crate) struct FollowerTurn<'a> {
    pub(crate) request: &'a BackupRequest,
    /// The body, if it arrived intact.
    pub(crate) body: Option<&'a Bytes>,
    pub(crate) printed: &'a [String],
    pub(crate) begins_download: bool,
    /// Whether a download was under way, begins, or has ended since the last turn.
    pub(crate) is_downloading: bool,
}

/// What a turn has added to the directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    None,
    /// The position is new. With `is_current`, a quorum has confirmed that nothing came after it.
    Stored {
        is_current: bool,
    },
    /// A new span begins.
    Restarted,
}

/// The directory of one follower, over all its processes.
#[derive(Debug)]
pub(crate) struct FollowerOracle {
    hosts: usize,
    /// In nanoseconds.
    keep_for: i64,
    limits: FollowerLimits,
    /// The directory after the last complete turn. All of it must be durable.
    pub(super) durable: Catalog,
    /// Whether the operator has deleted a file, so that the directory may have a hole.
    pub(super) has_lost_file: bool,
    /// The last index and the time of the position before the last deletion.
    deleted_position: Option<(u64, i64)>,
    process: ProcessState,
}

#[derive(Debug, Default)]
struct ProcessState {
    /// The hosts that were asked since the last progress.
    asked: BTreeSet<usize>,
    /// Whether one of them was up to date, but lacked the next entry.
    was_lacking: bool,
    has_just_restarted: bool,
    late_base: MissedReviews,
    late_deletion: MissedReviews,
}

/// Counts the review intervals for which a task has been due.
#[derive(Debug, Default)]
struct MissedReviews {
    count: u32,
    next: i64,
}

impl MissedReviews {
    fn is_overdue(&mut self, is_due: bool, now: i64, interval: i64) -> bool {
        if !is_due {
            *self = Self::default();
        } else if now > self.next {
            *self = Self { count: self.count + 1, next: now + interval };
        }
        self.count > MAX_MISSED_REVIEWS
    }
}

impl FollowerOracle {
    pub(crate) fn new(hosts: usize, keep_for: Duration, limits: FollowerLimits) -> Self {
        let keep_for = i64::try_from(keep_for.as_nanos()).unwrap_or(i64::MAX);
        let (durable, process) = Default::default();
        Self {
            hosts,
            keep_for,
            limits,
            durable,
            has_lost_file: false,
            deleted_position: None,
            process,
        }
    }

    /// Records that the operator has deleted a file.
    pub(crate) fn on_deletion(&mut self, files: &ArchiveCopy) -> Result<(), String> {
        let position = self.durable.position.as_ref().map(|batch| (batch.last, batch.until));
        self.deleted_position = position.or(self.deleted_position);
        (self.durable, self.has_lost_file) = (Catalog::of(files)?, true);
        Ok(())
    }

    /// Checks the directory after a kill or a power loss: no file is torn, and none is lost.
    pub(crate) fn on_crash(
        &mut self,
        truth: &Truth<'_>,
        files: &ArchiveCopy,
    ) -> Result<(), String> {
        self.process = ProcessState::default();
        for (name, file) in files.0.iter().filter(|(name, _)| !name.starts_with('.')) {
            let verdict = match name.ends_with(".backup") {
                true => read_base(file).map(drop),
                false => ChangeBatch::decode(file).map(drop).map_err(|damage| damage.to_string()),
            };
            verdict.map_err(|cause| format!("a crash has damaged {name}: {cause}"))?;
        }
        let catalog = Catalog::of(files)?;
        let position = catalog.position.as_ref().map(|batch| batch.last);
        if position > catalog.end() && !self.has_lost_file {
            return Err(format!("after a crash, {POSITION_FILE} is ahead of the changes"));
        }
        self.check_kept(truth, &catalog)
    }

    /// Checks a request against the directory from which it continues.
    pub(crate) fn on_request(
        &self,
        request: &BackupRequest,
        files: &ArchiveCopy,
    ) -> Result<(), String> {
        if self.has_lost_file {
            return Ok(());
        }
        let catalog = Catalog::of(files)?;
        if request.after != catalog.end() {
            return Err(format!("asks after {:?}, but has {:?}", request.after, catalog.end()));
        }
        let until = catalog.span_of(RestorePoint::Latest).map(|span| span.until / SECOND);
        if request.stored > until {
            return Err(format!("reports the Unix time {:?}, but has {until:?}", request.stored));
        }
        Ok(())
    }

    /// Checks the directory after a complete turn.
    pub(crate) fn on_turn(
        &mut self,
        truth: &Truth<'_>,
        turn: &FollowerTurn<'_>,
        files: &ArchiveCopy,
    ) -> Result<Progress, String> {
        let catalog = Catalog::of(files)?;
        self.check_kept(truth, &catalog)?;
        if let (Some((first, last)), false) = (catalog.unmarked_hole(), self.has_lost_file) {
            return Err(format!("the entries {first} to {last} are missing, and no gap is marked"));
        }
        let progress = self.check_progress(truth.now, turn, &catalog)?;
        if let Some(Batch { last, until, .. }) = catalog.position
            && let Some((next, _)) = truth.history.published(last + 1)
            && until > next + truth.clock_error
        {
            return Err(format!("stores that entry {last} was the last until {until}, not {next}"));
        }
        let expiry = truth.now.saturating_sub(self.keep_for);
        let is_base_due = self.is_base_due(&catalog, expiry);
        if turn.begins_download && !is_base_due {
            return Err("takes a base that is not due".to_owned());
        }
        if progress != Progress::None {
            let interval = (self.keep_for / 4).clamp(SECOND, 300 * SECOND);
            let ProcessState { late_base, late_deletion, .. } = &mut self.process;
            if late_base.is_overdue(is_base_due && !turn.is_downloading, truth.now, interval) {
                return Err("takes no new base, although one is due".to_owned());
            }
            let oldest = catalog.bases.values().take_while(|base| base.taken <= expiry).last();
            let has_expired = oldest.is_some_and(|oldest| {
                catalog.bases.keys().any(|index| *index < oldest.index)
                    || catalog.changes.iter().any(|batch| batch.last < oldest.index)
            });
            // Files that expire later do not inherit the wait of those that were deleted.
            let first = |it: &Catalog| it.changes.first().map(|batch| batch.after);
            let is_unchanged = first(&catalog) == first(&self.durable);
            if late_deletion.is_overdue(has_expired && is_unchanged, truth.now, interval) {
                return Err("keeps files that have expired".to_owned());
            }
        }
        self.durable = catalog;
        Ok(progress)
    }

    /// Checks that the follower has stored a batch that continues its backup, and that it gives up
    /// entries only if no member has sent them.
    fn check_progress(
        &mut self,
        now: i64,
        turn: &FollowerTurn<'_>,
        catalog: &Catalog,
    ) -> Result<Progress, String> {
        let FollowerTurn { request, body, printed, .. } = *turn;
        let position = catalog.position.as_ref().map(|batch| (batch.last, batch.until));
        let process = &mut self.process;
        process.asked.insert(request.host);
        let progress = match body.and_then(Batch::parse) {
            Some(it) if Some(it.after) == request.after && (it.is_confirmed || !it.is_empty()) => {
                let is_stored = it.is_empty() || catalog.end() >= Some(it.last);
                // Only a current member knows up to when the cluster had nothing more.
                let is_current = it.is_confirmed && !it.has_more;
                // A member's clock that is ahead must not extend the span into the future.
                let expected = if it.until > now { request.sent } else { it.until };
                // An idle backup may keep its position for a while.
                let idle =
                    if it.is_empty() { self.limits.idle_interval.as_nanos() as i64 } else { 0 };
                let allowed = expected - idle..=expected;
                // In that time, it does not notice that the file was deleted either.
                let position = position.or_else(|| self.deleted_position.filter(|_| it.is_empty()));
                let is_at =
                    |(last, until)| last == it.last && (allowed.contains(&until) || !is_current);
                if !is_stored || !position.is_some_and(is_at) {
                    return Err(format!("got the entries up to {}, but has {position:?}", it.last));
                }
                Progress::Stored { is_current }
            }
            batch => {
                let is_ahead = |it: Batch| it.is_confirmed && Some(it.after) > request.after;
                process.was_lacking |= batch.is_some_and(is_ahead);
                let is_new = |it: &&Batch| it.is_empty() && Some(it.last) > request.after;
                let is_old =
                    |it: &Batch| self.durable.changes.iter().any(|old| old.last == it.last);
                if catalog.changes.iter().rfind(is_new).is_none_or(is_old) {
                    return Ok(Progress::None);
                }
                let has_asked_all = process.asked.len() == self.hosts || process.has_just_restarted;
                if !process.was_lacking || request.after.is_some() && !has_asked_all {
                    return Err(format!("begins a new span, but asked only {:?}", process.asked));
                }
                if request.after.is_some() && !printed.iter().any(|line| line.contains("a gap")) {
                    return Err("does not report its gap".to_owned());
                }
                Progress::Restarted
            }
        };
        process.asked.clear();
        (process.was_lacking, process.has_just_restarted) =
            (false, progress == Progress::Restarted);
        Ok(progress)
    }

    /// Checks that each state that was restorable still is, unless it is older than `-keep-for`.
    fn check_kept(&self, truth: &Truth<'_>, catalog: &Catalog) -> Result<(), String> {
        if catalog.end() < self.durable.end() && !self.has_lost_file {
            return Err(format!(
                "had {:?} entries, and has {:?}",
                self.durable.end(),
                catalog.end()
            ));
        }
        let expiry = truth.now.saturating_sub(self.keep_for) + truth.clock_error;
        let is_old =
            |index: &&u64| truth.history.published(**index).is_some_and(|it| it.0 <= expiry);
        let spans: Vec<_> = catalog.spans().collect();
        let is_kept =
            |first, last| spans.iter().any(|it| it.base.index <= first && it.last >= last);
        for old in self.durable.spans().filter(|old| !is_kept(old.base.index, old.last)) {
            let oldest_needed = truth.history.entries.keys().rfind(is_old).copied().unwrap_or(0);
            let (first, last) = (old.base.index.max(oldest_needed), old.last);
            if first <= last && !is_kept(first, last) {
                return Err(format!("the states at the entries {first} to {last} are lost"));
            }
        }
        Ok(())
    }

    fn is_base_due(&self, catalog: &Catalog, expiry: i64) -> bool {
        let newest = catalog.spans().next_back();
        let Some(base) = newest.filter(|it| Some(it.last) == catalog.end()).map(|it| it.base)
        else {
            return true;
        };
        let later = catalog.changes.iter().filter(|batch| batch.last > base.index);
        let bytes: u64 = later.map(Batch::file_bytes).sum();
        bytes > base.bytes.max(self.limits.rebase_bytes) || bytes > 0 && base.taken < expiry
    }

    /// Whether the directory can be restored to its end.
    pub(crate) fn is_complete(&self) -> bool {
        self.durable.span_of(RestorePoint::Latest).is_some()
    }
}
