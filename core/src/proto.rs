//! The messages of etcd's v3 API, as etcd defines them in protobuf.
//!
//! A request has this form from the client's connection through the log to the state of every
//! member. So the names, types and field numbers are etcd's: `rpc.proto`, `kv.proto`, `auth.proto`,
//! `raft_internal.proto`, `v3lock.proto` and `v3election.proto` of etcd 3.6, and gRPC's `health.proto`.
//! Fields that only later releases know are skipped by earlier ones.
//!
//! Keys and values are [`Bytes`](bytes::Bytes): a message that is decoded from `Bytes` shares them.

pub mod auth;
pub mod bbolt;
pub mod cluster;
pub mod health;
pub mod kv;
pub mod lease;
pub mod lock;
pub mod log;
pub mod maintenance;
pub mod watch;

/// The head of each answer.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct ResponseHeader {
    /// The cluster.
    #[prost(uint64, tag = "1")]
    pub cluster_id: u64,
    /// The member that answers.
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    /// The revision of the keyspace after a write, or the current one for any other request.
    #[prost(int64, tag = "3")]
    pub revision: i64,
    /// The Raft term of the answer.
    #[prost(uint64, tag = "4")]
    pub raft_term: u64,
}
