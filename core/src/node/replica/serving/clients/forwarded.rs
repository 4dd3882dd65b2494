//! Holds the proposals that followers forward during a leadership transfer.
//!
//! If the transfer succeeds, the followers offer them to the next leader. If it fails, the term
//! continues, so the followers cannot know that their proposals were not appended.

use alloc::vec::Vec;
use core::mem;

use serde::{Deserialize, Serialize};

use crate::node::replica::context::Context;
use crate::raft::{Body, Message};
use crate::state::entry::redactor::Redactor;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct HeldProposals {
    messages: Vec<Message>,
    bytes: usize,
}

impl HeldProposals {
    /// Returns the message, unless it must wait. The leader holds no more than it could append.
    pub(crate) fn hold(&mut self, cx: &Context, message: Message) -> Option<Message> {
        let Body::Propose { entries } = &message.body else { return Some(message) };
        let has_room = self.bytes < cx.config.bounds.raft.uncommitted_bytes;
        if !cx.raft.is_transferring() || message.term > cx.raft.term() || !has_room {
            return Some(message);
        }
        self.bytes += entries.iter().map(|entry| entry.data.len()).sum::<usize>();
        self.messages.push(message);
        None
    }

    /// Returns the proposals to append once the transfer has failed. Drops them if it has succeeded.
    pub(crate) fn release(&mut self, cx: &Context) -> Vec<Message> {
        if cx.raft.is_transferring() {
            return Vec::new();
        }
        let held = mem::take(self).messages;
        if cx.raft.leads() { held } else { Vec::new() }
    }

    pub(crate) fn redact(&mut self, redactor: &Redactor) {
        for message in &mut self.messages {
            message.for_each_data(&mut |data| redactor.redact(data));
        }
    }
}
