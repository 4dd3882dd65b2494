//! Keys: ranges, writes, transactions, compaction.

use alloc::vec::Vec;

use bytes::Bytes;

use super::ResponseHeader;

/// A key with its value and its place in the history.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct KeyValue {
    /// The key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The revision of the write that created the key.
    #[prost(int64, tag = "2")]
    pub create_revision: i64,
    /// The revision of its last write.
    #[prost(int64, tag = "3")]
    pub mod_revision: i64,
    /// How many writes there were since it was created.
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
    /// Written or deleted.
    #[prost(enumeration = "EventType", tag = "1")]
    pub r#type: i32,
    /// The key after the change. A deleted one has only its key and its `mod_revision`.
    #[prost(message, optional, tag = "2")]
    pub kv: Option<KeyValue>,
    /// The key before the change, if it was asked for.
    #[prost(message, optional, tag = "3")]
    pub prev_kv: Option<KeyValue>,
}

/// The kinds of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum EventType {
    /// Written.
    Put = 0,
    /// Deleted, or its lease has ended.
    Delete = 1,
}

/// The order of the keys in an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum SortOrder {
    /// Any order. Unless another target than the key is set, it is that of the keys.
    None = 0,
    /// Ascending.
    Ascend = 1,
    /// Descending.
    Descend = 2,
}

/// What an answer is sorted by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum SortTarget {
    /// The key.
    Key = 0,
    /// The number of writes.
    Version = 1,
    /// The revision of its creation.
    Create = 2,
    /// The revision of its last write.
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
    /// The key after the last one. Empty for a single key, a zero byte for all keys from `key` on.
    #[prost(bytes = "bytes", tag = "2")]
    pub range_end: Bytes,
    /// The most keys to return; 0 for no limit.
    #[prost(int64, tag = "3")]
    pub limit: i64,
    /// The revision to read at; 0 for the current one.
    #[prost(int64, tag = "4")]
    pub revision: i64,
    /// The order of the keys in the answer.
    #[prost(enumeration = "SortOrder", tag = "5")]
    pub sort_order: i32,
    /// What they are sorted by.
    #[prost(enumeration = "SortTarget", tag = "6")]
    pub sort_target: i32,
    /// Whether the member may answer from its own state, which may be old.
    #[prost(bool, tag = "7")]
    pub serializable: bool,
    /// Whether the values are left out.
    #[prost(bool, tag = "8")]
    pub keys_only: bool,
    /// Whether only the number of keys is returned.
    #[prost(bool, tag = "9")]
    pub count_only: bool,
    /// The least `mod_revision`; 0 for any. So are the next three.
    #[prost(int64, tag = "10")]
    pub min_mod_revision: i64,
    /// The greatest `mod_revision`.
    #[prost(int64, tag = "11")]
    pub max_mod_revision: i64,
    /// The least `create_revision`.
    #[prost(int64, tag = "12")]
    pub min_create_revision: i64,
    /// The greatest `create_revision`.
    #[prost(int64, tag = "13")]
    pub max_create_revision: i64,
}

/// The keys of a range.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RangeResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The keys.
    #[prost(message, repeated, tag = "2")]
    pub kvs: Vec<KeyValue>,
    /// Whether the limit has cut keys off.
    #[prost(bool, tag = "3")]
    pub more: bool,
    /// How many keys the range has, before the filters and the limit.
    #[prost(int64, tag = "4")]
    pub count: i64,
}

/// A part of the keys of a range, in an answer that is streamed.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RangeStreamResponse {
    /// The part.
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
    /// Whether the answer has the key before the write.
    #[prost(bool, tag = "4")]
    pub prev_kv: bool,
    /// Whether the key keeps its value.
    #[prost(bool, tag = "5")]
    pub ignore_value: bool,
    /// Whether the key keeps its lease.
    #[prost(bool, tag = "6")]
    pub ignore_lease: bool,
}

/// The answer to a write.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct PutResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The key before the write, if it existed and was asked for.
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
    /// Whether the answer has the deleted keys.
    #[prost(bool, tag = "3")]
    pub prev_kv: bool,
}

