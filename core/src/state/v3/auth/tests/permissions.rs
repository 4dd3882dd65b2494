//! Tests of v3 permission checks.

use alloc::collections::BTreeMap;
use alloc::vec;

use super::*;
use crate::proto::kv::{
    CompactionRequest, Compare, DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};
use crate::proto::lease::{LeaseGrantRequest, LeaseRevokeRequest};
use crate::proto::log::RequestHeader;
use crate::proto::watch::WatchCreateRequest;

type Range = (Vec<u8>, Vec<u8>);

fn header(users: &Users, name: &str) -> RequestHeader {
    let auth_revision = users.as_image().revision();
    RequestHeader { id: 7, username: name.to_string(), auth_revision }
}

/// Whether a range contains `key`, which may be empty.
fn contains((from, end): &Range, key: &[u8]) -> bool {
    match &end[..] {
        [] => from == key,
        [0] => **from <= *key,
        end => **from <= *key && key < end,
    }
}

/// Whether `ranges` cover every key of `requested`. Coverage can change only at the boundaries of
/// a range, so it is enough to check those.
fn all_contained(requested: &Range, ranges: &[Range]) -> bool {
    let next = |key: &[u8]| [key, &[0]].concat();
    let edges = ranges.iter().flat_map(|(from, end)| [from.clone(), end.clone(), next(from)]);
    let points = edges.chain([requested.0.clone()]).filter(|point| contains(requested, point));
    let mut points = points.peekable();
    assert!(points.peek().is_some(), "the range is empty");
    points.all(|point| ranges.iter().any(|range| contains(range, &point)))
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        cases: 2000,
        ..Default::default()
    })]

    #[test]
    fn few_keys_of_a_lease_decide_as_all_do(
        granted in prop::collection::vec((any_access(), any_key(), any_key()), 0..8),
        attached in prop::collection::vec(any_key(), 0..8),
    ) {
        let mut users =
            users_with_auth_enabled([add_user("ann", ""), add_role("a"), grant_role("ann", "a")]);
        for (access, key, range_end) in &granted {
            let _ = change(&mut users, grant("a", *access, key, range_end));
        }
        let mut keys = crate::state::v3::keyspace::Keyspace::new();
        keys.grant(&LeaseGrantRequest { id: 1, ttl: 9 }).unwrap();
        for key in &attached {
            keys.put(&PutRequest { key: key.clone().into(), lease: 1, ..Default::default() }).unwrap();
        }
        let caller = header(&users, "ann");
        let (users, keys) = (users.as_image(), keys.as_image());
        let deciding = users.deciding_keys("ann", |from| keys.lease_key_from(1, from));
        prop_assert!(deciding.len() <= granted.len() + 1);
        let permissions = users.permissions_of(&caller).unwrap();
        prop_assert_eq!(permissions.may_write_each(deciding), permissions.may_write_each(attached));
    }

    #[test]
    fn range_must_lie_within_union_of_role_permissions(
        granted in prop::collection::vec((0..3_usize, any_access(), any_key(), any_key()), 0..12),
        revoked in prop::collection::vec(any::<prop::sample::Index>(), 0..3),
        (key, range_end) in (any_key(), any_key()),
    ) {
        const ROLES: [&str; 3] = ["a", "b", "c"];
        let roles = ROLES.iter().flat_map(|role| [add_role(role), grant_role("ann", role)]);
        let mut users = users_with_auth_enabled([add_user("ann", "")].into_iter().chain(roles));
        let mut model = BTreeMap::new();
        for (role, access, key, range_end) in granted {
            let range = (key, range_end);
            let granted = change(&mut users, grant(ROLES[role], access, &range.0, &range.1));
            // The empty key is never in a store.
            let valid = !range.0.is_empty() && contains(&range, &range.0);
            prop_assert_eq!(granted, if valid { Ok(()) } else { Err(AuthError::InvalidAuthManagement) });
            if valid {
                model.insert((role, range), access);
            }
        }
        for point in revoked {
            if let Some(chosen) = model.keys().nth(point.index(model.len().max(1))).cloned() {
                model.remove(&chosen);
                let (role, (key, range_end)) = chosen;
                prop_assert_eq!(change(&mut users, revoke(ROLES[role], &key, &range_end)), Ok(()));
            }
        }

        let requested = (key, range_end);
        let caller = header(&users, "ann");
        let permissions = users.as_image().permissions_of(&caller).unwrap();
        for (kind, result) in [
            (PermissionType::Read, permissions.may_read(&requested.0, &requested.1)),
            (PermissionType::Write, permissions.may_write(&requested.0, &requested.1)),
        ] {
            let allows = |access| access == kind || access == PermissionType::Readwrite;
            let ranges = model.iter().filter(|(_, access)| allows(**access));
            let ranges: Vec<Range> = ranges.map(|((_, range), _)| range.clone()).collect();
            // An empty range counts as its first key.
            let empty = !contains(&requested, &requested.0);
            let requested = if empty { (requested.0.clone(), vec![]) } else { requested.clone() };
            prop_assert_eq!(result.is_ok(), all_contained(&requested, &ranges));
        }
        let each = [&requested.0, &requested.1];
        prop_assert_eq!(
            permissions.may_read_each(each).is_ok(),
            each.iter().all(|key| permissions.may_read(key, b"").is_ok()),
        );
    }
}

