//! Declares the JSON fields of every v3 message, in output order.

use super::read::{EnumNames, Slot};
use super::value::Value;
use super::{Object, OneOf, matches_field};
use crate::base::json::ObjectWriter;
use crate::proto::ResponseHeader;
use crate::proto::auth::*;
use crate::proto::cluster::*;
use crate::proto::health::*;
use crate::proto::kv::*;
use crate::proto::lease::*;
use crate::proto::lock::*;
use crate::proto::maintenance::*;
use crate::proto::watch::*;

const ALARM_ACTIONS: EnumNames = &["GET", "ACTIVATE", "DEACTIVATE"];
const ALARM_TYPES: EnumNames = &["NONE", "NOSPACE", "CORRUPT"];
const COMPARE_RESULTS: EnumNames = &["EQUAL", "GREATER", "LESS", "NOT_EQUAL"];
const COMPARE_TARGETS: EnumNames = &["VERSION", "CREATE", "MOD", "VALUE", "LEASE"];
const DOWNGRADE_ACTIONS: EnumNames = &["VALIDATE", "ENABLE", "CANCEL"];
const EVENT_TYPES: EnumNames = &["PUT", "DELETE"];
const FILTER_TYPES: EnumNames = &["NOPUT", "NODELETE"];
const PERMISSION_TYPES: EnumNames = &["READ", "WRITE", "READWRITE"];
const SERVING_STATUSES: EnumNames = &["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"];
const SORT_ORDERS: EnumNames = &["NONE", "ASCEND", "DESCEND"];
const SORT_TARGETS: EnumNames = &["KEY", "VERSION", "CREATE", "MOD", "VALUE"];

macro_rules! name {
    ($field:ident) => {
        stringify!($field)
    };
    ($field:ident $name:literal) => {
        $name
    };
}

macro_rules! names {
    () => {
        &[]
    };
    ($names:ident) => {
        $names
    };
}

/// Implements [`Object`]. Each entry is `field`, optionally with a JSON `"name"` and `in NAMES` for
/// an enum's values. A [`OneOf`] field follows a semicolon.
macro_rules! message {
    ($type:ident {
        $($field:ident $($name:literal)? $(in $names:ident)?),*
        $(; $one_of:ident)?
    }) => {
        impl Object for $type {
            #[allow(unused_variables, reason = "some messages have no fields")]
            fn field(&mut self, name: &str) -> Option<Slot<'_>> {
                $(if matches_field(name!($field $($name)?), name) {
                    return Some(self.$field.slot(names!($($names)?)));
                })*
                $(if let Some(slot) = OneOf::field(&mut self.$one_of, name) {
                    return Some(slot);
                })?
                None
            }

            #[allow(unused_variables, reason = "some messages have no fields")]
            fn write_fields(&self, fields: &mut ObjectWriter<'_>) {
                $(if !self.$field.is_zero() {
                    let write = |writer: &mut _| self.$field.write(writer, names!($($names)?));
                    fields.value(name!($field $($name)?), write);
                })*
                $(if let Some(chosen) = &self.$one_of {
                    chosen.write_field(fields);
                })?
            }
        }
    };
}

macro_rules! one_of {
    ($type:ident { $($variant:ident $name:literal),* }) => {
        impl OneOf for $type {
            fn field<'a>(chosen: &'a mut Option<Self>, name: &str) -> Option<Slot<'a>> {
                $(if matches_field($name, name) {
                    return match chosen.insert(Self::$variant(Default::default())) {
                        Self::$variant(value) => Some(value.slot(&[])),
                        _ => None,
                    };
                })*
                None
            }

            fn write_field(&self, fields: &mut ObjectWriter<'_>) {
                match self {
                    $(Self::$variant(value) => {
                        fields.value($name, |writer| value.write(writer, &[]));
                    })*
                }
            }
        }
    };
}

message!(ResponseHeader { cluster_id, member_id, revision, raft_term });

