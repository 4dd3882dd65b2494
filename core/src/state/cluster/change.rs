//! Changes of the membership, judged when they are applied.
//!
//! Every member judges a change against the same state at the same index, so all of them carry it
//! out or none does.

use alloc::string::String;
use alloc::vec::Vec;

use super::Cluster;
use super::json::{ConfChangeContext, RaftAttributes};
use super::learner::{is_manual, is_marked, mark_manual};
use super::record::{MEMBERS_DIR, REMOVED_DIR, raft_attributes_path};
use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::base::url::Url;
use crate::raft;
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};
use crate::state::v2::store::{Store, StoreChange};

/// Why a change is not carried out.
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
    /// The cluster has as many learners as it may have.
    #[error("membership: too many learner members in cluster")]
    TooManyLearners,
    /// The change is incomplete, or contradicts itself.
    #[error("membership: {0}")]
    Malformed(String),
}

/// The most learners at a time in a mixed cluster, as in etcd 3.4.
const MAX_LEARNERS_MIXED: usize = 1;

/// The most learners at a time where all members are Quorate: each of them is sent the whole state.
const MAX_LEARNERS: usize = 8;

/// What a change did.
#[derive(Clone, Debug)]
pub struct AppliedChange {
    /// What it means for Raft, if anything.
    pub raft: Option<raft::MemberChange>,
    /// What it wrote to the store.
    pub writes: Vec<StoreChange>,
}

impl Cluster {
    /// Carries a change out, in the records and in the store.
    ///
    /// # Errors
    /// The change contradicts the membership; nothing was changed.
    pub fn apply_change(
        &mut self,
        change: &ConfChange,
        store: &mut Store,
    ) -> Result<AppliedChange, ConfChangeError> {
        let id = change.node;
        if self.removed.contains(&id) {
            return Err(ConfChangeError::Removed);
        }
        let manual = is_marked(&change.context) || is_manual(store.as_image(), id);
        match change.kind {
            ConfChangeKind::RemoveNode => self.remove(id, store),
            ConfChangeKind::UpdateNode => self.update(context(change)?.member, manual, store),
            ConfChangeKind::AddNode | ConfChangeKind::AddLearner => {
                let ConfChangeContext { mut member, promote } = context(change)?;
                if promote {
                    return self.promote(id, store);
                }
                // The member that proposed a voter may not have known that all members are Quorate
                // by then.
                member.learner = self.nonce.is_some() || change.kind == ConfChangeKind::AddLearner;
                if planted!(AddAsVoter) {
                    member.learner = false;
                }
                self.add(member, manual, store)
            }
        }
    }

    fn add(
        &mut self,
        member: Member,
        manual: bool,
        store: &mut Store,
    ) -> Result<AppliedChange, ConfChangeError> {
        if self.members.contains_key(&member.id) {
            return Err(ConfChangeError::IdExists);
        }
        self.check_urls(member.id, &member.peer_urls)?;
        let learners = self.iter().filter(|member| member.learner).count();
        let limit = if self.nonce.is_some() { MAX_LEARNERS } else { MAX_LEARNERS_MIXED };
        if member.learner && learners >= limit {
            return Err(ConfChangeError::TooManyLearners);
        }
        let writes = write_raft_attributes(&member, manual, store, WriteMode::Create);
        let change = if member.learner {
            raft::MemberChange::AddLearner(member.id)
        } else {
            raft::MemberChange::AddVoter(member.id)
        };
        self.members.insert(member.id, member);
        Ok(AppliedChange { raft: Some(change), writes })
    }

    fn update(
        &mut self,
        update: Member,
        manual: bool,
        store: &mut Store,
    ) -> Result<AppliedChange, ConfChangeError> {
        self.check_urls(update.id, &update.peer_urls)?;
        let member = self.members.get_mut(&update.id).ok_or(ConfChangeError::NotFound)?;
        member.peer_urls = update.peer_urls;
        let writes = write_raft_attributes(member, manual, store, WriteMode::Update);
        Ok(AppliedChange { raft: None, writes })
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
        let writes = write_raft_attributes(member, false, store, WriteMode::Update);
        Ok(AppliedChange { raft: Some(raft::MemberChange::AddVoter(id)), writes })
    }

