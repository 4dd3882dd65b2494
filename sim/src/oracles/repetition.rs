//! The `repetition` oracle: a leader resends entries only if they may be lost.
//!
//! This is checked only after the faults have ended: before, the leader has reasons that an
//! observer cannot see. Only delivered entries count, so lost messages do not matter.

use std::cell::Cell;
use std::collections::BTreeSet;

use quorate_core::raft::{Body, Message};

use super::Violation;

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
    /// Whether a member has needed the fixed allowance.
    pub(super) is_excused: Cell<bool>,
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
            is_excused: Cell::new(false),
        }
    }

    pub(super) const fn end_faults(&mut self) {
        self.in_liveness = true;
    }

    /// Resets the count at a start, because the member has lost its unsynced entries.
    pub(super) fn on_start(&mut self, node: usize) {
        self.followers[node] = Arrivals::default();
    }

    /// Resets the count when the disk has space again. Until then, the member could store nothing.
    pub(super) fn on_disk_recovered(&mut self, node: usize) {
        self.followers[node] = Arrivals::default();
    }

    pub(super) fn on_deliver(&mut self, node: usize, message: &Message) {
        let Body::Append { entries, .. } = &message.body else { return };
        if !self.in_liveness {
            return;
        }
        let arrivals = &mut self.followers[node];
        if arrivals.term != message.term {
            *arrivals = Arrivals { term: message.term, ..Arrivals::default() };
        }
        for entry in entries {
            arrivals.resent += usize::from(!arrivals.indexes.insert(entry.index));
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
            if *resent > first * MAX_RESENDS_PER_ENTRY {
                self.is_excused.set(true);
            }
            return Ok(());
        }
        let detail = format!("{resent} entries arrived again, and {first} for the first time");
        Err(Violation::safety(NAME, node, detail))
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::base::id::{LogId, MemberId};
    use quorate_core::raft::{Entry, EntryKind};

    use super::*;

    fn append(term: u64) -> Message {
        let entry = |index| Entry { term: 1, index, kind: EntryKind::Normal, data: "x".into() };
        let entries = (1..=100).map(entry).collect();
        let body = Body::Append { prev: LogId::default(), entries, commit: 0 };
        Message { from: MemberId(1), to: MemberId(2), term, body }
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
