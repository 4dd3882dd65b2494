//! Validates and applies membership changes.
//!
//! Every member validates a change against the same state, so all apply it or none does.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::Cluster;
use super::json::{ConfChangeContext, RaftAttributes};
use super::learner::{add_marks, has_manual_mark, needs_manual_promotion};
use super::record::{MEMBERS_DIR, REMOVED_DIR, REPLACED, raft_attributes_path, read_predecessor};
use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::base::url::Url;
use crate::raft::MemberChange;
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};
use crate::state::v2::store::{Store, StoreChange, Ttl};

/// Why a membership change is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfChangeError {
    /// The ID belonged to a member that was removed.
    #[error("membership: ID removed")]
    Removed,
    /// A member has the ID already.
    #[error("membership: ID exists")]
    IdExists,
    /// Another member has one of the peer URLs.
    #[error("membership: peerURL exists")]
    UrlExists,
    /// There is no such member.
    #[error("membership: ID not found")]
    NotFound,
    /// The member to promote is not a learner.
    #[error("membership: can only promote a learner member")]
    NotLearner,
    /// The limit on the number of learners is reached.
    #[error("membership: too many learner members in cluster")]
    TooManyLearners,
    /// The change is incomplete, or contradicts itself.
    #[error("membership: {0}")]
    Malformed(String),
}

/// The limit on learners in a mixed cluster (one that may have etcd members), as in etcd 3.4.
const MAX_LEARNERS_MIXED: usize = 1;

/// The limit on learners otherwise. The leader sends each of them the whole state. All members must
/// apply the same limit, so `-max-learners` can only lower it, before the proposal.
const MAX_LEARNERS: usize = 8;

/// The effects of a membership change.
#[derive(Clone, Debug)]
pub struct AppliedChange {
    /// The change to Raft's configuration, if any.
    pub raft: Option<MemberChange>,
    /// The writes to the v2 store.
    pub writes: Vec<StoreChange>,
}

impl Cluster {
    /// Applies a change to the membership and to its records in the store.
    ///
    /// # Errors
    /// The change is invalid for the current membership; nothing was changed.
    pub fn apply_change(
        &mut self,
        change: &ConfChange,
        store: &mut Store,
    ) -> Result<AppliedChange, ConfChangeError> {
        let id = change.node;
        // Every member must reach the same verdict on a change, so the checks here read only
        // replicated state. A removed ID never returns: its new owner would lack the votes and
        // entries that the former one has promised to keep.
        if self.removed.contains(&id) {
            return Err(ConfChangeError::Removed);
        }
        let manual =
            has_manual_mark(&change.context) || needs_manual_promotion(store.as_image(), id);
        // No client can reach `/0`, so the records always match the members, and no write fails.
        let (raft, writes) = match change.kind {
            ConfChangeKind::RemoveNode => (Some(MemberChange::Remove(id)), self.remove(id, store)?),
            ConfChangeKind::UpdateNode => {
                let peer_urls = decode_context(change)?.member.peer_urls;
                self.check_urls(id, &peer_urls)?;
                let member = self.members.get_mut(&id).ok_or(ConfChangeError::NotFound)?;
                member.peer_urls = peer_urls;
                let predecessor = self.predecessors.get(&id).copied();
                (None, update_record(id, &encode_record(member, predecessor, manual), store))
            }
            ConfChangeKind::AddNode | ConfChangeKind::AddLearner => {
                let ConfChangeContext { mut member, promote } = decode_context(change)?;
                if promote {
                    return self.promote(id, store);
                }
                // The nonce is set once all members run Quorate. From then on, every new member
                // starts as a learner, even if its proposer did not know that and proposed a voter.
                member.learner = self.nonce.is_some() || change.kind == ConfChangeKind::AddLearner;
                plant!(
                    AddVoterAfterNonce | ProposeChangeUnready,
                    member.learner = change.kind == ConfChangeKind::AddLearner
                );
                plant!(AddAsVoter, member.learner = false);
                let predecessor = read_predecessor(&change.context).filter(|_| member.learner);
                self.check_addition(&member, predecessor)?;
                self.predecessors.extend(predecessor.map(|old| (id, old)));
                let record = encode_record(&member, predecessor, manual);
                let created =
                    store.create(&raft_attributes_path(id), Some(record.as_bytes()), None);
                let add =
                    if member.learner { MemberChange::AddLearner } else { MemberChange::AddVoter };
                self.members.insert(id, member);
                (Some(add(id)), Vec::from_iter(created))
            }
        };
        Ok(AppliedChange { raft, writes })
    }