    fn remove(
        &mut self,
        id: MemberId,
        store: &mut Store,
    ) -> Result<AppliedChange, ConfChangeError> {
        self.members.remove(&id).ok_or(ConfChangeError::NotFound)?;
        self.removed.insert(id);
        let deleted = store.delete(&alloc::format!("{MEMBERS_DIR}/{id}"), true, true);
        let tombstone = store.create(&alloc::format!("{REMOVED_DIR}/{id}"), Some(b""), None);
        let writes = deleted.into_iter().chain(tombstone).collect();
        Ok(AppliedChange { raft: Some(raft::MemberChange::Remove(id)), writes })
    }

    fn check_urls(&self, id: MemberId, urls: &[Url]) -> Result<(), ConfChangeError> {
        let mut others = self.members.values().filter(|member| member.id != id);
        let taken = others.any(|member| member.peer_urls.iter().any(|url| urls.contains(url)));
        if taken { Err(ConfChangeError::UrlExists) } else { Ok(()) }
    }
}

fn context(change: &ConfChange) -> Result<ConfChangeContext, ConfChangeError> {
    let context = ConfChangeContext::decode(&change.context)
        .map_err(|e| ConfChangeError::Malformed(alloc::format!("{e}")))?;
    if context.member.id != change.node {
        return Err(ConfChangeError::Malformed("the context has another member ID".into()));
    }
    Ok(context)
}

#[derive(Clone, Copy)]
enum WriteMode {
    Create,
    Update,
}

fn write_raft_attributes(
    member: &Member,
    manual: bool,
    store: &mut Store,
    mode: WriteMode,
) -> Vec<StoreChange> {
    let attributes =
        RaftAttributes { peer_urls: member.peer_urls.clone(), learner: member.learner };
    let path = raft_attributes_path(member.id);
    let text = attributes.encode();
    let text = if manual && member.learner { mark_manual(text) } else { text };
    let written = match mode {
        WriteMode::Create => store.create(&path, Some(text.as_bytes()), None),
        WriteMode::Update => {
            store.update(&path, text.as_bytes(), crate::state::v2::store::Ttl::default())
        }
    };
    // No client can reach this directory, so the records always match the members, and a write does
    // not fail.
    written.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::state::cluster::identity::Nonce;

    fn addition(node: u64, promote: bool) -> ConfChange {
        let peer_urls = vec![Url::parse(&alloc::format!("http://n{node}:2380")).unwrap()];
        let (id, name, client_urls) = (MemberId(node), String::new(), Vec::new());
        let member = Member { id, name, peer_urls, client_urls, learner: false };
        let context = ConfChangeContext { member, promote }.encode().into();
        ConfChange { id: 1, kind: ConfChangeKind::AddNode, node: id, context }
    }

    #[test]
    fn manual_promotion_mark_survives_update_until_promotion() {
        let (mut cluster, mut store) = (Cluster::default(), Store::new());
        cluster.nonce = Some(Nonce::new(&[1; 32]));
        let plain = addition(1, false);
        let context = mark_manual(String::from_utf8(plain.context.to_vec()).unwrap()).into();
        let add = ConfChange { kind: ConfChangeKind::AddLearner, context, ..plain };
        let update = ConfChange { kind: ConfChangeKind::UpdateNode, ..plain };
        for (change, manual) in [(add, true), (update, true), (addition(1, true), false)] {
            cluster.apply_change(&change, &mut store).unwrap();
            assert_eq!(is_manual(store.as_image(), MemberId(1)), manual, "{change:?}");
            assert_eq!(Cluster::from_image(store.as_image()).members, cluster.members);
        }
        cluster.apply_change(&addition(2, false), &mut store).unwrap();
        assert!(!is_manual(store.as_image(), MemberId(2)));
    }

    /// The member that proposes an addition may have applied less than the leader has written.
    #[test]
    fn voter_is_added_as_learner_after_leaving_mixed_mode() {
        let (mut cluster, mut store) = (Cluster::default(), Store::new());
        let mut apply_change = |cluster: &mut Cluster, change: &ConfChange| {
            cluster.apply_change(change, &mut store).map(|applied| applied.raft)
        };
        let voter = |node| Ok(Some(raft::MemberChange::AddVoter(MemberId(node))));
        assert_eq!(apply_change(&mut cluster, &addition(1, false)), voter(1));
        cluster.nonce = Some(Nonce::new(&[1; 32]));
        let learner = Ok(Some(raft::MemberChange::AddLearner(MemberId(2))));
        assert_eq!(apply_change(&mut cluster, &addition(2, false)), learner);
        assert!(cluster.members[&MemberId(2)].learner);
        assert_eq!(apply_change(&mut cluster, &addition(2, true)), voter(2));
        assert!(!cluster.members[&MemberId(2)].learner);
    }
}
