//! The form of v3 requests in the Raft log: etcd's `InternalRaftRequest`.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::auth::{
    EmptyRequest, RoleAddRequest, RoleGrantPermissionRequest, RoleRequest,
    RoleRevokePermissionRequest, UserAddRequest, UserChangePasswordRequest, UserGrantRoleRequest,
    UserRequest, UserRevokeRoleRequest,
};
use super::kv::{CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest};
use super::lease::{LeaseGrantRequest, LeaseRevokeRequest};
use super::maintenance::AlarmRequest;

/// The data of a log entry with a v3 request.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RaftRequest {
    /// The ID of the request in old releases; 0 since 3.0.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The request. etcd has one optional field per kind, which is the same on the wire.
    #[prost(
        oneof = "Proposal",
        tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 1000, 1011, 1012, 1100, 1101, 1102, 1103, 1104, \
                1105, 1106, 1107, 1200, 1201, 1202, 1203, 1204, 5000"
    )]
    pub proposal: Option<Proposal>,
    /// The request ID and the user.
    #[prost(message, optional, tag = "100")]
    pub header: Option<RequestHeader>,
}

/// Identifies a request and its user.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct RequestHeader {
    /// Unique in the cluster. The proposing member uses it to find the waiting client.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The user; empty while authentication is disabled.
    #[prost(string, tag = "2")]
    pub username: String,
    /// The auth revision at which the request was authorized.
    #[prost(uint64, tag = "3")]
    pub auth_revision: u64,
}

impl RequestHeader {
    /// The header of a request while authentication is disabled.
    pub const ANONYMOUS: Self = Self { id: 0, username: String::new(), auth_revision: 0 };
}

/// The kinds of requests in the log.
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum Proposal {
    /// A request of the v2 API, as etcd's `Request`.
    #[prost(bytes = "bytes", tag = "2")]
    V2(Bytes),
    /// A read.
    #[prost(message, tag = "3")]
    Range(RangeRequest),
    /// A write.
    #[prost(message, tag = "4")]
    Put(PutRequest),
    /// A deletion.
    #[prost(message, tag = "5")]
    DeleteRange(DeleteRangeRequest),
    /// A transaction.
    #[prost(message, tag = "6")]
    Txn(TxnRequest),
    /// A compaction.
    #[prost(message, tag = "7")]
    Compaction(CompactionRequest),
    /// A new lease.
    #[prost(message, tag = "8")]
    LeaseGrant(LeaseGrantRequest),
    /// Revokes a lease, because a client asked for it or because it has expired.
    #[prost(message, tag = "9")]
    LeaseRevoke(LeaseRevokeRequest),
    /// Activates or deactivates an alarm.
    #[prost(message, tag = "10")]
    Alarm(AlarmRequest),
    /// Records the remaining TTLs of leases.
    #[prost(message, tag = "11")]
    LeaseCheckpoint(LeaseCheckpointRequest),
    /// Enables authentication.
    #[prost(message, tag = "1000")]
    AuthEnable(EmptyRequest),
    /// Disables authentication.
    #[prost(message, tag = "1011")]
    AuthDisable(EmptyRequest),
    /// A login.
    #[prost(message, tag = "1012")]
    Authenticate(LoginRequest),
    /// A new user.
    #[prost(message, tag = "1100")]
    UserAdd(UserAddRequest),
    /// Deletes a user.
    #[prost(message, tag = "1101")]
    UserDelete(UserRequest),
    /// Reads a user.
    #[prost(message, tag = "1102")]
    UserGet(UserRequest),
    /// Changes a user's password.
    #[prost(message, tag = "1103")]
    UserChangePassword(UserChangePasswordRequest),
    /// Grants a role to a user.
    #[prost(message, tag = "1104")]
    UserGrantRole(UserGrantRoleRequest),
    /// Revokes a role from a user.
    #[prost(message, tag = "1105")]
    UserRevokeRole(UserRevokeRoleRequest),
    /// Lists all users.
    #[prost(message, tag = "1106")]
    UserList(EmptyRequest),
    /// Lists all roles.
    #[prost(message, tag = "1107")]
    RoleList(EmptyRequest),
    /// A new role.
    #[prost(message, tag = "1200")]
    RoleAdd(RoleAddRequest),
    /// Deletes a role.
    #[prost(message, tag = "1201")]
    RoleDelete(RoleRequest),
    /// Reads a role.
    #[prost(message, tag = "1202")]
    RoleGet(RoleRequest),
    /// Grants a permission to a role.
    #[prost(message, tag = "1203")]
    RoleGrantPermission(RoleGrantPermissionRequest),
    /// Revokes a permission from a role.
    #[prost(message, tag = "1204")]
    RoleRevokePermission(RoleRevokePermissionRequest),
    /// Renews login sessions. Only Quorate members write this.
    #[prost(message, tag = "5000")]
    Sessions(SessionsRequest),
}