fn put(key: &'static str) -> PutRequest {
    PutRequest { key: key.into(), ..PutRequest::default() }
}

fn operation(request: Operation) -> RequestOp {
    RequestOp { request: Some(request) }
}

/// Creates the user ann, who may read `r…`, write `w…`, and read and write `b…`.
fn users_with_ann() -> Users {
    users_with_auth_enabled([
        add_user("ann", ""),
        add_role("app"),
        grant_role("ann", "app"),
        grant("app", PermissionType::Read, b"r", b"s"),
        grant("app", PermissionType::Write, b"w", b"x"),
        grant("app", PermissionType::Readwrite, b"b", b"c"),
    ])
}

/// Ann may write all keys of lease 1, but not all keys of lease 2.
fn keys_of(lease: i64) -> Vec<&'static str> {
    match lease {
        1 => vec!["w1"],
        2 => vec!["r1", "w1"],
        _ => vec![],
    }
}

fn authorize(users: &Users, name: &str, proposal: &Proposal) -> Result<(), AuthError> {
    users.as_image().authorize(&header(users, name), proposal, keys_of)
}

#[test]
fn write_needs_permission_for_lease_keys_and_prev_kv() {
    let users = users_with_ann();
    let delete = |key: &'static str, range_end: &'static str, prev_kv| {
        let key = key.into();
        let range_end = range_end.into();
        Proposal::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv })
    };
    for (proposal, allowed) in [
        (Proposal::Put(put("w")), true),
        (Proposal::Put(put("r")), false),
        (Proposal::Put(PutRequest { prev_kv: true, ..put("w") }), false),
        (Proposal::Put(PutRequest { prev_kv: true, ..put("b") }), true),
        (Proposal::Put(PutRequest { lease: 1, ..put("w") }), true),
        (Proposal::Put(PutRequest { lease: 2, ..put("w") }), false),
        (Proposal::LeaseRevoke(LeaseRevokeRequest { id: 1 }), true),
        (Proposal::LeaseRevoke(LeaseRevokeRequest { id: 2 }), false),
        (Proposal::LeaseRevoke(LeaseRevokeRequest { id: 3 }), true),
        (Proposal::LeaseGrant(LeaseGrantRequest::default()), true),
        (Proposal::Compaction(CompactionRequest::default()), false),
        (delete("w", "x", false), true),
        (delete("w", "x", true), false),
        (delete("w", "x0", false), false),
        (delete("b1", "b2", true), true),
    ] {
        let expected = if allowed { Ok(()) } else { Err(AuthError::PermissionDenied) };
        assert_eq!(authorize(&users, "ann", &proposal), expected, "{proposal:?}");
        assert_eq!(authorize(&users, ROOT, &proposal), Ok(()));
        assert_eq!(authorize(&users, "", &proposal), Err(AuthError::EmptyUserName));
    }
}

