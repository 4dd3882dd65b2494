//! A migrating state refuses exactly the entries that etcd refuses. Most tests apply an entry both
//! before and after the end of the migration, to show the difference.

use alloc::vec;

use crate::base::id::MemberId;
use crate::proto::auth::{RoleRequest, RoleRevokePermissionRequest};
use crate::proto::kv::CompactionRequest;
use crate::proto::lease::{LeaseGrantRequest, LeaseRevokeRequest};
use crate::proto::log::{LeaseCheckpoint, LeaseCheckpointRequest, LoginRequest};
use crate::state::cluster::entry::ClusterEntry;
use crate::state::cluster::json::Attributes;
use crate::state::machine::fixture::*;
use crate::state::machine::{Applied, V3Change};
use crate::state::v2::store::{Store, StoreImage};
use crate::state::v3::auth::{UsersImage, internal_header};

use super::*;

const ANONYMOUS: RequestHeader = RequestHeader::ANONYMOUS;

fn with_auth() -> TestState {
    TestState::with_version("3.6.0").with_auth()
}

/// Whether an entry takes effect. A waiting client must make no difference.
fn accepts(state: &TestState, header: &RequestHeader, proposal: &Proposal) -> bool {
    let [waited, unseen] = [true, false].map(|responds| {
        let mut state = state.clone();
        let applied = state.apply(header.clone(), proposal.clone(), responds);
        let Applied::V3 { result, .. } = applied else { panic!("{applied:?}") };
        (!matches!(result, Err(_) | Ok(V3Change::Txn(Err(_)))), state.revision())
    });
    assert_eq!(waited, unseen, "{proposal:?}");
    waited.0
}

/// Whether an entry takes effect by etcd's rules, and by Quorate's.
fn verdicts(state: &TestState, header: &RequestHeader, proposal: &Proposal) -> [bool; 2] {
    [state.clone(), state.clone().finished()].map(|state| accepts(&state, header, proposal))
}

fn permissions(state: &TestState) -> Vec<(i32, usize)> {
    let role = state.state.users.as_image().role(&RoleRequest { role: "r".into() }).unwrap();
    role.perm.iter().map(|perm| (perm.perm_type, perm.range_end.len())).collect()
}

fn grant(id: i64) -> Proposal {
    Proposal::LeaseGrant(LeaseGrantRequest { id, ttl: 60 })
}

fn compact(revision: i64) -> Proposal {
    Proposal::Compaction(CompactionRequest { revision, physical: false })
}

#[test]
fn compactions_grants_and_alarms_need_no_user() {
    for proposal in [compact(1), grant(5), raise(AlarmType::Nospace)] {
        assert_eq!(verdicts(&with_auth(), &ANONYMOUS, &proposal), [true, false], "{proposal:?}");
    }
}

#[test]
fn inverted_range_can_refuse_a_transaction() {
    let mut state = with_auth();
    state.must(permit(READWRITE, "c", "d"));
    let inverted = Operation::DeleteRange(delete("c", "a"));
    let write = Proposal::Txn(txn([inverted, Operation::Put(put("a"))]));
    assert_eq!(verdicts(&state, &state.user("ann"), &write), [false, true]);
}

#[test]
fn old_auth_revision_refuses_keys_but_not_administration() {
    let mut state = with_auth();
    let [ann, root] = ["ann", "root"].map(|name| state.user(name));
    state.must(add_role("other"));
    let write = Proposal::Put(put("a"));
    for header in [&ann, &root] {
        let writes = [
            write.clone(),
            Proposal::DeleteRange(delete("a", "")),
            Proposal::Txn(txn([Operation::Put(put("a"))])),
        ];
        assert!(writes.iter().all(|write| !accepts(&state, header, write)));
    }
    assert!(accepts(&state, &state.user("ann"), &write));
    assert!(accepts(&state, &internal_header(), &write));
    assert!(accepts(&state, &RequestHeader { auth_revision: 0, ..root }, &add_role("third")));
    assert!(!accepts(&state, &state.user("ann"), &add_role("third")));
    assert!(!accepts(&state, &state.user("unknown"), &write));
    assert!(!accepts(&state, &ANONYMOUS, &write));
}