message!(KeyValue { key, create_revision, mod_revision, version, value, lease });
message!(Event { r#type "type" in EVENT_TYPES, kv, prev_kv });
message!(RangeRequest {
    key,
    range_end,
    limit,
    revision,
    sort_order in SORT_ORDERS,
    sort_target in SORT_TARGETS,
    serializable,
    keys_only,
    count_only,
    min_mod_revision,
    max_mod_revision,
    min_create_revision,
    max_create_revision
});
message!(RangeResponse { header, kvs, more, count });
message!(RangeStreamResponse { range_response });
message!(PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease });
message!(PutResponse { header, prev_kv });
message!(DeleteRangeRequest { key, range_end, prev_kv });
message!(DeleteRangeResponse { header, deleted, prev_kvs });
message!(TxnRequest { compare, success, failure });
message!(TxnResponse { header, succeeded, responses });
message!(Compare {
    result in COMPARE_RESULTS,
    target in COMPARE_TARGETS,
    key,
    range_end;
    target_union
});
one_of!(Operand {
    Version "version",
    CreateRevision "create_revision",
    ModRevision "mod_revision",
    Value "value",
    Lease "lease"
});
message!(RequestOp { ; request });
one_of!(Operation {
    Range "request_range",
    Put "request_put",
    DeleteRange "request_delete_range",
    Txn "request_txn"
});
message!(ResponseOp { ; response });
one_of!(OpResponse {
    Range "response_range",
    Put "response_put",
    DeleteRange "response_delete_range",
    Txn "response_txn"
});
message!(CompactionRequest { revision, physical });
message!(CompactionResponse { header });

message!(WatchRequest { ; request_union });
one_of!(WatchRequestUnion {
    CreateRequest "create_request",
    CancelRequest "cancel_request",
    ProgressRequest "progress_request"
});
message!(WatchCreateRequest {
    key,
    range_end,
    start_revision,
    progress_notify,
    filters in FILTER_TYPES,
    prev_kv,
    watch_id,
    fragment
});
message!(WatchCancelRequest { watch_id });
message!(WatchProgressRequest {});
message!(WatchResponse {
    header,
    watch_id,
    created,
    canceled,
    compact_revision,
    cancel_reason,
    fragment,
    events
});

message!(LeaseGrantRequest { ttl "TTL", id "ID" });
message!(LeaseGrantResponse { header, id "ID", ttl "TTL", error });
message!(LeaseRevokeRequest { id "ID" });
message!(LeaseRevokeResponse { header });
message!(LeaseKeepAliveRequest { id "ID" });
message!(LeaseKeepAliveResponse { header, id "ID", ttl "TTL" });
message!(LeaseTimeToLiveRequest { id "ID", keys });
message!(LeaseTimeToLiveResponse { header, id "ID", ttl "TTL", granted_ttl "grantedTTL", keys });
message!(LeaseLeasesRequest {});
message!(LeaseStatus { id "ID" });
message!(LeaseLeasesResponse { header, leases });

message!(Member {
    id "ID",
    name,
    peer_ur_ls "peerURLs",
    client_ur_ls "clientURLs",
    is_learner "isLearner"
});
message!(MemberAddRequest { peer_ur_ls "peerURLs", is_learner "isLearner" });
message!(MemberAddResponse { header, member, members });
message!(MemberRemoveRequest { id "ID" });
message!(MemberUpdateRequest { id "ID", peer_ur_ls "peerURLs" });
message!(MemberPromoteRequest { id "ID" });
message!(MemberListRequest { linearizable });
message!(MembersResponse { header, members });

message!(AlarmRequest { action in ALARM_ACTIONS, member_id "memberID", alarm in ALARM_TYPES });
message!(AlarmMember { member_id "memberID", alarm in ALARM_TYPES });
message!(AlarmResponse { header, alarms });
message!(StatusRequest {});
message!(StatusResponse {
    header,
    version,
    db_size "dbSize",
    leader,
    raft_index "raftIndex",
    raft_term "raftTerm",
    raft_applied_index "raftAppliedIndex",
    errors,
    db_size_in_use "dbSizeInUse",
    is_learner "isLearner",
    storage_version "storageVersion",
    db_size_quota "dbSizeQuota",
    downgrade_info "downgradeInfo"
});
message!(DowngradeInfo { enabled, target_version "targetVersion" });
message!(DowngradeRequest { action in DOWNGRADE_ACTIONS, version });
message!(DowngradeResponse { header, version });
message!(DefragmentRequest {});
message!(HeaderResponse { header });
message!(HashRequest {});
message!(HashResponse { header, hash });
message!(HashKvRequest { revision });
message!(HashKvResponse { header, hash, compact_revision, hash_revision });
message!(SnapshotRequest {});
message!(SnapshotResponse { header, remaining_bytes, blob, version });
message!(MoveLeaderRequest { target_id "targetID" });

message!(Permission { perm_type "permType" in PERMISSION_TYPES, key, range_end });
message!(EmptyRequest {});
message!(AuthenticateRequest { name, password });
message!(AuthenticateResponse { header, token });
message!(AuthStatusResponse { header, enabled, auth_revision "authRevision" });
message!(UserAddOptions { no_password });
message!(UserAddRequest { name, password, options, hashed_password "hashedPassword" });
message!(UserRequest { name });
message!(UserChangePasswordRequest { name, password, hashed_password "hashedPassword" });
message!(UserGrantRoleRequest { user, role });
message!(UserRevokeRoleRequest { name, role });
message!(UserGetResponse { header, roles });
message!(UserListResponse { header, users });
message!(RoleAddRequest { name });
message!(RoleRequest { role });
message!(RoleGetResponse { header, perm });
message!(RoleListResponse { header, roles });
message!(RoleGrantPermissionRequest { name, perm });
message!(RoleRevokePermissionRequest { role, key, range_end });

message!(LockRequest { name, lease });
message!(LockResponse { header, key });
message!(UnlockRequest { key });
message!(LeaderKey { name, key, rev, lease });
message!(CampaignRequest { name, lease, value });
message!(CampaignResponse { header, leader });
message!(ProclaimRequest { leader, value });
message!(ResignRequest { leader });
message!(LeaderRequest { name });
message!(LeaderResponse { header, kv });

message!(HealthCheckRequest { service });
message!(HealthCheckResponse { status in SERVING_STATUSES });
