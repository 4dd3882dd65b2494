//! Raft's configuration (the voters and learners), and changes to it.

use alloc::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::progress::FollowerProgress;
use super::{ConfState, Raft, RaftRole};
use crate::base::id::MemberId;

/// The voters and learners of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Conf {
    /// Members that vote and count for a quorum.
    pub voters: BTreeSet<MemberId>,
    /// Members that only receive the log.
    pub learners: BTreeSet<MemberId>,
}

/// A configuration change that affects one member.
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
    pub(crate) fn is_single(&self) -> bool {
        self.voters.len() + self.learners.len() == 1
    }

    /// Whether the member is a voter or a learner.
    pub fn contains(&self, id: MemberId) -> bool {
        self.voters.contains(&id) || self.learners.contains(&id)
    }

    /// Whether more than half of the voters are `counted`. Assertions use this definition, because it
    /// shares no arithmetic with the decisions.
    pub(super) fn is_majority(&self, counted: impl Fn(MemberId) -> bool) -> bool {
        self.voters.iter().filter(|id| counted(**id)).count() * 2 > self.voters.len()
    }

    /// Applies a change.
    pub fn apply(&mut self, change: MemberChange) {
        match change {
            MemberChange::AddVoter(id) => {
                self.learners.remove(&id);
                self.voters.insert(id);
            }
            MemberChange::AddLearner(id) => {
                plant!(CountLearners, {
                    self.voters.insert(id);
                    return;
                });
                self.voters.remove(&id);
                self.learners.insert(id);
            }
            MemberChange::Remove(id) => {
                plant!(CountTheRemoved, return);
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
                // As in etcd 3.4, probe from the last entry and mark the member as active.
                // Otherwise the quorum check could fail before the member can respond.
                let next = self.log.last().index.max(1);
                let interval = self.settings.heartbeat_interval;
                let fresh =
                    FollowerProgress { active: true, ..FollowerProgress::new(next, interval) };
                leader.progress.entry(id).or_insert(fresh);
            }
            MemberChange::AddVoter(_) | MemberChange::AddLearner(_) => {}
            MemberChange::Remove(id) => {
                leader.progress.remove(&id);
                leader.needs_snapshot.remove(&id);
                leader.transfer.take_if(|transfer| transfer.to == id);
            }
        }
        // The majority of the new voters may already hold more entries, and no response need follow.
        self.advance_commit();
    }

    /// Removes a member from the configuration, but keeps sending it the log until
    /// [`change_conf`](Self::change_conf) removes it again. Only voters count, so that is safe.
    pub(crate) fn remove_but_replicate(&mut self, id: MemberId) {
        self.conf.apply(MemberChange::Remove(id));
        if let RaftRole::Leader(leader) = &mut self.role {
            leader.transfer.take_if(|transfer| transfer.to == id);
        }
        self.advance_commit();
    }
}
