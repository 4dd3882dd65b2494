//! The differences between how Quorate and etcd apply a v3 request.
//!
//! A migrating cluster must reach etcd's state, so it follows the last patch release of its cluster
//! version. Only *whether* a request is refused matters, not the error. A Quorate member still
//! gives its own clients Quorate's stricter responses: it checks their requests before it proposes
//! them (`api/v3/call/migration.rs`).
//!
//! Source: `server/etcdserver/apply*` and `server/auth/store.go` of etcd 3.5.33, 3.6.14 and 3.7.1.

use alloc::vec::Vec;

use super::State;
use crate::base::id::LogId;
use crate::proto::kv::{Operation, PutRequest, RequestOp, TxnRequest};
use crate::proto::log::{Proposal, RequestHeader};
use crate::proto::maintenance::AlarmType;
use crate::state::v2;
use crate::state::v3::auth::{AuthError, Users, password};

/// The key through which Kubernetes API servers agree on the next compaction.
const COMPACTION_KEY: &[u8] = b"compact_rev_key";

/// The longest value of that key, a revision, that a full store still accepts.
const MAX_REVISION_LEN: usize = 32;

/// The rules by which a state applies v3 requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rules {
    /// The cluster is not migrating.
    Quorate,
    /// The cluster is migrating from etcd.
    Etcd,
}

impl State {
    /// Returns the keys of a lease that decide whether `caller` may write all of them.
    pub(super) fn deciding_keys(&self, caller: &RequestHeader, lease: i64) -> Vec<&[u8]> {
        let (keys, users) = (self.keys.as_image(), self.users.as_image());
        if !users.enabled() {
            return Vec::new();
        }
        users.deciding_keys(&caller.username, |from| keys.lease_key_from(lease, from))
    }
}

impl Rules {
    pub(super) fn of(state: &State) -> Self {
        plant!(ApplyOwnRules, return Self::Quorate);
        if state.is_migrating() { Self::Etcd } else { Self::Quorate }
    }

    /// Checks the user's permissions.
    pub(super) fn authorize(
        self,
        state: &State,
        header: &RequestHeader,
        proposal: &Proposal,
    ) -> Result<(), AuthError> {
        let users = state.users.as_image();
        let keys_of = |lease| state.deciding_keys(header, lease);
        match self {
            Self::Quorate => users.authorize(header, proposal, keys_of),
            Self::Etcd if has_alarm_in_3_5(state) => Ok(()),
            Self::Etcd => users.authorize_as_etcd(header, proposal, state.strips_ranges(), keys_of),
        }
    }

    /// Whether the alarm `CORRUPT` refuses a request.
    pub(crate) const fn refuses_if_corrupt(self, proposal: &Proposal) -> bool {
        match self {
            // To disarm an alarm, an administrator must be able to log in, possibly after
            // `quorate reset-root`.
            Self::Quorate => !matches!(
                proposal,
                Proposal::Alarm(_)
                    | Proposal::Authenticate(_)
                    | Proposal::Sessions(_)
                    | Proposal::UserChangePassword(_)
            ),
            Self::Etcd => matches!(
                proposal,
                Proposal::Put(_)
                    | Proposal::DeleteRange(_)
                    | Proposal::Txn(_)
                    | Proposal::Compaction(_)
                    | Proposal::LeaseGrant(_)
                    | Proposal::LeaseRevoke(_)
            ),
        }
    }

    /// Whether the alarm `NOSPACE` refuses a request.
    pub(super) fn refuses_if_full(self, proposal: &Proposal) -> bool {
        plant!(RefuseDeletionWhenFull if matches!(proposal, Proposal::DeleteRange(_)), return true);
        match (self, proposal) {
            (Self::Etcd, Proposal::Txn(txn)) => has_put(txn, |_| true),
            _ => may_grow(proposal),
        }
    }

    /// Removes the ranges that must not fail a transaction, and returns whether there were any.
    ///
    /// Up to 3.6, an etcd member without a waiting client skips the ranges that are not nested. Those
    /// members are the majority, so a waiting client must make no difference here.
    pub(super) fn skip_unreadable_ranges(self, proposal: &mut Proposal, state: &State) -> bool {
        let (Self::Etcd, Proposal::Txn(txn)) = (self, proposal) else { return false };
        if !state.strips_ranges() {
            return false;
        }
        let keys = state.keys.as_image();
        let is_readable = |operation: &RequestOp| match &operation.request {
            Some(Operation::Range(range)) if range.revision != 0 => {
                (keys.compacted()..=keys.revision()).contains(&range.revision)
            }
            _ => true,
        };
        let before = txn.success.len() + txn.failure.len();
        txn.success.retain(is_readable);
        txn.failure.retain(is_readable);
        txn.success.len() + txn.failure.len() < before
    }

    /// Returns the number in the token that the login at `index` issues.
    pub(super) const fn token_index(self, index: u64) -> u64 {
        match self {
            Self::Quorate => index,
            Self::Etcd => index.saturating_sub(1),
        }
    }

    /// Applies the change of users, roles or permissions in the entry `id`.
    pub(super) fn change_users(
        self,
        users: &mut Users,
        proposal: &Proposal,
        id: LogId,
    ) -> Option<Result<(), AuthError>> {
        match (self, proposal) {
            (Self::Quorate, _) => users.change(proposal),
            (Self::Etcd, Proposal::RoleGrantPermission(request)) => {
                Some(users.grant_permission_as_etcd(request))
            }
            (Self::Etcd, _) => {
                // The salt must be unique, and equal on all members.
                let salt = (u128::from(id.term) << 64 | u128::from(id.index)).to_be_bytes();
                let hash = |text: &str| v2::auth::password::hash(text, salt);
                users.change(&password::as_in_etcd(proposal.clone(), hash))
            }
        }
    }
}

/// Whether the members of etcd check no permissions. When etcd 3.5 applies an alarm, it replaces
/// its checks by those of the alarm, until the alarm is disarmed or the member restarts.
fn has_alarm_in_3_5(state: &State) -> bool {
    (state.alarms.has(AlarmType::Nospace) || state.alarms.has(AlarmType::Corrupt))
        && !state.follows_3_6()
}

/// Whether a v3 request may grow the store. The write that precedes a compaction by Kubernetes
/// does not count, because only a compaction frees space.
pub(crate) fn may_grow(proposal: &Proposal) -> bool {
    match proposal {
        Proposal::Put(_) | Proposal::LeaseGrant(_) => true,
        Proposal::Txn(txn) => {
            has_put(txn, |put| put.key != COMPACTION_KEY || put.value.len() > MAX_REVISION_LEN)
        }
        _ => false,
    }
}

/// Whether a transaction, or one nested in it, has a put that satisfies `predicate`.
pub(crate) fn has_put(txn: &TxnRequest, mut predicate: impl FnMut(&PutRequest) -> bool) -> bool {
    let mut stack = Vec::from([txn]);
    while let Some(txn) = stack.pop() {
        for RequestOp { request } in txn.success.iter().chain(&txn.failure) {
            match request {
                Some(Operation::Put(put)) if predicate(put) => return true,
                Some(Operation::Txn(txn)) => stack.push(txn),
                _ => {}
            }
        }
    }
    false
}

#[cfg(test)]
mod tests;
