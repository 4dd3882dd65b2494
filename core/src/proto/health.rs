//! The standard gRPC health checking protocol, `grpc.health.v1`.

use alloc::string::String;

/// The path of the method that streams the health of a service.
pub const WATCH_PATH: &str = "/grpc.health.v1.Health/Watch";

/// Asks whether a service is healthy.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct HealthCheckRequest {
    /// The service; empty for the whole server.
    #[prost(string, tag = "1")]
    pub service: String,
}

/// The response to a [`HealthCheckRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct HealthCheckResponse {
    /// The state of the service.
    #[prost(enumeration = "ServingStatus", tag = "1")]
    pub status: i32,
}

/// The state of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum ServingStatus {
    /// The state is not known.
    Unknown = 0,
    /// Healthy.
    Serving = 1,
    /// Not healthy.
    NotServing = 2,
    /// There is no such service.
    ServiceUnknown = 3,
}
