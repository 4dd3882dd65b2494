//! Holds the proposals that followers forward during a leadership transfer, or under backpressure.
//!
//! If the transfer succeeds, the followers offer them to the next leader. If it fails, the term
//! continues, so the followers cannot know that their proposals were not appended.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::time::Instant;
use crate::node::replica::context::Context;
use crate::node::replica::disk::snapshots::Backpressure;
use crate::node::replica::disk::write_kind::{WriteKind, is_growing_entry};
use crate::raft::{Body, Message};
use crate::state::entry::redactor::Redactor;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct HeldProposals {
    held: VecDeque<HeldProposal>,
    bytes: usize,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct HeldProposal {
    message: Message,
    bytes: usize,
    grows_store: bool,
    /// By then, the follower has failed the request.
    deadline: Instant,
}

impl HeldProposals {
    /// Returns the message, unless it must wait. The leader holds no more than it could append.
    pub(crate) fn hold(
        &mut self,
        cx: &Context,
        message: Message,
        backpressure: Backpressure,
    ) -> Option<Message> {
        let Body::Propose { entries } = &message.body else { return Some(message) };
        // A later write must not overtake the held ones, which only the next wake releases.
        let is_holding = !self.held.is_empty();
        let awaits_checkpoint = (backpressure >= Backpressure::Writes || is_holding)
            && cx.raft.leads()
            && entries.iter().any(|entry| WriteKind::of_entry(entry).must_wait(is_holding));
        if !(awaits_checkpoint || cx.raft.is_transferring()) || message.term > cx.raft.term() {
            return Some(message);
        }
        if self.bytes >= cx.config.raft_limits.uncommitted_bytes {
            // During a transfer, Raft drops it.
            return (!awaits_checkpoint).then_some(message);
        }
        let bytes = entries.iter().map(|entry| entry.data.len()).sum();
        self.bytes += bytes;
        self.held.push_back(HeldProposal {
            grows_store: entries.iter().any(is_growing_entry),
            message,
            bytes,
            deadline: cx.now + cx.request_timeout(),
        });
        None
    }

    /// Returns the proposals whose wait has ended, in order. Drops them if another member leads.
    pub(crate) fn release(&mut self, cx: &Context, backpressure: Backpressure) -> Vec<Message> {
        // A checkpoint can take any time, and a late write could overwrite its client's next one.
        while let Some(expired) = self.held.pop_front_if(|held| held.deadline <= cx.now) {
            self.bytes -= expired.bytes;
        }
        if !cx.raft.leads() {
            *self = Self::default();
        }
        let is_due = |held: &mut HeldProposal| {
            !cx.raft.is_transferring() && (backpressure == Backpressure::None || !held.grows_store)
        };
        let mut released = Vec::new();
        while let Some(held) = self.held.pop_front_if(is_due) {
            self.bytes -= held.bytes;
            released.push(held.message);
        }
        released
    }

    /// See [`recount`](crate::node::inspect::recount).
    pub(crate) fn recount(&self) {
        let bytes: usize = self.held.iter().map(|held| held.bytes).sum();
        assert_eq!(self.bytes, bytes, "the held bytes are counted");
    }

    pub(crate) fn redact(&mut self, redactor: &Redactor) {
        for HeldProposal { message, .. } in &mut self.held {
            message.for_each_data(&mut |data| redactor.redact(data));
        }
    }
}
