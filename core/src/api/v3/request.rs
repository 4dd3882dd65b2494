//! What clients send.

use alloc::format;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use super::json;
use super::method::{RpcMethod, Streaming, for_each_method};
use super::status::{GrpcCode, Status};
pub use crate::compat::api::v3::request::*;
use crate::proto::auth::{
    AuthenticateRequest, EmptyRequest, RoleAddRequest, RoleGrantPermissionRequest, RoleRequest,
    RoleRevokePermissionRequest, UserAddRequest, UserChangePasswordRequest, UserGrantRoleRequest,
    UserRequest, UserRevokeRoleRequest,
};
use crate::proto::cluster::{
    MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest,
    MemberUpdateRequest,
};
use crate::proto::health::HealthCheckRequest;
use crate::proto::kv::{
    CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest,
};
use crate::proto::lease::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseLeasesRequest, LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
};
use crate::proto::lock::{
    CampaignRequest, LeaderRequest, LockRequest, ProclaimRequest, ResignRequest, UnlockRequest,
};
use crate::proto::maintenance::{
    AlarmRequest, DefragmentRequest, DowngradeRequest, HashKvRequest, HashRequest,
    MoveLeaderRequest, SnapshotRequest, StatusRequest,
};
use crate::proto::watch::WatchRequest;

macro_rules! requests {
    ($(
        $(#[$doc:meta])*
        $name:ident($request:ident) -> $answer:ident,
        $grpc:literal, $streams:ident, [$($gateway:literal),*];
    )*) => {
        /// A message from a client, by the method that it is for.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum RpcRequest {
            $($(#[$doc])* $name($request),)*
        }

        impl RpcRequest {
            /// The method.
            pub const fn method(&self) -> RpcMethod {
                match self { $(Self::$name(_) => RpcMethod::$name),* }
            }

            /// Reads a message in protobuf. Keys and values share its memory.
            ///
            /// # Errors
            /// It is malformed.
            pub fn decode(method: RpcMethod, message: Bytes) -> Result<Self, Status> {
                let message = super::binary_password::password_to_text(method, message);
                match method {
                    $(RpcMethod::$name => $request::decode(message).map(Self::$name)),*
                }
                .map_err(|error| malformed(&error))
            }

            /// The message in protobuf.
            pub fn encode(&self) -> Vec<u8> {
                match self { $(Self::$name(request) => request.encode_to_vec()),* }
            }

            /// How many bytes the message has in protobuf.
            pub fn encoded_len(&self) -> usize {
                match self { $(Self::$name(request) => request.encoded_len()),* }
            }

            /// Reads the first message of a text in JSON. An empty text is an empty message.
            ///
            /// # Errors
            /// It is malformed.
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

            /// The message in JSON.
            pub fn to_json(&self) -> Bytes {
                match self { $(Self::$name(request) => json::write(request)),* }
            }
        }
    };
}
for_each_method!(requests);

/// gRPC's words for a message that is not protobuf.
pub(super) fn malformed(error: &prost::DecodeError) -> Status {
    Status::new(GrpcCode::Internal, format!("grpc: error unmarshalling request: {error}"))
}
