//! Checks what a member sends to a backup: committed entries, true times, and a current state.

use bytes::Bytes;
use quorate_core::base::http::Call;
use quorate_core::raft::{Entry, EntryKind};
use quorate_core::storage::dump::StateSnapshot;
use quorate_core::tools::backup::BackupHeader;

use super::format::{Batch, BatchEntry, read_base};
use super::{Truth, keys_of};
use crate::oracles::committed_log::entry_digest;

/// A feed that no backup has read is smaller by this factor.
const IDLE_DIVISOR: u64 = 8;

/// A request of a backup, and what was true when it was sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BackupRequest {
    pub(crate) host: usize,
    /// The index after which it asks for entries.
    pub(super) after: Option<u64>,
    /// The Unix time in seconds up to which the follower says that it can restore.
    pub(super) stored: Option<i64>,
    /// In Unix nanoseconds.
    pub(super) sent: i64,
    /// The last index whose effect any client may have seen.
    published: u64,
    generation: u64,
}

impl Truth<'_> {
    /// Records a request to the member on `host`.
    pub(crate) fn on_request(&self, host: usize, call: &Call) -> BackupRequest {
        let number = |name| call.url.split(['?', '&']).find_map(|it| it.strip_prefix(name));
        BackupRequest {
            host,
            after: number("after=").and_then(|text| text.parse().ok()),
            stored: number("stored=").and_then(|text| text.parse().ok()),
            sent: self.now,
            published: self.history.states.keys().next_back().copied().unwrap_or(0),
            generation: self.history.feeds[host].generation,
        }
    }

    /// Checks a backup that a member has sent, and returns its content.
    pub(crate) fn check_base(
        &self,
        request: &BackupRequest,
        file: &Bytes,
    ) -> Result<(BackupHeader, StateSnapshot), String> {
        let (header, state) = read_base(file)?;
        let (index, taken) = (header.last.index, header.taken.unix_nanos());
        if index < request.published {
            return Err(format!(
                "it ends at entry {index}, after clients saw {}",
                request.published
            ));
        }
        if taken < request.sent - self.clock_error || taken > self.now + self.clock_error {
            return Err(format!("it was requested at {}, but taken at {taken}", request.sent));
        }
        self.compare(index, &state)?;
        Ok((header, state))
    }

    /// Checks the changes that a member has sent.
    pub(crate) fn check_changes(
        &mut self,
        request: &BackupRequest,
        body: &Bytes,
    ) -> Result<(), String> {
        let batch = Batch::parse(body).ok_or("the batch is incomplete")?;
        let Batch { after, last, .. } = batch;
        let mut index = after;
        for entry in batch.entries() {
            index += 1;
            if entry.index != index {
                return Err(format!("entry {} is in the place of entry {index}", entry.index));
            }
            self.check_entry(entry).map_err(|cause| format!("entry {index} {cause}"))?;
        }
        if index != last || !batch.is_empty() && request.after != Some(after) {
            let asked = request.after;
            return Err(format!("a batch for {after} to {last} ends at {index}; asked: {asked:?}"));
        }
        self.check_revision(last, batch.revision)?;
        self.check_currency(request, &batch)?;
        self.check_feed_size(request, &batch)
    }

    fn check_entry(&self, entry: BatchEntry) -> Result<(), String> {
        let BatchEntry { is_conf_change, term, index, data, revision, time, .. } = entry;
        let Some((first, last)) = self.history.published(index) else {
            return Err("was never published".to_owned());
        };
        if time < first - self.clock_error || time > last + self.clock_error {
            return Err(format!("has the time {time}, but was applied from {first} to {last}"));
        }
        let kind = if is_conf_change { EntryKind::ConfChange } else { EntryKind::Normal };
        // A login is sent without its data. If another entry lacks it, a restore shows that.
        let is_blank = data.is_empty() && !is_conf_change;
        let digest = entry_digest(&Entry { term, index, kind, data });
        match self.log.get(index) {
            Some(it) if it.term != term || it.digest != digest && !is_blank => {
                Err(format!("has term {term} ({digest:x}), but {it:x?} is committed"))
            }
            _ => self.check_revision(index, revision),
        }
    }

    fn check_revision(&self, index: u64, revision: i64) -> Result<(), String> {
        match self.history.states.get(&index).map(|state| keys_of(state).revision()) {
            Some(actual) if actual != revision => {
                Err(format!("has revision {revision} at {index}, and the cluster had {actual}"))
            }
            _ => Ok(()),
        }
    }

    /// Checks the time up to which a batch claims to be complete.
    fn check_currency(&self, request: &BackupRequest, batch: &Batch) -> Result<(), String> {
        let Batch { last, until, .. } = *batch;
        if batch.is_confirmed && !batch.has_more {
            let BackupRequest { published, sent, .. } = *request;
            if last < published || until < sent - self.clock_error {
                return Err(format!(
                    "it confirms entry {last} until {until}, but entry {published} was applied at \
                     {sent}"
                ));
            }
        }
        // Either the cluster had no later entry until then, or this member was that late.
        let next = self.history.published(last + 1).map_or(self.now, |(first, _)| first);
        let applied = self.history.published(last).map_or(next, |(_, latest)| latest);
        if until > next.max(applied) + self.clock_error {
            return Err(format!(
                "it claims that entry {last} was the last until {until}, not {next}"
            ));
        }
        Ok(())
    }

    /// Checks that a member has not dropped entries that fit into its feed.
    fn check_feed_size(&mut self, request: &BackupRequest, batch: &Batch) -> Result<(), String> {
        let feed = &mut self.history.feeds[request.host];
        let (Some(limits), Some(start)) = (self.history.limits, feed.start) else { return Ok(()) };
        if feed.generation != request.generation {
            return Ok(());
        }
        let is_followed = feed.followed_from.is_some_and(|from| request.after >= Some(from));
        if !batch.has_more {
            feed.followed_from.get_or_insert(batch.last);
        }
        let Some(after) = request.after.filter(|after| (start..batch.after).contains(after)) else {
            return Ok(());
        };
        let limit = limits.max_bytes as u64 / if is_followed { 1 } else { IDLE_DIVISOR };
        let sizes = (after + 1..=batch.last).map(|index| self.history.entries.get(&index)?.bytes);
        match sizes.sum::<Option<u64>>() {
            // A feed drops whole chunks, and the first may begin with earlier entries.
            Some(bytes) if bytes + limits.chunk_bytes as u64 <= limit => Err(format!(
                "it lacks the entries after {after}, which take at most {bytes} of {limit} bytes"
            )),
            _ => Ok(()),
        }
    }
}
