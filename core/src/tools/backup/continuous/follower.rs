//! Decides what `quorate backup -follow` requests, writes and deletes.
//!
//! Changes are fetched independently of bases, and begin before the first one. So a base may take
//! any time, and the members need not keep the entries meanwhile.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;

use super::archive::{Archive, POSITION_FILE};
use super::batch::{BatchHeader, ChangeBatch, Fingerprint};
use super::clocks::{ClockComparison, PollTimes};
use super::feed::{BATCH_BYTES, CHANGES_PATH};
use crate::base::applied::Position;
use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse};
use crate::base::time::{Duration, WallTime};
use crate::config::grammar;
use crate::tools::backup::BackupHeader;
use crate::tools::backup::fetch::{BackupSources, refusal_cause};
use crate::tools::backup::lineage::Lineage;

/// How long a member may send nothing, before the next one is asked.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_REVIEW_INTERVAL: Duration = Duration::from_secs(300);

/// A base is announced seconds after its last entry. This many entries take 24 MiB to remember.
const MAX_STORED_ENTRIES: usize = 1 << 20;

/// When a follower merges files, and takes a base.
#[derive(Clone, Copy, Debug)]
pub struct FollowerLimits {
    /// This many files are merged with the next one.
    pub merged_files: usize,
    /// Files that together exceed this size are not merged.
    pub merged_bytes: usize,
    /// A new base is due once the changes after the last one exceed both this and its size.
    pub rebase_bytes: u64,
    /// While no entry arrives, the position is written only this often.
    pub idle_interval: Duration,
}

impl FollowerLimits {
    /// The limits for a bucket, in which each write costs money.
    pub fn for_bucket() -> Self {
        Self { idle_interval: Duration::from_secs(30), ..Self::default() }
    }
}

impl Default for FollowerLimits {
    fn default() -> Self {
        Self {
            merged_files: 60,
            merged_bytes: BATCH_BYTES,
            rebase_bytes: 256 << 20,
            idle_interval: Duration::ZERO,
        }
    }
}

/// What to do after a response, in the order of the fields.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct FollowerStep {
    /// The files to write. Each must be durable before the next.
    pub write: Vec<(String, Bytes)>,
    /// The files to delete.
    pub delete: Vec<String>,
    /// The lines to print.
    pub notices: Vec<String>,
    /// Whether to [review](BackupFollower::review) the directory now.
    pub needs_review: bool,
    /// Whether to send the next request without a pause.
    pub is_urgent: bool,
}

/// The responses since the last one that continued the backup.
#[derive(Debug, Default)]
struct PollRound {
    causes: Vec<String>,
    /// The position of a member that no longer has the next entry.
    restart: Option<BatchHeader>,
    /// The lineage of each member that has another history.
    others: Vec<Lineage>,
    /// The lineage of such a member, if it has the backup's nonce and a quorum.
    fork: Option<Lineage>,
    is_unauthorized: bool,
}

/// What the name of a base needs to know of its last entry. An encrypted file cannot be read again.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoredEntry {
    index: u64,
    pub(super) revision: i64,
    /// In Unix nanoseconds. The minimum if it is unknown.
    pub(super) time: i64,
}

impl StoredEntry {
    const fn at(Position { index, revision, .. }: Position) -> Self {
        Self { index, revision, time: i64::MIN }
    }
}

/// The state of `quorate backup -follow`.
#[derive(Debug)]
pub struct BackupFollower {
    sources: BackupSources,
    keep_for: Duration,
    limits: FollowerLimits,
    pub(super) lineage: Option<Lineage>,
    pub(super) fingerprint: Option<Fingerprint>,
    /// Whether the caller handles `successor`. Otherwise another cluster is an error.
    has_successors: bool,
    /// The other history that the cluster has now.
    pub(super) successor: Option<Lineage>,
    /// The last stored batch.
    end: Option<BatchHeader>,
    /// What this run has last written as the position.
    position: Option<BatchHeader>,
    /// The last stored entries, in order.
    entries: VecDeque<StoredEntry>,
    clocks: ClockComparison,
    has_base: bool,
    /// The last files, which may yet be merged.
    recent: Vec<ChangeBatch>,
    round: PollRound,
    /// Set while no member sends changes: how many were last reported to have another history.
    interruption: Option<usize>,
    /// Whether the span begins at a position from before a round of all members, and has no entries.
    is_span_stale: bool,
}