#[test]
fn revocation_needs_a_user_only_if_the_lease_has_keys() {
    let mut state = with_auth();
    for (lease, key) in [(1, None), (2, Some("a")), (3, Some("z"))] {
        state.must(grant(lease));
        if let Some(key) = key {
            state.must(Proposal::Put(PutRequest { lease, ..put(key) }));
        }
    }
    let revokes = |header: RequestHeader| {
        [1, 2, 3]
            .map(|id| accepts(&state, &header, &Proposal::LeaseRevoke(LeaseRevokeRequest { id })))
    };
    let old = |name| RequestHeader { auth_revision: 1, ..state.user(name) };
    assert_eq!(revokes(ANONYMOUS), [true, false, false]);
    assert_eq!(revokes(state.user("ann")), [true, true, false]);
    assert_eq!(revokes(old("ann")), [true, false, false]);
    assert_eq!(revokes(old("root")), [true, true, true]);
}

#[test]
fn only_nested_ranges_can_refuse_a_transaction() {
    let mut state = with_auth();
    state.must(Proposal::Put(put("a")));
    state.must(compact(2));
    let ann = state.user("ann");
    let with_put = |read| Proposal::Txn(txn([read, Operation::Put(put("a"))]));
    for read in [range("forbidden", 0), range("a", 1), range("a", 3), range("a", -1)] {
        assert_eq!(verdicts(&state, &ann, &with_put(read.clone())), [true, false], "{read:?}");
        assert_eq!(verdicts(&state, &ann, &with_put(nested(read))), [false, false]);
    }
    let applied = state.apply(ann, with_put(range("a", 2)), true);
    let Applied::V3 { result: Ok(V3Change::Txn(Ok(written))), has_response: true, .. } = applied
    else {
        panic!("{applied:?}");
    };
    assert_eq!(written.response.responses.len(), 2);
}

#[test]
fn transaction_is_checked_as_by_the_last_patch_release() {
    let mut state = with_auth();
    state.must(permit(WRITE, "w", ""));
    state.must(grant(5));
    state.must(Proposal::Put(PutRequest { lease: 5, ..put("z") }));
    let accepts = |operation| accepts(&state, &state.user("ann"), &Proposal::Txn(txn([operation])));
    assert!(accepts(nested(Operation::Put(put("w")))));
    assert!(!accepts(nested(Operation::Put(put("z")))));
    assert!(!accepts(Operation::Put(PutRequest { prev_kv: true, ..put("w") })));
    assert!(!accepts(Operation::Put(PutRequest { lease: 5, ..put("w") })));
}

#[test]
fn nospace_refuses_every_put() {
    let mut state = TestState::with_version("3.5.0");
    state.must(raise(AlarmType::Nospace));
    let verdicts = |proposal| verdicts(&state, &ANONYMOUS, &proposal);
    let unreached = TxnRequest { failure: txn([Operation::Put(put("a"))]).success, ..txn([]) };
    assert_eq!(verdicts(Proposal::Txn(unreached)), [false, false]);
    assert_eq!(verdicts(Proposal::Txn(txn([nested(Operation::Put(put("a")))]))), [false, false]);
    assert_eq!(verdicts(grant(5)), [false, false]);
    assert_eq!(verdicts(Proposal::DeleteRange(delete("a", ""))), [true, true]);
    let before_compaction = txn([Operation::Put(put("compact_rev_key"))]);
    assert_eq!(verdicts(Proposal::Txn(before_compaction)), [false, true]);
}

#[test]
fn corrupt_refuses_keys_and_leases_but_not_users() {
    let mut state = TestState::with_version("3.5.0");
    state.must(grant(5));
    state.must(raise(AlarmType::Corrupt));
    assert_eq!(verdicts(&state, &ANONYMOUS, &add_role("r")), [true, false]);
    for proposal in [
        Proposal::Put(put("a")),
        Proposal::DeleteRange(delete("a", "")),
        Proposal::Txn(txn([])),
        compact(1),
        grant(6),
        Proposal::LeaseRevoke(LeaseRevokeRequest { id: 5 }),
    ] {
        assert!(!accepts(&state, &ANONYMOUS, &proposal), "{proposal:?}");
    }
}

#[test]
fn alarm_suspends_permissions_only_in_3_5() {
    for (version, is_accepted) in [("3.5.0", true), ("3.6.0", false)] {
        let mut state = TestState::with_version(version).with_auth();
        let forbidden = Proposal::DeleteRange(delete("z", ""));
        assert!(!accepts(&state, &state.user("ann"), &forbidden));
        state.must(raise(AlarmType::Nospace));
        assert_eq!(verdicts(&state, &state.user("ann"), &forbidden), [is_accepted, false]);
    }
}

