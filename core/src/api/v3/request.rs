//! The request messages of the v3 API, and their protobuf and JSON codecs.

use alloc::format;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use super::code::GrpcCode;
use super::json;
use super::method::{RpcMethod, Streaming, for_each_method};
use super::status::Status;
use crate::proto::auth::*;
use crate::proto::cluster::*;
use crate::proto::health::*;
use crate::proto::kv::*;
use crate::proto::lease::*;
use crate::proto::lock::*;
use crate::proto::maintenance::*;
use crate::proto::watch::*;

macro_rules! requests {
    ($(
        $(#[$doc:meta])*
        $name:ident($request:ident) -> $response:ident,
        $grpc:literal, $streams:ident, [$($gateway:literal),*];
    )*) => {
        /// A client's request, with one variant for each method.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum RpcRequest {
            $($(#[$doc])* $name($request),)*
        }

        impl RpcRequest {
            /// Returns the request's method.
            pub const fn method(&self) -> RpcMethod {
                match self { $(Self::$name(_) => RpcMethod::$name),* }
            }

            /// Decodes a protobuf message. Keys and values share its memory.
            ///
            /// # Errors
            /// The message is malformed.
            pub fn decode(method: RpcMethod, message: Bytes) -> Result<Self, Status> {
                let message = super::binary_password::password_to_text(method, message);
                match method {
                    $(RpcMethod::$name => $request::decode(message).map(Self::$name)),*
                }
                .map_err(|error| malformed(&error))
            }

            /// Encodes the message as protobuf.
            pub fn encode(&self) -> Vec<u8> {
                match self { $(Self::$name(request) => request.encode_to_vec()),* }
            }

            /// Returns the size of the protobuf encoding.
            pub fn encoded_len(&self) -> usize {
                match self { $(Self::$name(request) => request.encoded_len()),* }
            }

            /// Parses the first JSON message in `text`. An empty text is an empty message.
            ///
            /// # Errors
            /// The message is malformed.
            pub fn from_json(method: RpcMethod, text: &[u8]) -> Result<Self, Status> {
                match method {
                    $(RpcMethod::$name => json::read(text).map(Self::$name)),*
                }
                .map_err(|error| {
                    // The codes are etcd's.
                    let code = match method.streams() {
                        Streaming::Both => GrpcCode::Unknown,
                        Streaming::None | Streaming::Answers => GrpcCode::InvalidArgument,
                    };
                    Status::new(code, format!("{error}"))
                })
            }

            /// Encodes the message as JSON.
            pub fn to_json(&self) -> Bytes {
                match self { $(Self::$name(request) => json::write(request)),* }
            }
        }
    };
}
for_each_method!(requests);

/// Returns grpc-go's error for a malformed protobuf message.
pub(super) fn malformed(error: &prost::DecodeError) -> Status {
    Status::new(GrpcCode::Internal, format!("grpc: error unmarshalling request: {error}"))
}
