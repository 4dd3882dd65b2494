//! The driver as Quorate's own daemon and simulator use it, with the core's
//! [internal](quorate_core::internal) types.
//!
//! **This module is no part of the API.** It changes with any release. Programs use
//! [`Driver`](crate::Driver), which is an adapter around it.

pub use crate::channels::effective_config::EffectiveConfig;
pub use crate::control::readiness::{ServiceListener, ServiceStatus};
pub use crate::grpc_client::call::is_not_http2;
pub use crate::http::client::client_error_kind;
pub use crate::run::driver::{Machine, NodeDriver};

/// Makes a channel send no call before the server's handshake, as gRPC's own libraries do.
pub const fn await_handshake(options: &mut crate::grpc_client::ChannelOptions) {
    options.awaits_handshake = true;
}
