//! The weakness in the read index of etcd up to 3.6.
//!
//! The core's Raft numbers its rounds of heartbeats. These releases send the context of the newest
//! request instead. If a follower uses a context twice, a late response to the first round confirms
//! the second one, and a deposed leader serves a stale read.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::raft::{Body, Message};

/// Translates between the rounds of each term and the contexts on the wire.
#[derive(Debug, Default)]
pub(super) struct ReadRounds {
    pub(super) newest_request: Bytes,
    contexts: BTreeMap<(u64, Bytes), Bytes>,
    rounds: BTreeMap<(u64, Bytes), Bytes>,
}

impl ReadRounds {
    pub(super) fn on_send(&mut self, Message { term, body, .. }: &mut Message) {
        if let Body::Heartbeat { context, .. } = body
            && !context.is_empty()
        {
            let round = context.clone();
            let sent = self.contexts.entry((*term, round.clone()));
            *context = sent.or_insert_with(|| self.newest_request.clone()).clone();
            self.rounds.insert((*term, context.clone()), round);
        }
    }

    pub(super) fn on_receive(&mut self, Message { term, body, .. }: &mut Message) {
        match body {
            Body::ReadIndex { context } => self.newest_request = context.clone(),
            Body::HeartbeatResponse { context } => {
                *context = self.rounds.get(&(*term, context.clone())).cloned().unwrap_or_default();
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::base::id::MemberId;

    use super::*;

    #[test]
    fn late_response_confirms_a_retry_only_if_it_has_the_same_context() {
        let message = |body| Message { from: MemberId(1), to: MemberId(2), term: 1, body };
        for (retry, confirmed) in [("a", "2"), ("b", "1")] {
            let mut rounds = ReadRounds::default();
            for (request, round) in [("a", "1"), (retry, "2")] {
                rounds.on_receive(&mut message(Body::ReadIndex { context: request.into() }));
                rounds.on_send(&mut message(Body::Heartbeat { commit: 0, context: round.into() }));
            }
            let mut late = message(Body::HeartbeatResponse { context: "a".into() });
            rounds.on_receive(&mut late);
            assert_eq!(late.body, Body::HeartbeatResponse { context: confirmed.into() });
        }
    }
}
