//! JSON Web Tokens with etcd's claims. The driver holds the keys, and signs and verifies.
//!
//! A JWT names its user, so it needs no session, and every member with the same keys accepts it. It
//! also names the auth revision at which the password was verified. It is valid until it expires or
//! the user's password changes. etcd invalidates all tokens on any change to any user.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Number, Value};
use sha2::{Digest as _, Sha256};

use super::{AuthError, UsersImage};
use crate::base::time::{Duration, WallTime};
use crate::proto::log::RequestHeader;

const MAX_CACHED_TOKENS: usize = 4096;

/// A JWT signing algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JwtAlgorithm {
    /// The kind of key.
    pub family: KeyFamily,
    /// The digest that is signed.
    pub digest: HashAlgorithm,
}

/// A family of signing algorithms, identified by the prefix of the algorithm name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyFamily {
    /// `RS`: RSA with the padding of PKCS #1.
    Rsa,
    /// `PS`: RSA with PSS padding.
    RsaPss,
    /// `ES`: ECDSA, on the curve with as many bits as the digest; 521 with SHA-512.
    Ecdsa,
    /// `HS`: a secret that all members share.
    Hmac,
    /// `EdDSA`: Ed25519, which always uses SHA-512.
    Ed25519,
}

/// The hash function of a signing algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HashAlgorithm {
    /// SHA-256
    Sha256,
    /// SHA-384
    Sha384,
    /// SHA-512
    Sha512,
}

impl JwtAlgorithm {
    /// Returns the name in the token header, such as `RS256`.
    pub fn name(self) -> String {
        let family = match self.family {
            KeyFamily::Rsa => "RS",
            KeyFamily::RsaPss => "PS",
            KeyFamily::Ecdsa => "ES",
            KeyFamily::Hmac => "HS",
            KeyFamily::Ed25519 => return "EdDSA".into(),
        };
        let bits = match self.digest {
            HashAlgorithm::Sha256 => "256",
            HashAlgorithm::Sha384 => "384",
            HashAlgorithm::Sha512 => "512",
        };
        format!("{family}{bits}")
    }

    /// Looks up an algorithm by its name, ignoring case.
    pub fn named(name: &str) -> Option<Self> {
        let families = [KeyFamily::Rsa, KeyFamily::RsaPss, KeyFamily::Ecdsa, KeyFamily::Hmac];
        let digests = [HashAlgorithm::Sha256, HashAlgorithm::Sha384, HashAlgorithm::Sha512];
        let all =
            families.into_iter().flat_map(|family| digests.map(|digest| Self { family, digest }));
        let ed25519 = Self { family: KeyFamily::Ed25519, digest: HashAlgorithm::Sha512 };
        all.chain([ed25519]).find(|algorithm| algorithm.name().eq_ignore_ascii_case(name))
    }
}

/// The settings for issuing and accepting JWTs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JwtOptions {
    /// The signing algorithm.
    pub algorithm: JwtAlgorithm,
    /// The TTL of issued tokens.
    pub ttl: Duration,
    /// Whether this member has the signing key. Without it, the member only verifies tokens.
    pub issues: bool,
}

/// The claims of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claims {
    /// The user.
    pub user: String,
    /// An auth revision at which the password was verified.
    pub revision: u64,
    /// The start of the validity period, in Unix seconds.
    pub begin: Option<i64>,
    /// The expiry time, in Unix seconds. Tokens issued by Quorate always have one.
    pub end: Option<i64>,
}

#[derive(Deserialize)]
struct JwtHeader {
    alg: String,
    /// Critical extensions. None is supported, so a token with this field is rejected.
    crit: Option<IgnoredAny>,
}

/// The claims under etcd's names.
#[derive(Serialize, Deserialize)]
struct JwtPayload {
    #[serde(skip_serializing_if = "Option::is_none")]
    aud: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    exp: Option<Number>,
    #[serde(skip_serializing_if = "Option::is_none")]
    iat: Option<Number>,
    #[serde(skip_serializing_if = "Option::is_none")]
    nbf: Option<Number>,
    revision: Number,
    username: String,
}

impl Claims {
    /// Creates the claims for a user whose password was verified at `revision`.
    pub fn new(user: String, revision: u64, now: WallTime, ttl: Duration) -> Self {
        let ttl = i64::try_from(ttl.as_secs()).unwrap_or(i64::MAX);
        Self { user, revision, begin: None, end: Some(unix_seconds(now).saturating_add(ttl)) }
    }