/// A login in the log.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct LoginRequest {
    /// The user.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Always empty: the member checks the password before it proposes the login.
    #[prost(string, tag = "2")]
    pub password: String,
    /// The token that is issued to the user.
    #[prost(string, tag = "3")]
    pub simple_token: String,
    /// The time of the login, in Unix nanoseconds. etcd does not have this field.
    #[prost(int64, tag = "100")]
    pub time: i64,
}

/// Renews the login sessions that were used recently.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct SessionsRequest {
    /// The time of their use, in Unix nanoseconds.
    #[prost(int64, tag = "1")]
    pub time: i64,
    /// How long a session stays valid after its last use, in seconds. Idle sessions then expire.
    #[prost(uint64, tag = "2")]
    pub ttl: u64,
    /// The sessions, by the index of their login.
    #[prost(uint64, repeated, tag = "3")]
    pub logins: Vec<u64>,
}

/// Records the remaining TTLs of leases, so that a new leader can continue from them.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LeaseCheckpointRequest {
    /// The leases.
    #[prost(message, repeated, tag = "1")]
    pub checkpoints: Vec<LeaseCheckpoint>,
}

/// The remaining TTL of one lease.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct LeaseCheckpoint {
    /// The lease.
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// The remaining TTL in seconds.
    #[prost(int64, tag = "2")]
    pub remaining_ttl: i64,
}

impl LeaseCheckpoint {
    /// Records that `seconds` have passed for all leases with a checkpoint. This uses the ID 0,
    /// which no lease has. So earlier releases skip it, and merely overestimate the remaining TTLs.
    pub(crate) const fn elapsed(seconds: i64) -> Self {
        Self { id: 0, remaining_ttl: seconds }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use prost::Message as _;

    use super::*;
    use crate::proto::kv::{Compare, CompareTarget, Operand, Operation, RequestOp};

    /// Entries that etcd 3.4.23 has written.
    #[test]
    fn entries_of_etcd_round_trip_byte_for_byte() {
        let put = PutRequest { key: "foo".into(), value: "bar".into(), ..PutRequest::default() };
        let compare = Compare {
            target: CompareTarget::Mod.into(),
            key: "foo".into(),
            target_union: Some(Operand::ModRevision(2)),
            ..Compare::default()
        };
        let delete = DeleteRangeRequest { key: "foo".into(), ..DeleteRangeRequest::default() };
        let delete = RequestOp { request: Some(Operation::DeleteRange(delete)) };
        let txn = TxnRequest { compare: vec![compare], success: vec![delete], failure: vec![] };
        let compaction = CompactionRequest { revision: 2, physical: false };
        for (proposal, bytes, id) in [
            (Proposal::Put(put), &b"\x22\x0a\x0a\x03foo\x12\x03bar"[..], 0x85),
            (
                Proposal::LeaseGrant(LeaseGrantRequest { ttl: 60, id: 77 }),
                b"\x42\x04\x08\x3c\x10\x4d",
                0x86,
            ),
            (
                Proposal::Txn(txn),
                b"\x32\x14\x0a\x09\x10\x02\x1a\x03foo\x30\x02\x12\x07\x1a\x05\x0a\x03foo",
                0x87,
            ),
            (Proposal::Compaction(compaction), b"\x3a\x02\x08\x02", 0x88),
        ] {
            let header = [b"\xa2\x06\x0a\x08", &[id][..], b"\xda\x86\x96\x9b\xd1\xe8\xf4\x66"];
            let entry = [bytes, &header.concat()].concat();
            let request = RaftRequest::decode(&*entry).expect("an entry of etcd");
            assert_eq!(request.encode_to_vec(), entry);
            assert_eq!(request.proposal, Some(proposal));
        }
    }
}
