//! The `election_safety` oracle: at most one leader is elected in a term.

use std::collections::BTreeMap;

use quorate_core::raft::{Body, Message};

use super::Violation;

const NAME: &str = "election_safety";

/// The leader of each term.
#[derive(Debug, Default)]
pub struct ElectionSafety {
    leaders: BTreeMap<u64, usize>,
}

impl ElectionSafety {
    /// Checks a newly elected leader.
    ///
    /// # Errors
    /// If the term already had a leader, even the same member: after a restart it must campaign in
    /// a new term.
    pub fn on_elected(&mut self, node: usize, term: u64) -> Result<(), Violation> {
        let Some(other) = self.leaders.insert(term, node) else { return Ok(()) };
        Err(Violation::safety(NAME, node, format!("node {other} has already won term {term}")))
    }

    /// Checks a message that a member sends.
    ///
    /// # Errors
    /// If the member acts as the leader of a term that it did not win.
    pub fn on_send(&self, node: usize, message: &Message) -> Result<(), Violation> {
        let as_leader = matches!(
            message.body,
            Body::Append { .. } | Body::Heartbeat { .. } | Body::Snapshot(_)
        );
        let winner = self.leaders.get(&message.term);
        if !as_leader || winner == Some(&node) {
            return Ok(());
        }
        let detail = format!("sends as the leader of term {}, which {winner:?} won", message.term);
        Err(Violation::safety(NAME, node, detail))
    }
}
