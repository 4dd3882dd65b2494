//! Tests of JWT encoding and validation.

use super::*;
use crate::base::time::{Duration, WallTime};
use crate::state::v3::auth::jwt::{Claims, JwtAlgorithm, UnverifiedJwt, join_token};

/// A token as etcd issues it, except for the signature.
const ETCD_TOKEN: &str = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.\
    eyJleHAiOjE3MDAwMDAzMDAsInJldmlzaW9uIjozLCJ1c2VybmFtZSI6InJvb3QifQ.AQID";

fn at(seconds: i64) -> WallTime {
    WallTime::from_unix_nanos((1_700_000_000 + seconds) * 1_000_000_000)
}

fn hs256() -> JwtAlgorithm {
    JwtAlgorithm::named("hs256").unwrap()
}

fn claims(user: &str, revision: u64) -> Claims {
    Claims::new(user.to_string(), revision, at(0), Duration::from_secs(300))
}

fn token(header: &str, payload: &str) -> String {
    use base64::Engine as _;
    let [header, payload] =
        [header, payload].map(|part| base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(part));
    join_token(&[&*header, ".", &payload].concat(), &[1, 2, 3])
}

#[test]
fn token_format_matches_etcd() {
    let claims = claims("root", 3);
    assert_eq!(join_token(&claims.to_sign(hs256()), &[1, 2, 3]), ETCD_TOKEN);
    let read = UnverifiedJwt::read(ETCD_TOKEN, hs256()).unwrap();
    assert_eq!((read.claims(), &*read.signature), (Some(claims), &[1, 2, 3][..]));
    for name in ["RS256", "PS384", "ES512", "HS384"] {
        assert_eq!(JwtAlgorithm::named(name).map(JwtAlgorithm::name).as_deref(), Some(name));
        assert_eq!(UnverifiedJwt::read(ETCD_TOKEN, JwtAlgorithm::named(name).unwrap()), None);
    }
    for unknown in ["", "none", "RS", "HS128"] {
        assert_eq!(JwtAlgorithm::named(unknown), None);
    }
}

#[test]
fn malformed_header_or_claims_are_refused() {
    const HEADER: &str = r#"{"alg":"HS256"}"#;
    for (header, payload, expected) in [
        (HEADER, r#"{"username":"a","revision":7,"other":[1]}"#, Some(7)),
        (HEADER, r#"{"username":"a","revision":7.0,"exp":1e10}"#, Some(7)),
        (HEADER, r#"{"username":"a","revision":-7}"#, None),
        (HEADER, r#"{"username":"a","revision":"7"}"#, None),
        (HEADER, r#"{"username":"a"}"#, None),
        (HEADER, r#"{"revision":7}"#, None),
        (HEADER, r#"{"username":"a","revision":7,"exp":"soon"}"#, None),
        (HEADER, "[]", None),
        (r#"{"alg":"none"}"#, r#"{"username":"a","revision":7}"#, None),
        (r#"{"alg":"HS256","crit":["x"]}"#, r#"{"username":"a","revision":7}"#, None),
        ("{}", r#"{"username":"a","revision":7}"#, None),
    ] {
        let token = token(header, payload);
        let read = UnverifiedJwt::read(&token, hs256()).and_then(|read| read.claims());
        assert_eq!(read.map(|claims| claims.revision), expected, "{header} {payload}");
    }
    for other in ["", "..", "a.b", "abcdefghijklmnop.7", &ETCD_TOKEN.replace("AQID", "AQ=D")] {
        assert_eq!(UnverifiedJwt::read(other, hs256()), None, "{other}");
    }
}

#[test]
fn token_is_invalid_after_expiry_or_password_change() {
    let mut users = users_with_auth_enabled([add_user("ann", "annpw"), add_user("bob", "bobpw")]);
    let token = claims("ann", users.as_image().revision());
    let allowed = |users: &Users, claims: &Claims, now| {
        let header = users.as_image().identify_jwt(claims, now)?;
        users.as_image().permissions_of(&header).map(drop)
    };
    for proposal in [add_role("app"), grant_role("ann", "app"), change_password("bob", "new")] {
        change(&mut users, proposal).unwrap();
        assert_eq!(allowed(&users, &token, at(299)), Ok(()));
    }
    assert_eq!(allowed(&users, &token, at(300)), Err(AuthError::InvalidAuthToken));
    // `begin` is the later of `nbf` and `iat`, and `end` is `exp`.
    let not_yet_valid = Claims { begin: Some(1_700_000_010), end: None, ..token.clone() };
    assert_eq!(allowed(&users, &not_yet_valid, at(9)), Err(AuthError::InvalidAuthToken));
    assert_eq!(allowed(&users, &not_yet_valid, at(10)), Ok(()));
    let bob = claims("bob", users.as_image().revision());
    change(&mut users, change_password("ann", "new")).unwrap();
    change(&mut users, delete_user("bob")).unwrap();
    for invalid in [&token, &bob] {
        assert_eq!(allowed(&users, invalid, at(1)), Err(AuthError::InvalidAuthToken));
    }
    change(&mut users, DISABLE).unwrap();
    assert_eq!(allowed(&users, &token, at(999)), Ok(()));
}

proptest! {
    #[test]
    fn claims_round_trip_for_any_user_name(user in ".*", revision in 0..u64::MAX / 2) {
        let claims = claims(&user, revision);
        let token = join_token(&claims.to_sign(hs256()), b"");
        prop_assert_eq!(UnverifiedJwt::read(&token, hs256()).unwrap().claims(), Some(claims));
    }
}

#[test]
fn token_with_a_future_revision_is_refused() {
    let users = users_with_auth_enabled([add_user("ann", "annpw")]);
    let token = claims("ann", users.as_image().revision() + 1);
    assert_eq!(users.as_image().identify_jwt(&token, at(1)), Err(AuthError::InvalidAuthToken));
}

#[test]
fn token_for_another_audience_or_from_the_future_is_refused() {
    let is_valid = |claim: &str| {
        let payload = alloc::format!(r#"{{"username":"ann","revision":1,{claim}}}"#);
        let token = token(r#"{"alg":"HS256"}"#, &payload);
        let claims = UnverifiedJwt::read(&token, hs256()).unwrap().claims();
        claims.is_some_and(|claims| claims.is_valid_at(at(100)))
    };
    for claim in [r#""aud":"etcd""#, r#""aud":["mail","quorate"]"#, r#""iat":1700000100"#] {
        assert!(is_valid(claim), "{claim}");
    }
    for claim in
        [r#""aud":"mail""#, r#""aud":[]"#, r#""iat":1700000101"#, r#""iat":1700000101,"nbf":1"#]
    {
        assert!(!is_valid(claim), "{claim}");
    }
}
