//! Validates v3 requests, as far as that needs no state.
//!
//! Clients see which error comes first, so the order is etcd's: the message [`size`], admission,
//! the space quota, the [`fields`], the user, and the size of the log entry.

mod overlap;

use alloc::string::String;

use super::code::GrpcCode;
use super::error::RpcError;
use super::request::RpcRequest;
use super::status::Status;
use crate::api::v2::members::change::parse_peer_urls;
use crate::proto::kv::{
    Operation, PutRequest, RangeRequest, RequestOp, SortOrder, SortTarget, TxnRequest,
};
use crate::proto::lock::{ProclaimRequest, ResignRequest};
use crate::proto::maintenance::{AlarmAction, AlarmRequest, AlarmType};

/// The maximum nesting of transactions. It is well below the protobuf decoder's limit of about 50,
/// so that an accepted entry can always be read back from the log.
pub(crate) const MAX_TXN_DEPTH: usize = 32;

/// The configurable limits on requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestLimits {
    /// `-max-request-bytes`: the maximum size of a log entry.
    pub request_bytes: usize,
    /// `-max-txn-ops`: the maximum number of operations in each list of a transaction.
    pub txn_operations: usize,
}

impl Default for RequestLimits {
    fn default() -> Self {
        Self { request_bytes: 3 << 19, txn_operations: 128 }
    }
}

impl RequestLimits {
    /// The maximum message size. It exceeds the limit on log entries, so that most oversized
    /// requests get that limit's clearer error.
    pub const fn message_bytes(&self) -> usize {
        self.request_bytes.saturating_add(512 << 10)
    }
}

/// Checks the size of a message that did not come in a [frame](super::frame).
///
/// # Errors
/// The message is too large.
pub fn size(request: &RpcRequest, limits: &RequestLimits) -> Result<(), Status> {
    let len = request.encoded_len();
    let limit = limits.message_bytes();
    if len > limit { Err(Status::message_too_large(len, limit)) } else { Ok(()) }
}

/// Checks the size of a log entry before it is proposed.
///
/// # Errors
/// The entry is too large.
pub(crate) const fn entry_size(len: usize, limits: &RequestLimits) -> Result<(), RpcError> {
    if len > limits.request_bytes { Err(RpcError::RequestTooLarge) } else { Ok(()) }
}

/// Validates the fields of a request.
///
/// # Errors
/// A field is missing or invalid.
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
        RpcRequest::MemberAdd(request) => urls(&request.peer_ur_ls)?,
        RpcRequest::MemberUpdate(request) => urls(&request.peer_ur_ls)?,
        RpcRequest::UserAdd(request) => name(&request.name)?,
        RpcRequest::RoleAdd(request) => name(&request.name)?,
        RpcRequest::Alarm(request) => alarm(*request)?,
        RpcRequest::Unlock(request) => key(&request.key)?,
        RpcRequest::Proclaim(ProclaimRequest { leader: None, .. })
        | RpcRequest::Resign(ResignRequest { leader: None }) => return Err(Status::NO_LEADER_KEY),
        _ => {}
    }
    Ok(())
}

/// User and role names become bbolt keys in `etcdctl snapshot save`, so bbolt's limit applies.
fn name(name: &str) -> Result<(), Status> {
    const MAX_KEY_BYTES: usize = 32_768;
    if name.len() > MAX_KEY_BYTES {
        return Err(Status::new(GrpcCode::InvalidArgument, "the name has more than 32768 bytes"));
    }
    Ok(())
}

pub(super) const fn key(key: &[u8]) -> Result<(), RpcError> {
    if key.is_empty() { Err(RpcError::EmptyKey) } else { Ok(()) }
}

fn range(request: &RangeRequest) -> Result<(), RpcError> {
    key(&request.key)?;
    let valid =
        SortOrder::is_valid(request.sort_order) && SortTarget::is_valid(request.sort_target);
    if valid { Ok(()) } else { Err(RpcError::InvalidSortOption) }
}

/// `RangeStream` sends keys only in key order. `Unimplemented` makes clients fall back to `Range`.
fn streamable(request: &RangeRequest) -> Result<(), Status> {
    let by_key =
        request.sort_order() == SortOrder::Ascend && request.sort_target() == SortTarget::Key;
    let refused = if request.sort_order() != SortOrder::None && !by_key {
        "RangeStream does not support custom sort orders"
    } else if has_revision_filter(request) {
        "RangeStream does not support revision filters"
    } else {
        return Ok(());
    };
    Err(Status::new(GrpcCode::Unimplemented, refused))
}

const fn has_revision_filter(request: &RangeRequest) -> bool {
    request.min_mod_revision != 0
        || request.max_mod_revision != 0
        || request.min_create_revision != 0
        || request.max_create_revision != 0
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

/// Checks a transaction with at most `max_ops` operations per list and `levels` nested levels.
fn txn(request: &TxnRequest, max_ops: usize, levels: usize) -> Result<(), RpcError> {
    let TxnRequest { compare, success, failure } = request;
    let longest = compare.len().max(success.len()).max(failure.len());
    // Nested transactions get the rest of the allowance.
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

fn urls(urls: &[String]) -> Result<(), RpcError> {
    let valid = !urls.is_empty() && parse_peer_urls(urls).is_ok();
    if valid { Ok(()) } else { Err(RpcError::InvalidMemberUrls) }
}

/// An unknown action crashes an etcd 3.4 member, so it must not get into the log.
fn alarm(request: AlarmRequest) -> Result<(), Status> {
    if AlarmAction::is_valid(request.action) && AlarmType::is_valid(request.alarm) {
        return Ok(());
    }
    Err(Status::new(GrpcCode::InvalidArgument, "etcdserver: unknown action or kind of alarm"))
}

#[cfg(test)]
mod tests;
