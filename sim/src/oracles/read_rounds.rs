//! The `read_rounds` oracle: the heartbeats of a term never return to an earlier context.
//!
//! A follower echoes the context, and the leader takes that as proof that it still leads. If a context
//! returns, a late response to the earlier heartbeats confirms a read that has arrived after them.
//! `fresh_reads` sees that only if a new leader commits while the response is delayed, which is rare.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_core::interface::{Output, PeerMessage};
use quorate_core::raft::{Body, Message};

use super::Violation;

const NAME: &str = "read_rounds";

/// The heartbeats of one process.
#[derive(Debug, Default)]
pub(super) struct ReadRounds {
    /// The term and the context of the latest heartbeat.
    latest: (u64, Bytes),
    /// The term and the context of each round so far.
    used: BTreeSet<(u64, Bytes)>,
}

impl ReadRounds {
    pub(super) fn on_outputs(&mut self, node: usize, outputs: &[Output]) -> Result<(), Violation> {
        for output in outputs {
            if let Output::Send(PeerMessage::Raft(Message { term, body, .. })) = output
                && let Body::Heartbeat { context, .. } = body
                && !self.is_fresh((*term, context.clone()))
            {
                let detail = format!("returns to the heartbeat context {context:?} in term {term}");
                return Err(Violation::safety(NAME, node, detail));
            }
        }
        Ok(())
    }

    /// Records a heartbeat. Returns whether it confirms no read, continues its round, or begins a new one.
    fn is_fresh(&mut self, round: (u64, Bytes)) -> bool {
        let previous = std::mem::replace(&mut self.latest, round.clone());
        round.1.is_empty() || round == previous || self.used.insert(round)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn are_fresh(heartbeats: &[(u64, &'static str)]) -> bool {
        let mut oracle = ReadRounds::default();
        heartbeats.iter().all(|(term, context)| oracle.is_fresh((*term, Bytes::from(*context))))
    }

    #[test]
    fn context_may_return_only_in_a_later_term() {
        assert!(are_fresh(&[(1, ""), (1, "a"), (1, "a"), (1, ""), (1, "b"), (1, ""), (2, "a")]));
        assert!(!are_fresh(&[(1, "a"), (1, ""), (1, "a")]));
        assert!(!are_fresh(&[(1, "a"), (1, "b"), (1, "a")]));
    }
}
