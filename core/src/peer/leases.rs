//! Lease requests that followers forward to the leader's peer port, in etcd's format.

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
