//! Decides whether a log entry has its true effect on a state that lacks some records.

use alloc::vec::Vec;

use crate::proto::kv::{
    Compare, CompareTarget, DeleteRangeRequest, Operation, PutRequest, TxnRequest,
};
use crate::proto::log::{Proposal, RaftRequest};
use crate::raft::{Entry, EntryKind};
use crate::state::entry::request::EntryRequest;
use crate::state::machine::State;
use crate::state::span::KeySpan;
use crate::state::v3::keyspace::KeyspaceImage;
use crate::state::v3::keyspace::segment::salvage::RecordDamage;

pub(super) fn request_of(entry: &Entry) -> Option<EntryRequest> {
    let has_request = entry.kind == EntryKind::Normal && !entry.data.is_empty();
    has_request.then(|| EntryRequest::decode(&entry.data).ok())?
}

/// One way in which a v3 request uses the keyspace.
pub(super) enum KeyUse<'a> {
    Put(&'a PutRequest),
    Delete(&'a DeleteRangeRequest),
    Revoke(i64),
    Compare(&'a Compare),
    /// A range at a given revision, which fails its transaction if that revision is unavailable.
    PastRead,
}

/// Returns all uses by a request, in both branches of its transactions.
pub(super) fn key_uses(request: &RaftRequest) -> Vec<KeyUse<'_>> {
    let mut uses = Vec::new();
    let mut txns: Vec<&TxnRequest> = Vec::new();
    match &request.proposal {
        Some(Proposal::Put(put)) => uses.push(KeyUse::Put(put)),
        Some(Proposal::DeleteRange(delete)) => uses.push(KeyUse::Delete(delete)),
        Some(Proposal::LeaseRevoke(revoke)) => uses.push(KeyUse::Revoke(revoke.id)),
        Some(Proposal::Txn(txn)) => txns.push(txn),
        _ => {}
    }
    while let Some(txn) = txns.pop() {
        uses.extend(txn.compare.iter().map(KeyUse::Compare));
        for operation in txn.success.iter().chain(&txn.failure) {
            match &operation.request {
                Some(Operation::Put(put)) => uses.push(KeyUse::Put(put)),
                Some(Operation::DeleteRange(delete)) => uses.push(KeyUse::Delete(delete)),
                Some(Operation::Txn(nested)) => txns.push(nested),
                Some(Operation::Range(range)) if range.revision != 0 => uses.push(KeyUse::PastRead),
                Some(Operation::Range(_)) | None => {}
            }
        }
    }
    uses
}

/// The lost data on which the effect of a request depends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Dependency {
    /// A key that may be missing or outdated.
    Key,
    /// A damaged value. The request must not be applied: it would use the placeholder.
    Value,
}

/// Follows the requests that are applied after a damaged checkpoint.
pub(super) struct DependencyCheck<'a> {
    damage: &'a RecordDamage,
    loaded: KeyspaceImage,
    /// A deletion takes a revision only if it finds a key, so unknown keys can shift revisions.
    has_exact_revision: bool,
}

impl<'a> DependencyCheck<'a> {
    pub(super) const fn new(damage: &'a RecordDamage, loaded: KeyspaceImage) -> Self {
        Self { damage, loaded, has_exact_revision: true }
    }

    /// Checks the next request, before it is applied to `state`.
    pub(super) fn check(&mut self, state: &State, request: &RaftRequest) -> Option<Dependency> {
        if self.damage.is_empty() {
            return None;
        }
        let knows = |key, end| self.damage.knows_keys(&self.loaded, KeySpan::new(key, end));
        let lacks_value =
            |key, end| self.damage.lacks_value(state.keys.as_image(), KeySpan::new(key, end));
        let knows_all = self.damage.unverified.is_empty();
        let header = request.header.clone().unwrap_or_default();
        let permissions = state.users.as_image().permissions_of(&header);
        // Whether other users than root may use a lease depends on its keys.
        let knows_access = knows_all || permissions.is_ok_and(|it| it.may_administer().is_ok());
        let mut stays_exact = self.has_exact_revision;
        let dependency = |key_use| {
            let is_known = match key_use {
                KeyUse::Put(put) if put.ignore_value && lacks_value(&put.key, &[]) => {
                    return Some(Dependency::Value);
                }
                KeyUse::Compare(it)
                    if it.target() == CompareTarget::Value
                        && lacks_value(&it.key, &it.range_end) =>
                {
                    return Some(Dependency::Value);
                }
                KeyUse::Put(put) => {
                    let reads_key = put.ignore_value || put.ignore_lease;
                    (!reads_key || knows(&put.key, &[])) && (put.lease == 0 || knows_access)
                }
                KeyUse::Compare(it) => self.has_exact_revision && knows(&it.key, &it.range_end),
                KeyUse::PastRead => self.has_exact_revision,
                KeyUse::Delete(delete) => {
                    stays_exact &= knows(&delete.key, &delete.range_end);
                    true
                }
                KeyUse::Revoke(_) => {
                    stays_exact &= knows_all;
                    knows_access
                }
            };
            (!is_known).then_some(Dependency::Key)
        };
        let found = key_uses(request).into_iter().filter_map(dependency).max();
        self.has_exact_revision = stays_exact;
        found
    }
}
