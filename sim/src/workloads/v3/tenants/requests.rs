//! The random requests of tenants. Names and keys come from small sets, so that they often meet.

use std::collections::VecDeque;

use bytes::Bytes;
use quorate_core::api::v3::{RpcRequest, RpcResponse};
use quorate_core::proto::auth::{
    EmptyRequest, Permission, PermissionType, RoleAddRequest, RoleGrantPermissionRequest,
    RoleRequest, RoleRevokePermissionRequest, UserAddOptions, UserAddRequest,
    UserChangePasswordRequest, UserGrantRoleRequest, UserRequest, UserRevokeRoleRequest,
};
use quorate_core::proto::cluster::MemberListRequest;
use quorate_core::proto::kv::{
    CompactionRequest, Compare, DeleteRangeRequest, Operand, Operation, PutRequest, RangeRequest,
    TxnRequest,
};
use quorate_core::proto::lease::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseLeasesRequest, LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
};
use quorate_core::proto::maintenance::{
    AlarmAction, AlarmRequest, DefragmentRequest, HashKvRequest, MoveLeaderRequest, StatusRequest,
};

use crate::environment::requests::v3::{COMPACTION_KEY, PASSWORDS, TENANT_RANGES};
use crate::options::Options;
use crate::rng::SimRng;
use crate::workloads::v3::{compare_equal, txn};

pub(super) const USERS: [&str; 3] = ["ann", "bob", "eve"];
const ROLES: [&str; 3] = ["low", "high", "other"];
const KEYS: [&str; 6] = ["a", "a1", "b", "b\0", "c", "d"];

/// Longer than any run, in seconds.
const TTL: i64 = 3600;

/// What the tenants know of the cluster.
#[derive(Debug)]
pub(super) struct Requests {
    max_value_bytes: u64,
    /// Whether clients may raise the alarm `CORRUPT`, which is not theirs if members run checks.
    raises_corrupt: bool,
    revision: i64,
    last_lease: i64,
    members: Vec<u64>,
}

pub(super) fn pick<T: Copy>(choices: &[T], rng: &mut SimRng) -> T {
    choices[rng.index(choices.len())]
}

/// One of the names, and sometimes `root`.
fn name(names: &[&str], rng: &mut SimRng) -> String {
    (if rng.below(12) == 0 { "root" } else { pick(names, rng) }).to_owned()
}

fn range(rng: &mut SimRng) -> [Bytes; 2] {
    let (key, range_end) = pick(&TENANT_RANGES, rng);
    [key, range_end].map(Bytes::from)
}

fn add_user(name: &str, password: &str) -> RpcRequest {
    let (name, password) = (name.to_owned(), password.to_owned());
    RpcRequest::UserAdd(UserAddRequest { name, password, ..UserAddRequest::default() })
}

fn grant_role(user: &str, role: &str) -> RpcRequest {
    RpcRequest::UserGrantRole(UserGrantRoleRequest { user: user.to_owned(), role: role.to_owned() })
}

fn grant_permission(role: &str, perm_type: i32, [key, range_end]: [Bytes; 2]) -> RpcRequest {
    let perm = Some(Permission { perm_type, key, range_end });
    RpcRequest::RoleGrantPermission(RoleGrantPermissionRequest { name: role.to_owned(), perm })
}

/// The requests that create the first users and roles, and enable auth.
pub(super) fn setup() -> VecDeque<RpcRequest> {
    let mut requests = VecDeque::from([add_user("root", PASSWORDS[0]), grant_role("root", "root")]);
    for (user, role, range) in [("ann", "low", ["a", "c"]), ("bob", "high", ["b", "e"])] {
        requests.extend([
            add_user(user, PASSWORDS[0]),
            RpcRequest::RoleAdd(RoleAddRequest { name: role.to_owned() }),
            grant_permission(role, PermissionType::Readwrite.into(), range.map(Bytes::from)),
            grant_role(user, role),
        ]);
    }
    requests.push_back(RpcRequest::AuthEnable(EmptyRequest {}));
    requests
}