    /// Marks all learners for manual promotion. During a migration from etcd, only a client can
    /// have added a learner, and none expects it to become a voter at the finish.
    pub(crate) fn mark_learners(&self, store: &mut Store) {
        for learner in self.iter().filter(|member| member.learner) {
            update_record(learner.id, &encode_record(learner, None, true), store);
        }
    }

    fn check_addition(
        &self,
        member: &Member,
        predecessor: Option<MemberId>,
    ) -> Result<(), ConfChangeError> {
        if self.members.contains_key(&member.id) {
            return Err(ConfChangeError::IdExists);
        }
        // Of two processes that ask at once, only one gets the place.
        if predecessor
            .is_some_and(|old| !self.members.contains_key(&old) || self.is_handing_over(old))
        {
            return Err(ConfChangeError::NotFound);
        }
        self.check_urls(member.id, &member.peer_urls)?;
        let learners = self.iter().filter(|member| member.learner).count();
        let limit = if self.nonce.is_some() { MAX_LEARNERS } else { MAX_LEARNERS_MIXED };
        if member.learner && learners >= limit {
            return Err(ConfChangeError::TooManyLearners);
        }
        Ok(())
    }

    /// Whether a member has a successor, or is one.
    fn is_handing_over(&self, id: MemberId) -> bool {
        self.predecessors.contains_key(&id) || self.successor_of(id).is_some()
    }

    fn promote(
        &mut self,
        id: MemberId,
        store: &mut Store,
    ) -> Result<AppliedChange, ConfChangeError> {
        let member = self.members.get_mut(&id).ok_or(ConfChangeError::NotFound)?;
        if !member.learner {
            return Err(ConfChangeError::NotLearner);
        }
        member.learner = false;
        self.predecessors.remove(&id);
        let writes = update_record(id, &encode_record(member, None, false), store);
        Ok(AppliedChange { raft: Some(MemberChange::AddVoter(id)), writes })
    }

    fn remove(
        &mut self,
        id: MemberId,
        store: &mut Store,
    ) -> Result<Vec<StoreChange>, ConfChangeError> {
        self.members.remove(&id).ok_or(ConfChangeError::NotFound)?;
        self.removed.insert(id);
        let is_replaced = self.is_handing_over(id);
        self.replaced.extend(is_replaced.then_some(id));
        self.predecessors.retain(|learner, old| id != *learner && id != *old);
        let dir = true;
        let recursive = true;
        let deleted = store.delete(&format!("{MEMBERS_DIR}/{id}"), dir, recursive);
        let value = if is_replaced { REPLACED } else { b"" };
        let tombstone = store.create(&format!("{REMOVED_DIR}/{id}"), Some(value), None);
        Ok(deleted.into_iter().chain(tombstone).collect())
    }

    fn check_urls(&self, id: MemberId, urls: &[Url]) -> Result<(), ConfChangeError> {
        let mut others = self.members.values().filter(|member| member.id != id);
        let taken = others.any(|member| member.peer_urls.iter().any(|url| urls.contains(url)));
        if taken { Err(ConfChangeError::UrlExists) } else { Ok(()) }
    }
}

fn decode_context(change: &ConfChange) -> Result<ConfChangeContext, ConfChangeError> {
    let context = ConfChangeContext::decode(&change.context)
        .map_err(|error| ConfChangeError::Malformed(format!("{error}")))?;
    if context.member.id != change.node {
        return Err(ConfChangeError::Malformed("the context has another member ID".into()));
    }
    Ok(context)
}

/// Encodes a member's `raftAttributes`. `manual` marks a learner that only a client may promote.
fn encode_record(member: &Member, predecessor: Option<MemberId>, manual: bool) -> String {
    let attributes =
        RaftAttributes { peer_urls: member.peer_urls.clone(), learner: member.learner };
    add_marks(attributes.encode(), predecessor, manual && member.learner)
}

