//! The configuration: voters and learners.

use alloc::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::leader::Leader;
use super::progress::Progress;
use super::{ConfState, Raft, RaftRole};
use crate::base::id::MemberId;

/// The members as Raft counts them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Conf {
    /// Members that vote and count for a quorum.
    pub voters: BTreeSet<MemberId>,
    /// Members that only receive the log.
    pub learners: BTreeSet<MemberId>,
}

/// A change of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// The member votes from now on; it may have been a learner before.
    AddVoter(MemberId),
    /// The member receives the log from now on.
    AddLearner(MemberId),
    /// The member is removed.
    Remove(MemberId),
}

impl Conf {
    /// Whether the member votes.
    pub fn is_voter(&self, id: MemberId) -> bool {
        self.voters.contains(&id)
    }

    /// Whether there is only one member.
    pub fn is_single(&self) -> bool {
        self.voters.len() + self.learners.len() == 1
    }

    /// Whether the member is in the configuration at all.
    pub fn contains(&self, id: MemberId) -> bool {
        self.voters.contains(&id) || self.learners.contains(&id)
    }

    /// Applies a change.
    pub fn apply(&mut self, change: MemberChange) {
        match change {
            MemberChange::AddVoter(id) => {
                self.learners.remove(&id);
                self.voters.insert(id);
            }
            MemberChange::AddLearner(id) if planted!(CountLearners) => {
                self.voters.insert(id);
            }
            MemberChange::AddLearner(id) => {
                self.voters.remove(&id);
                self.learners.insert(id);
            }
            MemberChange::Remove(_) if planted!(CountTheRemoved) => {}
            MemberChange::Remove(id) => {
                self.voters.remove(&id);
                self.learners.remove(&id);
            }
        }
    }
}

impl From<&ConfState> for Conf {
    fn from(state: &ConfState) -> Self {
        Self {
            voters: state.voters.iter().copied().collect(),
            learners: state.learners.iter().copied().collect(),
        }
    }
}

impl From<&Conf> for ConfState {
    fn from(conf: &Conf) -> Self {
        Self {
            voters: conf.voters.iter().copied().collect(),
            learners: conf.learners.iter().copied().collect(),
        }
    }
}

impl Raft {
    /// Puts a configuration change into effect, after its entry was applied and found valid.
    pub fn change_conf(&mut self, change: MemberChange) {
        self.conf.apply(change);
        let RaftRole::Leader(leader) = &mut self.role else { return };
        match change {
            MemberChange::AddVoter(id) | MemberChange::AddLearner(id) if id != self.settings.id => {
                // As in etcd 3.4, start at the last entry and treat the member as heard from.
                // Otherwise the quorum check could fail before the member had a chance to answer.
                let next = self.log.last().index.max(1);
                let interval = self.settings.heartbeat_interval;
                let fresh = Progress { active: true, ..Progress::new(next, interval) };
                leader.progress.entry(id).or_insert(fresh);
            }
            MemberChange::AddVoter(_) | MemberChange::AddLearner(_) => {}
            MemberChange::Remove(id) => remove_follower(leader, id),
        }
        self.advance_commit();
    }

    /// Whether a configuration change is committed but not applied. Until it is, it is not known
    /// who counts in an election.
    pub(super) fn has_unapplied_conf_change(&self) -> bool {
        (self.applied + 1..=self.commit)
            .filter_map(|index| self.log.get(index))
            .any(|entry| entry.kind == super::EntryKind::ConfChange)
    }
}

fn remove_follower(leader: &mut Leader, id: MemberId) {
    leader.progress.remove(&id);
    leader.needs_snapshot.remove(&id);
    if leader.transfer.is_some_and(|t| t.to == id) {
        leader.transfer = None;
    }
}