pub(super) fn read_users(rng: &mut SimRng) -> RpcRequest {
    match rng.below(7) {
        0 | 1 => RpcRequest::UserGet(UserRequest { name: name(&USERS, rng) }),
        2 | 3 => RpcRequest::RoleGet(RoleRequest { role: name(&ROLES, rng) }),
        4 => RpcRequest::UserList(EmptyRequest {}),
        5 => RpcRequest::RoleList(EmptyRequest {}),
        _ => RpcRequest::AuthStatus(EmptyRequest {}),
    }
}

/// With `keeps_auth`, auth is never disabled: a member with a root password would refuse to restart.
pub(super) fn change_users(keeps_auth: bool, rng: &mut SimRng) -> RpcRequest {
    let (name, role) = (name(&USERS, rng), name(&ROLES, rng));
    let password = pick(&PASSWORDS, rng).to_owned();
    match rng.below(48) {
        0..3 => add_user(&name, &password),
        3 => RpcRequest::UserAdd(UserAddRequest {
            name: pick(&USERS, rng).to_owned(),
            options: Some(UserAddOptions { no_password: true }),
            ..UserAddRequest::default()
        }),
        4..6 => RpcRequest::UserDelete(UserRequest { name }),
        6..9 => RpcRequest::UserChangePassword(UserChangePasswordRequest {
            name,
            password,
            hashed_password: String::new(),
        }),
        9..15 => grant_role(&name, &role),
        15..19 => RpcRequest::UserRevokeRole(UserRevokeRoleRequest { name, role }),
        19..22 => RpcRequest::RoleAdd(RoleAddRequest { name: role }),
        22..24 => RpcRequest::RoleDelete(RoleRequest { role }),
        24..35 => grant_permission(&role, pick(&[0, 0, 1, 1, 2, 2, 3], rng), range(rng)),
        35 => grant_permission(
            &role,
            2,
            pick(&[["b", "b"], ["c", "a"], ["", "b"]], rng).map(Bytes::from),
        ),
        36..41 => {
            let [key, range_end] = range(rng);
            RpcRequest::RoleRevokePermission(RoleRevokePermissionRequest { role, key, range_end })
        }
        41 if !keeps_auth => RpcRequest::AuthDisable(EmptyRequest {}),
        41..46 => RpcRequest::AuthEnable(EmptyRequest {}),
        _ => read_users(rng),
    }
}

impl Requests {
    pub(super) const fn new(options: &Options) -> Self {
        Self {
            max_value_bytes: if options.quota_bytes > 0 { 700 } else { 40 },
            raises_corrupt: options.corrupt_check_ms == 0,
            revision: 1,
            last_lease: 3,
            members: Vec::new(),
        }
    }

    pub(super) fn learn(&mut self, response: &RpcResponse) {
        let header = match response {
            RpcResponse::Put(put) => put.header,
            RpcResponse::DeleteRange(delete) => delete.header,
            RpcResponse::Members(list) => {
                self.members = list.members.iter().map(|member| member.id).collect();
                None
            }
            _ => None,
        };
        self.revision = self.revision.max(header.map_or(0, |header| header.revision));
    }

    /// A compaction to `age` revisions before the last known one.
    pub(super) fn compaction(&self, age: u64) -> RpcRequest {
        let revision = (self.revision - age.cast_signed()).max(1);
        RpcRequest::Compact(CompactionRequest { revision, physical: revision % 4 == 0 })
    }

    /// One of the last leases, which may not exist.
    fn lease(&self, rng: &mut SimRng) -> i64 {
        self.last_lease - pick(&[0, 0, 1, 2], rng)
    }

    fn put(&self, rng: &mut SimRng) -> PutRequest {
        PutRequest {
            key: pick(&KEYS, rng).into(),
            value: vec![b'v'; rng.below(self.max_value_bytes) as usize].into(),
            lease: if rng.below(4) == 0 { self.lease(rng) } else { 0 },
            prev_kv: rng.below(3) == 0,
            ..PutRequest::default()
        }
    }

