//! Proxy mode: forwards client requests to a cluster that this process is not a member of.
//!
//! The node finds the members, tracks which of them respond, and publishes
//! [`Routes`](crate::interface::Routes). The shell picks an endpoint from the routes and forwards
//! each request itself, so request bodies never pass through the node.
//!
//! ```text
//!   source ──▶ peer URLs ──GET /members──▶ client URLs ──▶ Routes ──▶ requests
//!     ▲            │ none responds                 ▲                     │
//!     └────────────┘                               └── marked as down ───┘
//! ```

mod affiliation;
mod endpoints;
mod forward;
mod machine;
mod members;
mod reasons;
mod record;
mod source;

pub use forward::{FORWARDED_FOR, forwarded_for, is_end_to_end, is_retryable};
pub(crate) use machine::Proxy;

/// Decodes the file in which a proxy records the members, for a fuzz target.
#[cfg(feature = "fuzzing")]
pub fn check_record(file: &[u8]) -> Option<crate::base::error::Refusal> {
    record::decode(file).err().map(crate::base::failure::Failure::into_refusal)
}
