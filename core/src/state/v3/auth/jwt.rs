//! Signed tokens: JSON Web Tokens with the claims of etcd.
//!
//! Such a token names the user, so it needs no session, and every member with the same keys accepts
//! it. It also names the auth revision at which the password was right. It counts until it expires, or
//! until the user gets another password. etcd ends all tokens with any change of any user.
//!
//! The keys are the driver's: it signs and verifies. Everything else is decided here.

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

/// How many verified tokens are remembered.
const MAX_CACHED_TOKENS: usize = 4096;

/// How tokens are signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JwtAlgorithm {
    /// The kind of key.
    pub family: KeyFamily,
    /// The digest that is signed.
    pub digest: HashAlgorithm,
}

/// The kinds of keys, by the beginnings of their algorithms' names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyFamily {
    /// `RS`: RSA with the padding of PKCS #1.
    Rsa,
    /// `PS`: RSA with random padding.
    RsaPss,
    /// `ES`: ECDSA, on the curve with as many bits as the digest; 521 with SHA-512.
    Ecdsa,
    /// `HS`: a secret that all members share.
    Hmac,
}

/// Digests by their names.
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
    /// The name in the header of tokens, such as `RS256`.
    pub fn name(self) -> String {
        let family = match self.family {
            KeyFamily::Rsa => "RS",
            KeyFamily::RsaPss => "PS",
            KeyFamily::Ecdsa => "ES",
            KeyFamily::Hmac => "HS",
        };
        let bits = match self.digest {
            HashAlgorithm::Sha256 => "256",
            HashAlgorithm::Sha384 => "384",
            HashAlgorithm::Sha512 => "512",
        };
        format!("{family}{bits}")
    }

    /// The algorithm with this name, in letters of any case.
    pub fn named(name: &str) -> Option<Self> {
        let families = [KeyFamily::Rsa, KeyFamily::RsaPss, KeyFamily::Ecdsa, KeyFamily::Hmac];
        let digests = [HashAlgorithm::Sha256, HashAlgorithm::Sha384, HashAlgorithm::Sha512];
        let all =
            families.iter().flat_map(|family| digests.iter().map(move |digest| (family, digest)));
        let mut all = all.map(|(family, digest)| Self { family: *family, digest: *digest });
        all.find(|algorithm| algorithm.name().eq_ignore_ascii_case(name))
    }
}

/// How a member makes tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JwtOptions {
    /// How they are signed.
    pub algorithm: JwtAlgorithm,
    /// How long they are valid.
    pub ttl: Duration,
    /// Whether this member has the key to sign them. Without it, it only accepts those of others.
    pub issues: bool,
}

/// What a token says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claims {
    /// The user.
    pub user: String,
    /// An auth revision at which the password was right.
    pub revision: u64,
    /// From when on the token is valid, in seconds since the Unix epoch.
    pub begin: Option<i64>,
    /// When it expires, in the same seconds. Tokens of this server always do.
    pub end: Option<i64>,
}

#[derive(Deserialize)]
struct JwtHeader {
    alg: String,
    /// Extensions without which the token must not be accepted. None is known.
    crit: Option<IgnoredAny>,
}

/// The claims by the names that etcd gives them.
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
    /// The claims of a user whose password was right at this revision.
    pub fn new(user: String, revision: u64, now: WallTime, ttl: Duration) -> Self {
        let ttl = i64::try_from(ttl.as_secs()).unwrap_or(i64::MAX);
        Self { user, revision, begin: None, end: Some(unix_seconds(now).saturating_add(ttl)) }
    }

    /// The part of the token that is to be signed.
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
        let payload = serde_json::to_vec(&payload).expect("texts and numbers can be written");
        format!("{}.{}", URL_SAFE_NO_PAD.encode(header), URL_SAFE_NO_PAD.encode(payload))
    }

    /// Whether the token is valid at this time.
    pub fn hold_at(&self, now: WallTime) -> bool {
        let now = unix_seconds(now);
        self.begin.is_none_or(|begin| begin <= now) && self.end.is_none_or(|end| now < end)
    }
}

