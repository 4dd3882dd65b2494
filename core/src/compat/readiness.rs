//! The released test for whether a call may begin. Our own driver follows the member's phase instead.

use alloc::format;

use crate::api::not_serving::boot_wait;
use crate::api::v3::admission::is_always_served;
use crate::api::v3::{GrpcCode, RpcError, RpcMethod, Status};
use crate::interface::response::failure_message;
use crate::interface::{RequestFailure, View};

/// Returns whether a request may start. Most wait until a restarted member has caught up, so that
/// it never returns older data than before. Requests about the member itself need no quorum.
pub const fn is_ready(method: RpcMethod, view: &View) -> bool {
    match method {
        RpcMethod::HealthCheck => true,
        _ => view.ready || is_always_served(method) && view.knows_users(),
    }
}

/// The error for a request that has waited in vain for [`is_ready`].
pub fn not_ready(view: &View) -> Status {
    let Some(wait) = boot_wait(view) else { return RpcError::TimedOut.into() };
    let timeout = failure_message(&RequestFailure::TimedOut);
    Status::new(GrpcCode::Unavailable, format!("{timeout}: this member waits for {}", wait.text))
}
