//! What a log entry holds: etcd's `InternalRaftRequest`.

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

/// An entry of the log with a request of the v3 API.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RaftRequest {
    /// The ID of the request in old releases; 0 since 3.0.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The request. etcd has one field for each kind, of which one is set. That is the same on the
    /// wire.
    #[prost(
        oneof = "Proposal",
        tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 1000, 1011, 1012, 1100, 1101, 1102, 1103, 1104, \
                1105, 1106, 1107, 1200, 1201, 1202, 1203, 1204, 5000"
    )]
    pub proposal: Option<Proposal>,
    /// Who asks.
    #[prost(message, optional, tag = "100")]
    pub header: Option<RequestHeader>,
}

/// Who asks.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct RequestHeader {
    /// Unique in the cluster. The member that proposes the entry finds the waiting client by it.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The user; empty while authentication is off.
    #[prost(string, tag = "2")]
    pub username: String,
    /// The revision of users, roles and permissions by which the user was admitted.
    #[prost(uint64, tag = "3")]
    pub auth_revision: u64,
}

impl RequestHeader {
    /// No user: authentication is off.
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
    /// The end of a lease.
    #[prost(message, tag = "9")]
    LeaseRevoke(LeaseRevokeRequest),
    /// A change of an alarm.
    #[prost(message, tag = "10")]
    Alarm(AlarmRequest),
    /// What is left of leases.
    #[prost(message, tag = "11")]
    LeaseCheckpoint(LeaseCheckpointRequest),
    /// Authentication is switched on.
    #[prost(message, tag = "1000")]
    AuthEnable(EmptyRequest),
    /// Authentication is switched off.
    #[prost(message, tag = "1011")]
    AuthDisable(EmptyRequest),
    /// A login.
    #[prost(message, tag = "1012")]
    Authenticate(LoginRequest),
    /// A new user.
    #[prost(message, tag = "1100")]
    UserAdd(UserAddRequest),
    /// A user is deleted.
    #[prost(message, tag = "1101")]
    UserDelete(UserRequest),
    /// A user is read.
    #[prost(message, tag = "1102")]
    UserGet(UserRequest),
    /// A user gets another password.
    #[prost(message, tag = "1103")]
    UserChangePassword(UserChangePasswordRequest),
    /// A user gets a role.
    #[prost(message, tag = "1104")]
    UserGrantRole(UserGrantRoleRequest),
    /// A user loses a role.
    #[prost(message, tag = "1105")]
    UserRevokeRole(UserRevokeRoleRequest),
    /// All users are read.
    #[prost(message, tag = "1106")]
    UserList(EmptyRequest),
    /// All roles are read.
    #[prost(message, tag = "1107")]
    RoleList(EmptyRequest),
    /// A new role.
    #[prost(message, tag = "1200")]
    RoleAdd(RoleAddRequest),
    /// A role is deleted.
    #[prost(message, tag = "1201")]
    RoleDelete(RoleRequest),
    /// A role is read.
    #[prost(message, tag = "1202")]
    RoleGet(RoleRequest),
    /// A role gets a permission.
    #[prost(message, tag = "1203")]
    RoleGrantPermission(RoleGrantPermissionRequest),
    /// A role loses a permission.
    #[prost(message, tag = "1204")]
    RoleRevokePermission(RoleRevokePermissionRequest),
    /// Sessions are in use. Only members of Quorate write this.
    #[prost(message, tag = "5000")]
    Sessions(SessionsRequest),
}

/// A login in the log.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct LoginRequest {
    /// The user.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Always empty: the password was checked before.
    #[prost(string, tag = "2")]
    pub password: String,
    /// The token that the user gets.
    #[prost(string, tag = "3")]
    pub simple_token: String,
    /// The time of the login, in Unix nanoseconds. etcd does not have this field.
    #[prost(int64, tag = "100")]
    pub time: i64,
}

/// Sessions that are in use.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct SessionsRequest {
    /// The time of their use, in Unix nanoseconds.
    #[prost(int64, tag = "1")]
    pub time: i64,
    /// How long a session lives after its last use, in seconds. Those that were not used for longer
    /// end.
    #[prost(uint64, tag = "2")]
    pub ttl: u64,
    /// The sessions, by the index of their login.
    #[prost(uint64, repeated, tag = "3")]
    pub logins: Vec<u64>,
}

/// What is left of leases.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct LeaseCheckpointRequest {
    /// The leases.
    #[prost(message, repeated, tag = "1")]
    pub checkpoints: Vec<LeaseCheckpoint>,
}

/// What is left of a lease.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct LeaseCheckpoint {
    /// The lease.
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// What is left, in seconds.
    #[prost(int64, tag = "2")]
    pub remaining_ttl: i64,
}

impl LeaseCheckpoint {
    /// Says that `seconds` have passed for all leases with a checkpoint. No lease has the ID 0, so
    /// earlier releases skip this, and only overestimate what is left.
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
