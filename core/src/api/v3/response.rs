//! The response messages of the v3 API, and their protobuf and JSON codecs.

use alloc::format;

use bytes::{Bytes, BytesMut};
use prost::Message as _;

use super::code::GrpcCode;
use super::method::{RpcMethod, for_each_method};
use super::status::Status;
use super::{frame, json, request};
use crate::proto::ResponseHeader;
use crate::proto::auth::*;
use crate::proto::cluster::*;
use crate::proto::health::*;
use crate::proto::kv::*;
use crate::proto::lease::*;
use crate::proto::lock::*;
use crate::proto::maintenance::*;
use crate::proto::watch::*;

macro_rules! responses {
    (
        with_header { $($(#[$doc:meta])* $name:ident($message:ident),)* }
        others { $($(#[$other_doc:meta])* $other:ident($other_message:ident),)* }
    ) => {
        /// A response to a client. Several methods can share a variant.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum RpcResponse {
            $($(#[$doc])* $name($message),)*
            $($(#[$other_doc])* $other($other_message),)*
        }

        $(impl From<$message> for RpcResponse {
            fn from(message: $message) -> Self {
                Self::$name(message)
            }
        })*
        $(impl From<$other_message> for RpcResponse {
            fn from(message: $other_message) -> Self {
                Self::$other(message)
            }
        })*

        impl RpcResponse {
            /// Returns the header, adding it if it is missing. A health check has none.
            pub fn header_mut(&mut self) -> Option<&mut ResponseHeader> {
                let header = match self {
                    $(Self::$name(message) => &mut message.header,)*
                    Self::RangeStream(message) => {
                        &mut message.range_response.get_or_insert_default().header
                    }
                    Self::HealthCheck(_) => return None,
                };
                Some(header.get_or_insert_default())
            }

            /// Returns the revision in the header of a unary response.
            pub(crate) fn revision(&self) -> Option<i64> {
                match self {
                    $(Self::$name(message) => message.header.map(|header| header.revision),)*
                    $(Self::$other(_) => None,)*
                }
            }

            /// Appends the message as a gRPC frame.
            ///
            /// # Errors
            /// The message is larger than any client accepts. `out` is unchanged.
            pub fn write_frame(&self, out: &mut BytesMut) -> Result<(), Status> {
                match self {
                    $(Self::$name(message) => frame::write(message, out),)*
                    $(Self::$other(message) => frame::write(message, out),)*
                }
            }

            /// Returns the size of the protobuf encoding.
            pub fn encoded_len(&self) -> usize {
                match self {
                    $(Self::$name(message) => message.encoded_len(),)*
                    $(Self::$other(message) => message.encoded_len(),)*
                }
            }

            pub(super) fn encode_to_vec(&self) -> alloc::vec::Vec<u8> {
                match self {
                    $(Self::$name(message) => message.encode_to_vec(),)*
                    $(Self::$other(message) => message.encode_to_vec(),)*
                }
            }

            /// Encodes the message as JSON.
            pub fn to_json(&self) -> Bytes {
                match self {
                    $(Self::$name(message) => json::write(message),)*
                    $(Self::$other(message) => json::write(message),)*
                }
            }
        }
    };
}

responses! {
    with_header {
        /// The keys in a range.
        Range(RangeResponse),
        /// The result of a put.
        Put(PutResponse),
        /// The result of a deletion.
        DeleteRange(DeleteRangeResponse),
        /// The result of a transaction.
        Txn(TxnResponse),
        /// The acknowledgement of a compaction.
        Compaction(CompactionResponse),
        /// Events or a status change of a watch.
        Watch(WatchResponse),
        /// A new lease.
        LeaseGrant(LeaseGrantResponse),
        /// The acknowledgement of a revocation.
        LeaseRevoke(LeaseRevokeResponse),
        /// The TTL of a renewed lease.
        LeaseKeepAlive(LeaseKeepAliveResponse),
        /// The remaining TTL of a lease.
        LeaseTimeToLive(LeaseTimeToLiveResponse),
        /// All leases.
        LeaseLeases(LeaseLeasesResponse),
        /// A new member.
        MemberAdd(MemberAddResponse),
        /// All members.
        Members(MembersResponse),
        /// Alarms.
        Alarm(AlarmResponse),
        /// The state of a member.
        Status(StatusResponse),
        /// Only a header.
        Header(HeaderResponse),
        /// A checksum of the whole database.
        Hash(HashResponse),
        /// A checksum of the keys.
        HashKv(HashKvResponse),
        /// A chunk of the database.
        Snapshot(SnapshotResponse),
        /// The result of a downgrade request.
        Downgrade(DowngradeResponse),
        /// Whether authentication is on.
        AuthStatus(AuthStatusResponse),
        /// A token.
        Authenticate(AuthenticateResponse),
        /// The roles of a user.
        UserGet(UserGetResponse),
        /// All users.
        UserList(UserListResponse),
        /// The permissions of a role.
        RoleGet(RoleGetResponse),
        /// All roles.
        RoleList(RoleListResponse),
        /// The key of an acquired lock.
        Lock(LockResponse),
        /// The leader key of a won election.
        Campaign(CampaignResponse),
        /// The leader of an election.
        Leader(LeaderResponse),
    }
    others {
        /// A batch of the keys in a range.
        RangeStream(RangeStreamResponse),
        /// Whether the server is healthy.
        HealthCheck(HealthCheckResponse),
    }
}

macro_rules! decoders {
    ($(
        $(#[$doc:meta])*
        $name:ident($request:ident) -> $response:ident,
        $grpc:literal, $streams:ident, [$($gateway:literal),*];
    )*) => {
        /// Decoding, for tests and tools that act as clients.
        impl RpcResponse {
            /// Decodes the protobuf response of `method`.
            ///
            /// # Errors
            /// The message is malformed.
            pub fn decode(method: RpcMethod, message: Bytes) -> Result<Self, Status> {
                match method {
                    $(RpcMethod::$name => $response::decode(message).map(Self::from)),*
                }
                .map_err(|error| request::malformed(&error))
            }

            /// Parses the JSON response of `method`.
            ///
            /// # Errors
            /// The message is malformed.
            pub fn from_json(method: RpcMethod, text: &[u8]) -> Result<Self, Status> {
                match method {
                    $(RpcMethod::$name => json::read::<$response>(text).map(Self::from)),*
                }
                .map_err(|error| Status::new(GrpcCode::Internal, format!("{error}")))
            }
        }
    };
}
for_each_method!(decoders);

impl RpcResponse {
    /// Counts the range responses, including those in nested transactions.
    pub fn ranges(&self) -> u64 {
        match self {
            Self::Range(_) => 1,
            Self::Txn(txn) => count_ranges(txn),
            _ => 0,
        }
    }
}

fn count_ranges(txn: &TxnResponse) -> u64 {
    let count = |operation: &ResponseOp| match &operation.response {
        Some(OpResponse::Range(_)) => 1,
        Some(OpResponse::Txn(nested)) => count_ranges(nested),
        _ => 0,
    };
    txn.responses.iter().map(count).sum()
}
