//! The protobuf messages of etcd's v3 API.
//!
//! A request keeps this form from the connection through the log to the state machine. Names, types
//! and field numbers follow etcd 3.6 (`rpc.proto`, `kv.proto`, `auth.proto`, `raft_internal.proto`,
//! `v3lock.proto`, `v3election.proto`) and gRPC's `health.proto`. Earlier releases skip the newer
//! fields. Keys and values are [`Bytes`](bytes::Bytes), so decoding does not copy them.

pub mod auth;
pub mod bbolt;
pub mod call;
pub mod cluster;
pub mod health;
pub mod kv;
pub mod lease;
pub mod lock;
pub mod log;
pub mod maintenance;
pub mod watch;

/// The header of every response.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct ResponseHeader {
    /// The cluster ID.
    #[prost(uint64, tag = "1")]
    pub cluster_id: u64,
    /// The ID of the responding member.
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    /// The revision of the keyspace after a write, or the current one for any other request.
    #[prost(int64, tag = "3")]
    pub revision: i64,
    /// The Raft term at the time of the response.
    #[prost(uint64, tag = "4")]
    pub raft_term: u64,
}
