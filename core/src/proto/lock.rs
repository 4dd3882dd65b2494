//! Locks and elections, which are made of keys and leases.

use bytes::Bytes;

use super::ResponseHeader;
use super::kv::KeyValue;

/// Takes a lock.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LockRequest {
    /// The name of the lock.
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
    /// The lease that holds it; 0 for a new one.
    #[prost(int64, tag = "2")]
    pub lease: i64,
}

/// The answer once the lock is taken.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LockResponse {
    /// The head.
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
    /// The revision of its creation.
    #[prost(int64, tag = "3")]
    pub rev: i64,
    /// Its lease.
    #[prost(int64, tag = "4")]
    pub lease: i64,
}

/// Stands in an election, and waits to win it.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct CampaignRequest {
    /// The name of the election.
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
    /// The lease of the candidate; 0 for a new one.
    #[prost(int64, tag = "2")]
    pub lease: i64,
    /// What others see of the leader.
    #[prost(bytes = "bytes", tag = "3")]
    pub value: Bytes,
}

/// The answer once the election is won.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct CampaignResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// Proof of leadership.
    #[prost(message, optional, tag = "2")]
    pub leader: Option<LeaderKey>,
}

/// Changes what others see of the leader.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ProclaimRequest {
    /// Proof of leadership.
    #[prost(message, optional, tag = "1")]
    pub leader: Option<LeaderKey>,
    /// What others see from now on.
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
}

/// Gives leadership up.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ResignRequest {
    /// Proof of leadership.
    #[prost(message, optional, tag = "1")]
    pub leader: Option<LeaderKey>,
}

/// Asks for the leader, or for each new leader.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LeaderRequest {
    /// The name of the election.
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
}

/// The leader.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LeaderResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// Its key.
    #[prost(message, optional, tag = "2")]
    pub kv: Option<KeyValue>,
}