impl BackupFollower {
    /// Parses the value of `-keep-for`: a Go duration, or days such as `7d`.
    ///
    /// # Errors
    /// It is malformed.
    pub fn parse_keep_for(text: &str) -> Result<Duration, Refusal> {
        let text = text.trim().to_lowercase();
        let parsed = match text.strip_suffix('d') {
            Some(days) => days.parse::<u32>().ok().map(|days| Duration::from_secs(86_400) * days),
            None if text == "0" => return Ok(Duration::MAX),
            None => grammar::duration(&text).ok(),
        };
        parsed.filter(|time| time.as_secs() > 0).ok_or_else(|| {
            Refusal::new(format!("invalid value {text:?} for flag -keep-for"))
                .hint("specify a time with its unit, such as 12h or 7d, or 0 to keep everything")
                .into_syntax_error()
        })
    }

    /// Continues the backup in `archive`, which may be empty.
    pub fn new(sources: BackupSources, keep_for: Duration, archive: &Archive) -> Self {
        Self {
            sources,
            keep_for,
            limits: FollowerLimits::default(),
            lineage: archive.lineage(),
            fingerprint: None,
            has_successors: false,
            successor: None,
            end: archive.end(),
            position: None,
            entries: archive.end().map(|end| StoredEntry::at(end.last)).into_iter().collect(),
            clocks: ClockComparison::default(),
            has_base: archive.current_base().is_some(),
            recent: Vec::new(),
            round: PollRound::default(),
            interruption: None,
            is_span_stale: false,
        }
    }

    pub(super) fn for_run(self, limits: FollowerLimits) -> Self {
        Self { limits, has_successors: true, ..self }
    }

    /// The request for the next changes.
    ///
    /// # Errors
    /// There are no endpoints.
    pub fn next_call(&self) -> Result<Call, Refusal> {
        let mut path = CHANGES_PATH.to_string();
        if let Some(end) = &self.end {
            path += &format!("?after={}", end.last.index);
            let stored = self.position.unwrap_or(*end);
            if self.has_base && stored.is_confirmed {
                path += &format!("&stored={}", stored.until / 1_000_000_000);
            }
        }
        if let Some(Fingerprint { index, hash }) = self.fingerprint {
            path += &format!("&entry={index}&hash={hash}");
        }
        self.sources.call(&path, IDLE_TIMEOUT)
    }

    /// Handles a response with a status other than 200.
    ///
    /// # Errors
    /// As for [`handle_failure`](Self::handle_failure).
    pub(crate) fn handle_refusal(
        &mut self,
        response: &CallResponse,
    ) -> Result<FollowerStep, Refusal> {
        self.round.is_unauthorized |= response.status == 401;
        match response.status {
            404 => self.handle_failure("it runs etcd, or a release of Quorate before 0.3.0"),
            _ => self.handle_failure(&refusal_cause(response)),
        }
    }

    /// Handles the body of a response.
    ///
    /// # Errors
    /// All members have failed, and only the operator can change that.
    pub fn handle_body(&mut self, body: &Bytes, poll: PollTimes) -> Result<FollowerStep, Refusal> {
        let mut batch = match ChangeBatch::decode(body) {
            Ok(batch) => batch,
            Err(damage) => return self.handle_failure(&format!("it sent damaged data: {damage}")),
        };
        let header = batch.header;
        if let Some(other) = self.lineage.and_then(|own| header.lineage.mismatch(own)) {
            self.round.others.push(header.lineage);
            return self.handle_failure(&format!("it is a member of {other}"));
        }
        if header.has_diverged {
            self.record_fork(&header);
            return self
                .handle_failure("its history differs: it has other entries than the backup");
        }
        let latest = self.clocks.compare(&mut batch.header, poll);
        let (header, after) = (batch.header, header.after);
        match self.end.map(|end| end.last) {
            Some(end) if end == after && (header.is_confirmed || !header.is_empty()) => {
                batch.bound_times(self.end.map_or(0, |end| end.until), latest);
                Ok(self.store(batch))
            }
            _ if !header.is_confirmed => self.handle_failure("it cannot reach a quorum"),
            None => Ok(self.restart(header)),
            Some(end) if after.index > end.index && after.revision >= end.revision => {
                // Asking the other members takes seconds if one is down, and the position ages
                // meanwhile. In a busy cluster, each new span would again begin too early. Such a
                // span has nothing to lose, so it begins again here and now, once.
                if self.is_span_stale {
                    return Ok(self.restart(header));
                }
                self.round.restart = Some(header);
                self.handle_failure("it no longer has the next changes")
            }
            Some(end) => {
                self.record_fork(&header);
                self.handle_failure(&format!(
                    "its history differs: it has revision {} at entry {} of term {}, and the backup \
                     has revision {} at entry {} of term {}",
                    after.revision, after.index, after.term, end.revision, end.index, end.term
                ))
            }
        }
    }

