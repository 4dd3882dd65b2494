//! Caches verified passwords, so that not every request costs a bcrypt hash.
//!
//! An entry is tied to the stored hash, so changing the password or deleting the user invalidates
//! it. The cache keeps only a digest of the password, made with a secret key.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;

use sha2::{Digest as _, Sha256};

const MAX_USERS: usize = 16 << 10;
/// Wrong passwords are cached too, because a client with an outdated one keeps sending it.
const MAX_WRONG_PASSWORDS: usize = 4 << 10;

/// A cache of the results of password verification.
#[derive(Clone, Debug)]
pub struct PasswordCache {
    key: [u8; 32],
    entries: BTreeMap<String, VerifiedPassword>,
    /// Orders the entries by age, for eviction.
    next_sequence: u64,
    /// Digests of wrong passwords, oldest first. They are separate, so they evict no correct ones.
    wrong: VecDeque<[u8; 32]>,
}

#[derive(Clone, Debug)]
struct VerifiedPassword {
    digest: [u8; 32],
    hash: String,
    sequence: u64,
}

impl PasswordCache {
    /// Creates an empty cache. `key` is random bytes from the platform's entropy.
    pub const fn new(key: [u8; 32]) -> Self {
        Self { key, entries: BTreeMap::new(), next_sequence: 0, wrong: VecDeque::new() }
    }

    /// Whether `password` is known to match the user's `hash`.
    pub fn is_known_correct(&self, user: &str, password: &str, hash: &str) -> bool {
        let known = self.entries.get(user);
        known.is_some_and(|known| known.hash == hash && known.digest == self.digest(password))
    }

    /// Whether this password is known to be wrong for this hash.
    pub fn is_known_wrong(&self, password: &str, hash: &str) -> bool {
        !self.wrong.is_empty() && self.wrong.contains(&self.digest_with_hash(password, hash))
    }

    /// Records that `password` matches the user's `hash`.
    pub fn remember(&mut self, user: String, password: &str, hash: String) {
        if self.entries.len() >= MAX_USERS && !self.entries.contains_key(&user) {
            let oldest = self.entries.iter().min_by_key(|(_, known)| known.sequence);
            if let Some(oldest) = oldest.map(|(user, _)| user.clone()) {
                self.entries.remove(&oldest);
            }
        }
        self.next_sequence += 1;
        let digest = self.digest(password);
        self.entries.insert(user, VerifiedPassword { digest, hash, sequence: self.next_sequence });
    }

    /// Records that `password` does not match `hash`.
    pub fn remember_wrong(&mut self, password: &str, hash: &str) {
        if self.is_known_wrong(password, hash) {
            return;
        }
        if self.wrong.len() >= MAX_WRONG_PASSWORDS {
            self.wrong.pop_front();
        }
        self.wrong.push_back(self.digest_with_hash(password, hash));
    }

    fn digest(&self, password: &str) -> [u8; 32] {
        Sha256::new().chain_update(self.key).chain_update(password).finalize().into()
    }

    fn digest_with_hash(&self, password: &str, hash: &str) -> [u8; 32] {
        // The digest has a fixed length, so no other pair gives the same bytes.
        Sha256::new().chain_update(self.digest(password)).chain_update(hash).finalize().into()
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;

    #[test]
    fn cached_password_is_tied_to_user_and_hash() {
        let mut cache = PasswordCache::new([1; 32]);
        assert!(!cache.is_known_correct("a", "pw", "h1"));
        cache.remember("a".to_string(), "pw", "h1".to_string());
        assert!(cache.is_known_correct("a", "pw", "h1"));
        for (user, password, hash) in [("b", "pw", "h1"), ("a", "px", "h1"), ("a", "pw", "h2")] {
            assert!(!cache.is_known_correct(user, password, hash), "{user} {password} {hash}");
        }
        cache.remember("a".to_string(), "new", "h2".to_string());
        assert!(!cache.is_known_correct("a", "pw", "h1"));
    }

    #[test]
    fn wrong_password_is_cached_per_hash() {
        let mut cache = PasswordCache::new([1; 32]);
        assert!(!cache.is_known_wrong("old", "h1"));
        cache.remember_wrong("old", "h1");
        assert!(cache.is_known_wrong("old", "h1"));
        assert!(!cache.is_known_wrong("old", "h2") && !cache.is_known_wrong("new", "h1"));
    }

    #[test]
    fn cache_evicts_oldest_entries() {
        let mut cache = PasswordCache::new([1; 32]);
        for number in 0..MAX_USERS + 10 {
            cache.remember(number.to_string(), "pw", "h".to_string());
            assert!(cache.is_known_correct(&number.to_string(), "pw", "h"));
        }
        assert_eq!(cache.entries.len(), MAX_USERS);
        assert!(
            !cache.is_known_correct("9", "pw", "h") && cache.is_known_correct("10", "pw", "h"),
            "oldest first"
        );
        for number in 0..MAX_WRONG_PASSWORDS + 10 {
            cache.remember_wrong(&number.to_string(), "h");
        }
        assert_eq!(cache.wrong.len(), MAX_WRONG_PASSWORDS);
        assert!(!cache.is_known_wrong("9", "h") && cache.is_known_wrong("10", "h"));
        assert!(cache.is_known_correct("10", "pw", "h"), "wrong passwords evict no correct one");
    }
}