fn update_record(id: MemberId, record: &str, store: &mut Store) -> Vec<StoreChange> {
    Vec::from_iter(store.update(&raft_attributes_path(id), record.as_bytes(), Ttl::default()))
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::state::cluster::identity::Nonce;
    use crate::state::cluster::learner::add_manual_mark;

    fn addition(node: u64, promote: bool) -> ConfChange {
        let peer_urls = vec![Url::parse(&alloc::format!("http://n{node}:2380")).unwrap()];
        let id = MemberId(node);
        let member =
            Member { id, name: String::new(), peer_urls, client_urls: Vec::new(), learner: false };
        let context = ConfChangeContext { member, promote }.encode().into();
        ConfChange { id: 1, kind: ConfChangeKind::AddNode, node: id, context }
    }

    #[test]
    fn manual_promotion_mark_survives_update_until_promotion() {
        let mut cluster = Cluster::default();
        let mut store = Store::new();
        cluster.nonce = Some(Nonce::new(&[1; 32]));
        let plain = addition(1, false);
        let context = add_manual_mark(String::from_utf8(plain.context.to_vec()).unwrap()).into();
        let add = ConfChange { kind: ConfChangeKind::AddLearner, context, ..plain };
        let update = ConfChange { kind: ConfChangeKind::UpdateNode, ..plain };
        for (change, manual) in [(add, true), (update, true), (addition(1, true), false)] {
            cluster.apply_change(&change, &mut store).unwrap();
            assert_eq!(needs_manual_promotion(store.as_image(), MemberId(1)), manual, "{change:?}");
            assert_eq!(Cluster::from_image(store.as_image()).members, cluster.members);
        }
        cluster.apply_change(&addition(2, false), &mut store).unwrap();
        assert!(!needs_manual_promotion(store.as_image(), MemberId(2)));
    }

    #[test]
    fn member_has_one_successor_and_the_records_say_who_has_made_way() {
        let (mut cluster, mut store) = (Cluster::default(), Store::new());
        let successor = |node, old| {
            let plain = addition(node, false);
            let json = String::from_utf8(plain.context.to_vec()).unwrap();
            let context = add_marks(json, Some(MemberId(old)), false).into();
            ConfChange { kind: ConfChangeKind::AddLearner, context, ..plain }
        };
        let with_kind = |kind, node| ConfChange { kind, ..addition(node, false) };
        let removal = |node| with_kind(ConfChangeKind::RemoveNode, node);
        let refused = Err(ConfChangeError::NotFound);
        for (change, result, pairs, replaced) in [
            (addition(1, false), Ok(()), &[][..], &[][..]),
            (addition(2, false), Ok(()), &[], &[]),
            (successor(3, 9), refused.clone(), &[], &[]),
            (successor(3, 1), Ok(()), &[(3, 1)], &[]),
            (successor(4, 1), refused.clone(), &[(3, 1)], &[]),
            (successor(4, 3), refused, &[(3, 1)], &[]),
            (with_kind(ConfChangeKind::UpdateNode, 3), Ok(()), &[(3, 1)], &[]),
            (removal(3), Ok(()), &[], &[3]),
            (successor(4, 1), Ok(()), &[(4, 1)], &[3]),
            (removal(1), Ok(()), &[], &[1, 3]),
            (addition(4, true), Ok(()), &[], &[1, 3]),
            (removal(4), Ok(()), &[], &[1, 3]),
        ] {
            assert_eq!(cluster.apply_change(&change, &mut store).map(drop), result, "{change:?}");
            let found = cluster.predecessors.iter().map(|(learner, old)| (learner.0, old.0));
            assert_eq!(Vec::from_iter(found), pairs, "{change:?}");
            assert_eq!(Vec::from_iter(cluster.replaced.iter().map(|id| id.0)), replaced);
            assert_eq!(Cluster::from_image(store.as_image()), cluster, "{change:?}");
        }
    }

    /// The member that proposes a voter may not have applied the entry that ends mixed mode yet.
    #[test]
    fn voter_is_added_as_learner_after_leaving_mixed_mode() {
        let mut cluster = Cluster::default();
        let mut store = Store::new();
        let mut apply_change = |cluster: &mut Cluster, change: &ConfChange| {
            cluster.apply_change(change, &mut store).map(|applied| applied.raft)
        };
        let voter = |node| Ok(Some(MemberChange::AddVoter(MemberId(node))));
        assert_eq!(apply_change(&mut cluster, &addition(1, false)), voter(1));
        cluster.nonce = Some(Nonce::new(&[1; 32]));
        let learner = Ok(Some(MemberChange::AddLearner(MemberId(2))));
        assert_eq!(apply_change(&mut cluster, &addition(2, false)), learner);
        assert!(cluster.members[&MemberId(2)].learner);
        assert_eq!(apply_change(&mut cluster, &addition(2, true)), voter(2));
        assert!(!cluster.members[&MemberId(2)].learner);
    }
}
