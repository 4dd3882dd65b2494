//! The model fails where etcd was seen to fail, and applies what etcd was seen to apply.

use bytes::Bytes;
use prost::Message as _;
use quorate_core::proto::auth::{
    EmptyRequest, Permission, PermissionType, RoleAddRequest, RoleGrantPermissionRequest,
    UserAddRequest, UserGrantRoleRequest,
};
use quorate_core::proto::kv::{
    CompactionRequest, DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};
use quorate_core::proto::lease::LeaseGrantRequest;
use quorate_core::proto::log::{Proposal, RaftRequest, RequestHeader, SessionsRequest};
use quorate_core::proto::maintenance::{AlarmAction, AlarmRequest, AlarmType};
use quorate_core::raft::{ConfState, Entry, EntryKind};
use quorate_core::state::v2::store::{Command, Verb};
use quorate_core::storage::etcd_db;

use super::entry::encode_entry;
use super::{EtcdState, Fatal, LoggedRequest, Release};

const NOBODY: (&str, u64) = ("", 0);
const ROOT: (&str, u64) = ("root", u64::MAX);
const ALICE: (&str, u64) = ("alice", u64::MAX);

/// Returns whether the entry succeeds.
fn apply_data(state: &mut EtcdState, data: Bytes) -> Result<bool, Fatal> {
    let entry = Entry { term: 1, index: state.applied.index + 1, kind: EntryKind::Normal, data };
    state.apply(&entry).map(|applied| applied.result.is_ok())
}

fn apply(state: &mut EtcdState, user: (&str, u64), proposal: Proposal) -> Result<bool, Fatal> {
    let header = RequestHeader { id: 1, username: user.0.into(), auth_revision: user.1 };
    apply_data(state, encode_entry(state.release, header, LoggedRequest::V3(proposal)))
}

fn put(key: &'static str) -> PutRequest {
    PutRequest { key: key.into(), ..PutRequest::default() }
}

fn txn(operations: impl IntoIterator<Item = Operation>) -> TxnRequest {
    let success = operations.into_iter().map(|it| RequestOp { request: Some(it) }).collect();
    TxnRequest { success, ..TxnRequest::default() }
}

fn grant(key: &'static str, range_end: &'static str) -> Proposal {
    let perm_type = PermissionType::Write.into();
    let perm = Some(Permission { perm_type, key: key.into(), range_end: range_end.into() });
    Proposal::RoleGrantPermission(RoleGrantPermissionRequest { name: "alice".into(), perm })
}

/// Auth is on, and `alice` may write the keys from `a` to `c`.
fn state_with_auth(release: Release) -> EtcdState {
    let mut state = EtcdState::new(release, 1000);
    let users = ["root", "alice"].into_iter().flat_map(|name| {
        [
            Proposal::UserAdd(UserAddRequest { name: name.into(), ..UserAddRequest::default() }),
            Proposal::RoleAdd(RoleAddRequest { name: name.into() }),
            Proposal::UserGrantRole(UserGrantRoleRequest { user: name.into(), role: name.into() }),
        ]
    });
    let rest = [grant("a", "b"), grant("b", "c"), Proposal::AuthEnable(EmptyRequest {})];
    for proposal in users.chain(rest) {
        assert_eq!(apply(&mut state, NOBODY, proposal), Ok(true));
    }
    state
}

#[test]
fn unknown_entries_are_fatal() {
    let without_header =
        RaftRequest { proposal: Some(Proposal::Put(put("a"))), id: 0, header: None };
    let version = |text: &'static str| Command {
        value: text.into(),
        ..Command::new(Verb::Put, "/0/version")
    };
    for release in [Release::V3_5, Release::V3_6] {
        let state = &mut EtcdState::new(release, 1000);
        assert!(apply(state, ROOT, Proposal::Sessions(SessionsRequest::default())).is_err());
        assert!(apply_data(state, without_header.encode_to_vec().into()).is_err());
        assert!(apply_data(state, version("3.7.0").encode()).is_err());
        assert_eq!(apply_data(state, version("3.5.0").encode()), Ok(true));
        let sync = apply_data(state, Command::new(Verb::Sync, "").encode());
        assert_eq!(sync.is_err(), release == Release::V3_6);
    }
}

