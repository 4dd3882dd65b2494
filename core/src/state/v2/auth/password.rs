//! Password hashes as etcd stores them: bcrypt, by default with the cost of Go's library.
//!
//! Hashing is deliberately slow, so it runs outside the node's event loop.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use base64::Engine as _;
use base64::alphabet::BCRYPT;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD};

/// The default bcrypt cost, which is the base-2 logarithm of the number of rounds.
pub(crate) const DEFAULT_COST: u32 = 10;
/// The lowest cost that bcrypt supports.
pub const COST_MIN: u32 = 4;
/// The highest accepted cost. A stored hash with a higher one would take too long to verify.
pub(crate) const COST_MAX: u32 = 16;
/// The encoded length of the salt, and of salt and hash together.
const SALT_CHARS: usize = 22;
const TEXT_CHARS: usize = SALT_CHARS + 31;
/// bcrypt computes 24 bytes, but the stored hash omits the last one.
const HASH_BYTES: usize = 23;
/// bcrypt uses only this many bytes of a password. Stored hashes may be of longer ones, so a
/// login ignores the rest, as in etcd.
const PASSWORD_BYTES: usize = 72;

/// The start of the encoded salt in the hash of a configured password; 80 bits stay random. The node
/// never sees a password, so only this mark tells it that root is from an unfinished setup, and not
/// from a client. The entry stays an ordinary `user add`, which etcd and earlier releases apply.
pub(crate) const CONFIGURED_MARK: &str = "rootFlag";

/// A Unicode noncharacter that marks a non-UTF-8 password. Each character after it is one byte.
const BINARY_MARKER: char = '\u{fdd0}';

const BCRYPT_BASE64: GeneralPurpose = GeneralPurpose::new(&BCRYPT, NO_PAD);

/// A password that a user is about to get.
#[derive(Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct NewPassword {
    /// The password.
    pub password: String,
    /// The hash that the user has now, if any.
    pub current: Option<String>,
}

impl NewPassword {
    /// Returns the hash to store. A new hash ends the user's open streams, so the current one is
    /// kept if it is of this password, and costs no less.
    pub fn hash(self, cost: u32, salt: [u8; 16]) -> String {
        let Self { password, current } = self;
        let is_strong =
            |hash: &String| parse_hash(hash).is_some_and(|it| it.0 >= cost.min(COST_MAX));
        let kept = current.filter(|hash| is_strong(hash) && verify(&password, hash));
        kept.unwrap_or_else(|| hash_with_cost(cost, &password, salt))
    }
}

impl core::fmt::Debug for NewPassword {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("NewPassword").finish_non_exhaustive()
    }
}

/// Checks a password that is about to be set.
///
/// # Errors
/// bcrypt would ignore its end, so that other passwords would match too.
pub(crate) fn check_length(password: &str) -> Result<(), &'static str> {
    if to_bytes(password).len() <= PASSWORD_BYTES {
        return Ok(());
    }
    Err("the password is longer than 72 bytes, and bcrypt would ignore the rest: use a shorter one")
}

/// Hashes a password for the store: `$2a$10$…`.
pub fn hash(password: &str, salt: [u8; 16]) -> String {
    hash_with_cost(DEFAULT_COST, password, salt)
}

/// Like [`hash`], with a cost that is clamped to [`COST_MIN`] and [`COST_MAX`].
pub(crate) fn hash_with_cost(cost: u32, password: &str, salt: [u8; 16]) -> String {
    let cost = cost.clamp(COST_MIN, COST_MAX);
    let text = compute_hash(password, cost, salt);
    format!("$2a${cost:02}${text}")
}

/// Hashes the password that an operator has configured for root. `entropy` is random bytes.
pub fn hash_configured(cost: u32, password: &str, entropy: [u8; 32]) -> String {
    let mark = BCRYPT_BASE64.decode(CONFIGURED_MARK).expect("the mark is base64");
    hash_with_cost(cost, password, core::array::from_fn(|at| *mark.get(at).unwrap_or(&entropy[at])))
}

/// Whether `hash` is from [`hash_configured`], at any member.
pub(crate) fn is_configured(hash: &str) -> bool {
    parse_hash(hash).is_some_and(|(_, text)| text.starts_with(CONFIGURED_MARK))
}

/// Whether a password matches a stored hash.
pub fn verify(password: &str, stored: &str) -> bool {
    let Some((cost, text)) = parse_hash(stored) else { return false };
    let Some(salt) = decode_salt(&text[..SALT_CHARS]) else { return false };
    let computed = compute_hash(password, cost, salt);
    // Compare every character, so that the timing does not reveal the first difference.
    let differences = computed.bytes().zip(text.bytes()).map(|(one, other)| one ^ other);
    differences.fold(0, |all, difference| all | difference) == 0
}

/// Whether `stored` is a hash that can verify a password.
pub(crate) fn is_hash(stored: &str) -> bool {
    parse_hash(stored).is_some()
}

/// Truncates a password at the first character boundary after the bytes that bcrypt uses.
fn significant_prefix(password: &str) -> &str {
    &password[..password.ceil_char_boundary(PASSWORD_BYTES)]
}

