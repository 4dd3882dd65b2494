//! Property tests of the v3 auth state and its encoding.

use alloc::vec;

use super::*;
use crate::api::v3;
use crate::base::time::WallTime;
use crate::proto::log::{LoginRequest, RequestHeader};

#[derive(Clone, Debug)]
enum AuthOp {
    Change(Proposal),
    LogIn(&'static str),
    Renew(u64),
}

fn any_op() -> impl Strategy<Value = AuthOp> {
    let name = || prop::sample::select(&["", ROOT, "ann", "bob"]);
    let names = (name(), name());
    let range = || (any_key(), any_key());
    prop_oneof![
        2 => Just(AuthOp::Change(ENABLE)),
        1 => Just(AuthOp::Change(DISABLE)),
        3 => names.prop_map(|(name, password)| AuthOp::Change(add_user(name, password))),
        1 => name().prop_map(|name| AuthOp::Change(delete_user(name))),
        1 => name().prop_map(|name| AuthOp::Change(change_password(name, "new"))),
        4 => (name(), name()).prop_map(|(user, role)| AuthOp::Change(grant_role(user, role))),
        1 => (name(), name()).prop_map(|(user, role)| AuthOp::Change(revoke_role(user, role))),
        3 => name().prop_map(|role| AuthOp::Change(add_role(role))),
        1 => name().prop_map(|role| AuthOp::Change(delete_role(role))),
        4 => (name(), any_access(), range()).prop_map(|(role, access, (key, range_end))| {
            AuthOp::Change(grant(role, access, &key, &range_end))
        }),
        1 => (name(), range()).prop_map(|(role, (key, range_end))| {
            AuthOp::Change(revoke(role, &key, &range_end))
        }),
        3 => name().prop_map(AuthOp::LogIn),
        1 => (0..60_u64).prop_map(AuthOp::Renew),
    ]
}

fn any_ops() -> impl Strategy<Value = Vec<AuthOp>> {
    prop::collection::vec(any_op(), 0..60)
}

/// Applies an operation. Returns true if it was a successful change.
fn apply_op(users: &mut Users, step: &AuthOp, index: u64) -> bool {
    let now = WallTime::from_unix_nanos(index.cast_signed());
    match step {
        AuthOp::Change(proposal) => return change(users, proposal.clone()).is_ok(),
        AuthOp::LogIn(name) => {
            let name = name.to_string();
            let simple_token = generate_token([index as u8; 32]);
            let request = LoginRequest { name, simple_token, ..LoginRequest::default() };
            let _ = users.log_in(&request, &RequestHeader::default(), index, now);
        }
        AuthOp::Renew(login) => users.renew_sessions([*login], now),
    }
    false
}

fn users_after(steps: &[AuthOp]) -> Users {
    let mut users = Users::new();
    for (index, step) in (1..).zip(steps) {
        apply_op(&mut users, step, index);
    }
    users
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn refused_change_leaves_state_unchanged(steps in any_ops()) {
        let mut users = Users::new();
        for (index, step) in (1..).zip(&steps) {
            let before = users.image();
            let bytes = before.encode();
            let changed = apply_op(&mut users, step, index);
            let image = users.as_image();
            if matches!(step, AuthOp::Change(_)) && !changed {
                prop_assert_eq!(&image.encode(), &bytes);
            }
            // Every change increments the revision, except enabling auth.
            let same = UsersImage::new(UsersState { enabled: before.enabled(), ..image.state().clone() });
            if changed && image.revision() == before.revision() {
                prop_assert_eq!(&same.encode(), &bytes);
            }
            prop_assert!(image.revision() - before.revision() <= u64::from(changed));
            prop_assert_eq!(&before.encode(), &bytes, "an image never changes");
            let root = image.state().users.get(ROOT);
            prop_assert!(!image.enabled() || root.is_some_and(|root| root.has_role(ROOT)));
        }
    }

    #[test]
    #[ignore = "slow"]
    fn encoding_round_trips(before in any_ops(), later in any_ops()) {
        let mut users = users_after(&before);
        let bytes = users.as_image().encode();
        prop_assert_eq!(&users_after(&before).as_image().encode(), &bytes);
        let mut restored = Users::from_image(UsersImage::decode(&bytes).unwrap());
        for (index, step) in (100..).zip(&later) {
            prop_assert_eq!(apply_op(&mut users, step, index), apply_op(&mut restored, step, index));
        }
        prop_assert_eq!(users.as_image().encode(), restored.as_image().encode());
    }

    #[test]
    #[ignore = "slow"]
    fn corrupt_input_is_refused_or_canonical(
        steps in any_ops(),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
        cut: prop::sample::Index,
    ) {
        let bytes = users_after(&steps).as_image().encode();
        let mut damaged = bytes.clone();
        for (position, byte) in damage {
            damaged[position.index(bytes.len())] = byte;
        }
        for section in [&damaged[..], &bytes[..cut.index(bytes.len())]] {
            if let Ok(image) = UsersImage::decode(section) {
                prop_assert_eq!(image.encode(), section);
            }
        }
    }
}

/// The bytes of version 1 must stay readable.
#[test]
fn version_1_matches_golden_bytes() {
    let mut users = users_with_auth_enabled([
        add_role("r"),
        grant("r", PermissionType::Write, b"k", b"l"),
        grant_role(ROOT, "r"),
    ]);
    let simple_token = "x".to_string();
    let request = LoginRequest { name: ROOT.to_string(), simple_token, ..LoginRequest::default() };
    let now = WallTime::from_unix_nanos(5);
    users.log_in(&request, &RequestHeader::default(), 7, now).unwrap();
    let bytes = b"\x01\x08\x01\x10\x06\
        \x1a\x1c\x0a\x04root\x12\x06root's\x1a\x01r\x1a\x04root\x22\x00\xa0\x06\x02\
        \x22\x0d\x0a\x01r\x12\x08\x08\x01\x12\x01k\x1a\x01l\
        \x2a\x0f\x0a\x03x.7\x12\x04root\x18\x06\x20\x0a";
    assert_eq!(users.as_image().encode(), bytes);
    for other in [&b""[..], b"\x02", b"\x02\x08\x01"] {
        assert_eq!(UsersImage::decode(other).err(), Some(UsersDecodeError::UNKNOWN_VERSION));
    }
}

#[test]
fn error_messages_match_the_v3_api() {
    for error in [
        AuthError::EmptyUserName,
        AuthError::EmptyRoleName,
        AuthError::AuthenticationFailed,
        AuthError::InvalidAuthManagement,
        AuthError::OldAuthRevision,
        AuthError::PermissionNotGiven,
        AuthError::PermissionDenied,
        AuthError::DeniedByV2,
        AuthError::NeedsV2Root,
        AuthError::NoRootUser,
        AuthError::RootWithoutRole,
        AuthError::UserExists,
        AuthError::UserNotFound,
        AuthError::RoleExists,
        AuthError::RoleNotFound,
        AuthError::RoleNotGranted,
        AuthError::PermissionNotGranted,
        AuthError::AuthNotEnabled,
        AuthError::InvalidAuthToken,
    ] {
        let name = std::format!("{error:?}");
        let same = v3::RpcError::ALL.iter().find(|known| std::format!("{known:?}") == name);
        assert_eq!(same.unwrap().text(), std::format!("etcdserver: {error}"));
    }
}

#[test]
fn missing_role_is_reported_before_empty_range() {
    let mut users = Users::new();
    let grant = |name: &str| {
        let perm = Some(Permission { perm_type: 0, key: "b".into(), range_end: "a".into() });
        Proposal::RoleGrantPermission(RoleGrantPermissionRequest { name: name.into(), perm })
    };
    assert_eq!(users.change(&grant("r")), Some(Err(AuthError::RoleNotFound)));
    users.change(&Proposal::RoleAdd(RoleAddRequest { name: "r".into() })).unwrap().unwrap();
    assert_eq!(users.change(&grant("r")), Some(Err(AuthError::InvalidAuthManagement)));
}