#[test]
fn kept_value_after_an_open_deletion_is_fatal() {
    let state = &mut EtcdState::new(Release::V3_5, 1000);
    assert_eq!(apply(state, NOBODY, Proposal::Put(put("b"))), Ok(true));
    let delete = DeleteRangeRequest { key: "a".into(), range_end: "\0".into(), prev_kv: false };
    let keep = PutRequest { ignore_value: true, ..put("b") };
    let both = txn([Operation::DeleteRange(delete), Operation::Put(keep)]);
    assert!(apply(state, NOBODY, Proposal::Txn(both)).is_err());
}

#[test]
fn auth_is_checked_only_for_keys_and_users() {
    let state = &mut state_with_auth(Release::V3_5);
    let revision = state.auth.revision;
    assert_eq!(revision, 9);
    let read = || Operation::Range(RangeRequest { key: "z".into(), ..RangeRequest::default() });
    let delete = |end: &'static str| {
        let range_end = end.into();
        Proposal::DeleteRange(DeleteRangeRequest { key: "a".into(), range_end, prev_kv: false })
    };
    for (user, proposal, succeeds) in [
        (("root", revision - 1), Proposal::Put(put("a")), false),
        (("root", revision), Proposal::Put(put("a")), true),
        (ALICE, Proposal::Txn(txn([Operation::Put(put("b")), read()])), true),
        (ALICE, Proposal::Txn(txn([Operation::Txn(txn([read()]))])), false),
        (ALICE, delete("c"), true),
        (ALICE, delete("d"), false),
        (ALICE, grant("a", "z"), false),
        (ROOT, grant("b", "a"), false),
        (NOBODY, Proposal::Compaction(CompactionRequest { revision: 2, physical: false }), true),
        (NOBODY, Proposal::LeaseGrant(LeaseGrantRequest { id: 7, ttl: 1 }), true),
    ] {
        assert_eq!(apply(state, user, proposal.clone()), Ok(succeeds), "{user:?} {proposal:?}");
    }
    assert_eq!(state.keys.as_image().lease(7).map(|lease| lease.granted_ttl()), Some(2));
}

#[test]
fn corrupt_alarm_refuses_writes_but_not_changes_of_roles() {
    let state = &mut state_with_auth(Release::V3_6);
    let (action, alarm) = (AlarmAction::Activate.into(), AlarmType::Corrupt.into());
    let raise = Proposal::Alarm(AlarmRequest { action, member_id: 0, alarm });
    assert_eq!(apply(state, NOBODY, raise), Ok(true));
    assert_eq!(apply(state, ROOT, Proposal::Put(put("a"))), Ok(false));
    assert_eq!(apply(state, ROOT, grant("x", "")), Ok(true));
}

#[test]
fn snapshot_replaces_the_state_with_whatever_its_database_has() {
    for release in [Release::V3_5, Release::V3_6] {
        let mut leader = state_with_auth(release);
        assert_eq!(apply(&mut leader, ROOT, Proposal::Put(put("a"))), Ok(true));
        let snapshot = leader.snapshot(ConfState::default());
        let database = leader.database(&snapshot.conf);
        let mut follower = EtcdState::new(release, 1000);
        assert_eq!(follower.install(&snapshot, &database), Ok(()));
        assert_eq!(follower.auth, leader.auth);
        assert_eq!(follower.keys.as_image().hash_kv(0), leader.keys.as_image().hash_kv(0));

        let index = snapshot.last.index;
        assert!(follower.install(&snapshot, &etcd_db::minimal(index - 1)).is_err());
        let emptied = follower.install(&snapshot, &etcd_db::minimal(index)).is_ok();
        assert_eq!(emptied, release == Release::V3_5);
        assert_eq!(follower.keys.as_image().is_empty(), emptied);
    }
}
