//! etcd's v3 API: turns the bytes of clients into typed messages, and messages into etcd's bytes.
//!
//! A [`RpcMethod`] is found by the path of a request, be it of gRPC or of the JSON gateway. [`frame`]
//! cuts the body of a gRPC request into messages, and [`json::Splitter`] that of a stream at the
//! gateway. Each message becomes a [`RpcRequest`]. [`call::begin`] decides what a request with one
//! answer needs; the driver carries that out step by step. [`observe`] and
//! [`keyspace::watch`](crate::state::v3::keyspace::watch) have the streams. The results are an [`RpcResponse`] or a
//! [`Status`], which [`frame`] and [`gateway`] write.
//!
//! Before, [`admission`] refuses what this member cannot serve now, and [`check`] what can be
//! refused without the state.

pub mod admission;
mod batches;
mod binary_password;
pub mod call;
pub mod caller;
pub mod check;
pub mod chunks;
pub mod cost;
pub mod error;
pub mod frame;
pub mod gateway;
pub mod json;
pub mod large_range;
pub mod method;
pub mod observe;
mod refusal;
pub mod renewals;
pub mod request;
pub mod response;
pub mod settings;
pub mod snapshot;
pub mod status;
#[cfg(test)]
mod tests;
pub mod timeout;

pub use crate::compat::api::v3::*;
pub use caller::Caller;
pub use error::RpcError;
pub use method::RpcMethod;
pub use request::RpcRequest;
pub use response::RpcResponse;
pub use settings::V3Settings;
pub use status::{GrpcCode, Status};
