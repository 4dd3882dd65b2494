//! At most one leader is elected in a term.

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
    /// A member became the leader.
    ///
    /// # Errors
    /// If the term already had a leader, even the same member: after a restart it must campaign in
    /// a new term.
    pub fn on_elected(&mut self, node: usize, term: u64) -> Result<(), Violation> {
        match self.leaders.insert(term, node) {
            None => Ok(()),
            Some(other) => {
                let detail = format!("node {other} has already won term {term}");
                Err(Violation::safety(NAME, node, detail))
            }
        }
    }

    /// A member sent a message.
    ///
    /// # Errors
    /// If it speaks as the leader of a term that it did not win.
    pub fn on_send(&self, node: usize, message: &Message) -> Result<(), Violation> {
        let as_leader = matches!(
            message.body,
            Body::Append { .. } | Body::Heartbeat { .. } | Body::Snapshot(_)
        );
        if !as_leader || self.leaders.get(&message.term) == Some(&node) {
            return Ok(());
        }
        let winner = self.leaders.get(&message.term);
        let detail = format!("sends as the leader of term {}, which {winner:?} won", message.term);
        Err(Violation::safety(NAME, node, detail))
    }
}
