//! Signed tokens.

use super::*;
use crate::base::time::{Duration, Wall};
use crate::users::signed::{Algorithm, Claims, Unverified, sealed};

/// A token in the form that etcd gives it, except for its signature.
const OF_ETCD: &str = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.\
    eyJleHAiOjE3MDAwMDAzMDAsInJldmlzaW9uIjozLCJ1c2VybmFtZSI6InJvb3QifQ.AQID";

fn at(seconds: i64) -> Wall {
    Wall::from_unix_nanos((1_700_000_000 + seconds) * 1_000_000_000)
}

fn hs256() -> Algorithm {
    Algorithm::named("hs256").unwrap()
}

fn claims(user: &str, revision: u64) -> Claims {
    Claims::new(user.to_string(), revision, at(0), Duration::from_secs(300))
}

/// A token with this header and these claims.
fn token(header: &str, payload: &str) -> String {
    use base64::Engine as _;
    let [header, payload] =
        [header, payload].map(|part| base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(part));
    sealed(&[&*header, ".", &payload].concat(), &[1, 2, 3])
}

#[test]
fn tokens_are_those_of_etcd() {
    let claims = claims("root", 3);
    assert_eq!(sealed(&claims.to_sign(hs256()), &[1, 2, 3]), OF_ETCD);
    let read = Unverified::read(OF_ETCD, hs256()).unwrap();
    assert_eq!((read.claims(), &*read.signature), (Some(claims), &[1, 2, 3][..]));
    for name in ["RS256", "PS384", "ES512", "HS384"] {
        assert_eq!(Algorithm::named(name).map(Algorithm::name).as_deref(), Some(name));
        assert_eq!(Unverified::read(OF_ETCD, Algorithm::named(name).unwrap()), None);
    }
    for unknown in ["", "none", "RS", "HS128"] {
        assert_eq!(Algorithm::named(unknown), None);
    }
}

#[test]
fn what_does_not_name_a_user_is_no_token() {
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
        let read = Unverified::read(&token, hs256()).and_then(|read| read.claims());
        assert_eq!(read.map(|claims| claims.revision), expected, "{header} {payload}");
    }
    for other in ["", "..", "a.b", "abcdefghijklmnop.7", &OF_ETCD.replace("AQID", "AQ=D")] {
        assert_eq!(Unverified::read(other, hs256()), None, "{other}");
    }
}

#[test]
fn a_signed_token_ends_with_its_time_or_its_password() {
    let mut users = enabled_after([add_user("ann", "annpw"), add_user("bob", "bobpw")]);
    let token = claims("ann", users.as_image().revision());
    let allowed = |users: &Users, claims: &Claims, now| {
        let header = users.as_image().identify_signed(claims, now)?;
        users.as_image().rights(&header).map(drop)
    };
    for proposal in [add_role("app"), grant_role("ann", "app"), change_password("bob", "new")] {
        change(&mut users, proposal).unwrap();
        assert_eq!(allowed(&users, &token, at(299)), Ok(()));
    }
    assert_eq!(allowed(&users, &token, at(300)), Err(Error::InvalidAuthToken));
    let later = Claims { begin: Some(1_700_000_010), end: None, ..token.clone() };
    assert_eq!(allowed(&users, &later, at(9)), Err(Error::InvalidAuthToken));
    assert_eq!(allowed(&users, &later, at(10)), Ok(()));
    let bob = claims("bob", users.as_image().revision());
    change(&mut users, change_password("ann", "new")).unwrap();
    change(&mut users, delete_user("bob")).unwrap();
    for ended in [&token, &bob] {
        assert_eq!(allowed(&users, ended, at(1)), Err(Error::InvalidAuthToken));
    }
    change(&mut users, DISABLE).unwrap();
    assert_eq!(allowed(&users, &token, at(999)), Ok(()));
}

proptest! {
    #[test]
    fn any_user_can_have_a_token(user in ".*", revision in 0..u64::MAX / 2) {
        let claims = claims(&user, revision);
        let token = sealed(&claims.to_sign(hs256()), b"");
        prop_assert_eq!(Unverified::read(&token, hs256()).unwrap().claims(), Some(claims));
    }
}

#[test]
fn token_with_a_future_revision_is_refused() {
    let users = enabled_after([add_user("ann", "annpw")]);
    let token = claims("ann", users.as_image().revision() + 1);
    assert_eq!(users.as_image().identify_signed(&token, at(1)), Err(Error::InvalidAuthToken));
}

#[test]
fn token_for_another_audience_or_from_the_future_is_refused() {
    let holds = |claim: &str| {
        let payload = alloc::format!(r#"{{"username":"ann","revision":1,{claim}}}"#);
        let token = token(r#"{"alg":"HS256"}"#, &payload);
        let claims = Unverified::read(&token, hs256()).unwrap().claims();
        claims.is_some_and(|claims| claims.hold_at(at(100)))
    };
    for claim in [r#""aud":"etcd""#, r#""aud":["mail","quorate"]"#, r#""iat":1700000100"#] {
        assert!(holds(claim), "{claim}");
    }
    for claim in
        [r#""aud":"mail""#, r#""aud":[]"#, r#""iat":1700000101"#, r#""iat":1700000101,"nbf":1"#]
    {
        assert!(!holds(claim), "{claim}");
    }
}
