//! Lease requests that followers forward to the leader's peer port: singly in etcd's format,
//! or renewals in batches.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::proto::lease::{LeaseTimeToLiveRequest, LeaseTimeToLiveResponse};

/// The path for renewals. The bodies are a
/// [`LeaseKeepAliveRequest`](crate::proto::lease::LeaseKeepAliveRequest) and its response.
pub const KEEP_ALIVE_PATH: &str = "/leases";

/// The path for TTL queries. The bodies are a [`LeaseInternalRequest`] and its response.
pub const TIME_TO_LIVE_PATH: &str = "/leases/internal";

/// A forwarded query for the remaining TTL of a lease.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct LeaseInternalRequest {
    /// The client's request.
    #[prost(message, optional, tag = "1")]
    pub request: Option<LeaseTimeToLiveRequest>,
}

/// The response to a [`LeaseInternalRequest`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LeaseInternalResponse {
    /// The response for the client.
    #[prost(message, optional, tag = "1")]
    pub response: Option<LeaseTimeToLiveResponse>,
}

/// The path for batches of renewals. etcd and earlier releases respond with 404.
pub const RENEWAL_BATCH_PATH: &str = "/leases/batch";

/// The most renewals in a batch. Its request then has less than 1 KiB.
pub(crate) const MAX_BATCH_RENEWALS: usize = 100;

/// Renewals that a follower forwards together.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct RenewalBatchRequest {
    #[prost(sfixed64, repeated, tag = "1")]
    pub(crate) leases: Vec<i64>,
}

/// The response to a [`RenewalBatchRequest`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct RenewalBatchResponse {
    /// The TTL in seconds by lease ID; 0 if there is no such lease. The follower retries the
    /// renewals that are missing.
    #[prost(btree_map = "sfixed64, int64", tag = "1")]
    pub(crate) ttls: BTreeMap<i64, i64>,
}
