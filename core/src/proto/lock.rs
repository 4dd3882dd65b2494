//! The messages of the v3 Lock and Election services, which are built on keys and leases.

use bytes::Bytes;

use super::ResponseHeader;
use super::kv::KeyValue;

/// Acquires a lock.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LockRequest {
    /// The name of the lock.
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
    /// The lease that holds the lock; 0 for a new lease.
    #[prost(int64, tag = "2")]
    pub lease: i64,
}

/// The response once the lock is acquired.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LockResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The key that exists as long as the lock is held.
    #[prost(bytes = "bytes", tag = "2")]
    pub key: Bytes,
}

/// Releases a lock.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct UnlockRequest {
    /// The key of [`LockResponse`].
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
}

/// Proof of leadership in an election.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LeaderKey {
    /// The name of the election.
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
    /// The key of the leader.
    #[prost(bytes = "bytes", tag = "2")]
    pub key: Bytes,
    /// The creation revision of the key.
    #[prost(int64, tag = "3")]
    pub rev: i64,
    /// The lease of the key.
    #[prost(int64, tag = "4")]
    pub lease: i64,
}

/// Campaigns in an election, and waits to win it.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct CampaignRequest {
    /// The name of the election.
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
    /// The lease of the candidate; 0 for a new one.
    #[prost(int64, tag = "2")]
    pub lease: i64,
    /// The value that the leader proclaims to observers.
    #[prost(bytes = "bytes", tag = "3")]
    pub value: Bytes,
}

/// The response once the election is won.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct CampaignResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// Proof of leadership.
    #[prost(message, optional, tag = "2")]
    pub leader: Option<LeaderKey>,
}

/// Changes the value that the leader proclaims.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ProclaimRequest {
    /// Proof of leadership.
    #[prost(message, optional, tag = "1")]
    pub leader: Option<LeaderKey>,
    /// The new value.
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
}

/// Gives up leadership.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ResignRequest {
    /// Proof of leadership.
    #[prost(message, optional, tag = "1")]
    pub leader: Option<LeaderKey>,
}

/// Queries the current leader, or observes each new leader.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LeaderRequest {
    /// The name of the election.
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
}

/// The leader.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LeaderResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The leader's key and value.
    #[prost(message, optional, tag = "2")]
    pub kv: Option<KeyValue>,
}
