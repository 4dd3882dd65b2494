//! Members that have lost votes that they gave or entries that they acknowledged.
//!
//! That happens if a data directory is cut, or replaced by an older copy. The member must not
//! contradict what it has forgotten. So it does not vote, and marks its acknowledgements as not
//! counting. The leader still sends it the log.
//!
//! The member counts again once it has an entry that was proposed after its return and committed by
//! the others alone. It then holds everything that was committed with its help, and a candidate
//! that it voted for can no longer win.
//!
//! A member that has just started does not know whether the others know of such a loss. Until it
//! has heard them, it neither votes nor acknowledges.

use core::mem;

use serde::{Deserialize, Serialize};

use super::progress::Progress;
use super::{Body, Gate, Raft, RaftRole};
use crate::base::id::MemberId;
use crate::base::time::Instant;

/// Whether a member may vote and acknowledge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Integrity {
    /// It has lost nothing.
    #[default]
    Sound,
    /// It has just started, and others may know of data that it has lost. It neither votes nor
    /// acknowledges.
    Unsure,
    /// It has lost acknowledged data. It does not vote, and its acknowledgements do not count.
    Behind,
}

impl Raft {
    /// Sets the integrity of this member. If it is not sound, a leader or candidate becomes a
    /// follower.
    pub fn set_integrity(&mut self, now: Instant, integrity: Integrity) {
        let before = mem::replace(&mut self.integrity, integrity);
        if (before, integrity) == (Integrity::Unsure, Integrity::Sound)
            && let Some(leader) = self.leader
        {
            // The leader has waited for this answer.
            self.acknowledge(leader, self.match_index(self.commit));
        }
        if integrity != Integrity::Sound && !matches!(self.role, RaftRole::Follower) {
            self.become_follower(now, self.term, None);
        }
    }

    /// The integrity of this member.
    pub const fn integrity(&self) -> Integrity {
        self.integrity
    }

    /// Acknowledges everything up to `index` to the leader, as far as this member's integrity
    /// allows.
    pub(super) fn acknowledge(&mut self, leader: MemberId, index: u64) {
        match self.integrity {
            Integrity::Behind if planted!(CountBehind) => {
                self.send(leader, Gate::Log, Body::Appended { index });
            }
            Integrity::Sound => self.send(leader, Gate::Log, Body::Appended { index }),
            Integrity::Unsure => {}
            Integrity::Behind => self.send(leader, Gate::Log, Body::Held { index }),
        }
    }

    /// Records a vote for the leader if this member is behind, since it may have forgotten its vote
    /// of this term. That is always safe: the leader has already won the term.
    pub(super) fn restore_lost_vote(&mut self, leader: MemberId) {
        if self.integrity == Integrity::Behind && self.vote.is_none() {
            self.vote = Some(leader);
        }
    }

    /// Handles the acknowledgement of a follower that does not count: it holds everything up to
    /// `index`.
    pub(super) fn handle_held(&mut self, from: MemberId, index: u64) {
        let last = self.log.last().index;
        let interval = self.settings.heartbeat_interval;
        let RaftRole::Leader(leader) = &mut self.role else { return };
        let Some(progress) = leader.progress.get_mut(&from).filter(|_| index <= last) else {
            return;
        };
        if progress.in_quorum {
            *progress = Progress { in_quorum: false, ..Progress::new(index + 1, interval) };
        }
        progress.active = true;
        progress.handle_ack(self.now, index);
    }
}
