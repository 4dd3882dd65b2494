//! The messages of the v3 KV service: ranges, puts, deletes, transactions and compaction.

use alloc::vec::Vec;

use bytes::Bytes;

use super::ResponseHeader;

/// A key with its value and its revisions.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct KeyValue {
    /// The key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The revision of the write that created the key.
    #[prost(int64, tag = "2")]
    pub create_revision: i64,
    /// The revision of the last write.
    #[prost(int64, tag = "3")]
    pub mod_revision: i64,
    /// The number of writes since the key was created.
    #[prost(int64, tag = "4")]
    pub version: i64,
    /// The value.
    #[prost(bytes = "bytes", tag = "5")]
    pub value: Bytes,
    /// The lease that the key belongs to; 0 for none.
    #[prost(int64, tag = "6")]
    pub lease: i64,
}

/// A change of a key.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Event {
    /// Whether the key was written or deleted.
    #[prost(enumeration = "EventType", tag = "1")]
    pub r#type: i32,
    /// The key after the change. After a delete, only `key` and `mod_revision` are set.
    #[prost(message, optional, tag = "2")]
    pub kv: Option<KeyValue>,
    /// The key before the change, if requested.
    #[prost(message, optional, tag = "3")]
    pub prev_kv: Option<KeyValue>,
}

/// The kinds of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum EventType {
    /// Written.
    Put = 0,
    /// Deleted, possibly because its lease expired or was revoked.
    Delete = 1,
}

/// The order of the keys in a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum SortOrder {
    /// No order requested. With the default sort target, the keys ascend.
    None = 0,
    /// Ascending.
    Ascend = 1,
    /// Descending.
    Descend = 2,
}

/// The field by which a response is sorted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum SortTarget {
    /// The key.
    Key = 0,
    /// The number of writes.
    Version = 1,
    /// The creation revision.
    Create = 2,
    /// The revision of the last write.
    Mod = 3,
    /// The value.
    Value = 4,
}

/// Reads a key or a range of keys.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RangeRequest {
    /// The first key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The exclusive end. Empty for a single key; a zero byte for all keys from `key` on.
    #[prost(bytes = "bytes", tag = "2")]
    pub range_end: Bytes,
    /// The maximum number of keys to return; 0 for no limit.
    #[prost(int64, tag = "3")]
    pub limit: i64,
    /// The revision to read at; 0 for the current one.
    #[prost(int64, tag = "4")]
    pub revision: i64,
    /// The order of the keys in the response.
    #[prost(enumeration = "SortOrder", tag = "5")]
    pub sort_order: i32,
    /// The field to sort by.
    #[prost(enumeration = "SortTarget", tag = "6")]
    pub sort_target: i32,
    /// Whether the member may serve the read from its local state, which may be stale.
    #[prost(bool, tag = "7")]
    pub serializable: bool,
    /// Whether the values are left out.
    #[prost(bool, tag = "8")]
    pub keys_only: bool,
    /// Whether only the number of keys is returned.
    #[prost(bool, tag = "9")]
    pub count_only: bool,
    /// The minimum `mod_revision`. Here and in the next three fields, 0 means no bound.
    #[prost(int64, tag = "10")]
    pub min_mod_revision: i64,
    /// The maximum `mod_revision`.
    #[prost(int64, tag = "11")]
    pub max_mod_revision: i64,
    /// The minimum `create_revision`.
    #[prost(int64, tag = "12")]
    pub min_create_revision: i64,
    /// The maximum `create_revision`.
    #[prost(int64, tag = "13")]
    pub max_create_revision: i64,
}

/// The keys of a range.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RangeResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The keys.
    #[prost(message, repeated, tag = "2")]
    pub kvs: Vec<KeyValue>,
    /// Whether the limit has truncated the result.
    #[prost(bool, tag = "3")]
    pub more: bool,
    /// How many keys the range has, before the filters and the limit.
    #[prost(int64, tag = "4")]
    pub count: i64,
}

/// One chunk of a streamed range response.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RangeStreamResponse {
    /// The chunk.
    #[prost(message, optional, tag = "1")]
    pub range_response: Option<RangeResponse>,
}

/// Writes a key.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct PutRequest {
    /// The key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The value.
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
    /// The lease to attach the key to; 0 for none.
    #[prost(int64, tag = "3")]
    pub lease: i64,
    /// Whether to return the key as it was before the write.
    #[prost(bool, tag = "4")]
    pub prev_kv: bool,
    /// Whether the key keeps its value.
    #[prost(bool, tag = "5")]
    pub ignore_value: bool,
    /// Whether the key keeps its lease.
    #[prost(bool, tag = "6")]
    pub ignore_lease: bool,
}

/// The response to a [`PutRequest`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct PutResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The key before the write, if it existed and was requested.
    #[prost(message, optional, tag = "2")]
    pub prev_kv: Option<KeyValue>,
}