    fn operation(&self, may_nest: bool, rng: &mut SimRng) -> Operation {
        let [key, range_end] = range(rng);
        match rng.below(8) {
            0..3 => Operation::Range(RangeRequest { key, range_end, ..RangeRequest::default() }),
            3 => Operation::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: rng.coin() }),
            4 if may_nest => Operation::Txn(self.txn(false, rng)),
            _ => Operation::Put(self.put(rng)),
        }
    }

    fn txn(&self, may_nest: bool, rng: &mut SimRng) -> TxnRequest {
        let [key, range_end] = range(rng);
        let compare = Compare { key, range_end, ..compare_equal("", Operand::Version(0)) };
        let [success, failure] = [pick(&[0, 1, 1, 1, 2, 3], rng), rng.below(2)]
            .map(|count| (0..count).map(|_| self.operation(may_nest, rng)).collect());
        txn(compare, success, failure)
    }

    /// A request for keys or leases.
    pub(super) fn use_keys(&mut self, rng: &mut SimRng) -> RpcRequest {
        let [key, range_end] = range(rng);
        let id = self.lease(rng);
        match rng.below(40) {
            0..16 => RpcRequest::Put(self.put(rng)),
            16..22 => {
                let serializable = rng.coin();
                RpcRequest::Range(RangeRequest {
                    key,
                    range_end,
                    serializable,
                    ..Default::default()
                })
            }
            22..25 => {
                RpcRequest::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: rng.coin() })
            }
            25..32 => RpcRequest::Txn(self.txn(true, rng)),
            32 => {
                let value = vec![b'1'; pick(&[1, 32, 33], rng)].into();
                let put = PutRequest { key: COMPACTION_KEY.into(), value, ..PutRequest::default() };
                let compare = compare_equal(COMPACTION_KEY, Operand::Version(-1));
                RpcRequest::Txn(txn(compare, Vec::new(), vec![Operation::Put(put)]))
            }
            33 => {
                self.last_lease += 1;
                RpcRequest::LeaseGrant(LeaseGrantRequest { id: self.last_lease, ttl: TTL })
            }
            34 => RpcRequest::LeaseRevoke(LeaseRevokeRequest { id }),
            35 | 36 => RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id }),
            37 | 38 => RpcRequest::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: rng.coin() }),
            _ => RpcRequest::LeaseLeases(LeaseLeasesRequest {}),
        }
    }

    /// A call of the maintenance or the cluster service, or a compaction.
    pub(super) fn maintain(&self, rng: &mut SimRng) -> RpcRequest {
        let member = self.members.get(rng.index(self.members.len())).copied().unwrap_or(0);
        let alarm = |action: AlarmAction, rng: &mut SimRng| {
            let alarm = pick(&[0, 1, 1, 1 + i32::from(self.raises_corrupt)], rng);
            let member_id = pick(&[0, member, member], rng);
            RpcRequest::Alarm(AlarmRequest { action: action.into(), member_id, alarm })
        };
        match rng.below(32) {
            0..7 => RpcRequest::Status(StatusRequest {}),
            7..12 => RpcRequest::MemberList(MemberListRequest { linearizable: rng.coin() }),
            12..17 => {
                let revision = pick(&[0, self.revision, self.revision / 2, self.revision + 9], rng);
                RpcRequest::HashKv(HashKvRequest { revision })
            }
            17..19 => self.compaction(rng.below(50)),
            19..23 => alarm(AlarmAction::Get, rng),
            23 => alarm(AlarmAction::Activate, rng),
            24..27 => alarm(AlarmAction::Deactivate, rng),
            27 => RpcRequest::Defragment(DefragmentRequest {}),
            _ => RpcRequest::MoveLeader(MoveLeaderRequest { target_id: member }),
        }
    }
}
