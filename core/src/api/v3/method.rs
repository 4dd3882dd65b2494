//! The methods of the API, and their paths.

use alloc::format;

use super::status::{GrpcCode, Status};
pub use crate::compat::api::v3::method::*;

/// Passes the table of all methods to another macro.
///
/// Each row has the name, the request, the answer, the path for gRPC, which messages are streamed,
/// and the paths at the gateway.
macro_rules! for_each_method {
    ($then:ident) => {
        $then! {
            /// Reads keys.
            Range(RangeRequest) -> RangeResponse,
                "/etcdserverpb.KV/Range", None, ["kv/range"];
            /// Reads keys, and sends them in parts.
            RangeStream(RangeRequest) -> RangeStreamResponse,
                "/etcdserverpb.KV/RangeStream", Answers, [];
            /// Writes a key.
            Put(PutRequest) -> PutResponse,
                "/etcdserverpb.KV/Put", None, ["kv/put"];
            /// Deletes keys.
            DeleteRange(DeleteRangeRequest) -> DeleteRangeResponse,
                "/etcdserverpb.KV/DeleteRange", None, ["kv/deleterange"];
            /// Does several things at once, under conditions.
            Txn(TxnRequest) -> TxnResponse,
                "/etcdserverpb.KV/Txn", None, ["kv/txn"];
            /// Drops the history before a revision.
            Compact(CompactionRequest) -> CompactionResponse,
                "/etcdserverpb.KV/Compact", None, ["kv/compaction"];
            /// Watches keys.
            Watch(WatchRequest) -> WatchResponse,
                "/etcdserverpb.Watch/Watch", Both, ["watch"];
            /// Grants a lease.
            LeaseGrant(LeaseGrantRequest) -> LeaseGrantResponse,
                "/etcdserverpb.Lease/LeaseGrant", None, ["lease/grant"];
            /// Ends a lease.
            LeaseRevoke(LeaseRevokeRequest) -> LeaseRevokeResponse,
                "/etcdserverpb.Lease/LeaseRevoke", None, ["lease/revoke", "kv/lease/revoke"];
            /// Has leases begin again.
            LeaseKeepAlive(LeaseKeepAliveRequest) -> LeaseKeepAliveResponse,
                "/etcdserverpb.Lease/LeaseKeepAlive", Both, ["lease/keepalive"];
            /// Returns how long a lease still lives.
            LeaseTimeToLive(LeaseTimeToLiveRequest) -> LeaseTimeToLiveResponse,
                "/etcdserverpb.Lease/LeaseTimeToLive", None,
                ["lease/timetolive", "kv/lease/timetolive"];
            /// Lists the leases.
            LeaseLeases(LeaseLeasesRequest) -> LeaseLeasesResponse,
                "/etcdserverpb.Lease/LeaseLeases", None, ["lease/leases", "kv/lease/leases"];
            /// Adds a member.
            MemberAdd(MemberAddRequest) -> MemberAddResponse,
                "/etcdserverpb.Cluster/MemberAdd", None, ["cluster/member/add"];
            /// Removes a member.
            MemberRemove(MemberRemoveRequest) -> MembersResponse,
                "/etcdserverpb.Cluster/MemberRemove", None, ["cluster/member/remove"];
            /// Changes where peers reach a member.
            MemberUpdate(MemberUpdateRequest) -> MembersResponse,
                "/etcdserverpb.Cluster/MemberUpdate", None, ["cluster/member/update"];
            /// Lists the members.
            MemberList(MemberListRequest) -> MembersResponse,
                "/etcdserverpb.Cluster/MemberList", None, ["cluster/member/list"];
            /// Gives a learner its vote.
            MemberPromote(MemberPromoteRequest) -> MembersResponse,
                "/etcdserverpb.Cluster/MemberPromote", None, ["cluster/member/promote"];
            /// Lists, raises or ends alarms.
            Alarm(AlarmRequest) -> AlarmResponse,
                "/etcdserverpb.Maintenance/Alarm", None, ["maintenance/alarm"];
            /// Returns the state of a member.
            Status(StatusRequest) -> StatusResponse,
                "/etcdserverpb.Maintenance/Status", None, ["maintenance/status"];
            /// Has a member free the space that it does not use.
            Defragment(DefragmentRequest) -> HeaderResponse,
                "/etcdserverpb.Maintenance/Defragment", None, ["maintenance/defragment"];
            /// Returns a checksum of the whole database.
            Hash(HashRequest) -> HashResponse,
                "/etcdserverpb.Maintenance/Hash", None, ["maintenance/hash"];
            /// Returns a checksum of the keys.
            HashKv(HashKvRequest) -> HashKvResponse,
                "/etcdserverpb.Maintenance/HashKV", None, ["maintenance/hashkv"];
            /// Returns the whole database.
            Snapshot(SnapshotRequest) -> SnapshotResponse,
                "/etcdserverpb.Maintenance/Snapshot", Answers, ["maintenance/snapshot"];
            /// Hands leadership over.
            MoveLeader(MoveLeaderRequest) -> HeaderResponse,
                "/etcdserverpb.Maintenance/MoveLeader", None, ["maintenance/transfer-leadership"];
            /// Changes a downgrade to an earlier release.
            Downgrade(DowngradeRequest) -> DowngradeResponse,
                "/etcdserverpb.Maintenance/Downgrade", None, ["maintenance/downgrade"];
            /// Switches authentication on.
            AuthEnable(EmptyRequest) -> HeaderResponse,
                "/etcdserverpb.Auth/AuthEnable", None, ["auth/enable"];
            /// Switches authentication off.
            AuthDisable(EmptyRequest) -> HeaderResponse,
                "/etcdserverpb.Auth/AuthDisable", None, ["auth/disable"];
            /// Returns whether authentication is on.
            AuthStatus(EmptyRequest) -> AuthStatusResponse,
                "/etcdserverpb.Auth/AuthStatus", None, ["auth/status"];
            /// Logs a user in.
            Authenticate(AuthenticateRequest) -> AuthenticateResponse,
                "/etcdserverpb.Auth/Authenticate", None, ["auth/authenticate"];
            /// Adds a user.
            UserAdd(UserAddRequest) -> HeaderResponse,
                "/etcdserverpb.Auth/UserAdd", None, ["auth/user/add"];
            /// Reads a user.
            UserGet(UserRequest) -> UserGetResponse,
                "/etcdserverpb.Auth/UserGet", None, ["auth/user/get"];
            /// Lists the users.
            UserList(EmptyRequest) -> UserListResponse,
                "/etcdserverpb.Auth/UserList", None, ["auth/user/list"];
            /// Deletes a user.
            UserDelete(UserRequest) -> HeaderResponse,
                "/etcdserverpb.Auth/UserDelete", None, ["auth/user/delete"];
            /// Changes a password.
            UserChangePassword(UserChangePasswordRequest) -> HeaderResponse,
                "/etcdserverpb.Auth/UserChangePassword", None, ["auth/user/changepw"];
            /// Gives a role to a user.
            UserGrantRole(UserGrantRoleRequest) -> HeaderResponse,
                "/etcdserverpb.Auth/UserGrantRole", None, ["auth/user/grant"];
            /// Takes a role from a user.
            UserRevokeRole(UserRevokeRoleRequest) -> HeaderResponse,
                "/etcdserverpb.Auth/UserRevokeRole", None, ["auth/user/revoke"];
            /// Adds a role.
            RoleAdd(RoleAddRequest) -> HeaderResponse,
                "/etcdserverpb.Auth/RoleAdd", None, ["auth/role/add"];
            /// Reads a role.
            RoleGet(RoleRequest) -> RoleGetResponse,
                "/etcdserverpb.Auth/RoleGet", None, ["auth/role/get"];
            /// Lists the roles.
            RoleList(EmptyRequest) -> RoleListResponse,
                "/etcdserverpb.Auth/RoleList", None, ["auth/role/list"];
            /// Deletes a role.
            RoleDelete(RoleRequest) -> HeaderResponse,
                "/etcdserverpb.Auth/RoleDelete", None, ["auth/role/delete"];
            /// Gives a permission to a role.
            RoleGrantPermission(RoleGrantPermissionRequest) -> HeaderResponse,
                "/etcdserverpb.Auth/RoleGrantPermission", None, ["auth/role/grant"];
            /// Takes a permission from a role.
            RoleRevokePermission(RoleRevokePermissionRequest) -> HeaderResponse,
                "/etcdserverpb.Auth/RoleRevokePermission", None, ["auth/role/revoke"];
            /// Takes a lock.
            Lock(LockRequest) -> LockResponse,
                "/v3lockpb.Lock/Lock", None, ["lock/lock"];
            /// Releases a lock.
            Unlock(UnlockRequest) -> HeaderResponse,
                "/v3lockpb.Lock/Unlock", None, ["lock/unlock"];
            /// Stands in an election, and waits to win it.
            Campaign(CampaignRequest) -> CampaignResponse,
                "/v3electionpb.Election/Campaign", None, ["election/campaign"];
            /// Changes the value that the leader of an election shows.
            Proclaim(ProclaimRequest) -> HeaderResponse,
                "/v3electionpb.Election/Proclaim", None, ["election/proclaim"];
            /// Returns the leader of an election.
            Leader(LeaderRequest) -> LeaderResponse,
                "/v3electionpb.Election/Leader", None, ["election/leader"];
            /// Returns each new leader of an election.
            Observe(LeaderRequest) -> LeaderResponse,
                "/v3electionpb.Election/Observe", Answers, ["election/observe"];
            /// Gives up the leadership of an election.
            Resign(ResignRequest) -> HeaderResponse,
                "/v3electionpb.Election/Resign", None, ["election/resign"];
            /// Returns whether the server is healthy.
            HealthCheck(HealthCheckRequest) -> HealthCheckResponse,
                "/grpc.health.v1.Health/Check", None, [];
        }
    };
}
pub(super) use for_each_method;

