//! May this member take part?
//!
//! - `verdict` answers that, from the facts that this group and `disk` report.
//! - `lifecycle` takes it from its start to readiness, and to shutdown.
//! - `data_loss` detects that it has lost data that it had acknowledged.
//! - `corruption` detects that its state differs from that of the majority.
//! - `detached` is what remains of it without a data directory.

pub(super) mod corruption;
pub(super) mod data_loss;
mod detached;
pub(super) mod lifecycle;
pub mod log_comparison;
mod verdict;