/// Deletes a key or a range of keys.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct DeleteRangeRequest {
    /// The first key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// As in [`RangeRequest`].
    #[prost(bytes = "bytes", tag = "2")]
    pub range_end: Bytes,
    /// Whether to return the deleted keys.
    #[prost(bool, tag = "3")]
    pub prev_kv: bool,
}

/// The response to a [`DeleteRangeRequest`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct DeleteRangeResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// How many keys were deleted.
    #[prost(int64, tag = "2")]
    pub deleted: i64,
    /// The deleted keys, if requested.
    #[prost(message, repeated, tag = "3")]
    pub prev_kvs: Vec<KeyValue>,
}

/// An operation of a transaction.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RequestOp {
    /// The operation. A message without one is refused.
    #[prost(oneof = "Operation", tags = "1, 2, 3, 4")]
    pub request: Option<Operation>,
}

/// The kinds of operations.
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum Operation {
    /// A read.
    #[prost(message, tag = "1")]
    Range(RangeRequest),
    /// A write.
    #[prost(message, tag = "2")]
    Put(PutRequest),
    /// A delete.
    #[prost(message, tag = "3")]
    DeleteRange(DeleteRangeRequest),
    /// A nested transaction.
    #[prost(message, tag = "4")]
    Txn(TxnRequest),
}

/// The response to an operation of a transaction.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ResponseOp {
    /// The response.
    #[prost(oneof = "OpResponse", tags = "1, 2, 3, 4")]
    pub response: Option<OpResponse>,
}

/// The response for each kind of [`Operation`].
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum OpResponse {
    /// The result of a read.
    #[prost(message, tag = "1")]
    Range(RangeResponse),
    /// The result of a write.
    #[prost(message, tag = "2")]
    Put(PutResponse),
    /// The result of a delete.
    #[prost(message, tag = "3")]
    DeleteRange(DeleteRangeResponse),
    /// The result of a nested transaction.
    #[prost(message, tag = "4")]
    Txn(TxnResponse),
}

/// The operator of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum CompareResult {
    /// The target equals the operand.
    Equal = 0,
    /// The target is greater than the operand.
    Greater = 1,
    /// The target is less than the operand.
    Less = 2,
    /// The target differs from the operand.
    NotEqual = 3,
}

/// The field of a key that is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum CompareTarget {
    /// The number of writes.
    Version = 0,
    /// The creation revision.
    Create = 1,
    /// The revision of the last write.
    Mod = 2,
    /// The value.
    Value = 3,
    /// The lease.
    Lease = 4,
}

/// A condition of a transaction.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Compare {
    /// The operator.
    #[prost(enumeration = "CompareResult", tag = "1")]
    pub result: i32,
    /// The field to compare.
    #[prost(enumeration = "CompareTarget", tag = "2")]
    pub target: i32,
    /// The key, or the first key of a range.
    #[prost(bytes = "bytes", tag = "3")]
    pub key: Bytes,
    /// The operand. If it is absent or does not match `target`, it counts as zero or empty.
    #[prost(oneof = "Operand", tags = "4, 5, 6, 7, 8")]
    pub target_union: Option<Operand>,
    /// As in [`RangeRequest`]. The condition must hold for each key of the range.
    #[prost(bytes = "bytes", tag = "64")]
    pub range_end: Bytes,
}

/// The operand of a comparison.
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum Operand {
    /// A number of writes.
    #[prost(int64, tag = "4")]
    Version(i64),
    /// A creation revision.
    #[prost(int64, tag = "5")]
    CreateRevision(i64),
    /// A modification revision.
    #[prost(int64, tag = "6")]
    ModRevision(i64),
    /// A value.
    #[prost(bytes = "bytes", tag = "7")]
    Value(Bytes),
    /// A lease.
    #[prost(int64, tag = "8")]
    Lease(i64),
}

/// A transaction: conditions, and the operations to execute if they hold or fail.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TxnRequest {
    /// The conditions.
    #[prost(message, repeated, tag = "1")]
    pub compare: Vec<Compare>,
    /// The operations to execute if all conditions hold.
    #[prost(message, repeated, tag = "2")]
    pub success: Vec<RequestOp>,
    /// The operations to execute otherwise.
    #[prost(message, repeated, tag = "3")]
    pub failure: Vec<RequestOp>,
}

/// The response to a [`TxnRequest`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TxnResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// Whether the conditions held.
    #[prost(bool, tag = "2")]
    pub succeeded: bool,
    /// The responses to the executed operations.
    #[prost(message, repeated, tag = "3")]
    pub responses: Vec<ResponseOp>,
}

/// Drops the history before a revision.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct CompactionRequest {
    /// The first revision that can still be read.
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// Whether to respond only after the compacted history has been freed.
    #[prost(bool, tag = "2")]
    pub physical: bool,
}

/// The response to a [`CompactionRequest`].
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct CompactionResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
}