#[test]
fn publication_shows_the_release_until_the_cluster_has_its_version() {
    let forbidden = Proposal::DeleteRange(delete("z", ""));
    let skips_permissions = |state: &TestState| accepts(state, &state.user("ann"), &forbidden);
    let mut state = TestState::empty().with_auth();
    state.must(raise(AlarmType::Nospace));
    assert!(skips_permissions(&state));

    let attributes = Attributes { name: "a".into(), client_urls: Vec::new() };
    state.apply_data(ClusterEntry::Attributes(MemberId(1), attributes).encode(1), false);
    assert!(!skips_permissions(&state));
    let restored = StoreImage::decode(&state.state.store.image().encode()).unwrap();
    state.state.store = Store::from_image(restored);
    for (version, is_skipped) in [("3.0.0", false), ("3.6.0", false), ("3.5.0", true)] {
        state.apply_data(ClusterEntry::Version(version.into()).encode(1), false);
        assert_eq!(skips_permissions(&state), is_skipped, "{version}");
    }
}

#[test]
fn automatic_alarm_is_the_same_alarm_as_a_requested_one() {
    let alarms = [internal_header(), ANONYMOUS].map(|header| {
        let mut state = TestState::with_version("3.5.0");
        state.apply(header, raise(AlarmType::Nospace), false);
        let active: Vec<_> = state.state.alarms.iter().collect();
        (active, state.finished().state.alarms.encode())
    });
    assert_eq!(alarms[0].0.len(), 1);
    assert_eq!(alarms[0], alarms[1]);
}

#[test]
fn permission_replaces_only_the_first_with_its_key() {
    let mut state = with_auth();
    for proposal in [permit(READ, "a", "b"), permit(WRITE, "a", ""), permit(READ, "a", "")] {
        state.must(proposal);
    }
    assert_eq!(permissions(&state), [(READ, 1), (WRITE, 0), (READ, 0)]);
    assert!(accepts(&state, &state.user("ann"), &Proposal::Put(put("a"))));
    let users = state.state.users.as_image().encode();
    assert_eq!(UsersImage::decode(&users).unwrap().encode(), users);
    assert_eq!(permissions(&state.clone().finished()), [(READWRITE, 0), (READ, 1)]);

    let revoke =
        RoleRevokePermissionRequest { role: "r".into(), key: "a".into(), range_end: "".into() };
    state.must(Proposal::RoleRevokePermission(revoke));
    assert_eq!(permissions(&state), [(READ, 1)]);
}

#[test]
fn permission_may_have_an_unknown_type_but_no_empty_range() {
    let state = with_auth();
    assert_eq!(verdicts(&state, &internal_header(), &permit(9, "x", "")), [true, false]);
    assert_eq!(verdicts(&state, &internal_header(), &permit(READ, "y", "x")), [false, false]);
    assert_eq!(verdicts(&state, &internal_header(), &permit(READ, "", "")), [false, false]);
}

#[test]
fn password_is_taken_in_every_form_that_etcd_takes() {
    let mut state = with_auth();
    state.must(add_user("plain", "secret", ""));
    state.must(add_user("wrapped", "", "aGFz\r\naB=="));
    state.must(add_user("binary", "", "/w=="));
    assert!(!accepts(&state, &internal_header(), &add_user("invalid", "", "?")));
    let hash = |name| state.state.users.as_image().password_hash(name).unwrap();
    assert!(v2::auth::password::verify("secret", hash("plain")));
    assert_eq!(hash("wrapped"), "hash");
}

#[test]
fn token_has_the_index_before_its_login() {
    let login = LoginRequest { name: "ann".into(), simple_token: "x".into(), ..Default::default() };
    for (mut state, offset) in [(with_auth(), 1), (with_auth().finished(), 0)] {
        let applied = state.apply(ANONYMOUS, Proposal::Authenticate(login.clone()), true);
        let Applied::V3 { result: Ok(V3Change::Authenticate(response)), .. } = applied else {
            panic!("{applied:?}");
        };
        assert_eq!(response.token, alloc::format!("x.{}", state.index - offset));
    }
}

#[test]
fn checkpoint_of_etcd_sets_and_clears_the_remaining_ttl() {
    let mut state = with_auth();
    state.must(grant(5));
    for remaining_ttl in [20, 0] {
        let checkpoints = vec![LeaseCheckpoint { id: 5, remaining_ttl }];
        let proposal = Proposal::LeaseCheckpoint(LeaseCheckpointRequest { checkpoints });
        state.apply(ANONYMOUS, proposal, false);
        let keys = state.state.keys.as_image();
        assert_eq!(keys.remaining_ttl(keys.lease(5).unwrap()), remaining_ttl);
    }
}
