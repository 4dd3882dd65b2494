//! What clients show to be a user of the v3 API, and the flag that says how tokens are signed.

use quorate_core::api::v3::caller::strip_bearer;
use quorate_core::config::JwtConfig;
use quorate_core::state::v2::auth::V2Credentials;
use quorate_core::state::v3::auth::jwt::{JwtAlgorithm, UnverifiedJwt, join_token};
use quorate_core::state::v3::auth::login_index;

use crate::memory::with_alloc_limit;

/// The input is a header, and also the value of the flag.
pub fn run(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    with_alloc_limit(text.len(), || {
        let credentials = V2Credentials { authorization: Some(&text), common_name: None };
        drop(credentials.identity());
        let _ = login_index(&text);
        match JwtConfig::parse(&text) {
            Ok(Some(tokens)) => assert!(tokens.terms().issues || tokens.public_key.is_some()),
            Ok(None) => {}
            Err(cause) => assert!(!cause.is_empty()),
        }
    });
    check_jwt(strip_bearer(&text));
}

/// A token has one form, and its claims read the same once they are written.
fn check_jwt(token: &str) {
    let algorithm = JwtAlgorithm::named("HS256").expect("it is known");
    let Some(read) = with_alloc_limit(token.len(), || UnverifiedJwt::read(token, algorithm)) else {
        return;
    };
    assert_eq!(join_token(read.signed, &read.signature), token);
    let Some(claims) = with_alloc_limit(token.len(), || read.claims()) else { return };
    let written = join_token(&claims.to_sign(algorithm), b"");
    let reparsed = UnverifiedJwt::read(&written, algorithm).and_then(|read| read.claims());
    assert_eq!(reparsed, Some(claims));
}
