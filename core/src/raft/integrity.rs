//! Keeps Raft safe when a member has lost votes or entries that it had acknowledged.
//!
//! This happens if a data directory is truncated or replaced with an older copy. Such a member is
//! [`Integrity::Behind`], which means data loss, not replication lag. It does not vote. It
//! acknowledges entries with [`Body::Held`] ("stored, but do not count me"), which never commits an
//! entry. The leader still replicates to it. The member rejoins the quorum once it has an entry
//! that was proposed after its restart, and that the other members committed on their own. By then
//! the member holds everything that it helped to commit, and its lost votes no longer matter.
//!
//! A member that has just started is [`Integrity::Unsure`]. It neither votes nor acknowledges until
//! its peers have reported whether they know of such a loss.
//!
//! A member's own log says too little if it is an older copy. So the node can set a *vote floor*: an
//! entry that a peer has, and that a candidate's log must reach.

use core::mem;

use serde::{Deserialize, Serialize};

use super::progress::FollowerProgress;
use super::{Body, Gate, Raft, RaftRole};
use crate::base::id::{LogId, MemberId};
use crate::base::time::Instant;

/// Whether a member may vote and acknowledge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Integrity {
    /// The member has lost no data.
    #[default]
    Sound,
    /// The member has just started, and may have lost data. It neither votes nor acknowledges.
    Unsure,
    /// The member has lost data. It does not vote, and its acknowledgements do not count.
    Behind,
}

impl Raft {
    /// Sets this member's integrity. Unless it is `Sound`, a leader or candidate steps down.
    pub fn set_integrity(&mut self, now: Instant, integrity: Integrity) {
        let before = mem::replace(&mut self.integrity, integrity);
        if (before, integrity) == (Integrity::Unsure, Integrity::Sound)
            && let Some(leader) = self.leader
        {
            // The data has proved intact, so send the acknowledgement that was withheld meanwhile.
            self.acknowledge(leader, self.match_index(self.commit));
        }
        if integrity != Integrity::Sound && !matches!(self.role, RaftRole::Follower) {
            self.become_follower(now, self.term, None);
        }
    }

    /// Sets the entry that the log of a candidate must reach. That only withholds votes, so it is
    /// always safe.
    pub(crate) const fn set_vote_floor(&mut self, floor: LogId) {
        self.vote_floor = floor;
    }

    /// The entry that the log of a candidate must reach.
    pub const fn vote_floor(&self) -> LogId {
        self.vote_floor
    }

    /// Sets whether an election skips a random number of terms.
    ///
    /// A majority on older copies would use the next term a second time. Its entries could then not
    /// be told from those of a newer copy that returns later, and the two logs would be spliced.
    pub(crate) const fn set_skips_terms(&mut self, skips_terms: bool) {
        self.skips_terms = skips_terms;
    }

    /// Whether an election skips a random number of terms.
    pub const fn skips_terms(&self) -> bool {
        self.skips_terms
    }

    /// Leaves all terms up to `term`, because this member may have forgotten its votes in them.
    pub(crate) fn skip_past_term(&mut self, now: Instant, term: u64) {
        self.become_follower(now, self.term.max(term).saturating_add(1), None);
    }

    /// Gives up any role and forgets the leader, because this member handles no more messages.
    pub(crate) fn detach(&mut self, now: Instant) {
        self.become_follower(now, self.term, None);
    }

    /// The integrity of this member.
    pub const fn integrity(&self) -> Integrity {
        self.integrity
    }

    /// Acknowledges all entries up to `index`, as far as this member's integrity allows.
    /// [`Gate::Log`] delays the message until the entries are durable.
    pub(super) fn acknowledge(&mut self, leader: MemberId, index: u64) {
        plant!(
            CountBehind if self.integrity == Integrity::Behind,
            return self.send(leader, Gate::Log, Body::Appended { index })
        );
        match self.integrity {
            Integrity::Sound => self.send(leader, Gate::Log, Body::Appended { index }),
            Integrity::Unsure => {}
            Integrity::Behind => self.send(leader, Gate::Log, Body::Held { index }),
        }
    }

    /// Handles [`Body::Held`]: a follower that has lost data reports its log up to `index`. The
    /// leader records that progress, but excludes the follower from the quorum.
    pub(super) fn handle_non_quorum_ack(&mut self, from: MemberId, index: u64) {
        let last = self.log.last().index;
        let interval = self.settings.heartbeat_interval;
        let RaftRole::Leader(leader) = &mut self.role else { return };
        // A leader's log only grows, so no follower can match it beyond its end.
        if index > last {
            return;
        }
        let Some(progress) = leader.progress.get_mut(&from) else { return };
        if progress.in_quorum {
            *progress =
                FollowerProgress { in_quorum: false, ..FollowerProgress::new(index + 1, interval) };
        }
        progress.active = true;
        progress.handle_ack(self.now, index);
    }
}
