//! Parses `-auth-token`, which selects simple or signed (JWT) tokens for the v3 API.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;

use super::duration;
use crate::base::time::Duration;
use crate::state::v3::auth::jwt::{JwtAlgorithm, JwtOptions, KeyFamily};

/// How long a token is valid by default, as in etcd.
const DEFAULT_TTL: Duration = Duration::from_secs(300);

/// The options of `-auth-token jwt,…`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JwtConfig {
    /// `sign-method`
    pub algorithm: JwtAlgorithm,
    /// `pub-key`: the file with the verification key.
    pub public_key: Option<String>,
    /// `priv-key`: the file with the signing key.
    pub private_key: Option<String>,
    /// `ttl`
    pub ttl: Duration,
}

impl JwtConfig {
    /// Parses the flag's value. Returns `None` for simple tokens, which need no keys.
    ///
    /// # Errors
    /// The token type is unknown, or an option is unknown, repeated, missing or invalid.
    pub fn parse(value: &str) -> Result<Option<Self>, String> {
        let mut parts = value.split(',').map(str::trim);
        match parts.next().unwrap_or_default() {
            kind if kind.eq_ignore_ascii_case("jwt") => {}
            kind if kind.is_empty() || kind.eq_ignore_ascii_case("simple") => return Ok(None),
            kind => return Err(format!("{kind:?} is neither simple nor jwt")),
        }
        let [mut method, mut public_key, mut private_key, mut ttl] = [const { None }; 4];
        for part in parts {
            let (name, given) = part.split_once('=').unwrap_or((part, ""));
            let name = name.trim();
            let given = given.trim();
            let option = match &*name.to_ascii_lowercase() {
                "sign-method" => &mut method,
                "pub-key" => &mut public_key,
                "priv-key" => &mut private_key,
                "ttl" => &mut ttl,
                _ => return Err(format!("jwt has no option {name:?}")),
            };
            if given.is_empty() {
                return Err(format!("{name} has no value"));
            }
            if option.replace(given.to_owned()).is_some() {
                return Err(format!("{name} is given twice"));
            }
        }
        let method = method.ok_or("sign-method is missing")?;
        let algorithm = JwtAlgorithm::named(&method).ok_or_else(|| {
            format!("sign-method {method:?} is not one of EdDSA, RS, PS, ES and HS (256, 384, 512)")
        })?;
        if private_key.is_none() && (algorithm.family == KeyFamily::Hmac || public_key.is_none()) {
            return Err("priv-key is missing".to_owned());
        }
        let ttl = ttl.map_or(Ok(DEFAULT_TTL), |ttl| parse_ttl(&ttl))?;
        Ok(Some(Self { algorithm, public_key, private_key, ttl }))
    }

    /// The options with which this member issues and verifies tokens.
    pub fn options(&self) -> JwtOptions {
        let Self { algorithm, ttl, ref private_key, .. } = *self;
        JwtOptions { algorithm, ttl, issues: private_key.is_some() }
    }
}

/// Parses a TTL of at least one second, the resolution of a token's expiry time.
fn parse_ttl(ttl: &str) -> Result<Duration, String> {
    let has_unit = ttl.ends_with(|last: char| last.is_ascii_alphabetic());
    match duration(ttl) {
        Ok(ttl) if has_unit && ttl >= Duration::from_secs(1) => Ok(ttl),
        _ => Err(format!("ttl {ttl:?} is not a duration of at least 1s, such as 10m")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jwt_options_match_etcd() {
        for simple in ["simple", "", "Simple", "simple,x=y"] {
            assert_eq!(JwtConfig::parse(simple), Ok(None), "{simple}");
        }
        let given = "jwt,pub-key=/k/a.pem,priv-key=/k/a=b.key,sign-method=RS256,ttl=10m";
        let read = JwtConfig::parse(given).unwrap().unwrap();
        assert_eq!(read.algorithm.name(), "RS256");
        assert_eq!(read.public_key.as_deref(), Some("/k/a.pem"));
        assert_eq!(read.private_key.as_deref(), Some("/k/a=b.key"));
        assert_eq!(read.ttl, Duration::from_secs(600));
        let read = JwtConfig::parse(" JWT , Sign-Method = es384, pub-key=a ").unwrap().unwrap();
        assert_eq!((read.ttl, read.options().issues), (DEFAULT_TTL, false));
        assert!(JwtConfig::parse("jwt,sign-method=HS512,priv-key=a").unwrap().is_some());
    }

    #[test]
    fn invalid_option_is_named_in_the_error() {
        for (value, cause) in [
            ("jwd", "\"jwd\" is neither simple nor jwt"),
            ("jwt", "sign-method is missing"),
            ("jwt,sign-method=RS256,key=a", "jwt has no option \"key\""),
            ("jwt,sign-method", "sign-method has no value"),
            ("jwt,ttl=5m,ttl=6m", "ttl is given twice"),
            ("jwt,sign-method=RS256", "priv-key is missing"),
            ("jwt,sign-method=HS256,pub-key=a", "priv-key is missing"),
            ("jwt,sign-method=none,priv-key=a", "sign-method \"none\" is not one of"),
            ("jwt,sign-method=HS256,priv-key=a,ttl=300", "ttl \"300\" is not a duration"),
            ("jwt,sign-method=HS256,priv-key=a,ttl=0s", "ttl \"0s\" is not a duration"),
        ] {
            let error = JwtConfig::parse(value).unwrap_err();
            assert!(error.starts_with(cause), "{value}: {error}");
        }
    }
}
