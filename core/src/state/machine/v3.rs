//! Applies v3 requests: authorization first, then the alarms, then the request itself.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Applied, State};
use crate::base::time::{Duration, WallTime};
use crate::proto::auth::AuthenticateResponse;
use crate::proto::kv::{
    DeleteRangeResponse, Operation, PutRequest, PutResponse, RequestOp, TxnRequest, TxnResponse,
};
use crate::proto::lease::LeaseGrantResponse;
use crate::proto::log::{Proposal, RaftRequest, RequestHeader};
use crate::proto::maintenance::{AlarmMember, AlarmType};
use crate::state::v3::auth::{AuthError, internal_header};
use crate::state::v3::keyspace::{KeyChange, KeyspaceError, KeyspaceImage, Lease, WriteResult};

/// The key through which Kubernetes API servers agree on the next compaction.
const COMPACTION_KEY: &[u8] = b"compact_rev_key";

/// The longest value of that key, a revision, that a full store still accepts.
const MAX_REVISION_LEN: usize = 32;

/// The effect of a v3 request that was executed.
#[derive(Debug)]
pub(crate) enum V3Change {
    Put(WriteResult<PutResponse>),
    DeleteRange(WriteResult<DeleteRangeResponse>),
    /// A transaction counts as executed even if it fails.
    Txn(Result<WriteResult<TxnResponse>, KeyspaceError>),
    Compaction {
        revision: i64,
    },
    LeaseGrant {
        lease: i64,
        response: LeaseGrantResponse,
    },
    LeaseRevoke {
        lease: i64,
        deleted: Result<Vec<KeyChange>, KeyspaceError>,
    },
    Alarm(Vec<AlarmMember>),
    Authenticate(AuthenticateResponse),
    /// The request has no result to report.
    Done,
}

/// Why a v3 request had no effect.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Rejection {
    #[error(transparent)]
    Keys(#[from] KeyspaceError),
    #[error(transparent)]
    Auth(#[from] AuthError),
    #[error("mvcc: database space exceeded")]
    NoSpace,
    #[error("corrupt cluster")]
    Corrupt,
}

#[deny(clippy::wildcard_enum_match_arm)]
impl State {
    pub(super) fn apply_v3(
        &mut self,
        index: u64,
        request: RaftRequest,
        wants_response: impl FnOnce(u64, &Proposal, &KeyspaceImage) -> bool,
    ) -> Applied {
        let Some(mut proposal) = request.proposal else { return Applied::Nothing };
        let header = request.header.unwrap_or_default();
        let id = header.id;
        if let Proposal::LeaseCheckpoint(request) = &proposal {
            self.keys.checkpoint(request);
            return Applied::LeaseCheckpoint { id };
        }
        if let Err(rejection) = self.admit(&header, &proposal) {
            return Applied::V3 { id, result: Err(rejection), has_response: true };
        }
        let has_response = wants_response(id, &proposal, self.keys.as_image());
        if !has_response {
            omit_values(&mut proposal);
        }
        Applied::V3 { id, result: self.execute(index, &header, &proposal), has_response }
    }

    /// Checks the user's permissions and the alarms.
    fn admit(&self, header: &RequestHeader, proposal: &Proposal) -> Result<(), Rejection> {
        let keys_of = |id| self.keys.as_image().lease(id).into_iter().flat_map(Lease::keys);
        self.users.as_image().authorize(header, proposal, keys_of)?;
        // To disarm an alarm, an administrator must be able to log in, possibly after
        // `quorate reset-root`.
        let is_exempt = matches!(
            proposal,
            Proposal::Alarm(_)
                | Proposal::Authenticate(_)
                | Proposal::Sessions(_)
                | Proposal::UserChangePassword(_)
        );
        if !is_exempt && self.alarms.has(AlarmType::Corrupt) {
            return Err(Rejection::Corrupt);
        }
        if may_grow(proposal) && self.alarms.has(AlarmType::Nospace) {
            return Err(Rejection::NoSpace);
        }
        Ok(())
    }

    fn execute(
        &mut self,
        index: u64,
        header: &RequestHeader,
        proposal: &Proposal,
    ) -> Result<V3Change, Rejection> {
        Ok(match proposal {
            Proposal::Put(put) => V3Change::Put(self.keys.put(put)?),
            Proposal::DeleteRange(delete) => V3Change::DeleteRange(self.keys.delete_range(delete)),
            Proposal::Txn(txn) => V3Change::Txn(self.keys.txn(txn)),
            Proposal::Compaction(request) => {
                self.keys.compact(request)?;
                V3Change::Compaction { revision: request.revision }
            }
            Proposal::LeaseGrant(request) => {
                V3Change::LeaseGrant { lease: request.id, response: self.keys.grant(request)? }
            }
            Proposal::LeaseRevoke(request) => {
                let deleted = self.keys.revoke(request).map(|revoked| revoked.changes);
                V3Change::LeaseRevoke { lease: request.id, deleted }
            }
            Proposal::Alarm(request) => {
                let alarms = Arc::make_mut(&mut self.alarms);
                if *header == (RequestHeader { id: header.id, ..internal_header() }) {
                    V3Change::Alarm(alarms.apply_automatic(request))
                } else {
                    V3Change::Alarm(alarms.apply(request))
                }
            }
            Proposal::Authenticate(request) => {
                let time = WallTime::from_unix_nanos(request.time);
                V3Change::Authenticate(self.users.log_in(request, header, index, time)?)
            }
            Proposal::Sessions(request) => {
                let time = WallTime::from_unix_nanos(request.time);
                self.users.renew_sessions(request.logins.iter().copied(), time);
                self.users.expire_sessions(time, Duration::from_secs(request.ttl));
                V3Change::Done
            }
            Proposal::AuthEnable(_)
            | Proposal::AuthDisable(_)
            | Proposal::UserAdd(_)
            | Proposal::UserDelete(_)
            | Proposal::UserChangePassword(_)
            | Proposal::UserGrantRole(_)
            | Proposal::UserRevokeRole(_)
            | Proposal::RoleAdd(_)
            | Proposal::RoleDelete(_)
            | Proposal::RoleGrantPermission(_)
            | Proposal::RoleRevokePermission(_) => {
                self.users.change(proposal).transpose()?;
                V3Change::Done
            }
            // Reads change nothing, and Quorate never logs them. `LeaseCheckpoint` and `V2` are
            // handled before this function is called.
            Proposal::Range(_)
            | Proposal::UserGet(_)
            | Proposal::UserList(_)
            | Proposal::RoleGet(_)
            | Proposal::RoleList(_)
            | Proposal::LeaseCheckpoint(_)
            | Proposal::V2(_) => V3Change::Done,
        })
    }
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
pub(crate) fn has_put(txn: &TxnRequest, predicate: impl Fn(&PutRequest) -> bool) -> bool {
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

/// Makes a write return no keys or values, which might have to be read from disk.
fn omit_values(proposal: &mut Proposal) {
    let mut stack = match proposal {
        Proposal::Put(put) => return put.prev_kv = false,
        Proposal::DeleteRange(delete) => return delete.prev_kv = false,
        Proposal::Txn(txn) => Vec::from([txn]),
        _ => return,
    };
    while let Some(txn) = stack.pop() {
        for operation in txn.success.iter_mut().chain(&mut txn.failure) {
            match &mut operation.request {
                Some(Operation::Range(range)) => range.count_only = true,
                Some(Operation::Put(put)) => put.prev_kv = false,
                Some(Operation::DeleteRange(delete)) => delete.prev_kv = false,
                Some(Operation::Txn(txn)) => stack.push(txn),
                None => {}
            }
        }
    }
}
