//! What clients get.

use alloc::format;
use alloc::vec::Vec;

use bytes::{Bytes, BytesMut};
use prost::Message as _;

use super::method::{RpcMethod, for_each_method};
use super::status::{GrpcCode, Status};
use super::{frame, json, request};
use crate::proto::ResponseHeader;
use crate::proto::auth::{
    AuthStatusResponse, AuthenticateResponse, RoleGetResponse, RoleListResponse, UserGetResponse,
    UserListResponse,
};
use crate::proto::cluster::{MemberAddResponse, MembersResponse};
use crate::proto::health::HealthCheckResponse;
use crate::proto::kv::{
    self, CompactionResponse, DeleteRangeResponse, PutResponse, RangeResponse, RangeStreamResponse,
    ResponseOp, TxnResponse,
};
use crate::proto::lease::{
    LeaseGrantResponse, LeaseKeepAliveResponse, LeaseLeasesResponse, LeaseRevokeResponse,
    LeaseTimeToLiveResponse,
};
use crate::proto::lock::{CampaignResponse, LeaderResponse, LockResponse};
use crate::proto::maintenance::{
    AlarmResponse, DowngradeResponse, HashKvResponse, HashResponse, HeaderResponse,
    SnapshotResponse, StatusResponse,
};
use crate::proto::watch::WatchResponse;

macro_rules! answers {
    (
        with_header { $($(#[$doc:meta])* $name:ident($message:ident),)* }
        others { $($(#[$other_doc:meta])* $other:ident($other_message:ident),)* }
    ) => {
        /// A message to a client. One kind can answer several methods.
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
            /// The header, which is added if it is missing. `None` if such a message has none.
            pub fn header_mut(&mut self) -> Option<&mut ResponseHeader> {
                let header = match self {
                    $(Self::$name(answer) => &mut answer.header,)*
                    Self::RangeStream(answer) => {
                        &mut answer.range_response.get_or_insert_default().header
                    }
                    Self::HealthCheck(_) => return None,
                };
                Some(header.get_or_insert_default())
            }

            /// Appends the message in protobuf, in a frame of gRPC.
            ///
            /// # Errors
            /// It is larger than any client accepts. `out` is as before.
            pub fn write_frame(&self, out: &mut BytesMut) -> Result<(), Status> {
                match self {
                    $(Self::$name(answer) => frame::write(answer, out),)*
                    $(Self::$other(answer) => frame::write(answer, out),)*
                }
            }

            /// How many bytes the message has in protobuf.
            pub fn encoded_len(&self) -> usize {
                match self {
                    $(Self::$name(answer) => answer.encoded_len(),)*
                    $(Self::$other(answer) => answer.encoded_len(),)*
                }
            }

            /// The message in JSON.
            pub fn to_json(&self) -> Bytes {
                match self {
                    $(Self::$name(answer) => json::write(answer),)*
                    $(Self::$other(answer) => json::write(answer),)*
                }
            }
        }
    };
}

answers! {
    with_header {
        /// Keys.
        Range(RangeResponse),
        /// After a write.
        Put(PutResponse),
        /// After a deletion.
        DeleteRange(DeleteRangeResponse),
        /// After a transaction.
        Txn(TxnResponse),
        /// After a compaction.
        Compaction(CompactionResponse),
        /// News of a watch.
        Watch(WatchResponse),
        /// A new lease.
        LeaseGrant(LeaseGrantResponse),
        /// After the end of a lease.
        LeaseRevoke(LeaseRevokeResponse),
        /// After a lease has begun again.
        LeaseKeepAlive(LeaseKeepAliveResponse),
        /// How long a lease still lives.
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
        /// A piece of the database.
        Snapshot(SnapshotResponse),
        /// After a change of a downgrade.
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
        /// After a lock was taken.
        Lock(LockResponse),
        /// After an election was won.
        Campaign(CampaignResponse),
        /// The leader of an election.
        Leader(LeaderResponse),
    }
    others {
        /// A part of the keys of a range.
        RangeStream(RangeStreamResponse),
        /// Whether the server is healthy.
        HealthCheck(HealthCheckResponse),
    }
}

macro_rules! reading {
    ($(
        $(#[$doc:meta])*
        $name:ident($request:ident) -> $answer:ident,
        $grpc:literal, $streams:ident, [$($gateway:literal),*];
    )*) => {
        /// The client's side, for tests and tools.
        impl RpcResponse {
            /// Reads the answer to a method in protobuf.
            ///
            /// # Errors
            /// It is malformed.
            pub fn decode(method: RpcMethod, message: Bytes) -> Result<Self, Status> {
                match method {
                    $(RpcMethod::$name => $answer::decode(message).map(Self::from)),*
                }
                .map_err(|error| request::malformed(&error))
            }

            /// Reads the answer to a method in JSON.
            ///
            /// # Errors
            /// It is malformed.
            pub fn from_json(method: RpcMethod, text: &[u8]) -> Result<Self, Status> {
                match method {
                    $(RpcMethod::$name => json::read::<$answer>(text).map(Self::from)),*
                }
                .map_err(|error| Status::new(GrpcCode::Internal, format!("{error}")))
            }
        }
    };
}
for_each_method!(reading);
impl RpcResponse {
    /// How many ranges of keys it has.
    pub fn ranges(&self) -> u64 {
        match self {
            Self::Range(_) => 1,
            Self::Txn(txn) => {
                let mut stack = Vec::from([txn]);
                let mut ranges = 0;
                while let Some(txn) = stack.pop() {
                    for ResponseOp { response } in &txn.responses {
                        match response {
                            Some(kv::OpResponse::Range(_)) => ranges += 1,
                            Some(kv::OpResponse::Txn(txn)) => stack.push(txn),
                            _ => {}
                        }
                    }
                }
                ranges
            }
            _ => 0,
        }
    }
}
