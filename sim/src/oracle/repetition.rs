//! A leader sends entries again only if they may be lost.
//!
//! This is judged after the faults have ended: before, the leader has reasons that nobody else can
//! see. Only what arrives counts, so lost messages are no excuse and need none.

use std::collections::BTreeSet;

use quorate_core::raft::{Body, Message};

use super::Violation;

const NAME: &str = "repetition";

/// How often an entry may arrive again, on average. A slow answer looks like a lost message, so a
/// careful leader repeats itself too.
const MAX_RESENDS_PER_ENTRY: usize = 3;

/// Entries that may arrive again in any case. Some are sent while a follower cannot take them: it
/// may be installing a snapshot.
const RESEND_ALLOWANCE: usize = 300;

/// What arrived at the members since the faults have ended.
#[derive(Debug)]
pub struct Repetition {
    in_liveness: bool,
    followers: Vec<Arrivals>,
}

/// What arrived at one member from the leader of one term.
#[derive(Clone, Debug, Default)]
struct Arrivals {
    term: u64,
    indexes: BTreeSet<u64>,
    /// How many entries arrived again.
    resent: usize,
}

impl Repetition {
    /// Nothing has arrived at these members.
    pub fn new(members: usize) -> Self {
        Self { in_liveness: false, followers: vec![Arrivals::default(); members] }
    }

    /// The faults have ended.
    pub const fn end_faults(&mut self) {
        self.in_liveness = true;
    }

    /// A member starts, and has lost what was not durable.
    pub fn on_start(&mut self, node: usize) {
        self.followers[node] = Arrivals::default();
    }

    /// The disk of a member has space again. Until then it could keep nothing.
    pub fn on_disk_recovered(&mut self, node: usize) {
        self.followers[node] = Arrivals::default();
    }

    /// A message reaches a member.
    pub fn on_deliver(&mut self, node: usize, message: &Message) {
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

    /// The members have converged.
    ///
    /// # Errors
    /// Far more entries reached this one again than can have been necessary.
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
        (0..10).for_each(|_| repetition.on_deliver(1, &append(1)));
        assert_eq!(repetition.on_converged(1), Ok(()), "there were faults");
        repetition.end_faults();
        (0..7).for_each(|_| repetition.on_deliver(1, &append(1)));
        assert_eq!(repetition.on_converged(1), Ok(()));
        repetition.on_deliver(1, &append(1));
        assert!(repetition.on_converged(1).is_err());
        assert_eq!(repetition.on_converged(0), Ok(()));
        repetition.on_deliver(1, &append(2));
        assert_eq!(repetition.on_converged(1), Ok(()), "another leader begins anew");
        (0..9).for_each(|_| repetition.on_deliver(1, &append(2)));
        assert!(repetition.on_converged(1).is_err());
        repetition.on_disk_recovered(1);
        assert_eq!(repetition.on_converged(1), Ok(()), "it could keep nothing");
    }
}
