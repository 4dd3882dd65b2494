//! Questions about leases among members, in etcd's form: the leader answers on its peer port.

use crate::proto::lease::{LeaseTimeToLiveRequest, LeaseTimeToLiveResponse};

/// The path of renewals. The body is a
/// [`LeaseKeepAliveRequest`](crate::proto::lease::LeaseKeepAliveRequest), and so for the answer.
pub const KEEP_ALIVE_PATH: &str = "/leases";

/// The path of questions for the time that is left. The bodies are those below.
pub const TIME_TO_LIVE_PATH: &str = "/leases/internal";

/// A question for the time that is left.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct LeaseInternalRequest {
    /// The question.
    #[prost(message, optional, tag = "1")]
    pub request: Option<LeaseTimeToLiveRequest>,
}

/// The answer to that.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LeaseInternalResponse {
    /// The answer.
    #[prost(message, optional, tag = "1")]
    pub response: Option<LeaseTimeToLiveResponse>,
}
