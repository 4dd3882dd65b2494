//! Fuzzes the parsers of v3 auth tokens and of the `-auth-token` flag.

use quorate_core::api::v3::caller::strip_bearer;
use quorate_core::config::JwtConfig;
use quorate_core::state::v2::auth::V2Credentials;
use quorate_core::state::v3::auth::jwt::{JwtAlgorithm, UnverifiedJwt, join_token};
use quorate_core::state::v3::auth::login_index;

use crate::memory::with_alloc_limit;

/// The input serves both as an authorization header and as the flag's value.
pub fn run(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    with_alloc_limit(text.len(), || {
        let credentials = V2Credentials { authorization: Some(&text), common_name: None };
        drop(credentials.identity());
        let _ = login_index(&text);
        match JwtConfig::parse(&text) {
            Ok(Some(tokens)) => assert!(tokens.options().issues || tokens.public_key.is_some()),
            Ok(None) => {}
            Err(cause) => assert!(!cause.is_empty()),
        }
    });
    check_jwt(strip_bearer(&text));
}

/// Asserts that a token has only one encoding, and that its claims round-trip.
fn check_jwt(token: &str) {
    let algorithm = JwtAlgorithm::named("HS256").expect("a known algorithm");
    let Some(read) = with_alloc_limit(token.len(), || UnverifiedJwt::read(token, algorithm)) else {
        return;
    };
    assert_eq!(join_token(read.signed, &read.signature), token);
    let Some(claims) = with_alloc_limit(token.len(), || read.claims()) else { return };
    let written = join_token(&claims.to_sign(algorithm), b"");
    let reparsed = UnverifiedJwt::read(&written, algorithm).and_then(|read| read.claims());
    assert_eq!(reparsed, Some(claims));
}
