//! The requests of simulated v3 clients, and their outcomes.

use quorate_core::api::v3::write_reads::WriteReads;
use quorate_core::api::v3::{GrpcCode, RpcRequest, RpcResponse, Status};
use quorate_core::interface::v3::{self, LeaseTtl, NodeError};
use quorate_core::proto::kv::{RangeRequest, RangeResponse};
use quorate_core::proto::log::Proposal;

/// A client's request.
#[derive(Clone, Debug)]
pub enum V3Op {
    /// A request that goes through the log.
    Write(Proposal),
    /// A linearizable read.
    Read(RangeRequest),
    /// A read that the member serves locally.
    Serializable(RangeRequest),
    /// The renewal of a lease.
    KeepAlive(i64),
    /// A query for the remaining TTL of a lease.
    TimeToLive(i64),
    /// A call that takes several steps.
    Call(RpcRequest),
    /// Such a call with this auth token.
    CallAs(String, RpcRequest),
}

/// The outcome of a request.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// The request was applied.
    Written {
        /// The response.
        outcome: v3::WriteOutcome,
        /// The revision of the keyspace after it.
        revision: i64,
    },
    /// Keys were read.
    Read {
        /// The response.
        response: RangeResponse,
        /// The revision of the keyspace from which they were read.
        revision: i64,
    },
    /// A lease; `None` if there is none with this ID.
    Lease(Option<LeaseTtl>),
    /// The response to a call.
    Answered(Box<RpcResponse>),
    /// The error of a call, unless it leaves the outcome unknown.
    Failed(Status),
    /// The request certainly had no effect. The member may have given a reason.
    Refused(Option<NodeError>),
    /// The client never learned the outcome.
    Unknown,
}

impl Outcome {
    /// The outcome of a call that has ended with this result.
    pub fn of_call(result: Result<RpcResponse, Status>) -> Self {
        match result {
            Ok(response) => Self::Answered(Box::new(response)),
            // A request that has timed out, or whose member stops, may still take effect.
            Err(status) if status.code == GrpcCode::Unavailable => Self::Unknown,
            Err(status) => Self::Failed(status),
        }
    }

    /// Whether this acknowledges a request that went through the log.
    pub fn is_write(&self) -> bool {
        use RpcResponse::{Compaction, DeleteRange, LeaseGrant, LeaseRevoke, Put};
        match self {
            Self::Answered(response) => matches!(
                **response,
                Put(_) | DeleteRange(_) | Compaction(_) | LeaseGrant(_) | LeaseRevoke(_)
            ),
            other => matches!(other, Self::Written { .. }),
        }
    }
}

/// All passwords that users can have.
pub(crate) const PASSWORDS: [&str; 2] = ["first", "second"];

/// The key that Kubernetes writes before it compacts, even to a full store.
pub(crate) const COMPACTION_KEY: &str = "compact_rev_key";

/// The ranges of requests and permissions. They touch, overlap and contain each other.
pub(crate) const TENANT_RANGES: [(&str, &str); 12] = [
    ("a", ""),
    ("b", ""),
    ("c", ""),
    ("d", ""),
    ("a", "b"),
    ("a", "c"),
    ("b", "c"),
    ("b\0", "d"),
    ("b", "d"),
    ("c", "e"),
    ("c", "\0"),
    ("\0", "\0"),
];

/// Whether `logged` is the entry of a write whose reads the driver serves afterwards.
pub(crate) fn is_logged_without_reads(request: &Proposal, logged: &Proposal) -> bool {
    [false, true].into_iter().any(|has_auth| {
        let mut entry = request.clone();
        WriteReads::take(&mut entry, has_auth).is_some() && entry == *logged
    })
}