/// The token with this [signed part](Claims::to_sign) and signature.
pub fn join_token(signed: &str, signature: &[u8]) -> String {
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
}

/// Tokens whose signatures were verified, by their digests. To verify one takes longer than most
/// requests.
#[derive(Debug, Default)]
pub struct JwtCache(BTreeMap<[u8; 32], Arc<Claims>>);

impl JwtCache {
    /// What a verified token says.
    pub fn get(&self, token: &str) -> Option<Arc<Claims>> {
        self.0.get(&<[u8; 32]>::from(Sha256::digest(token))).cloned()
    }

    /// Remembers a token. If there are too many, the others are forgotten.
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
    /// What is signed.
    pub signed: &'a str,
    /// The signature.
    pub signature: Vec<u8>,
}

impl<'a> UnverifiedJwt<'a> {
    /// Reads a token. `None` if it is none, or is signed in another way: a client must not choose
    /// that.
    pub fn read(token: &'a str, algorithm: JwtAlgorithm) -> Option<Self> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, _) = signed.split_once('.')?;
        let header: JwtHeader = decode_part(header)?;
        let is_supported = header.alg == algorithm.name() && header.crit.is_none();
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        is_supported.then_some(Self { signed, signature })
    }

    /// The claims, after the signature was verified. `None` if they are not those of a user, or are
    /// for another service.
    pub fn claims(&self) -> Option<Claims> {
        let (_, payload) = self.signed.split_once('.')?;
        let JwtPayload { aud, exp, iat, nbf, revision, username } = decode_part(payload)?;
        if aud.is_some_and(|audience| !is_accepted_audience(&audience)) {
            return None;
        }
        let time = |time: Option<Number>| match time {
            Some(time) => to_integer(&time).map(Some),
            None => Some(None),
        };
        Some(Claims {
            user: username,
            revision: u64::try_from(to_integer(&revision)?).ok()?,
            begin: time(nbf)?.max(time(iat)?),
            end: time(exp)?,
        })
    }
}

impl UsersImage {
    /// The user that a signed token names, as the header of a log entry. `now` is the time on the
    /// leader's clock for times to live.
    ///
    /// # Errors
    /// The token has expired, or its user was deleted or has got another password since. Or the
    /// token names an auth revision that this image has not reached.
    pub fn identify_signed(
        &self,
        claims: &Claims,
        now: WallTime,
    ) -> Result<RequestHeader, AuthError> {
        if !self.enabled() {
            return Ok(RequestHeader::ANONYMOUS);
        }
        let user = self.state().users.get(&claims.user);
        // A revision in the future would outlive the user's next password.
        let is_current = user.is_some_and(|user| {
            (user.password_revision..=self.revision()).contains(&claims.revision)
        });
        if !is_current || !claims.hold_at(now) {
            return Err(AuthError::InvalidAuthToken);
        }
        let (username, auth_revision) = (claims.user.clone(), claims.revision);
        Ok(RequestHeader { id: 0, username, auth_revision })
    }
}

/// Whether the claim `aud` names this service. One key may sign tokens for several (RFC 7519, 4.1.3).
fn is_accepted_audience(audience: &Value) -> bool {
    let names = audience.as_array().map_or_else(|| core::slice::from_ref(audience), Vec::as_slice);
    names.iter().any(|name| matches!(name.as_str(), Some("etcd" | "quorate")))
}

fn decode_part<T: for<'a> Deserialize<'a>>(part: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

/// Some programs write whole numbers with a fraction.
fn to_integer(number: &Number) -> Option<i64> {
    number.as_i64().or_else(|| number.as_f64().map(|number| number as i64))
}

fn unix_seconds(time: WallTime) -> i64 {
    time.unix_nanos().div_euclid(1_000_000_000)
}