/// The answer to a deletion.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct DeleteRangeResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// How many keys were deleted.
    #[prost(int64, tag = "2")]
    pub deleted: i64,
    /// The deleted keys, if they were asked for.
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
    /// Reads.
    #[prost(message, tag = "1")]
    Range(RangeRequest),
    /// Writes.
    #[prost(message, tag = "2")]
    Put(PutRequest),
    /// Deletes.
    #[prost(message, tag = "3")]
    DeleteRange(DeleteRangeRequest),
    /// A transaction within this one.
    #[prost(message, tag = "4")]
    Txn(TxnRequest),
}

/// The answer to an operation of a transaction.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ResponseOp {
    /// The answer.
    #[prost(oneof = "OpResponse", tags = "1, 2, 3, 4")]
    pub response: Option<OpResponse>,
}

/// The answers by kind of operation.
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum OpResponse {
    /// Of a read.
    #[prost(message, tag = "1")]
    Range(RangeResponse),
    /// Of a write.
    #[prost(message, tag = "2")]
    Put(PutResponse),
    /// Of a deletion.
    #[prost(message, tag = "3")]
    DeleteRange(DeleteRangeResponse),
    /// Of a transaction within this one.
    #[prost(message, tag = "4")]
    Txn(TxnResponse),
}

/// How a comparison must turn out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum CompareResult {
    /// The key's is equal.
    Equal = 0,
    /// The key's is greater.
    Greater = 1,
    /// The key's is less.
    Less = 2,
    /// The key's is another.
    NotEqual = 3,
}

/// What is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum CompareTarget {
    /// The number of writes.
    Version = 0,
    /// The revision of its creation.
    Create = 1,
    /// The revision of its last write.
    Mod = 2,
    /// The value.
    Value = 3,
    /// The lease.
    Lease = 4,
}

/// A condition of a transaction.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Compare {
    /// How the comparison must turn out.
    #[prost(enumeration = "CompareResult", tag = "1")]
    pub result: i32,
    /// What is compared.
    #[prost(enumeration = "CompareTarget", tag = "2")]
    pub target: i32,
    /// The key, or the first key of a range.
    #[prost(bytes = "bytes", tag = "3")]
    pub key: Bytes,
    /// What the key's is compared with. Absent, or of another kind than the target, it counts as
    /// zero or empty.
    #[prost(oneof = "Operand", tags = "4, 5, 6, 7, 8")]
    pub target_union: Option<Operand>,
    /// As in [`RangeRequest`]. The condition must hold for each key of the range.
    #[prost(bytes = "bytes", tag = "64")]
    pub range_end: Bytes,
}

/// What a comparison compares with.
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum Operand {
    /// A number of writes.
    #[prost(int64, tag = "4")]
    Version(i64),
    /// A revision.
    #[prost(int64, tag = "5")]
    CreateRevision(i64),
    /// A revision.
    #[prost(int64, tag = "6")]
    ModRevision(i64),
    /// A value.
    #[prost(bytes = "bytes", tag = "7")]
    Value(Bytes),
    /// A lease.
    #[prost(int64, tag = "8")]
    Lease(i64),
}

/// Conditions, and what to do if they hold or not.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TxnRequest {
    /// The conditions.
    #[prost(message, repeated, tag = "1")]
    pub compare: Vec<Compare>,
    /// What to do if all hold.
    #[prost(message, repeated, tag = "2")]
    pub success: Vec<RequestOp>,
    /// What to do if not.
    #[prost(message, repeated, tag = "3")]
    pub failure: Vec<RequestOp>,
}

/// The answer to a transaction.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TxnResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// Whether the conditions held.
    #[prost(bool, tag = "2")]
    pub succeeded: bool,
    /// The answers to the operations that were carried out.
    #[prost(message, repeated, tag = "3")]
    pub responses: Vec<ResponseOp>,
}

/// Drops the history before a revision.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct CompactionRequest {
    /// The first revision that can still be read.
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// Whether the answer waits until the memory is free.
    #[prost(bool, tag = "2")]
    pub physical: bool,
}

/// The answer to a compaction.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct CompactionResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
}
