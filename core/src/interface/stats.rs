//! The statistics of a member and its peers, as `/v2/stats` shows them.
//!
//! No decision depends on them, so they are kept outside the node: the driver reports log events
//! and messages to [`MemberStats`]. They are not replicated, and a restart resets them.

mod events;
mod follower;
mod recent;
mod start;
mod traffic;

use alloc::collections::BTreeMap;
use alloc::string::ToString as _;
use alloc::vec::Vec;

pub use follower::{FollowerStats, Latency};
pub use recent::RecentStats;
pub use traffic::Traffic;

use crate::base::http::RequestHead;
use crate::base::id::MemberId;
use crate::base::note::Note;
use crate::base::release::RELEASE;
use crate::base::time::rfc3339::Rfc3339;
use crate::base::time::{Now, WallTime};
use crate::base::version::Version;
use crate::interface::condition::{HostInfo, LeaderLoss, MemberCondition};
use crate::raft::{Body, Message};
use crate::state::cluster::identity::Introduction;
use events::EventHistory;

/// The statistics of one member since its start.
#[derive(Clone, Debug)]
pub struct MemberStats {
    /// When the member was started.
    pub started: WallTime,
    /// The leader, and when this member learned of it; `None` before the first leader.
    pub leader: Option<(MemberId, Now)>,
    /// How often the leader has changed, not counting the first one.
    pub leader_changes: u64,
    /// Appends sent to followers.
    pub sent: Traffic,
    /// Appends received from leaders.
    pub received: Traffic,
    followers: BTreeMap<MemberId, FollowerStats>,
    /// The release of Quorate with which each peer last connected; `None` for etcd.
    releases: BTreeMap<MemberId, Option<Version>>,
    member: Option<MemberId>,
    events: EventHistory,
}

impl MemberStats {
    /// The statistics of a member that starts at `now`.
    pub fn new(now: Now) -> Self {
        Self {
            started: now.wall,
            leader: None,
            leader_changes: 0,
            sent: Traffic::default(),
            received: Traffic::default(),
            followers: BTreeMap::new(),
            releases: BTreeMap::new(),
            member: None,
            events: EventHistory::default(),
        }
    }

    /// The condition of this member.
    pub fn condition(&self, host: HostInfo) -> MemberCondition {
        let HostInfo { disks, certificates } = host;
        MemberCondition {
            version: RELEASE.into(),
            started: Rfc3339(self.started.unix_nanos()).to_string(),
            disks,
            certificates,
            ..self.events.condition()
        }
    }

    /// When this member lost each of its last leaders, oldest first.
    pub fn leader_losses(&self) -> Vec<LeaderLoss> {
        self.events.leader_losses()
    }

    /// The followers that this member has sent appends to since it became the leader.
    pub fn followers(&self) -> impl Iterator<Item = (MemberId, &FollowerStats)> {
        self.followers.iter().map(|(member, follower)| (*member, follower))
    }

    /// Updates the statistics from a log event.
    pub fn note(&mut self, now: Now, note: &Note) {
        self.events.note(now, note, self.member);
        match note {
            Note::BootDecided { member, .. } => self.member = Some(*member),
            Note::BecameLeader { .. } => {
                self.followers.clear();
                self.set_leader(now, self.member);
            }
            Note::BecameFollower { leader: leader @ Some(_), .. } => self.set_leader(now, *leader),
            _ => {}
        }
    }

    fn set_leader(&mut self, now: Now, leader: Option<MemberId>) {
        let current = self.leader.map(|(current, _)| current);
        if current == leader {
            return;
        }
        self.leader_changes += u64::from(current.is_some());
        self.leader = leader.map(|leader| (leader, now));
    }

    /// Records the release of Quorate that `peer` reports in its request for a stream.
    pub fn record_release(&mut self, peer: MemberId, head: &RequestHead) {
        self.releases.insert(peer, Introduction::read(|name| head.header(name)).release);
    }

    /// The release of Quorate that a member runs, as far as this member knows.
    pub(crate) fn release(&self, member: MemberId) -> Option<Version> {
        if self.member == Some(member) {
            return Version::parse(RELEASE);
        }
        *self.releases.get(&member)?
    }

    /// Counts a message that was handed to the transport.
    pub fn record_sent(&mut self, now: Now, message: &Message) {
        if let Some(bytes) = append_bytes(message) {
            self.sent.count(now.mono, bytes);
            let follower = self.followers.entry(message.to).or_default();
            // An empty append may get no response.
            if matches!(&message.body, Body::Append { entries, .. } if !entries.is_empty()) {
                follower.record_send(now.mono);
            }
        }
    }

    /// Counts a message that came in.
    pub fn record_received(&mut self, now: Now, message: &Message) {
        if let Some(bytes) = append_bytes(message) {
            return self.received.count(now.mono, bytes);
        }
        if let Body::Vote { transfer: true, .. } = message.body {
            self.events.transfer_term = Some(message.term);
        }
        let Some(follower) = self.followers.get_mut(&message.from) else { return };
        match message.body {
            Body::Appended { .. } | Body::Held { .. } | Body::AppendRejected { .. } => {
                follower.record_response(now.mono);
                follower.record_contact(now);
            }
            Body::HeartbeatResponse { .. } => follower.record_contact(now),
            _ => {}
        }
    }

    /// Counts a message to `peer` that was lost.
    pub fn record_lost(&mut self, peer: MemberId) {
        if let Some(follower) = self.followers.get_mut(&peer) {
            follower.record_loss();
        }
    }
}

/// The size of the entries in an append, in bytes; `None` for other messages.
fn append_bytes(message: &Message) -> Option<u64> {
    let Body::Append { entries, .. } = &message.body else { return None };
    Some(entries.iter().map(|entry| entry.data.len() as u64).sum())
}

#[cfg(test)]
mod tests;
