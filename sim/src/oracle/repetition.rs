//! The `repetition` oracle: a leader resends entries only if they may be lost.
//!
//! This is checked only after the faults have ended: before, the leader has reasons that an
//! observer cannot see. Only delivered entries count, so lost messages do not matter. Entries that a
//! follower drops while it prepares the next WAL segment are lost too.

use std::collections::BTreeSet;

use quorate_core::base::id::LogId;
use quorate_core::raft::{Body, Message};

use super::Violation;
use crate::machine::Machine;

const NAME: &str = "repetition";

/// How often an entry may be redelivered, on average. A slow response looks like a lost message, so
/// even a careful leader resends.
const MAX_RESENDS_PER_ENTRY: usize = 3;

/// Redeliveries that are always allowed. Some entries are sent while a follower cannot accept them,
/// for example while it installs a snapshot.
const RESEND_ALLOWANCE: usize = 300;

/// The entries delivered to each member since the faults have ended.
#[derive(Debug)]
pub struct Repetition {
    in_liveness: bool,
    followers: Vec<Arrivals>,
    log_ends: Vec<LogEnd>,
}

/// The last entry of a member's log, and what has happened since it became the last.
#[derive(Clone, Debug, Default)]
struct LogEnd {
    last: LogId,
    /// The term of the append being handled, and the entry that precedes its entries.
    append: Option<(u64, LogId)>,
    /// Whether the member was sent a snapshot. The leader then knows that it accepts no entries.
    has_snapshot: bool,
    /// Whether the member has dropped the entries that follow `last`.
    drops_entries: bool,
}

/// The entries delivered to one member from the leader of one term.
#[derive(Clone, Debug, Default)]
struct Arrivals {
    term: u64,
    indexes: BTreeSet<u64>,
    /// How many entries were redelivered.
    resent: usize,
}

impl Repetition {
    pub(super) fn new(members: usize) -> Self {
        Self {
            in_liveness: false,
            followers: vec![Arrivals::default(); members],
            log_ends: vec![LogEnd::default(); members],
        }
    }

    pub(super) const fn end_faults(&mut self) {
        self.in_liveness = true;
    }

    /// Resets the count at a start, because the member has lost its unsynced entries.
    pub(super) fn on_start(&mut self, node: usize) {
        self.log_ends[node] = LogEnd::default();
        self.followers[node] = Arrivals::default();
    }

    /// Resets the count when the disk has space again. Until then, the member could store nothing.
    pub(super) fn on_disk_recovered(&mut self, node: usize) {
        self.followers[node] = Arrivals::default();
    }

    pub(super) fn on_deliver(&mut self, node: usize, message: &Message) {
        self.log_ends[node].has_snapshot |= matches!(message.body, Body::Snapshot(_));
        let Body::Append { prev, entries, .. } = &message.body else { return };
        if !self.in_liveness {
            return;
        }
        self.log_ends[node].append = (!entries.is_empty()).then_some((message.term, *prev));
        let arrivals = &mut self.followers[node];
        if arrivals.term != message.term {
            *arrivals = Arrivals { term: message.term, ..Arrivals::default() };
        }
        for entry in entries {
            arrivals.resent += usize::from(!arrivals.indexes.insert(entry.index));
        }
    }

    /// Forgets the deliveries beyond the log of a member that drops entries.
    pub(super) fn on_handled<M: Machine>(&mut self, node: usize, machine: &M) {
        let (end, last) = (&mut self.log_ends[node], machine.last());
        if end.last != last {
            *end = LogEnd { last, ..LogEnd::default() };
        }
        if let Some(append) = end.append.take().filter(|_| !end.has_snapshot) {
            end.drops_entries |= machine.raft_status().is_some_and(|it| append == (it.term, last));
        }
        if end.drops_entries {
            self.followers[node].indexes.retain(|index| *index <= last.index);
        }
    }

    /// Checks a member once the cluster has converged.
    ///
    /// # Errors
    /// If far more entries were redelivered than can have been necessary.
    pub fn on_converged(&self, node: usize) -> Result<(), Violation> {
        let Arrivals { indexes, resent, .. } = &self.followers[node];
        let first = indexes.len();
        if *resent <= first * MAX_RESENDS_PER_ENTRY + RESEND_ALLOWANCE {
            return Ok(());
        }
        let detail = format!("{resent} entries arrived again, and {first} for the first time");
        Err(Violation::safety(NAME, node, detail))
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::base::id::MemberId;
    use quorate_core::raft::{Entry, EntryKind};

    use super::*;
    use crate::oracle::fake::FakeNode;

    fn append(term: u64) -> Message {
        let entry = |index| Entry { term: 1, index, kind: EntryKind::Normal, data: "x".into() };
        let entries = (1..=100).map(entry).collect();
        let body = Body::Append { prev: LogId::default(), entries, commit: 0 };
        Message { from: MemberId(1), to: MemberId(2), term, body }
    }

    #[test]
    fn resends_count_only_if_the_follower_has_kept_the_entries() {
        let mut repetition = Repetition::new(1);
        repetition.end_faults();
        let mut follower = FakeNode::default();
        follower.status.term = 1;
        let mut resend_to = |follower: &FakeNode| {
            for _ in 0..10 {
                repetition.on_deliver(0, &append(1));
                repetition.on_handled(0, follower);
            }
            repetition.on_converged(0)
        };
        assert_eq!(resend_to(&follower), Ok(()));
        follower.push(1, EntryKind::Normal, "x");
        assert!(resend_to(&follower).is_err());
    }

    #[test]
    fn excessive_resends_are_detected_after_faults_end() {
        let mut repetition = Repetition::new(2);
        for _ in 0..10 {
            repetition.on_deliver(1, &append(1));
        }
        assert_eq!(repetition.on_converged(1), Ok(()), "there were faults");
        repetition.end_faults();
        for _ in 0..7 {
            repetition.on_deliver(1, &append(1));
        }
        assert_eq!(repetition.on_converged(1), Ok(()));
        repetition.on_deliver(1, &append(1));
        assert!(repetition.on_converged(1).is_err());
        assert_eq!(repetition.on_converged(0), Ok(()));
        repetition.on_deliver(1, &append(2));
        assert_eq!(repetition.on_converged(1), Ok(()), "a new leader resets the count");
        for _ in 0..9 {
            repetition.on_deliver(1, &append(2));
        }
        assert!(repetition.on_converged(1).is_err());
        repetition.on_disk_recovered(1);
        assert_eq!(repetition.on_converged(1), Ok(()), "the disk was full");
    }
}