    /// Returns the signing input: the encoded header and payload.
    pub fn to_sign(&self, algorithm: JwtAlgorithm) -> String {
        let header = format!(r#"{{"alg":"{}","typ":"JWT"}}"#, algorithm.name());
        let payload = JwtPayload {
            aud: None,
            exp: self.end.map(Number::from),
            iat: None,
            nbf: self.begin.map(Number::from),
            revision: self.revision.into(),
            username: self.user.clone(),
        };
        let payload = serde_json::to_vec(&payload).expect("strings and numbers are serializable");
        format!("{}.{}", URL_SAFE_NO_PAD.encode(header), URL_SAFE_NO_PAD.encode(payload))
    }

    /// Whether the token is valid at this time.
    pub(crate) fn is_valid_at(&self, now: WallTime) -> bool {
        let now = unix_seconds(now);
        self.begin.is_none_or(|begin| begin <= now) && self.end.is_none_or(|end| now < end)
    }
}

/// Builds a token from its [signing input](Claims::to_sign) and signature.
pub fn join_token(signed: &str, signature: &[u8]) -> String {
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
}

/// A cache of verified tokens, keyed by digest. Verification takes longer than most requests.
#[derive(Debug, Default)]
pub struct JwtCache(BTreeMap<[u8; 32], Arc<Claims>>);

impl JwtCache {
    /// Returns the claims of a cached token.
    pub fn get(&self, token: &str) -> Option<Arc<Claims>> {
        self.0.get(&<[u8; 32]>::from(Sha256::digest(token))).cloned()
    }

    /// Adds a verified token. If the cache is full, it is cleared first.
    pub fn add(&mut self, token: &str, claims: &Arc<Claims>) {
        if self.0.len() >= MAX_CACHED_TOKENS {
            self.0.clear();
        }
        self.0.insert(Sha256::digest(token).into(), Arc::clone(claims));
    }
}

/// A token whose signature is not verified yet.
#[derive(Debug, PartialEq, Eq)]
pub struct UnverifiedJwt<'a> {
    /// The signing input: the encoded header and payload.
    pub signed: &'a str,
    /// The signature.
    pub signature: Vec<u8>,
}

impl<'a> UnverifiedJwt<'a> {
    /// Parses a token. Returns `None` if it is malformed or uses another algorithm: a client must
    /// not be able to choose the algorithm.
    pub fn read(token: &'a str, algorithm: JwtAlgorithm) -> Option<Self> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, _) = signed.split_once('.')?;
        let header: JwtHeader = decode_part(header)?;
        let is_supported = header.alg == algorithm.name() && header.crit.is_none();
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        is_supported.then_some(Self { signed, signature })
    }

    /// Returns the claims, or `None` if they are malformed or for another audience. The caller must
    /// verify the signature first.
    pub fn claims(&self) -> Option<Claims> {
        let (_, payload) = self.signed.split_once('.')?;
        let JwtPayload { aud, exp, iat, nbf, revision, username } = decode_part(payload)?;
        if aud.is_some_and(|audience| !is_accepted_audience(&audience)) {
            return None;
        }
        let time =
            |time: Option<Number>| time.map_or(Some(None), |time| to_integer(&time).map(Some));
        Some(Claims {
            user: username,
            revision: u64::try_from(to_integer(&revision)?).ok()?,
            begin: time(nbf)?.max(time(iat)?),
            end: time(exp)?,
        })
    }
}

impl UsersImage {
    /// Identifies the user of a verified JWT, and returns the header for its log entry. `now` is
    /// the wall clock, which other issuers use too.
    ///
    /// # Errors
    /// The token has expired, its user was deleted, or the password has changed. Or the token names
    /// an auth revision that this image has not reached.
    pub(crate) fn identify_jwt(
        &self,
        claims: &Claims,
        now: WallTime,
    ) -> Result<RequestHeader, AuthError> {
        if !self.enabled() {
            return Ok(RequestHeader::ANONYMOUS);
        }
        let user = self.state().users.get(&claims.user);
        // A token with a future revision would survive the user's next password change.
        let is_current = user.is_some_and(|user| {
            (user.password_revision..=self.revision()).contains(&claims.revision)
        });
        if !is_current || !claims.is_valid_at(now) {
            return Err(AuthError::InvalidAuthToken);
        }
        Ok(RequestHeader { id: 0, username: claims.user.clone(), auth_revision: claims.revision })
    }
}

/// Whether the `aud` claim names this service. Services may share a key (RFC 7519, 4.1.3).
fn is_accepted_audience(audience: &Value) -> bool {
    let names = audience.as_array().map_or_else(|| core::slice::from_ref(audience), Vec::as_slice);
    names.iter().any(|name| matches!(name.as_str(), Some("etcd" | "quorate")))
}

fn decode_part<T: for<'a> Deserialize<'a>>(part: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

/// Accepts floats too, because some issuers write integers with a fraction.
fn to_integer(number: &Number) -> Option<i64> {
    number.as_i64().or_else(|| number.as_f64().map(|number| number as i64))
}

fn unix_seconds(time: WallTime) -> i64 {
    time.unix_nanos().div_euclid(1_000_000_000)
}
