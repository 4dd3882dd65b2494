//! Tests of sessions and client identification.

use super::*;
use crate::base::time::{Duration, WallTime};
use crate::proto::log::{LoginRequest, RequestHeader};

const TTL: Duration = Duration::from_secs(300);

fn at(seconds: i64) -> WallTime {
    WallTime::from_unix_nanos((1_700_000_000 + seconds) * 1_000_000_000)
}

fn log_in(users: &mut Users, name: &str, index: u64, now: WallTime) -> Result<String, AuthError> {
    let auth_revision = users.as_image().revision();
    let header = RequestHeader { auth_revision, ..RequestHeader::default() };
    let simple_token = generate_token([index as u8; 32]);
    let request = LoginRequest { name: name.to_string(), simple_token, ..LoginRequest::default() };
    Ok(users.log_in(&request, &header, index, now)?.token)
}

fn identify(users: &Users, token: &str, now: WallTime) -> Result<String, AuthError> {
    let header = users.as_image().identify(Some(token), None, now, TTL)?;
    assert_eq!(header.auth_revision, users.as_image().revision());
    Ok(header.username)
}

fn users_with_ann() -> Users {
    users_with_auth_enabled([add_user("ann", "annpw"), add_user("bob", "bobpw")])
}

#[test]
fn token_has_sixteen_letters_and_login_index() {
    let token = log_in(&mut users_with_ann(), "ann", 77, at(0)).unwrap();
    let (letters, index) = token.split_once('.').unwrap();
    assert_eq!((letters.len(), index), (16, "77"));
    assert!(letters.bytes().all(|letter| letter.is_ascii_alphabetic()));
    assert_eq!(login_index(&token), Some(77));
    assert_eq!(generate_token([0; 32]), "a".repeat(16));
    assert_eq!(generate_token([255; 32]), "Z".repeat(16));
    for other in ["", "abc", "abc.", "abc.x", "head.payload.signature"] {
        assert_eq!(login_index(other), None, "{other}");
    }
}

#[test]
fn session_is_invalidated_only_with_its_password() {
    let mut users = users_with_ann();
    let [ann, bob] = [("ann", 1), ("bob", 2)]
        .map(|(name, index)| log_in(&mut users, name, index, at(0)).unwrap());
    for proposal in [add_role("app"), grant_role("ann", "app"), change_password("bob", "new")] {
        change(&mut users, proposal).unwrap();
    }
    assert_eq!(identify(&users, &ann, at(1)).as_deref(), Ok("ann"));
    assert_eq!(identify(&users, &bob, at(1)), Err(AuthError::InvalidAuthToken));
    change(&mut users, delete_user("ann")).unwrap();
    change(&mut users, add_user("ann", "annpw")).unwrap();
    assert_eq!(
        identify(&users, &ann, at(1)),
        Err(AuthError::InvalidAuthToken),
        "the token belongs to the deleted user"
    );

    let bob = log_in(&mut users, "bob", 3, at(0)).unwrap();
    assert_eq!(identify(&users, &bob, at(1)).as_deref(), Ok("bob"));
    change(&mut users, DISABLE).unwrap();
    let anonymous = users.as_image().identify(Some(&bob), Some("ann"), at(1), TTL);
    assert_eq!(anonymous, Ok(RequestHeader::default()));
    assert_eq!(log_in(&mut users, "bob", 4, at(0)), Err(AuthError::AuthNotEnabled));
    change(&mut users, ENABLE).unwrap();
    assert_eq!(identify(&users, &bob, at(1)), Err(AuthError::InvalidAuthToken));
}

#[test]
fn token_must_match_exactly() {
    let mut users = users_with_ann();
    let token = log_in(&mut users, "ann", 1, at(0)).unwrap();
    let others = ["", ".1", "1", &token[1..], &token.to_lowercase().replace('.', ".0")];
    for other in others.into_iter().chain([&*token.replace(".1", ".2")]) {
        assert_eq!(identify(&users, other, at(0)), Err(AuthError::InvalidAuthToken), "{other}");
    }
    // A JWT login creates no session, so there is no token to guess.
    let request = LoginRequest { name: "ann".to_string(), ..LoginRequest::default() };
    let response = users.log_in(&request, &RequestHeader::default(), 9, at(0)).unwrap();
    assert_eq!(response.token, "");
    assert_eq!(identify(&users, ".9", at(0)), Err(AuthError::InvalidAuthToken));
}

