//! The `raise` oracle: a cluster that may have lost writes serves only above the revisions that its
//! members have published before. Otherwise a resumed watch would miss events.

use std::collections::BTreeSet;

use quorate_core::base::note::Note;
use quorate_core::base::safeguards::RaiseClock;
use quorate_core::interface::View;
use quorate_core::raft::Entry;
use quorate_core::state::entry::safeguard::SafeguardEntry;

use super::Violation;
use crate::options::Options;

pub(super) const NAME: &str = "raise";

pub(super) const MIN_RAISE: u64 = 1_000_000_000;

#[derive(Debug, Default)]
pub(super) struct Raises {
    /// Whether the run logs the version 3.5.0. Before the nonce, that begins a migration from etcd.
    may_migrate: bool,
    /// The highest v3 revision and v2 index in any view.
    highest: (i64, u64),
    /// The hosts whose process has lost data, and is not restored yet.
    lost: BTreeSet<usize>,
    /// The hosts whose next ready view must be above these two numbers.
    expected: Vec<(usize, (i64, u64))>,
}

impl Raises {
    pub(super) fn new(options: &Options) -> Self {
        Self { may_migrate: options.imported > 0, ..Self::default() }
    }

    pub(super) fn on_start(&mut self, node: usize) {
        self.lost.remove(&node);
        self.expected.retain(|(host, _)| *host != node);
    }

    pub(super) fn on_note(&mut self, node: usize, note: &Note) {
        match note {
            Note::Behind { .. } => drop(self.lost.insert(node)),
            Note::BroughtBack => drop(self.lost.remove(&node)),
            Note::Forced { removed } if !removed.is_empty() => {
                self.expected.push((node, self.highest));
            }
            // etcd could not apply a raise.
            Note::ForcedWithoutRaise if self.may_migrate => {
                self.expected.retain(|(host, _)| *host != node);
            }
            _ => {}
        }
    }

    /// Records an election among `voters` members. `is_voter` says whether a host has one of them.
    pub(super) fn on_elected(&mut self, voters: usize, is_voter: impl Fn(usize) -> bool) {
        let lost = Vec::from_iter(self.lost.iter().copied().filter(|host| is_voter(*host)));
        if voters.saturating_sub(lost.len()) <= voters / 2 {
            self.expected.extend(lost.into_iter().map(|host| (host, self.highest)));
        }
    }

    pub(super) fn on_publish(&mut self, node: usize, view: &View) -> Result<(), Violation> {
        let (revision, index) = (view.keys.revision(), view.store.index());
        self.highest = (self.highest.0.max(revision), self.highest.1.max(index));
        // Above an earlier raise, the order depends on the skew of the two leaders' clocks.
        let mut expected = self.expected.extract_if(.., |(host, _)| *host == node && view.ready);
        let is_reused = |(revision, index): (i64, u64)| {
            index < MIN_RAISE
                && (view.keys.compacted() <= revision || view.store.history().start() <= index)
        };
        match expected.find(|(_, before)| is_reused(*before)) {
            Some((_, before)) => {
                let detail = format!(
                    "serves at the revision and index {:?}, although writes up to {before:?} may be lost",
                    (revision, index)
                );
                Err(Violation::safety(NAME, node, detail))
            }
            None => Ok(()),
        }
    }
}

/// Tells the models of the stores which committed entries raise their revisions.
#[derive(Debug, Default)]
pub(super) struct RaiseFollower {
    is_pending: bool,
    last: Option<RaiseClock>,
}

impl RaiseFollower {
    /// Returns the function from an old revision to the new one, if the entry makes a raise.
    pub(super) fn on_entry(&mut self, entry: &Entry) -> Option<impl Fn(u64) -> u64 + use<>> {
        match SafeguardEntry::from_entry(entry)? {
            SafeguardEntry::RaisePending => self.is_pending = true,
            SafeguardEntry::Raise(clock) if std::mem::take(&mut self.is_pending) => {
                let previous = self.last.replace(clock);
                return Some(move |revision| clock.raise(revision, previous));
            }
            SafeguardEntry::Raise(_)
            | SafeguardEntry::PeerSecret(_)
            | SafeguardEntry::Successors => {}
        }
        None
    }
}
