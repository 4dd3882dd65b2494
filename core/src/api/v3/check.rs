//! Refuses requests that can be refused without the state.
//!
//! etcd checks in this order, and clients see which error comes first: the [`size`] of the message,
//! whether the member serves such requests now, whether there is space, the [`fields`], the user,
//! and the [size of the log entry](entry_size).

mod overlap;

use super::error::RpcError;
use super::request::RpcRequest;
use super::status::{GrpcCode, Status};
use crate::base::url::Url;
pub use crate::compat::api::v3::check::*;
use crate::proto::kv::{
    Operation, PutRequest, RangeRequest, RequestOp, SortOrder, SortTarget, TxnRequest,
};
use crate::proto::maintenance::{AlarmAction, AlarmRequest, AlarmType};

/// How deep transactions can be nested. The reader of protobuf refuses about 50 levels. An entry
/// that was accepted must never be refused when it is read from the log, so the limit is lower.
pub const MAX_TXN_DEPTH: usize = 32;

/// The longest time to live of a lease, in seconds.
const MAX_LEASE_TTL: i64 = 9_000_000_000;

/// What flags limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestLimits {
    /// `-max-request-bytes`: bytes that a log entry may have.
    pub request_bytes: usize,
    /// `-max-txn-ops`: operations in each list of a transaction.
    pub txn_operations: usize,
}

impl Default for RequestLimits {
    fn default() -> Self {
        Self { request_bytes: 3 << 19, txn_operations: 128 }
    }
}

impl RequestLimits {
    /// Bytes that a message may have. It is more than a log entry may have, so that clients get the
    /// clearer error.
    pub const fn message_bytes(&self) -> usize {
        self.request_bytes.saturating_add(512 << 10)
    }
}

/// Checks the size of a message that did not come in a [frame](super::frame).
///
/// # Errors
/// It is too large.
pub fn size(request: &RpcRequest, limits: &RequestLimits) -> Result<(), Status> {
    let (len, limit) = (request.encoded_len(), limits.message_bytes());
    if len > limit { Err(Status::message_too_large(len, limit)) } else { Ok(()) }
}

/// Checks the size of a log entry before it is proposed.
///
/// # Errors
/// It is too large.
pub const fn entry_size(len: usize, limits: &RequestLimits) -> Result<(), RpcError> {
    if len > limits.request_bytes { Err(RpcError::RequestTooLarge) } else { Ok(()) }
}

/// Checks the fields.
///
/// # Errors
/// One is missing, or has a value that no state allows.
pub fn fields(request: &RpcRequest, limits: &RequestLimits) -> Result<(), Status> {
    match request {
        RpcRequest::Range(request) => range(request)?,
        RpcRequest::RangeStream(request) => {
            range(request)?;
            streamable(request)?;
        }
        RpcRequest::Put(request) => put(request)?,
        RpcRequest::DeleteRange(request) => key(&request.key)?,
        RpcRequest::Txn(request) => {
            txn(request, limits.txn_operations, MAX_TXN_DEPTH)?;
            overlap::check(request)?;
        }
        RpcRequest::LeaseGrant(request) if request.ttl > MAX_LEASE_TTL => {
            return Err(RpcError::LeaseTtlTooLarge.into());
        }
        RpcRequest::MemberAdd(request) => urls(&request.peer_ur_ls)?,
        RpcRequest::MemberUpdate(request) => urls(&request.peer_ur_ls)?,
        RpcRequest::UserAdd(request) => name(&request.name)?,
        RpcRequest::RoleAdd(request) => name(&request.name)?,
        RpcRequest::Alarm(request) => alarm(*request)?,
        RpcRequest::Unlock(request) => key(&request.key)?,
        RpcRequest::Proclaim(request) if request.leader.is_none() => {
            return Err(Status::NO_LEADER_KEY);
        }
        RpcRequest::Resign(request) if request.leader.is_none() => {
            return Err(Status::NO_LEADER_KEY);
        }
        _ => {}
    }
    Ok(())
}

