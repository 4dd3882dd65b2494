//! Builders for the tests of a migrating cluster.

use alloc::format;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use super::{Applied, State};
use crate::proto::auth::{
    EmptyRequest, Permission, RoleAddRequest, RoleGrantPermissionRequest, UserAddRequest,
    UserGrantRoleRequest,
};
use crate::proto::kv::{
    DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use crate::proto::log::{Proposal, RaftRequest, RequestHeader};
use crate::proto::maintenance::{AlarmAction, AlarmRequest, AlarmType};
use crate::raft::{Entry, EntryKind};
use crate::state::cluster::identity::Nonce;
use crate::state::cluster::record::{NONCE_PATH, VERSION_KEY};
use crate::state::v2::store::{Command, Store, Verb};
use crate::state::v3::auth::internal_header;

pub(crate) const READ: i32 = 0;
pub(crate) const WRITE: i32 = 1;
pub(crate) const READWRITE: i32 = 2;

/// A state, and the index of its last entry.
#[derive(Clone)]
pub(crate) struct TestState {
    pub(crate) state: State,
    pub(crate) index: u64,
}

impl TestState {
    pub(crate) fn empty() -> Self {
        Self { state: State::new(Store::new(), 0), index: 0 }
    }

    pub(crate) fn with_version(version: &'static str) -> Self {
        let mut this = Self::empty();
        let command = Command { value: version.into(), ..Command::new(Verb::Put, VERSION_KEY) };
        this.apply_data(command.encode(), false);
        this
    }

    /// Enables auth. Besides `root`, there is `ann`, whose role `r` may read and write `a` to `b`.
    pub(crate) fn with_auth(mut self) -> Self {
        let grant_role = |user: &str, role: &str| {
            Proposal::UserGrantRole(UserGrantRoleRequest { user: user.into(), role: role.into() })
        };
        for proposal in [
            add_user("root", "", "aGFzaA=="),
            grant_role("root", "root"),
            add_user("ann", "", "aGFzaA=="),
            add_role("r"),
            permit(READWRITE, "a", "b"),
            grant_role("ann", "r"),
            Proposal::AuthEnable(EmptyRequest {}),
        ] {
            self.must(proposal);
        }
        self
    }

    /// Ends the migration.
    pub(crate) fn finished(mut self) -> Self {
        let value = format!("{}", Nonce::new(&[1; 32])).into();
        let command = Command { value, ..Command::new(Verb::Quorate, NONCE_PATH) };
        assert!(matches!(self.apply_data(command.encode(), false), Applied::NonceAdopted));
        self
    }

    pub(crate) fn apply_data(&mut self, data: Bytes, responds: bool) -> Applied {
        self.index += 1;
        let entry = Entry { term: 2, index: self.index, kind: EntryKind::Normal, data };
        self.state.apply(entry, |_, _, _| responds).unwrap()
    }

    pub(crate) fn apply(
        &mut self,
        header: RequestHeader,
        proposal: Proposal,
        responds: bool,
    ) -> Applied {
        let request = RaftRequest { id: 0, proposal: Some(proposal), header: Some(header) };
        self.apply_data(request.encode_to_vec().into(), responds)
    }

    /// Applies an internal proposal, which must not be refused.
    pub(crate) fn must(&mut self, proposal: Proposal) {
        let applied = self.apply(internal_header(), proposal, false);
        assert!(matches!(applied, Applied::V3 { result: Ok(_), .. }), "{applied:?}");
    }

    pub(crate) fn revision(&self) -> i64 {
        self.state.keys.as_image().revision()
    }

    /// The header of a user at the current auth revision.
    pub(crate) fn user(&self, name: &str) -> RequestHeader {
        let auth_revision = self.state.users.as_image().revision();
        RequestHeader { id: 1, username: name.into(), auth_revision }
    }
}

pub(crate) fn add_user(name: &str, password: &str, hashed_password: &str) -> Proposal {
    let [name, password, hashed_password] = [name, password, hashed_password].map(Into::into);
    Proposal::UserAdd(UserAddRequest { name, password, hashed_password, options: None })
}

pub(crate) fn add_role(name: &str) -> Proposal {
    Proposal::RoleAdd(RoleAddRequest { name: name.into() })
}

/// Grants a permission to the role `r`.
pub(crate) fn permit(perm_type: i32, key: &'static str, range_end: &'static str) -> Proposal {
    let perm = Some(Permission { perm_type, key: key.into(), range_end: range_end.into() });
    Proposal::RoleGrantPermission(RoleGrantPermissionRequest { name: "r".into(), perm })
}

pub(crate) fn raise(alarm: AlarmType) -> Proposal {
    let action = AlarmAction::Activate.into();
    Proposal::Alarm(AlarmRequest { action, member_id: 0, alarm: alarm.into() })
}

pub(crate) fn put(key: &'static str) -> PutRequest {
    PutRequest { key: key.into(), ..PutRequest::default() }
}

pub(crate) fn delete(key: &'static str, range_end: &'static str) -> DeleteRangeRequest {
    DeleteRangeRequest { key: key.into(), range_end: range_end.into(), prev_kv: false }
}

pub(crate) fn range(key: &'static str, revision: i64) -> Operation {
    Operation::Range(RangeRequest { key: key.into(), revision, ..RangeRequest::default() })
}

pub(crate) fn txn(success: impl IntoIterator<Item = Operation>) -> TxnRequest {
    let success = success.into_iter().map(|request| RequestOp { request: Some(request) });
    TxnRequest { success: success.collect(), compare: Vec::new(), failure: Vec::new() }
}

pub(crate) fn nested(operation: Operation) -> Operation {
    Operation::Txn(txn([operation]))
}
