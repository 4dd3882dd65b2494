//! The table of v3 methods, with their gRPC and gateway paths.

use alloc::format;

use super::code::GrpcCode;
use super::status::Status;

/// Passes the table of all methods to another macro.
///
/// Each row has the name, request type, response type, gRPC path, streaming mode and gateway paths.
macro_rules! for_each_method {
    ($then:ident) => {
        $then! {
            /// Reads keys.
            Range(RangeRequest) -> RangeResponse,
                "/etcdserverpb.KV/Range", None, ["kv/range"];
            /// Reads keys, and streams them in batches.
            RangeStream(RangeRequest) -> RangeStreamResponse,
                "/etcdserverpb.KV/RangeStream", Answers, [];
            /// Writes a key.
            Put(PutRequest) -> PutResponse,
                "/etcdserverpb.KV/Put", None, ["kv/put"];
            /// Deletes keys.
            DeleteRange(DeleteRangeRequest) -> DeleteRangeResponse,
                "/etcdserverpb.KV/DeleteRange", None, ["kv/deleterange"];
            /// Runs operations atomically, depending on comparisons.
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
            /// Revokes a lease.
            LeaseRevoke(LeaseRevokeRequest) -> LeaseRevokeResponse,
                "/etcdserverpb.Lease/LeaseRevoke", None, ["lease/revoke", "kv/lease/revoke"];
            /// Renews leases.
            LeaseKeepAlive(LeaseKeepAliveRequest) -> LeaseKeepAliveResponse,
                "/etcdserverpb.Lease/LeaseKeepAlive", Both, ["lease/keepalive"];
            /// Returns the remaining TTL of a lease.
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
            /// Changes the peer URLs of a member.
            MemberUpdate(MemberUpdateRequest) -> MembersResponse,
                "/etcdserverpb.Cluster/MemberUpdate", None, ["cluster/member/update"];
            /// Lists the members.
            MemberList(MemberListRequest) -> MembersResponse,
                "/etcdserverpb.Cluster/MemberList", None, ["cluster/member/list"];
            /// Promotes a learner to a voter.
            MemberPromote(MemberPromoteRequest) -> MembersResponse,
                "/etcdserverpb.Cluster/MemberPromote", None, ["cluster/member/promote"];
            /// Lists, activates or deactivates alarms.
            Alarm(AlarmRequest) -> AlarmResponse,
                "/etcdserverpb.Maintenance/Alarm", None, ["maintenance/alarm"];
            /// Returns the state of a member.
            Status(StatusRequest) -> StatusResponse,
                "/etcdserverpb.Maintenance/Status", None, ["maintenance/status"];
            /// Defragments a member's storage. Here, it only waits until compacted history is freed.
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
            /// Transfers Raft leadership.
            MoveLeader(MoveLeaderRequest) -> HeaderResponse,
                "/etcdserverpb.Maintenance/MoveLeader", None, ["maintenance/transfer-leadership"];
            /// Validates, enables or cancels a downgrade.
            Downgrade(DowngradeRequest) -> DowngradeResponse,
                "/etcdserverpb.Maintenance/Downgrade", None, ["maintenance/downgrade"];
            /// Enables authentication.
            AuthEnable(EmptyRequest) -> HeaderResponse,
                "/etcdserverpb.Auth/AuthEnable", None, ["auth/enable"];
            /// Disables authentication.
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
            /// Grants a role to a user.
            UserGrantRole(UserGrantRoleRequest) -> HeaderResponse,
                "/etcdserverpb.Auth/UserGrantRole", None, ["auth/user/grant"];
            /// Revokes a role from a user.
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
            /// Grants a permission to a role.
            RoleGrantPermission(RoleGrantPermissionRequest) -> HeaderResponse,
                "/etcdserverpb.Auth/RoleGrantPermission", None, ["auth/role/grant"];
            /// Revokes a permission from a role.
            RoleRevokePermission(RoleRevokePermissionRequest) -> HeaderResponse,
                "/etcdserverpb.Auth/RoleRevokePermission", None, ["auth/role/revoke"];
            /// Acquires a lock.
            Lock(LockRequest) -> LockResponse,
                "/v3lockpb.Lock/Lock", None, ["lock/lock"];
            /// Releases a lock.
            Unlock(UnlockRequest) -> HeaderResponse,
                "/v3lockpb.Lock/Unlock", None, ["lock/unlock"];
            /// Campaigns in an election, and waits to win it.
            Campaign(CampaignRequest) -> CampaignResponse,
                "/v3electionpb.Election/Campaign", None, ["election/campaign"];
            /// Changes the value that the leader of an election publishes.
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
    /// Unary: one request, one response.
    None,
    /// Server streaming: one request, any number of responses.
    Answers,
    /// Bidirectional streaming.
    Both,
}

macro_rules! methods {
    ($(
        $(#[$doc:meta])*
        $name:ident($request:ident) -> $response:ident,
        $grpc:literal, $streams:ident, [$($gateway:literal),*];
    )*) => {
        /// A method of the v3 API.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum RpcMethod {
            $($(#[$doc])* $name,)*
        }

        impl RpcMethod {
            /// All methods.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// Returns the gRPC path.
            pub const fn path(self) -> &'static str {
                match self { $(Self::$name => $grpc),* }
            }

            /// Returns which messages are streamed.
            pub const fn streams(self) -> Streaming {
                match self { $(Self::$name => Streaming::$streams),* }
            }

            /// Returns the method at a gRPC path.
            ///
            /// # Errors
            /// [`GrpcCode::Unimplemented`], which clients expect when they probe for new methods.
            pub fn of_grpc(path: &str) -> Result<Self, Status> {
                Ok(match path {
                    $($grpc => Self::$name,)*
                    _ => return Err(unknown_method(path)),
                })
            }

            /// Returns the method at a gateway path, given without `/v3/`.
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
    /// Returns the error for an unimplemented method, which is the same as for an unknown one.
    pub fn unimplemented(self) -> Status {
        unknown_method(self.path())
    }

    /// Returns whether a call waits for other clients, possibly forever.
    pub const fn waits(self) -> bool {
        matches!(self, Self::Lock | Self::Campaign)
    }
}

/// Returns grpc-go's error for an unknown path.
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
