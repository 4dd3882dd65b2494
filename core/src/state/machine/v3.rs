//! Applies v3 requests: authorization first, then the alarms, then the request itself.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::rules::Rules;
use super::{Applied, State};
use crate::base::id::LogId;
use crate::base::time::{Duration, WallTime};
use crate::proto::auth::AuthenticateResponse;
use crate::proto::kv::{DeleteRangeResponse, Operation, PutResponse, TxnResponse};
use crate::proto::lease::LeaseGrantResponse;
use crate::proto::log::{Proposal, RaftRequest, RequestHeader};
use crate::proto::maintenance::{AlarmMember, AlarmType};
use crate::state::v3::auth::{AuthError, internal_header};
use crate::state::v3::keyspace::{KeyspaceError, KeyspaceImage, WriteSummary};

/// The effect of a v3 request that was executed.
#[derive(Clone, Debug)]
pub(crate) enum V3Change {
    Put(WriteSummary<PutResponse>),
    DeleteRange(WriteSummary<DeleteRangeResponse>),
    /// A transaction counts as executed even if it fails.
    Txn(Result<WriteSummary<TxnResponse>, KeyspaceError>),
    Compaction {
        revision: i64,
    },
    LeaseGrant {
        lease: i64,
        response: LeaseGrantResponse,
    },
    LeaseRevoke {
        lease: i64,
        /// The number of keys.
        deleted: Result<u64, KeyspaceError>,
    },
    Alarm(Vec<AlarmMember>),
    Authenticate(AuthenticateResponse),
    /// The sessions of these logins were renewed.
    Sessions(Vec<u64>),
    /// The request has no result to report.
    Done,
}

/// Why a v3 request had no effect.
#[derive(Clone, Debug, thiserror::Error)]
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
            return Applied::LeaseCheckpoint { id, is_empty: request.checkpoints.is_empty() };
        }
        let rules = Rules::of(self);
        if let Err(rejection) = self.admit(rules, &header, &proposal) {
            return Applied::V3 { id, result: Err(rejection), has_response: true };
        }
        let keys = self.keys.as_image();
        let has_response = !rules.skip_unreadable_ranges(&mut proposal, self)
            && wants_response(id, &proposal, keys);
        if !has_response {
            omit_values(&mut proposal);
        }
        Applied::V3 { id, result: self.execute(rules, index, &header, &proposal), has_response }
    }

    /// Checks the user's permissions and the alarms.
    fn admit(
        &self,
        rules: Rules,
        header: &RequestHeader,
        proposal: &Proposal,
    ) -> Result<(), Rejection> {
        rules.authorize(self, header, proposal)?;
        if self.alarms.has(AlarmType::Corrupt) && rules.refuses_if_corrupt(proposal) {
            return Err(Rejection::Corrupt);
        }
        if self.alarms.has(AlarmType::Nospace) && rules.refuses_if_full(proposal) {
            return Err(Rejection::NoSpace);
        }
        Ok(())
    }

    fn execute(
        &mut self,
        rules: Rules,
        index: u64,
        header: &RequestHeader,
        proposal: &Proposal,
    ) -> Result<V3Change, Rejection> {
        Ok(match proposal {
            Proposal::Put(put) => V3Change::Put(self.keys.apply_put(put)?),
            Proposal::DeleteRange(delete) => {
                V3Change::DeleteRange(self.keys.apply_delete_range(delete))
            }
            Proposal::Txn(txn) => V3Change::Txn(self.keys.apply_txn(txn)),
            Proposal::Compaction(request) => {
                self.keys.compact(request)?;
                V3Change::Compaction { revision: request.revision }
            }
            Proposal::LeaseGrant(request) => {
                V3Change::LeaseGrant { lease: request.id, response: self.keys.grant(request)? }
            }
            Proposal::LeaseRevoke(request) => {
                let deleted = self.keys.apply_revoke(request).map(|revoked| revoked.deletions);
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
                let index = rules.token_index(index);
                V3Change::Authenticate(self.users.log_in(request, header, index, time)?)
            }
            Proposal::Sessions(request) => {
                let time = WallTime::from_unix_nanos(request.time);
                self.users.renew_sessions(request.logins.iter().copied(), time);
                self.users.expire_sessions(time, Duration::from_secs(request.ttl));
                V3Change::Sessions(request.logins.clone())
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
                let entry = LogId { term: self.term, index };
                rules.change_users(&mut self.users, proposal, entry).transpose()?;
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
