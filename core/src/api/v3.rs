//! etcd's v3 API, over gRPC and the JSON gateway.
//!
//! A request's path selects an [`RpcMethod`]. [`frame`] (gRPC) or [`json::Splitter`] (gateway)
//! splits the body into messages, and each is decoded into an [`RpcRequest`]. [`admission`] rejects
//! requests that this member cannot serve now, and [`check`] those that are invalid in any state.
//!
//! [`call::begin`] turns a unary call into steps for the driver; [`observe`] and the keyspace's
//! [`watch`](crate::state::v3::keyspace::watch) serve streams. [`frame`] or [`gateway`] encodes the
//! resulting [`RpcResponse`] or [`Status`].

pub mod admission;
mod binary_password;
pub mod call;
pub mod caller;
pub mod check;
pub mod client_version;
pub mod code;
pub mod compaction_hashes;
pub mod cost;
pub mod defragment;
pub mod error;
pub mod forward;
pub mod frame;
pub mod gateway;
pub mod gzip;
pub mod json;
pub mod method;
pub mod observe;
pub mod pull;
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
pub mod unapplied;
pub mod write_reads;

pub use caller::Caller;
pub use code::GrpcCode;
pub use error::RpcError;
pub use method::RpcMethod;
pub use request::RpcRequest;
pub use response::RpcResponse;
pub use settings::V3Settings;
pub use status::{Status, StatusKind};