#[test]
fn session_is_renewed_while_in_use() {
    let mut users = users_with_ann();
    let token = log_in(&mut users, "ann", 5, at(0)).unwrap();
    let mut renewals = 0;
    for second in 0..1000 {
        if let Some(index) = users.as_image().renewal(&token, at(second), TTL) {
            users.renew_sessions([index, 99], at(second));
            renewals += 1;
        }
        assert_eq!(identify(&users, &token, at(second)).as_deref(), Ok("ann"));
    }
    assert_eq!(renewals, 33, "one in thirty seconds");

    // The last use was 9 seconds after the last renewal.
    assert!(identify(&users, &token, at(999 + 300)).is_ok());
    let end = users.as_image().next_session_expiry(TTL).unwrap();
    assert_eq!(end, at(990 + 330));
    assert_eq!(identify(&users, &token, end), Err(AuthError::InvalidAuthToken));
    assert_eq!(users.as_image().renewal(&token, end, TTL), None);
    users.expire_sessions(at(990 + 329), TTL);
    assert!(identify(&users, &token, at(999)).is_ok());
    users.expire_sessions(end, TTL);
    assert_eq!(identify(&users, &token, at(999)), Err(AuthError::InvalidAuthToken));
    assert_eq!(users.as_image().next_session_expiry(TTL), None);
}

#[test]
#[ignore = "slow"]
fn least_recently_renewed_session_is_evicted() {
    let mut users = users_with_ann();
    let count = MAX_SESSIONS as u64;
    let first = log_in(&mut users, "ann", 1, at(1)).unwrap();
    let second = log_in(&mut users, "ann", 2, at(2)).unwrap();
    for index in 3..=count {
        log_in(&mut users, "bob", index, at(3)).unwrap();
    }
    users.renew_sessions([1], at(4));
    log_in(&mut users, "bob", count + 1, at(5)).unwrap();
    assert_eq!(identify(&users, &first, at(5)).as_deref(), Ok("ann"));
    assert_eq!(identify(&users, &second, at(5)), Err(AuthError::InvalidAuthToken));
    assert_eq!(users.as_image().state().sessions.iter().count(), MAX_SESSIONS);
}

#[test]
fn login_fails_if_password_changed_after_check() {
    let mut users = users_with_ann();
    assert_eq!(users.as_image().password_hash("ann"), Ok("annpw"));
    let checked = users.as_image().revision();
    let header = RequestHeader { auth_revision: checked, ..RequestHeader::default() };
    let request = LoginRequest {
        name: "ann".to_string(),
        simple_token: "letters".to_string(),
        ..LoginRequest::default()
    };
    change(&mut users, change_password("bob", "new")).unwrap();
    assert!(users.log_in(&request, &header, 1, at(0)).is_ok());
    change(&mut users, change_password("ann", "new")).unwrap();
    assert_eq!(users.log_in(&request, &header, 2, at(0)), Err(AuthError::OldAuthRevision));
    change(&mut users, delete_user("ann")).unwrap();
    assert_eq!(users.log_in(&request, &header, 3, at(0)), Err(AuthError::AuthenticationFailed));

    let options = Some(UserAddOptions { no_password: true });
    let request = UserAddRequest { name: "tls".to_string(), options, ..Default::default() };
    change(&mut users, Proposal::UserAdd(request)).unwrap();
    assert_eq!(users.as_image().password_hash("tls"), Err(AuthError::AuthenticationFailed));
    change(&mut users, change_password("tls", "secret")).unwrap();
    assert_eq!(log_in(&mut users, "tls", 4, at(0)), Err(AuthError::AuthenticationFailed));
}

#[test]
fn certificate_is_used_only_without_token() {
    let mut users = users_with_ann();
    let token = log_in(&mut users, "ann", 1, at(0)).unwrap();
    let identify = |token: Option<&str>, name: Option<&str>| {
        let header = users.as_image().identify(token, name, at(0), TTL);
        header.map(|header| header.username)
    };
    assert_eq!(identify(Some(&token), Some("bob")).as_deref(), Ok("ann"));
    assert_eq!(identify(None, Some("bob")).as_deref(), Ok("bob"));
    assert_eq!(identify(Some("x"), Some("bob")), Err(AuthError::InvalidAuthToken));
    for anonymous in [None, Some("")] {
        assert_eq!(identify(None, anonymous), Err(AuthError::EmptyUserName));
    }
}
