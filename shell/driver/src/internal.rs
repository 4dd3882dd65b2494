//! The items of the driver that only Quorate's own crates need. They change with any release.

pub use crate::channels::effective_config::EffectiveConfig;
pub use crate::control::readiness::{ServiceListener, ServiceStatus};
pub use crate::grpc_client::call::is_not_http2;
pub use crate::http::client::client_error_kind;

/// Makes a channel send no call before the server's handshake, as gRPC's own libraries do.
pub const fn await_handshake(options: &mut crate::grpc_client::ChannelOptions) {
    options.awaits_handshake = true;
}