#[test]
fn txn_needs_permission_for_every_nested_operation() {
    let users = users_with_ann();
    let compare = |key: &'static str, range_end: &'static str| {
        let key = key.into();
        let range_end = range_end.into();
        let compare = vec![Compare { key, range_end, ..Compare::default() }];
        TxnRequest { compare, ..TxnRequest::default() }
    };
    let then = |request| TxnRequest { success: vec![operation(request)], ..TxnRequest::default() };
    let range = |key: &'static str| {
        Operation::Range(RangeRequest { key: key.into(), ..RangeRequest::default() })
    };
    let delete = |key: &'static str, prev_kv| {
        let request = DeleteRangeRequest { key: key.into(), prev_kv, ..Default::default() };
        Operation::DeleteRange(request)
    };
    for (txn, allowed) in [
        (TxnRequest::default(), true),
        (compare("r", ""), true),
        (compare("r", "s"), true),
        (compare("r", "\0"), false),
        (compare("w", ""), false),
        (then(range("r")), true),
        (then(range("w")), false),
        (then(delete("w", false)), true),
        (then(delete("w", true)), false),
        (then(Operation::Put(put("w"))), true),
        (then(Operation::Put(put("r"))), false),
        (then(Operation::Put(PutRequest { prev_kv: true, ..put("w") })), false),
        (then(Operation::Put(PutRequest { lease: 1, ..put("w") })), true),
        (then(Operation::Put(PutRequest { lease: 2, ..put("w") })), false),
    ] {
        let expected = if allowed { Ok(()) } else { Err(AuthError::PermissionDenied) };
        let other_branch = TxnRequest { failure: txn.success.clone(), ..TxnRequest::default() };
        let nested = (0..60).fold(txn.clone(), |txn, _| then(Operation::Txn(txn)));
        assert_eq!(authorize(&users, "ann", &Proposal::Txn(txn.clone())), expected, "{txn:?}");
        assert_eq!(authorize(&users, "ann", &Proposal::Txn(nested)), expected, "nested: {txn:?}");
        if !txn.success.is_empty() {
            assert_eq!(authorize(&users, "ann", &Proposal::Txn(other_branch)), expected);
        }
        assert_eq!(authorize(&users, ROOT, &Proposal::Txn(txn)), Ok(()));
    }
}

#[test]
fn watch_needs_read_permission_for_whole_range() {
    let mut users = users_with_ann();
    let watches = |users: &Users, key: &'static str, range_end: &'static str| {
        let key = key.into();
        let range_end = range_end.into();
        let request = WatchCreateRequest { key, range_end, ..Default::default() };
        users.as_image().permissions_of(&header(users, "ann")).unwrap().may_watch(&request).is_ok()
    };
    assert!(watches(&users, "r1", "") && watches(&users, "r", "s"));
    assert!(!watches(&users, "r1", "\0"), "from a key on");
    assert!(!watches(&users, "", "\0"));
    change(&mut users, grant("app", PermissionType::Read, b"\0", b"\0")).unwrap();
    assert!(watches(&users, "r1", "\0") && watches(&users, "", "\0"));
}

#[test]
fn users_see_only_themselves() {
    let users = users_with_ann();
    let user = |name: &str| Proposal::UserGet(UserRequest { name: name.to_string() });
    let role = |role: &str| Proposal::RoleGet(RoleRequest { role: role.to_string() });
    let denied = Err(AuthError::PermissionDenied);
    assert_eq!(authorize(&users, "ann", &user("ann")), Ok(()));
    assert_eq!(authorize(&users, "ann", &user(ROOT)), denied);
    assert_eq!(authorize(&users, "ann", &role("app")), Ok(()));
    assert_eq!(authorize(&users, "ann", &role(ROOT)), denied);
    for proposal in [Proposal::UserList(EmptyRequest {}), DISABLE, add_user("bob", "")] {
        assert_eq!(authorize(&users, "ann", &proposal), denied);
        assert_eq!(authorize(&users, "nobody", &proposal), denied);
        assert_eq!(authorize(&users, ROOT, &proposal), Ok(()));
    }
}

#[test]
fn members_propose_without_a_user() {
    let mut users = users_with_ann();
    let revoke = Proposal::LeaseRevoke(LeaseRevokeRequest { id: 2 });
    let authorized =
        |users: &Users| users.as_image().authorize(&internal_header(), &revoke, keys_of);
    assert_eq!(authorized(&users), Ok(()));
    change(&mut users, change_password(ROOT, "new")).unwrap();
    assert_eq!(authorized(&users), Ok(()));
    change(&mut users, DISABLE).unwrap();
    assert_eq!(authorized(&users), Ok(()));
}
