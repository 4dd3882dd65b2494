//! Raises the revisions of a cluster that may have lost writes, before it accepts another write.
//!
//! Clients may have seen the revisions of the lost writes. If new writes reused them, a resumed watch
//! would skip those writes, and a comparison could match the wrong one. After the raise, such a watch
//! is canceled as compacted, and its client reads the keys again.
//!
//! A restore or a forced start marks the raise as pending. So does a leader that has needed the vote of
//! a member with lost data. The leader then logs its clock, and the [gate](super::gate) passes no
//! other entry before that one. A starting member serves only after an entry of its own, so it never
//! serves before the raise.

use alloc::format;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use super::Context;
use crate::base::safeguards::{MIN_RAISE, RaiseClock};
use crate::base::time::WallTime;
use crate::base::time::rfc3339::Rfc3339;
use crate::state::cluster::mode::ClusterMode;
use crate::state::entry::safeguard::SafeguardEntry;

/// What a member knows about the raise, beyond the replicated state.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RaiseTracker {
    /// Whether this member votes, although it has lost data that no other member may have.
    pub(crate) votes_despite_loss: bool,
    /// The last term in which a peer has voted like that for this member.
    lossy_term: u64,
    /// The last term that this member has led. The other fields are about that term.
    term: u64,
    next_entry: Option<NextEntry>,
    /// Whether the log has an entry that earlier releases would skip.
    has_logged_safeguard: bool,
    /// Why the raise waits, and the remedy.
    wait: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum NextEntry {
    RaisePending,
    Raise,
}

impl Context {
    /// Records that a member with lost data has voted for this one in `term`.
    pub(crate) const fn record_lossy_vote(&mut self, term: u64) {
        if self.raft.campaigns() && term == self.raft.term() {
            self.raise.lossy_term = term;
        }
    }

    /// Whether this member leads, and has yet to log a raise.
    pub(crate) fn owes_raise(&mut self) -> bool {
        if !self.raft.leads() {
            return false;
        }
        if self.raise.term != self.raft.term() {
            self.inspect_log();
        }
        self.raise.next_entry.is_some()
    }

    /// Finds out what the earlier terms have left to a new leader.
    fn inspect_log(&mut self) {
        let (log, term) = (self.raft.log(), self.raft.term());
        let unapplied =
            (self.raft.applied_index() + 1..=log.last().index).filter_map(|at| log.get(at));
        let mut is_pending = self.state.store.as_image().safeguards().is_raise_pending;
        self.raise.has_logged_safeguard = false;
        for entry in unapplied.filter_map(SafeguardEntry::from_entry) {
            self.raise.has_logged_safeguard = true;
            match entry {
                SafeguardEntry::RaisePending => is_pending = true,
                SafeguardEntry::Raise(_) => is_pending = false,
                SafeguardEntry::PeerSecret(_) | SafeguardEntry::Successors => {}
            }
        }
        let may_have_lost_writes = self.raise.votes_despite_loss || self.raise.lossy_term == term;
        plant!(ReuseRevisionsAfterLoss, let may_have_lost_writes = false);
        self.raise.term = term;
        self.raise.next_entry = match is_pending {
            true => Some(NextEntry::Raise),
            false => may_have_lost_writes.then_some(NextEntry::RaisePending),
        };
    }

    /// Logs the raise, if this member owes it. Returns the cause of a wait that has just begun.
    pub(crate) fn log_raise(&mut self, now: WallTime) -> Option<String> {
        if self.owes_raise() && self.raise.next_entry == Some(NextEntry::RaisePending) {
            match self.mode() {
                // etcd cannot apply a raise. But an unapplied entry may have closed the way back.
                ClusterMode::Mixed | ClusterMode::Migrating if self.is_established_leader() => {
                    self.raise.next_entry = None;
                }
                ClusterMode::Mixed | ClusterMode::Migrating => {}
                ClusterMode::Restored | ClusterMode::PureV2 | ClusterMode::Pure => {
                    self.log_next(SafeguardEntry::RaisePending, Some(NextEntry::Raise));
                }
            }
        }
        let is_due = self.raft.leads() && self.raise.next_entry == Some(NextEntry::Raise);
        if is_due && let Some(clock) = RaiseClock::at(now) {
            self.log_next(SafeguardEntry::Raise(clock), None);
        }
        let waits = is_due && RaiseClock::at(now).is_none();
        if waits == self.raise.wait.is_some() {
            return None;
        }
        self.view_dirty = true;
        self.raise.wait = waits.then(|| describe_wait(now));
        self.raise.wait.clone()
    }

    fn log_next(&mut self, entry: SafeguardEntry, next: Option<NextEntry>) {
        // The gate opens for this entry alone.
        let before = self.raise.next_entry.take();
        self.raise.next_entry = if self.propose_safeguard(entry) { next } else { before };
    }

    /// Appends an entry to the log of this leader. Returns false if it was dropped.
    pub(crate) fn propose_safeguard(&mut self, entry: SafeguardEntry) -> bool {
        let is_logged = self.propose(entry.to_command()).is_some();
        self.raise.has_logged_safeguard |= is_logged;
        is_logged
    }

    /// Whether a member of a release before 0.10 could get an entry that it would skip.
    pub(crate) fn uses_safeguards(&self) -> bool {
        let is_current = self.raft.leads() && self.raise.term == self.raft.term();
        self.state.store.as_image().safeguards().are_used()
            || is_current && self.raise.has_logged_safeguard
    }

    /// Why this leader cannot log the raise, and the remedy.
    pub(crate) const fn raise_wait(&self) -> Option<&String> {
        self.raise.wait.as_ref()
    }
}

fn describe_wait(now: WallTime) -> String {
    let seconds = now.unix_nanos() - now.unix_nanos() % 1_000_000_000;
    format!(
        "the cluster may have lost writes, and must raise its revisions by the leader's clock, but \
         that clock is wrong: it shows {}. Set the clock, or restore all members with \
         -bump-revision N -mark-compacted, where N is above {MIN_RAISE} and any earlier raise",
        Rfc3339(seconds)
    )
}
