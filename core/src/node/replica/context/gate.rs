//! The gate that every proposal passes. It is closed while the leader owes a [raise](super::raise).
//!
//! An etcd member exits at an entry that it does not know, and again at each restart. So during a
//! migration, the log gets only entries that etcd could have written, even if all members run Quorate: etcd may return.
//! The exception is the nonce, which finishes the migration.
//!
//! The parts of a replica avoid proposing anything else. The gate makes sure, both at the proposing
//! member and at the leader, because either may have applied less than the other.

use bytes::Bytes;

use super::Context;
use crate::proto::log::{LeaseCheckpoint, Proposal};
use crate::raft::{Entry, EntryKind, ProposeResult};
use crate::state::cluster::entry::ClusterEntry;
use crate::state::cluster::record::{NONCE_PATH, VERSION_KEY, member_of_attributes};
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};
use crate::state::entry::request::EntryRequest;
use crate::state::v2::store::{Command, Verb};

impl Context {
    /// Proposes an entry. Returns `None` if the gate refuses it.
    pub(crate) fn propose_entry(&mut self, kind: EntryKind, data: Bytes) -> Option<ProposeResult> {
        self.permits(kind, &data).then(|| match self.mode().is_pure() {
            true => self.raft.propose_in_term(kind, data),
            false => self.raft.propose(kind, data),
        })
    }

    /// Whether an entry may be appended to the log.
    pub(crate) fn permits(&mut self, kind: EntryKind, data: &Bytes) -> bool {
        if self.owes_raise() {
            return false;
        }
        let is_safe = || match kind {
            EntryKind::Normal => self.is_safe_request(data),
            EntryKind::ConfChange => self.is_safe_change(data),
        };
        !self.is_migrating() || is_safe() || self.is_after_finish()
    }

    fn is_safe_request(&self, data: &Bytes) -> bool {
        // etcd takes an empty entry for the start of a term, and restarts all lease timers.
        if data.is_empty() {
            return false;
        }
        match EntryRequest::decode(data) {
            Ok(EntryRequest::V2(command)) => self.is_safe_command(&command),
            Ok(EntryRequest::V3(request)) => match request.proposal {
                Some(Proposal::Sessions(_)) => {
                    plant!(LogSessionsAmongEtcd, return true);
                    false
                }
                // An etcd leader does not clear a checkpoint by default, so the lease would expire
                // in spite of renewals.
                Some(Proposal::LeaseCheckpoint(request)) => {
                    plant!(CheckpointAmongEtcd, return true);
                    let clears = |it: &LeaseCheckpoint| it.id != 0 && it.remaining_ttl == 0;
                    !request.checkpoints.is_empty() && request.checkpoints.iter().all(clears)
                }
                _ => true,
            },
            Err(_) => ClusterEntry::decode(data).is_some(),
        }
    }

    fn is_safe_command(&self, command: &Command) -> bool {
        let path = command.path.as_str();
        match command.verb {
            Verb::Quorate => path == NONCE_PATH && self.may_finish(),
            Verb::Unknown => false,
            // etcd 3.6 still takes these two.
            Verb::Put if path == VERSION_KEY || member_of_attributes(path).is_some() => true,
            Verb::Get | Verb::Put | Verb::Post | Verb::Delete | Verb::Sync => {
                !self.may_have_etcd_3_6()
            }
        }
    }

    fn is_safe_change(&self, data: &Bytes) -> bool {
        let Ok(ConfChange { kind, node, .. }) = ConfChange::decode(data.clone()) else {
            return false;
        };
        // Depending on its patch release, etcd forgets at an update that the member is a learner.
        let is_learner = self.state.cluster.members.get(&node).is_some_and(|it| it.learner);
        match kind {
            ConfChangeKind::UpdateNode => !is_learner,
            // The ID 0 marks Quorate's request for a promotion.
            ConfChangeKind::AddNode => node.0 != 0,
            ConfChangeKind::AddLearner | ConfChangeKind::RemoveNode => true,
        }
    }

    /// Whether the nonce may be proposed.
    ///
    /// The cluster version shows that no member runs a release without migrations. The leader also
    /// makes sure that no unapplied entry adds a member.
    fn may_finish(&self) -> bool {
        let is_settled = self.is_established_leader() && !self.raft.change_is_pending();
        self.state.is_migrating()
            && self.cluster_version() >= self.migration_version()
            && self.all_run_quorate()
            && (is_settled || !self.raft.leads())
    }

    /// Whether this member leads, and has the nonce in its log. A later entry is committed only if
    /// the nonce is. A follower may have applied the nonce before this member.
    fn is_after_finish(&self) -> bool {
        let log = self.raft.log();
        let is_nonce = |entry: &Entry| {
            entry.kind == EntryKind::Normal
                && Command::decode(&entry.data).is_ok_and(|command| {
                    command.verb == Verb::Quorate && command.path == NONCE_PATH
                })
        };
        let unapplied = self.raft.applied_index() + 1..=log.last().index;
        self.raft.leads() && unapplied.filter_map(|index| log.get(index)).any(is_nonce)
    }
}