    /// Records a member whose log contradicts the backup.
    ///
    /// With the same nonce and a quorum, it is no stale address, but the cluster itself after a forced
    /// start. Most endpoints are dead then, and the data has one copy, so the backup must not wait.
    fn record_fork(&mut self, header: &BatchHeader) {
        self.round.others.push(header.lineage);
        if header.is_confirmed && header.lineage.nonce != 0 && self.lineage == Some(header.lineage)
        {
            self.round.fork = self.lineage;
        }
    }

    /// Moves on to the next member.
    ///
    /// # Errors
    /// All members have failed, and only the operator can change that.
    pub(crate) fn handle_failure(&mut self, cause: &str) -> Result<FollowerStep, Refusal> {
        self.round.causes.push(format!("{}: {cause}", self.sources.rotate()));
        if self.round.causes.len() < self.sources.count() {
            return Ok(FollowerStep { is_urgent: true, ..FollowerStep::default() });
        }
        let round = core::mem::take(&mut self.round);
        if let Some(header) = round.restart {
            let step = self.restart(header);
            self.is_span_stale = true;
            return Ok(step);
        }
        let refusal = |text| round.causes.iter().cloned().fold(Refusal::new(text), Refusal::hint);
        // One stale address must not take the backup away from a cluster that is briefly down.
        let is_majority = |it: &Lineage| {
            round.others.iter().filter(|other| *other == it).count() * 2 > self.sources.count()
        };
        self.successor = round.others.iter().copied().find(is_majority).or(round.fork);
        if self.has_successors && self.successor.is_some() {
            return Ok(FollowerStep { notices: round.causes, ..FollowerStep::default() });
        }
        if !self.has_successors && !round.others.is_empty() {
            return Err(refusal("the directory has the backup of another cluster").hint(
                "check -endpoints. If the cluster was restored, forced or formed again, use another \
                 -to-dir",
            ));
        }
        if round.is_unauthorized {
            return Err(refusal("no member sent a backup"));
        }
        let mut step = FollowerStep::default();
        let others = Some(round.others.len());
        if core::mem::replace(&mut self.interruption, others) != others {
            step.notices
                .push(format!("no member sends changes; retrying. {}", round.causes.join("; ")));
        }
        Ok(step)
    }

    /// Begins a new span at the end of `header`.
    fn restart(&mut self, header: BatchHeader) -> FollowerStep {
        let header = BatchHeader { after: header.last, ..header };
        let mut step = FollowerStep { needs_review: true, ..FollowerStep::default() };
        step.notices.extend(self.end.map(|end| {
            format!(
                "the backup has a gap after revision {}: no member still has the entries {} to {}, \
                 so it needs a new base",
                end.last.revision,
                end.last.index + 1,
                header.last.index
            )
        }));
        (self.has_base, self.is_span_stale) = (false, false);
        self.recent.clear();
        self.entries = [StoredEntry::at(header.last)].into();
        step.write.push((header.file_name(), ChangeBatch { header, chunks: Vec::new() }.encode()));
        self.advance(header, step)
    }

