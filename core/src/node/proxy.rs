//! A proxy: forwards the requests of clients to a cluster that this process is not a member of.
//!
//! The node finds the members and checks which of them answer, and publishes [`Routes`]. The shell
//! asks the routes where each request goes, and forwards it. The bodies never pass through the
//! node.
//!
//! ```text
//!   source ──▶ peer URLs ──GET /members──▶ client URLs ──▶ Routes ──▶ requests
//!     ▲            │ none answers                  ▲                     │
//!     └────────────┘                               └── failed, for a while
//! ```

mod endpoints;
mod forward;
mod machine;
mod members;
mod reasons;
mod record;
mod source;

pub use forward::{FORWARDED_FOR, forwarded_for, is_end_to_end, is_retryable};
pub(crate) use machine::Proxy;
