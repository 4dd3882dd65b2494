//! The `backups` oracle: a backup restores the state that the cluster had, and keeps what it
//! promises.
//!
//! This file records the truth. [`responses`] compares what members send with it, [`follower`] what
//! the follower stores and deletes, and [`restores`] what a restore builds.

mod catalog;
pub(crate) mod follower;
mod format;
pub(crate) mod lineages;
pub(crate) mod responses;
pub(crate) mod restored_member;
pub(crate) mod restores;

use std::collections::BTreeMap;

use quorate_core::base::note::Note;
use quorate_core::interface::View;
use quorate_core::state::v3::keyspace::{Keyspace, KeyspaceImage};
use quorate_core::storage::dump::StateSnapshot;
use quorate_core::tools::backup;
use quorate_core::tools::backup::continuous::FeedLimits;

use super::committed_log::CommittedLog;
use super::replicated_state::compare_with_min_ttl;
use super::{Oracles, Violation};
use crate::environment::archive::ARCHIVE_PATH;
use crate::environment::clock::START_UNIX_NANOS;
use crate::environment::machine::Machine;
use crate::options::Options;
use crate::report::Subject;

const NAME: &str = "backups";

/// A driver reads its clock slightly before the oracles see its view, in nanoseconds. This is the
/// precision of the oracle's own measurement, so it is no excuse.
const CLOCK_SLACK: u64 = 10_000_000;

/// More than a feed needs for an entry besides its data, even if it has a chunk to itself.
const ENTRY_OVERHEAD: u64 = 160;

/// The history of the cluster, as far as backups depend on it.
#[derive(Debug, Default)]
pub(crate) struct BackupHistory {
    /// `None` if the run has no backup, or if that has ended.
    limits: Option<FeedLimits>,
    /// The state at each index at which a member has published a view.
    states: BTreeMap<u64, StateSnapshot>,
    entries: BTreeMap<u64, EntryHistory>,
    feeds: Vec<Feed>,
    /// What the follower must still do, now that the faults have ended.
    pub(crate) unmet: Option<String>,
}

#[derive(Clone, Copy, Debug, Default)]
struct EntryHistory {
    /// An upper bound of its size in a feed.
    bytes: Option<u64>,
    /// The true times at which members first and last published its effect.
    published: Option<(u64, u64)>,
}

/// What the feed of one process must contain.
#[derive(Clone, Copy, Debug, Default)]
struct Feed {
    /// Changes whenever the member loads a state, which empties the feed.
    generation: u64,
    /// The member has applied all entries after this index by itself.
    start: Option<u64>,
    /// The feed has had its full size since this index.
    followed_from: Option<u64>,
    /// The first applied index that no view has shown yet.
    unpublished: Option<u64>,
}

impl BackupHistory {
    pub(super) fn new(options: &Options) -> Self {
        let limits = options.feed_limits();
        let unmet = limits.map(|_| "the continuous backup has stored nothing".to_owned());
        Self { limits, unmet, feeds: vec![Feed::default(); options.hosts()], ..Self::default() }
    }

    /// Forgets the history, once the backup has stopped.
    pub(crate) fn end(&mut self) {
        *self = Self::default();
    }

    pub(super) fn on_start(&mut self, node: usize) {
        if let Some(feed) = self.feeds.get_mut(node) {
            *feed = Feed { generation: feed.generation + 1, ..Feed::default() };
        }
    }

    /// Records a log event of a member that had `applied` this index before.
    pub(super) fn on_note(&mut self, node: usize, note: &Note, applied: u64, of: &impl Machine) {
        match note {
            _ if self.limits.is_none() => {}
            Note::SnapshotInstalled { last } => {
                self.on_start(node);
                self.feeds[node].unpublished = Some(last.index);
            }
            Note::Applied { last, .. } => {
                let first = if applied == 0 { of.base().index + 1 } else { applied + 1 };
                self.feeds[node].start.get_or_insert(last.index);
                self.feeds[node].unpublished.get_or_insert(first);
                for entry in (first..=last.index).filter_map(|index| of.entry(index)) {
                    let bytes = entry.data.len() as u64 + ENTRY_OVERHEAD;
                    self.entries.entry(entry.index).or_default().bytes = Some(bytes);
                }
            }
            _ => {}
        }
    }

    pub(super) fn on_publish(&mut self, node: usize, view: &View, now: u64) {
        let feed = self.feeds.get_mut(node);
        let Some(first) = feed.and_then(|feed| feed.unpublished.take()) else { return };
        for index in first..=view.applied {
            let published = &mut self.entries.entry(index).or_default().published;
            published.get_or_insert((now, now)).1 = now;
        }
        self.states.entry(view.applied).or_insert_with(|| backup::state(view));
    }

    /// The true times at which members first and last published the effect of an entry.
    fn published(&self, index: u64) -> Option<(i64, i64)> {
        let (first, last) = self.entries.get(&index)?.published?;
        Some((wall_time(first), wall_time(last)))
    }
}

/// What the simulator knows at one moment.
pub(crate) struct Truth<'a> {
    history: &'a mut BackupHistory,
    log: &'a CommittedLog,
    /// The true time, in Unix nanoseconds.
    now: i64,
    /// How far the wall clock of any member may have differed from that, in nanoseconds.
    clock_error: i64,
    raised_ttl: Option<i64>,
}

impl Oracles {
    /// The truth about backups at the true time `now`.
    pub(crate) fn backup_truth(&mut self, now: u64) -> Truth<'_> {
        let clock_error = (self.ttl.wall_error() + CLOCK_SLACK).cast_signed();
        let (history, log) = (&mut self.backups, &self.committed_log);
        Truth { history, log, now: wall_time(now), clock_error, raised_ttl: self.raised_ttl }
    }
}

impl Truth<'_> {
    /// Compares a state with the cluster's at `index`. Returns false if no view has shown that.
    fn compare(&self, index: u64, state: &StateSnapshot) -> Result<bool, String> {
        if index > self.log.last_index() {
            return Err(format!("entry {index} is not committed"));
        }
        let Some(expected) = self.history.states.get(&index) else { return Ok(false) };
        let in_cluster = |difference| format!("{difference} in the cluster, at entry {index}");
        let stores = [&state.store, &expected.store];
        compare_with_min_ttl(stores, [&keys_of(state), &keys_of(expected)], self.raised_ttl)
            .map_err(in_cluster)?;
        // Among etcd, each member times its sessions and leases by itself.
        if expected.store.is_migrating() {
            return Ok(true);
        }
        let [here, there] = [state, expected]
            .map(|it| (it.store.leader_clock(), it.v3.as_ref().map(|v3| (&v3.users, &v3.alarms))));
        if here != there {
            return Err(in_cluster(format!(
                "clock, users and alarms: {here:?} here, and {there:?}"
            )));
        }
        Ok(true)
    }
}

fn keys_of(state: &StateSnapshot) -> KeyspaceImage {
    state.v3.as_ref().map_or_else(|| Keyspace::new().image(), |v3| v3.keys.clone())
}

/// Converts a true time to Unix nanoseconds.
const fn wall_time(time: u64) -> i64 {
    START_UNIX_NANOS + time.cast_signed()
}

/// The violation for a finding of these checks.
pub(crate) fn violation(detail: String) -> Violation {
    Violation::global(NAME, detail).about(Subject::file(ARCHIVE_PATH))
}