    fn store(&mut self, batch: ChangeBatch) -> FollowerStep {
        self.fingerprint = batch.fingerprint().or(self.fingerprint);
        for entry in batch.entries() {
            self.forget_entries(MAX_STORED_ENTRIES - 1);
            self.entries
                .push_back(StoredEntry { time: entry.time, ..StoredEntry::at(entry.position()) });
        }
        let header = batch.header;
        self.is_span_stale = false;
        let mut step = FollowerStep { is_urgent: header.has_more, ..FollowerStep::default() };
        if !header.is_confirmed {
            self.sources.rotate();
        }
        if header.is_empty() {
            return self.advance(header, step);
        }
        if self.recent.iter().map(ChangeBatch::encoded_len).sum::<usize>()
            > self.limits.merged_bytes
        {
            self.recent.clear();
        }
        if self.recent.len() < self.limits.merged_files {
            step.write.push((header.file_name(), batch.encode()));
            self.recent.push(batch);
        } else {
            let header = BatchHeader { after: self.recent[0].header.after, ..header };
            step.delete = self.recent.iter().map(|part| part.header.file_name()).collect();
            let chunks =
                self.recent.drain(..).chain([batch]).flat_map(|part| part.chunks).collect();
            step.write.push((header.file_name(), ChangeBatch { header, chunks }.encode()));
        }
        self.advance(header, step)
    }

    fn advance(&mut self, header: BatchHeader, mut step: FollowerStep) -> FollowerStep {
        (self.end, self.lineage, self.round) =
            (Some(header), Some(header.lineage), PollRound::default());
        if self.interruption.take().is_some() {
            step.notices.push(format!("the backup continues at revision {}", header.last.revision));
        }
        let header = BatchHeader { after: header.last, ..header };
        let interval = i64::try_from(self.limits.idle_interval.as_nanos()).unwrap_or(i64::MAX);
        let is_recent = |it: BatchHeader| {
            it.is_current() && (0..interval).contains(&header.until.saturating_sub(it.until))
        };
        if !step.write.is_empty() || !self.position.is_some_and(is_recent) {
            self.position = Some(header);
            step.write
                .push((POSITION_FILE.into(), ChangeBatch { header, chunks: Vec::new() }.encode()));
        }
        step
    }

    /// The entry at `index`, if it is among the last stored ones.
    pub(super) fn stored_entry(&self, index: u64) -> Option<StoredEntry> {
        let at = self.entries.binary_search_by_key(&index, |entry| entry.index).ok()?;
        Some(self.entries[at])
    }

    /// Forgets all stored entries but the last `count`.
    pub(super) fn forget_entries(&mut self, count: usize) {
        self.entries.drain(..self.entries.len().saturating_sub(count));
    }

    /// Whether the stored changes have caught up with a base, or never will.
    pub fn has_reached(&self, base: &BackupHeader) -> bool {
        !self.is_own(base) || self.end.is_some_and(|end| end.last.index >= base.last.index)
    }

    /// Whether a base is of the cluster that is followed.
    pub fn is_own(&self, base: &BackupHeader) -> bool {
        self.lineage.is_some_and(|lineage| Lineage::of_header(base).mismatch(lineage).is_none())
    }

    /// The time between two regular reviews.
    pub(crate) fn review_interval(&self) -> Duration {
        MAX_REVIEW_INTERVAL.min(self.keep_for / 4)
    }

    /// Returns the files that have expired. If a new base is due, also the members to ask for it.
    pub fn review(
        &mut self,
        archive: &Archive,
        now: WallTime,
    ) -> (Vec<String>, Option<BackupSources>) {
        self.has_base = archive.current_base().is_some();
        let expiry = self.expiry(now);
        let is_due = self.end.is_some() && archive.is_base_due(expiry, self.limits.rebase_bytes);
        (archive.expired(expiry), is_due.then(|| self.sources.clone()))
    }

    /// The earliest time that must be restorable, in Unix nanoseconds.
    pub(super) fn expiry(&self, now: WallTime) -> i64 {
        let keep_for = i64::try_from(self.keep_for.as_nanos()).unwrap_or(i64::MAX);
        now.unix_nanos().saturating_sub(keep_for)
    }

    pub(super) fn keeps_everything(&self) -> bool {
        self.keep_for == Duration::MAX
    }
}