/// Names of users and roles are keys in the database that `etcdctl snapshot save` gets.
fn name(name: &str) -> Result<(), Status> {
    /// The limit of bbolt.
    const MAX_KEY_BYTES: usize = 32_768;
    if name.len() > MAX_KEY_BYTES {
        return Err(Status::new(GrpcCode::InvalidArgument, "the name has more than 32768 bytes"));
    }
    Ok(())
}

const fn key(key: &[u8]) -> Result<(), RpcError> {
    if key.is_empty() { Err(RpcError::EmptyKey) } else { Ok(()) }
}

fn range(request: &RangeRequest) -> Result<(), RpcError> {
    key(&request.key)?;
    let sorted = SortOrder::is_valid(request.sort_order);
    if sorted && SortTarget::is_valid(request.sort_target) {
        Ok(())
    } else {
        Err(RpcError::InvalidSortOption)
    }
}

/// Keys that are sent in parts come in their order. The code makes clients ask for the whole range.
fn streamable(request: &RangeRequest) -> Result<(), Status> {
    let by_key =
        request.sort_order() == SortOrder::Ascend && request.sort_target() == SortTarget::Key;
    let RangeRequest { min_mod_revision, max_mod_revision, .. } = *request;
    let RangeRequest { min_create_revision, max_create_revision, .. } = *request;
    let filters = [min_mod_revision, max_mod_revision, min_create_revision, max_create_revision];
    let refused = if request.sort_order() != SortOrder::None && !by_key {
        "RangeStream does not support custom sort orders"
    } else if filters != [0; 4] {
        "RangeStream does not support revision filters"
    } else {
        return Ok(());
    };
    Err(Status::new(GrpcCode::Unimplemented, refused))
}

fn put(request: &PutRequest) -> Result<(), RpcError> {
    key(&request.key)?;
    if request.ignore_value && !request.value.is_empty() {
        return Err(RpcError::ValueProvided);
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(RpcError::LeaseProvided);
    }
    Ok(())
}

/// Checks a transaction whose lists may have `max_ops` operations, and which may have `levels` more
/// levels below it.
fn txn(request: &TxnRequest, max_ops: usize, levels: usize) -> Result<(), RpcError> {
    let TxnRequest { compare, success, failure } = request;
    let longest = compare.len().max(success.len()).max(failure.len());
    // The transactions in it get what it leaves.
    let left = max_ops.checked_sub(longest).ok_or(RpcError::TooManyOperations)?;
    compare.iter().try_for_each(|compare| key(&compare.key))?;
    success.iter().chain(failure).try_for_each(|op| operation(op, left, levels))
}

fn operation(operation: &RequestOp, max_ops: usize, levels: usize) -> Result<(), RpcError> {
    match operation.request.as_ref().ok_or(RpcError::KeyNotFound)? {
        Operation::Range(request) => range(request),
        Operation::Put(request) => put(request),
        Operation::DeleteRange(request) => key(&request.key),
        Operation::Txn(request) => {
            txn(request, max_ops, levels.checked_sub(1).ok_or(RpcError::TooManyOperations)?)
        }
    }
}

fn urls<T: AsRef<str>>(urls: &[T]) -> Result<(), RpcError> {
    if !urls.is_empty() && urls.iter().all(|url| Url::parse(url.as_ref()).is_ok()) {
        Ok(())
    } else {
        Err(RpcError::InvalidMemberUrls)
    }
}

/// An unknown action ends the process of a member of etcd 3.4, so it must not get into the log.
fn alarm(request: AlarmRequest) -> Result<(), Status> {
    if AlarmAction::is_valid(request.action) && AlarmType::is_valid(request.alarm) {
        Ok(())
    } else {
        let text = "etcdserver: unknown action or kind of alarm";
        Err(Status::new(GrpcCode::InvalidArgument, text))
    }
}

#[cfg(test)]
mod tests;