/// Which messages of a method are streamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Streaming {
    /// One request, one answer.
    None,
    /// One request, any number of answers.
    Answers,
    /// Any number of requests and answers, at the same time.
    Both,
}

macro_rules! methods {
    ($(
        $(#[$doc:meta])*
        $name:ident($request:ident) -> $answer:ident,
        $grpc:literal, $streams:ident, [$($gateway:literal),*];
    )*) => {
        /// A method of the API.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum RpcMethod {
            $($(#[$doc])* $name,)*
        }

        impl RpcMethod {
            /// All methods.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The path of its gRPC requests.
            pub const fn path(self) -> &'static str {
                match self { $(Self::$name => $grpc),* }
            }

            /// Which of its messages are streamed.
            pub const fn streams(self) -> Streaming {
                match self { $(Self::$name => Streaming::$streams),* }
            }

            /// The method with this path in gRPC.
            ///
            /// # Errors
            /// There is none. Clients probe for new methods, and expect
            /// [`GrpcCode::Unimplemented`].
            pub fn of_grpc(path: &str) -> Result<Self, Status> {
                Ok(match path {
                    $($grpc => Self::$name,)*
                    _ => return Err(unknown_method(path)),
                })
            }

            /// The method with this path at the gateway, after `/v3/`.
            pub fn of_gateway(path: &[u8]) -> Option<Self> {
                $($(if path == $gateway.as_bytes() {
                    return Some(Self::$name);
                })*)*
                None
            }
        }
    };
}
for_each_method!(methods);

impl RpcMethod {
    /// The error for a method that this server does not have, as for an unknown one.
    pub fn unimplemented(self) -> Status {
        unknown_method(self.path())
    }

    /// Whether the answer waits for other clients, maybe for ever.
    pub const fn waits(self) -> bool {
        matches!(self, Self::Lock | Self::Campaign)
    }
}

/// gRPC's words for a path without a method.
fn unknown_method(path: &str) -> Status {
    let full = path.strip_prefix('/').unwrap_or(path);
    let text = match full.rsplit_once('/') {
        None => format!("malformed method name: {path:?}"),
        Some((service, method)) => {
            let known = |path: &str| path[1..].split('/').next() == Some(service);
            if RpcMethod::ALL.iter().any(|method| known(method.path())) {
                format!("unknown method {method} for service {service}")
            } else {
                format!("unknown service {service}")
            }
        }
    };
    Status::new(GrpcCode::Unimplemented, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn methods_are_found_by_their_paths() {
        for &method in RpcMethod::ALL {
            assert_eq!(RpcMethod::of_grpc(method.path()), Ok(method));
        }
        assert_eq!(RpcMethod::of_gateway(b"kv/range"), Some(RpcMethod::Range));
        assert_eq!(RpcMethod::of_gateway(b"kv/lease/revoke"), Some(RpcMethod::LeaseRevoke));
        for path in [&b""[..], b"kv", b"kv/range/", b"KV/range", b"kv/lease/grant"] {
            assert_eq!(RpcMethod::of_gateway(path), None);
        }
    }

    #[test]
    fn unknown_method_is_unimplemented() {
        for (path, text) in [
            ("/etcdserverpb.KV/Merge", "unknown method Merge for service etcdserverpb.KV"),
            ("/etcdserverpb.K/Range", "unknown service etcdserverpb.K"),
            ("/", "malformed method name: \"/\""),
            ("", "malformed method name: \"\""),
        ] {
            let status = Status::new(GrpcCode::Unimplemented, text);
            assert_eq!(RpcMethod::of_grpc(path), Err(status));
        }
    }
}
