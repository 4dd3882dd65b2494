//! The administrator among the clients: changes users and roles, compacts, and raises alarms.

use quorate_core::api::v3::{RpcRequest, RpcResponse, Status};
use quorate_core::proto::auth::{
    EmptyRequest, Permission, PermissionType, RoleAddRequest, RoleGrantPermissionRequest,
    RoleRequest, RoleRevokePermissionRequest, UserAddOptions, UserAddRequest,
    UserChangePasswordRequest, UserGrantRoleRequest, UserRequest, UserRevokeRoleRequest,
};
use quorate_core::proto::kv::CompactionRequest;
use quorate_core::proto::maintenance::{AlarmAction, AlarmRequest, AlarmType};

use super::{Situation, USERS};
use crate::options::Options;
use crate::rng::SimRng;

const ROLES: [&str; 2] = ["wide", "narrow"];

/// The ranges of permissions. Some share their first key, some are adjacent, and one is empty.
const RANGES: [(&str, &str); 7] =
    [("a", "x"), ("a/", "a0"), ("a/", "a/1"), ("a/1", "b0"), ("b/0", ""), ("l", "\0"), ("b", "a")];

pub(in crate::worlds::migration) struct Admin {
    /// The requests that set up the users and enable auth; empty in a run without auth.
    setup: Vec<RpcRequest>,
    /// How many of them have succeeded. They are repeated, to undo the random changes.
    progress: usize,
    /// Whether the setup waits for the first Quorate member.
    starts_late: bool,
    raises_alarms: bool,
}

impl Admin {
    pub(super) fn new(options: &Options) -> Self {
        let setup = if options.auth > 0 { setup() } else { Vec::new() };
        Self {
            setup,
            progress: 0,
            starts_late: options.auth > 1,
            raises_alarms: options.alarms > 0,
        }
    }

    pub(super) fn next(&self, situation: &Situation, rng: &mut SimRng) -> Option<RpcRequest> {
        if let Some((member_id, alarm)) = situation.alarm
            && (!situation.has_faults || rng.below(4) == 0)
        {
            let action = AlarmAction::Deactivate.into();
            return Some(RpcRequest::Alarm(AlarmRequest { action, member_id, alarm }));
        }
        if situation.is_idle {
            return None;
        }
        let has_auth = !self.setup.is_empty() && (situation.has_quorate || !self.starts_late);
        if has_auth && (self.progress < self.setup.len() || rng.below(5) < 2) {
            return Some(self.setup[self.progress % self.setup.len()].clone());
        }
        match rng.below(24) {
            0 if self.raises_alarms && situation.has_faults && situation.alarm.is_none() => {
                let alarm = [AlarmType::Nospace, AlarmType::Corrupt][rng.index(2)].into();
                let action = AlarmAction::Activate.into();
                Some(RpcRequest::Alarm(AlarmRequest { action, member_id: rng.below(2), alarm }))
            }
            1..3 => {
                let revision = (situation.revision + 2 - rng.below(20).cast_signed()).max(1);
                Some(RpcRequest::Compact(CompactionRequest { revision, physical: false }))
            }
            3..6 => Some(random_read(rng)),
            6..20 if has_auth => Some(random_change(rng)),
            _ => None,
        }
    }

    pub(super) fn on_result(&mut self, request: &RpcRequest, result: &Result<RpcResponse, Status>) {
        let Some(at) = self.progress.checked_rem(self.setup.len()) else { return };
        // After the first pass, a step may fail because of a random change.
        let is_done = self.progress >= self.setup.len()
            || result.as_ref().err().is_none_or(|status| status.message.contains("already exists"));
        self.progress += usize::from(is_done && *request == self.setup[at]);
    }
}

fn setup() -> Vec<RpcRequest> {
    let mut requests = Vec::new();
    for (user, role) in [("root", "root"), (USERS[0], ROLES[0]), (USERS[1], ROLES[1])] {
        requests.push(add_user(user, false));
        requests.push(RpcRequest::RoleAdd(RoleAddRequest { name: role.into() }));
        requests.push(grant_role(user, role));
    }
    requests.push(grant(ROLES[0], PermissionType::Readwrite.into(), RANGES[0]));
    requests.push(grant(ROLES[1], PermissionType::Readwrite.into(), RANGES[1]));
    requests.push(grant(ROLES[1], PermissionType::Write.into(), RANGES[5]));
    requests.push(RpcRequest::AuthEnable(EmptyRequest {}));
    requests
}

fn add_user(name: &str, no_password: bool) -> RpcRequest {
    RpcRequest::UserAdd(UserAddRequest {
        name: name.into(),
        password: if no_password { "" } else { name }.into(),
        options: no_password.then_some(UserAddOptions { no_password }),
        hashed_password: String::new(),
    })
}

fn grant_role(user: &str, role: &str) -> RpcRequest {
    RpcRequest::UserGrantRole(UserGrantRoleRequest { user: user.into(), role: role.into() })
}

fn grant(role: &str, perm_type: i32, (key, range_end): (&'static str, &'static str)) -> RpcRequest {
    let perm = Some(Permission { perm_type, key: key.into(), range_end: range_end.into() });
    RpcRequest::RoleGrantPermission(RoleGrantPermissionRequest { name: role.into(), perm })
}

/// A request that etcd passes through the log, although it changes nothing.
fn random_read(rng: &mut SimRng) -> RpcRequest {
    match rng.below(6) {
        0 => RpcRequest::AuthStatus(EmptyRequest {}),
        1 => RpcRequest::UserList(EmptyRequest {}),
        2 => RpcRequest::RoleList(EmptyRequest {}),
        3 => RpcRequest::UserGet(UserRequest { name: USERS[0].into() }),
        4 => RpcRequest::RoleGet(RoleRequest { role: ROLES[0].into() }),
        _ => RpcRequest::Alarm(AlarmRequest::default()),
    }
}

fn random_change(rng: &mut SimRng) -> RpcRequest {
    let user = [USERS[0], USERS[1], "guest", "guest", "root"][rng.index(5)];
    let role = [ROLES[0], ROLES[1], ROLES[1], "root"][rng.index(4)];
    let range = RANGES[rng.index(RANGES.len())];
    match rng.below(24) {
        0 if rng.below(4) == 0 => RpcRequest::AuthDisable(EmptyRequest {}),
        1 => RpcRequest::UserDelete(UserRequest { name: user.into() }),
        2 => RpcRequest::RoleDelete(RoleRequest { role: role.into() }),
        3 | 4 => add_user("guest", rng.coin()),
        5 | 6 => RpcRequest::UserChangePassword(UserChangePasswordRequest {
            name: user.into(),
            password: user.into(),
            hashed_password: String::new(),
        }),
        7 | 8 => grant_role(user, ROLES[rng.index(2)]),
        9 | 10 => RpcRequest::UserRevokeRole(UserRevokeRoleRequest {
            name: user.into(),
            role: role.into(),
        }),
        11..17 => RpcRequest::RoleRevokePermission(RoleRevokePermissionRequest {
            role: role.into(),
            key: range.0.into(),
            range_end: range.1.into(),
        }),
        // etcd also stores the unknown type 3.
        _ => grant(role, [0, 1, 2, 2, 3][rng.index(5)], range),
    }
}
