//! Measures how long the leader has not heard from each member.

use alloc::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Context;
use crate::base::id::MemberId;
use crate::base::time::{Duration, Instant};

/// What this member has observed in its current term as the leader. Empty at a follower.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Contacts {
    term: u64,
    /// How long this leader has been listening. All other times are readings of this.
    clock: Duration,
    ticked_at: Instant,
    members: BTreeMap<MemberId, Contact>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Contact {
    listed_at: Duration,
    heard_at: Option<Duration>,
}

impl Contacts {
    pub(crate) fn record_message(&mut self, from: MemberId) {
        if let Some(contact) = self.members.get_mut(&from) {
            contact.heard_at = Some(self.clock);
        }
    }

    /// The time since the member's last message, or since the leader began to listen for it.
    pub(crate) fn since_message(&self, member: MemberId) -> Duration {
        let contact = self.members.get(&member);
        contact.map_or(Duration::ZERO, |it| self.clock - it.heard_at.unwrap_or(it.listed_at))
    }

    /// For how long this leader has known the member.
    pub(crate) fn since_listing(&self, member: MemberId) -> Duration {
        self.members.get(&member).map_or(Duration::ZERO, |it| self.clock - it.listed_at)
    }

    /// Whether a message from the member has arrived within this `period`.
    pub(crate) fn has_heard_within(&self, member: MemberId, period: Duration) -> bool {
        let heard_at = self.members.get(&member).and_then(|it| it.heard_at);
        heard_at.is_some_and(|at| self.clock - at <= period)
    }
}

impl Context {
    /// Advances the clock of the contacts. A leader wakes for each heartbeat, so this needs no timer.
    pub(crate) fn update_contacts(&mut self) {
        let Self { contacts, raft, .. } = self;
        if !raft.leads() || contacts.term != raft.term() {
            contacts.members.clear();
            (contacts.term, contacts.ticked_at) = (raft.term(), self.now);
        }
        if !raft.leads() {
            return;
        }
        // A process that was paused, or whose clock has jumped, has not listened meanwhile.
        let step = self.now.since(contacts.ticked_at).min(self.config.heartbeat_interval * 2);
        plant!(CountPauseAsSilence, let step = self.now.since(contacts.ticked_at));
        contacts.clock += step;
        contacts.ticked_at = self.now;
        let members = &self.state.cluster.members;
        if !contacts.members.keys().eq(members.keys()) {
            contacts.members.retain(|id, _| members.contains_key(id));
            for id in members.keys() {
                let unheard = Contact { listed_at: contacts.clock, heard_at: None };
                contacts.members.entry(*id).or_insert(unheard);
            }
        }
    }

    /// For how long this leader has not heard from a member, unless that responds.
    pub(crate) fn silence_of(&self, member: MemberId) -> Option<Duration> {
        // The streams of a process that has exited close at once.
        let has_exited = self.links.status.linked.is_some() && !self.links.has_stream(member);
        let responds = member == self.owner.member
            || !has_exited && self.contacts.has_heard_within(member, self.config.election_timeout);
        (!responds).then(|| self.contacts.since_message(member))
    }
}
