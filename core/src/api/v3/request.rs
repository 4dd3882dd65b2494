//! What clients send.

use alloc::format;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use super::json;
use super::method::{Method, Streams, for_each_method};
use super::status::{Code, Status};
use crate::messages::auth::{
    AuthenticateRequest, EmptyRequest, RoleAddRequest, RoleGrantPermissionRequest, RoleRequest,
    RoleRevokePermissionRequest, UserAddRequest, UserChangePasswordRequest, UserGrantRoleRequest,
    UserRequest, UserRevokeRoleRequest,
};
use crate::messages::cluster::{
    MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest,
    MemberUpdateRequest,
};
use crate::messages::health::HealthCheckRequest;
use crate::messages::kv::{
    CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest,
};
use crate::messages::lease::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseLeasesRequest, LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
};
use crate::messages::lock::{
    CampaignRequest, LeaderRequest, LockRequest, ProclaimRequest, ResignRequest, UnlockRequest,
};
use crate::messages::maintenance::{
    AlarmRequest, DefragmentRequest, DowngradeRequest, HashKvRequest, HashRequest,
    MoveLeaderRequest, SnapshotRequest, StatusRequest,
};
use crate::messages::watch::WatchRequest;

macro_rules! requests {
    ($(
        $(#[$doc:meta])*
        $name:ident($request:ident) -> $answer:ident,
        $grpc:literal, $streams:ident, [$($gateway:literal),*];
    )*) => {
        /// A message from a client, by the method that it is for.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Request {
            $($(#[$doc])* $name($request),)*
        }

        impl Request {
            /// The method.
            pub const fn method(&self) -> Method {
                match self { $(Self::$name(_) => Method::$name),* }
            }

            /// Reads a message in protobuf. Keys and values share its memory.
            ///
            /// # Errors
            /// It is malformed.
            pub fn decode(method: Method, message: Bytes) -> Result<Self, Status> {
                let message = super::binary_password::as_text(method, message);
                match method {
                    $(Method::$name => $request::decode(message).map(Self::$name)),*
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
            pub fn from_json(method: Method, text: &[u8]) -> Result<Self, Status> {
                match method {
                    $(Method::$name => json::read(text).map(Self::$name)),*
                }
                .map_err(|error| {
                    // The codes are etcd's.
                    let code = match method.streams() {
                        Streams::Both => Code::Unknown,
                        Streams::None | Streams::Answers => Code::InvalidArgument,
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
    Status::new(Code::Internal, format!("grpc: error unmarshalling request: {error}"))
}