/// Converts a password of arbitrary bytes to a string that hashes as those bytes do in etcd.
pub(crate) fn from_bytes(password: &[u8]) -> String {
    match str::from_utf8(password) {
        Ok(text) if !text.starts_with(BINARY_MARKER) => significant_prefix(text).into(),
        _ => {
            // One more byte shows that the password is too long to be set.
            let bytes = password.iter().take(PASSWORD_BYTES + 1).copied().map(char::from);
            [BINARY_MARKER].into_iter().chain(bytes).collect()
        }
    }
}

fn to_bytes(password: &str) -> Vec<u8> {
    let binary = password.strip_prefix(BINARY_MARKER);
    let binary = binary.and_then(|text| text.chars().map(|byte| u8::try_from(byte).ok()).collect());
    binary.unwrap_or_else(|| password.into())
}

/// Splits a stored hash into the cost and the encoded salt and hash.
fn parse_hash(stored: &str) -> Option<(u32, &str)> {
    let rest = stored.strip_prefix("$2")?;
    let (minor, rest) = rest.split_once('$')?;
    let (cost, text) = rest.split_once('$')?;
    let cost = cost.parse().ok().filter(|cost| (COST_MIN..=COST_MAX).contains(cost))?;
    (minor.len() <= 1 && text.len() == TEXT_CHARS && text.is_ascii()).then_some((cost, text))
}

fn decode_salt(salt: &str) -> Option<[u8; 16]> {
    // The last character has unused bits, which some libraries set.
    let engine = GeneralPurpose::new(&BCRYPT, NO_PAD.with_decode_allow_trailing_bits(true));
    engine.decode(salt).ok()?.try_into().ok()
}

fn compute_hash(password: &str, cost: u32, salt: [u8; 16]) -> String {
    let mut bytes = to_bytes(password);
    bytes.push(0);
    bytes.truncate(PASSWORD_BYTES);
    let hash = bcrypt::bcrypt(cost, salt, &bytes);
    let mut text = BCRYPT_BASE64.encode(salt);
    BCRYPT_BASE64.encode_string(&hash[..HASH_BYTES], &mut text);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jbcrypt_test_vectors_are_verified() {
        // Test vectors of jBCrypt, which etcd's bcrypt library has too.
        for (password, stored) in [
            ("", "$2a$06$DCq7YPn5Rq63x1Lad4cll.TV4S6ytwfsfvkgY8jIucDrjc8deX1s."),
            ("a", "$2a$06$m0CrhHm10qJ3lXRY.5zDGO3rS2KdeeWLuGmsfGlMfOxih58VYVfxe"),
            ("abc", "$2a$06$If6bvum7DFjUnE9p2uDeDu0YHzrHM6tf.iqN8.yx.jNN1ILEf7h0i"),
        ] {
            assert!(verify(password, stored), "{password:?}");
            assert!(!verify("other", stored), "{password:?}");
            let flipped = stored.replace('6', "7");
            assert!(!verify(password, &flipped), "another cost");
        }
    }

    #[test]
    fn password_is_verified_only_by_its_hash() {
        let stored = hash("secret", [9; 16]);
        assert!(stored.starts_with("$2a$10$"), "{stored}");
        assert!(verify("secret", &stored));
        assert!(!verify("secrets", &stored) && !verify("", &stored));
        assert_ne!(hash("secret", [8; 16]), stored);
        for (requested, used) in [(0, "$2a$04$"), (4, "$2a$04$"), (6, "$2a$06$")] {
            let stored = hash_with_cost(requested, "secret", [9; 16]);
            assert!(stored.starts_with(used) && verify("secret", &stored), "{stored}");
        }
        let long = "x".repeat(72);
        let stored = hash(&long, [1; 16]);
        assert!(verify(&format!("{long}y"), &stored), "truncated as in etcd");
        assert_eq!(significant_prefix(&format!("{long}yz")), long);
        for short in ["", "secret", "é"] {
            assert_eq!(significant_prefix(short), short);
        }
        let multibyte = format!("x{}", "é".repeat(40));
        assert!(
            verify(significant_prefix(&multibyte), &hash(&multibyte, [1; 16])),
            "a character straddles the limit"
        );
    }

    #[test]
    fn length_of_a_new_password_is_counted_in_bytes() {
        let binary = |len| from_bytes(&alloc::vec![0xe9; len]);
        for (longest, too_long) in [
            ("x".repeat(72), "x".repeat(73)),
            ("é".repeat(36), "é".repeat(37)),
            (binary(72), binary(73)),
        ] {
            assert!(check_length(&longest).is_ok() && check_length(&too_long).is_err());
        }
    }

    #[test]
    fn hash_is_kept_only_for_the_same_password_and_cost() {
        let stored = hash_with_cost(4, "secret", [9; 16]);
        for (password, cost, is_kept) in
            [("secret", 4, true), ("other", 4, false), ("secret", 5, false)]
        {
            let new = NewPassword { password: password.into(), current: Some(stored.clone()) };
            let hash = new.hash(cost, [1; 16]);
            assert!(verify(password, &hash) && (hash == stored) == is_kept, "{password} {cost}");
        }
    }

    #[test]
    fn malformed_hash_verifies_no_password() {
        for stored in ["", "secret", "$2a$10$", "$2a$31$", "$1$10$x", "$2a$10$é"] {
            assert!(!verify("secret", stored), "{stored}");
        }
        let stored = hash("secret", [9; 16]);
        assert!(!verify("secret", &stored.replace("$10$", "$31$")), "the cost is too high");
    }
}
