//! The protobuf messages of etcd's `raftpb` package.
//!
//! These are proto2: as in etcd, `required` fields are always written, even when zero. Enums are
//! plain numbers here, so that an unknown value is not mistaken for the first variant.

use alloc::vec::Vec;

use bytes::Bytes;

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Message {
    #[prost(int32, required, tag = "1")]
    pub(crate) kind: i32,
    #[prost(uint64, required, tag = "2")]
    pub(crate) to: u64,
    #[prost(uint64, required, tag = "3")]
    pub(crate) from: u64,
    #[prost(uint64, required, tag = "4")]
    pub(crate) term: u64,
    #[prost(uint64, required, tag = "5")]
    pub(crate) log_term: u64,
    #[prost(uint64, required, tag = "6")]
    pub(crate) index: u64,
    #[prost(message, repeated, tag = "7")]
    pub(crate) entries: Vec<Entry>,
    #[prost(uint64, required, tag = "8")]
    pub(crate) commit: u64,
    #[prost(message, required, tag = "9")]
    pub(crate) snapshot: Snapshot,
    #[prost(bool, required, tag = "10")]
    pub(crate) reject: bool,
    #[prost(uint64, required, tag = "11")]
    pub(crate) reject_hint: u64,
    #[prost(bytes = "bytes", optional, tag = "12")]
    pub(crate) context: Option<Bytes>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Entry {
    #[prost(int32, required, tag = "1")]
    pub(crate) kind: i32,
    #[prost(uint64, required, tag = "2")]
    pub(crate) term: u64,
    #[prost(uint64, required, tag = "3")]
    pub(crate) index: u64,
    #[prost(bytes = "bytes", optional, tag = "4")]
    pub(crate) data: Option<Bytes>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Snapshot {
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub(crate) data: Option<Bytes>,
    #[prost(message, required, tag = "2")]
    pub(crate) metadata: SnapshotMetadata,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SnapshotMetadata {
    #[prost(message, required, tag = "1")]
    pub(crate) conf_state: ConfState,
    #[prost(uint64, required, tag = "2")]
    pub(crate) index: u64,
    #[prost(uint64, required, tag = "3")]
    pub(crate) term: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ConfState {
    #[prost(uint64, repeated, packed = "false", tag = "1")]
    pub(crate) voters: Vec<u64>,
    #[prost(uint64, repeated, packed = "false", tag = "2")]
    pub(crate) learners: Vec<u64>,
    #[prost(uint64, repeated, packed = "false", tag = "3")]
    pub(crate) voters_outgoing: Vec<u64>,
    #[prost(uint64, repeated, packed = "false", tag = "4")]
    pub(crate) learners_next: Vec<u64>,
    #[prost(bool, required, tag = "5")]
    pub(crate) auto_leave: bool,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct HardState {
    #[prost(uint64, required, tag = "1")]
    pub(crate) term: u64,
    #[prost(uint64, required, tag = "2")]
    pub(crate) vote: u64,
    #[prost(uint64, required, tag = "3")]
    pub(crate) commit: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ConfChange {
    #[prost(uint64, required, tag = "1")]
    pub(crate) id: u64,
    #[prost(int32, required, tag = "2")]
    pub(crate) kind: i32,
    #[prost(uint64, required, tag = "3")]
    pub(crate) node_id: u64,
    #[prost(bytes = "bytes", optional, tag = "4")]
    pub(crate) context: Option<Bytes>,
}
