//! Redacts secrets in recordings and, optionally, all keys and values.
//!
//! Replacements preserve length, equality and inequality, so a replay behaves like the recorded
//! member. They depend on a random key that is never stored, so they cannot be brute-forced.
//!
//! Keys also keep their common prefixes, so a prefix range selects the same keys in a replay. Other
//! ranges may not.

mod keys;

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use prost::Message as _;
use sha2::{Digest as _, Sha256};

use super::command::ZeroFields;
use super::fields::FieldReader;
use super::request::{COMMAND_TAG, EntryRequest};
use crate::base::redact::Redact;
use crate::base::scan;
use crate::proto::auth::{RoleGrantPermissionRequest, UserAddRequest, UserChangePasswordRequest};
use crate::proto::kv::{Operand, Operation, PutRequest, RequestOp, TxnRequest};
use crate::proto::log::{Proposal, RaftRequest};
use crate::raft::{Body, Entry, Message};
use crate::state::v2::auth::password::CONFIGURED_MARK;
use crate::state::v2::store::Command;

/// The `RaftRequest` fields with secrets: `Authenticate`, `UserAdd` and `UserChangePassword`.
const SECRET_FIELDS: [u64; 3] = [1012, 1100, 1103];

const BCRYPT_PREFIX: &[u8] = b"$2";
const BCRYPT_LEN: usize = 60;
/// The length of the version and the cost, as in `$2b$10$`, which are not secret.
const BCRYPT_HEADER_LEN: usize = 7;

const SCHEME_END: &[u8] = b"://";
/// How far after `://` the end of the userinfo is searched.
const MAX_USERINFO_LEN: usize = 512;

/// Texts of at least this length are replaced with a hash. Shorter ones could collide.
const MIN_HASHED_LEN: usize = 16;

/// Separates the hash for letters from the hashes of the Feistel rounds.
const LETTERS_DOMAIN: u8 = u8::MAX;
const FEISTEL_ROUNDS: u8 = 8;

/// Replaces the data that must not appear in a recording.
#[derive(Clone, Debug)]
pub struct Redactor {
    key: [u8; 32],
    redacts_user_data: bool,
}

impl Redactor {
    /// Creates a redactor. `key` must be random and never stored. With `redacts_user_data`, all
    /// keys and values are redacted in addition to secrets.
    pub const fn new(key: [u8; 32], redacts_user_data: bool) -> Self {
        Self { key, redacts_user_data }
    }

    /// Whether all keys and values are redacted.
    pub const fn redacts_user_data(&self) -> bool {
        self.redacts_user_data
    }

    /// Replaces a secret with the same number of letters.
    pub(crate) fn replace_with_letters(&self, text: &[u8]) -> Vec<u8> {
        let letters = self.hash_nibbles(LETTERS_DOMAIN, text).map(|nibble| b'a' + nibble);
        letters.cycle().take(text.len()).collect()
    }

    /// Maps a value to another of the same length, without collisions.
    fn permute_value(&self, value: &[u8]) -> Vec<u8> {
        if value.len() >= MIN_HASHED_LEN {
            return self.replace_with_letters(value);
        }
        // A Feistel network is a permutation, so short values cannot collide.
        let mut nibbles: Vec<u8> = value.iter().flat_map(|byte| [byte >> 4, byte & 15]).collect();
        let (mut left, mut right) = nibbles.split_at_mut(value.len());
        for round in 0..FEISTEL_ROUNDS {
            for (nibble, noise) in right.iter_mut().zip(self.hash_nibbles(round, left)) {
                *nibble ^= noise;
            }
            core::mem::swap(&mut left, &mut right);
        }
        left.iter().zip(&*right).map(|(high, low)| high << 4 | low).collect()
    }

    /// The nibbles of a keyed hash of `text`. `domain` separates the different uses.
    fn hash_nibbles(&self, domain: u8, text: &[u8]) -> impl Iterator<Item = u8> + Clone {
        let hash = Sha256::new().chain_update(self.key).chain_update([domain]);
        let hash: [u8; 32] = hash.chain_update(text).finalize().into();
        hash.into_iter().flat_map(|byte| [byte >> 4, byte & 15])
    }

    /// Redacts the data of an entry. Returns `None` if there is nothing to redact.
    pub(crate) fn entry(&self, data: &Bytes) -> Option<Bytes> {
        if data.is_empty() || !self.redacts_user_data && !has_secrets(data) {
            return None;
        }
        match EntryRequest::decode(data).ok()? {
            EntryRequest::V2(command) => {
                Some(self.command(&command)?.encode_with(ZeroFields::detect(data)))
            }
            EntryRequest::V3(RaftRequest { id, proposal, header }) => {
                let proposal = Some(self.proposal(&proposal?)?);
                Some(RaftRequest { id, proposal, header }.encode_to_vec().into())
            }
        }
    }

    /// Like [`entry`](Self::entry), for a v2 command.
    pub(crate) fn command(&self, command: &Command) -> Option<Command> {
        self.redacts_user_data.then(|| Command {
            value: self.value_at(&command.path, &command.value).into_owned().into(),
            prev_value: self.value_at(&command.path, &command.prev_value).into_owned().into(),
            path: self.path(&command.path).into_owned(),
            ..command.clone()
        })
    }

    /// Like [`entry`](Self::entry), for a v3 request.
    pub(crate) fn proposal(&self, proposal: &Proposal) -> Option<Proposal> {
        // Most requests need no redaction, so check that before cloning.
        match proposal {
            Proposal::Authenticate(_) | Proposal::UserAdd(_) | Proposal::UserChangePassword(_) => {}
            Proposal::Put(_)
            | Proposal::Txn(_)
            | Proposal::DeleteRange(_)
            | Proposal::RoleGrantPermission(_)
            | Proposal::RoleRevokePermission(_)
                if self.redacts_user_data => {}
            _ => return None,
        }
        let mut redacted = proposal.clone();
        match &mut redacted {
            Proposal::Authenticate(login) => {
                login.simple_token = self.secret(&login.simple_token);
                login.password = self.secret(&login.password);
            }
            Proposal::UserAdd(UserAddRequest { password, hashed_password, .. })
            | Proposal::UserChangePassword(UserChangePasswordRequest {
                password,
                hashed_password,
                ..
            }) => {
                *password = self.secret(password);
                *hashed_password = self.password_hash(hashed_password);
            }
            Proposal::Put(put) => self.put(put),
            Proposal::DeleteRange(delete) => self.range(&mut delete.key, &mut delete.range_end),
            Proposal::Txn(txn) => self.txn(txn),
            Proposal::RoleGrantPermission(RoleGrantPermissionRequest {
                perm: Some(perm), ..
            }) => {
                self.range(&mut perm.key, &mut perm.range_end);
            }
            Proposal::RoleRevokePermission(revoked) => {
                self.range(&mut revoked.key, &mut revoked.range_end);
            }
            _ => {}
        }
        Some(redacted)
    }

    fn put(&self, put: &mut PutRequest) {
        put.key = self.key(&put.key).into_owned().into();
        put.value = self.value(&put.value).into_owned().into();
    }

    fn range(&self, key: &mut Bytes, end: &mut Bytes) {
        *end = self.range_end(key, end).into_owned().into();
        *key = self.key(key).into_owned().into();
    }

    fn txn(&self, txn: &mut TxnRequest) {
        let mut stack = Vec::from([txn]);
        while let Some(TxnRequest { compare, success, failure }) = stack.pop() {
            for compared in compare {
                if let Some(Operand::Value(value)) = &mut compared.target_union {
                    *value = self.value(value).into_owned().into();
                }
                self.range(&mut compared.key, &mut compared.range_end);
            }
            for RequestOp { request } in success.iter_mut().chain(failure) {
                match request {
                    Some(Operation::Put(put)) => self.put(put),
                    Some(Operation::Range(read)) => self.range(&mut read.key, &mut read.range_end),
                    Some(Operation::DeleteRange(delete)) => {
                        self.range(&mut delete.key, &mut delete.range_end);
                    }
                    Some(Operation::Txn(txn)) => stack.push(txn),
                    None => {}
                }
            }
        }
    }

    /// Redacts a base64 password hash in an entry, in the same way as [`Self::scrub`] in the state.
    fn password_hash(&self, hashed: &str) -> String {
        match STANDARD.decode(hashed) {
            Ok(mut hash) => {
                self.scrub(&mut hash);
                STANDARD.encode(hash)
            }
            Err(_) => self.secret(hashed),
        }
    }

    /// Like [`entry`](Self::entry), for all entries in a message. A snapshot is zeroed.
    pub(crate) fn message(&self, message: &Message) -> Option<Message> {
        match &message.body {
            Body::Append { entries, .. } | Body::Propose { entries } => {
                let has_any = |entry: &Entry| self.redacts_user_data || has_secrets(&entry.data);
                if !entries.iter().any(has_any) {
                    return None;
                }
            }
            Body::Snapshot(_) => {}
            _ => return None,
        }
        let mut redacted = message.clone();
        redacted.for_each_data(&mut |data| self.redact(data));
        Some(redacted)
    }

    /// Like [`entry`](Self::entry), but in place.
    pub(crate) fn redact(&self, data: &mut Bytes) {
        if let Some(redacted) = self.entry(data) {
            *data = redacted;
        }
    }

    /// Redacts bcrypt hashes and the userinfo of URLs, wherever they occur in `bytes`.
    pub(crate) fn scrub(&self, bytes: &mut [u8]) {
        let mut at = 0;
        while let Some(found) = next_candidate(bytes, at) {
            at = found + BCRYPT_PREFIX.len();
            let rest = &bytes[found..];
            let secret = if rest.starts_with(SCHEME_END) {
                let start = found + SCHEME_END.len();
                userinfo_len(&bytes[start..]).map(|len| start..start + len)
            } else {
                // A replay decides by the mark, as the member did.
                let mark = CONFIGURED_MARK.as_bytes();
                let is_marked =
                    rest.get(BCRYPT_HEADER_LEN..).is_some_and(|it| it.starts_with(mark));
                let public = BCRYPT_HEADER_LEN + if is_marked { mark.len() } else { 0 };
                let hash = found + public..found + BCRYPT_LEN;
                // An installed snapshot is scrubbed twice: as a state, and among the events.
                (is_bcrypt_hash(rest) && !is_replacement(&bytes[hash.clone()])).then_some(hash)
            };
            if let Some(secret) = secret {
                let letters = self.replace_with_letters(&bytes[secret.clone()]);
                bytes[secret.clone()].copy_from_slice(&letters);
                at = secret.end;
            }
        }
    }
}

impl Redact for Redactor {
    fn value<'a>(&self, value: &'a [u8]) -> Cow<'a, [u8]> {
        if self.redacts_user_data { self.permute_value(value).into() } else { value.into() }
    }

    fn key<'a>(&self, key: &'a [u8]) -> Cow<'a, [u8]> {
        if self.redacts_user_data { keys::key(&self.key, key) } else { key.into() }
    }

    fn range_end<'a>(&self, key: &[u8], end: &'a [u8]) -> Cow<'a, [u8]> {
        if self.redacts_user_data { keys::range_end(&self.key, key, end) } else { end.into() }
    }

    fn path<'a>(&self, path: &'a str) -> Cow<'a, str> {
        if self.redacts_user_data { keys::path(&self.key, path) } else { path.into() }
    }

    fn value_at<'a>(&self, path: &str, value: &'a [u8]) -> Cow<'a, [u8]> {
        match path {
            _ if !self.redacts_user_data => value.into(),
            path if path.starts_with("/1") => self.value(value),
            // A role's permissions contain keys.
            path if path.starts_with("/2/roles/") => {
                keys::role_permissions(&self.key, value).into()
            }
            _ => value.into(),
        }
    }

    fn secret(&self, text: &str) -> String {
        self.replace_with_letters(text.as_bytes()).into_iter().map(char::from).collect()
    }
}

/// The next offset from `at` on where a secret may start.
fn next_candidate(bytes: &[u8], mut at: usize) -> Option<usize> {
    let mask = |word| scan::mask_eq(word, b'$') | scan::mask_eq(word, b':');
    loop {
        at += scan::first_match(bytes.get(at..)?, mask);
        let rest = bytes.get(at..).filter(|rest| !rest.is_empty())?;
        if rest.starts_with(BCRYPT_PREFIX) || rest.starts_with(SCHEME_END) {
            return Some(at);
        }
        at += 1;
    }
}

/// Whether `bytes` starts with a bcrypt hash: a header like `$2b$10$`, and 53 base64 characters.
fn is_bcrypt_hash(bytes: &[u8]) -> bool {
    let Some(hash) = bytes.get(..BCRYPT_LEN) else { return false };
    let (head, rest) = hash.split_at(BCRYPT_HEADER_LEN);
    let is_base64 = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'/');
    head[3] == b'$' && head[6] == b'$' && rest.iter().all(is_base64)
}

/// Whether a hash has only the letters of a replacement. For a real one, the odds are at most 1 in 2^90.
fn is_replacement(hash: &[u8]) -> bool {
    hash.iter().all(|byte| (b'a'..=b'p').contains(byte))
}

/// The length of the userinfo in the text after a `://`, if it has any.
fn userinfo_len(rest: &[u8]) -> Option<usize> {
    let is_delimiter = |byte: &u8| !byte.is_ascii_graphic() || b"/?#,;\"'\\".contains(byte);
    let authority = rest[..rest.len().min(MAX_USERINFO_LEN)].split(is_delimiter).next()?;
    authority.iter().rposition(|byte| *byte == b'@')
}

/// Whether an entry has secrets. This runs for every entry, so it copies nothing.
fn has_secrets(data: &[u8]) -> bool {
    // A v2 command has none of `SECRET_FIELDS`, so skip the scan of its many fields.
    if data.first() == Some(&COMMAND_TAG) {
        return false;
    }
    let mut fields = FieldReader::new(data);
    while let Ok(Some((field, _))) = fields.next() {
        if SECRET_FIELDS.contains(&field) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::log::LoginRequest;
    use crate::state::v2::store::Verb;

    const SECRETS_ONLY: Redactor = Redactor::new([7; 32], false);
    const STRICT: Redactor = Redactor::new([7; 32], true);
    const PASSWORD: &str = "$2b$10$N9qo8uLOickgx2ZMRZoMyeIjZAgcfl7p92ldGxad68LJZdL17lhWy";

    fn entry(proposal: Proposal) -> Bytes {
        RaftRequest { proposal: Some(proposal), ..RaftRequest::default() }.encode_to_vec().into()
    }

    fn contains(bytes: &[u8], text: &str) -> bool {
        bytes.windows(text.len()).any(|part| part == text.as_bytes())
    }

    #[test]
    fn scrubbed_hash_of_a_configured_password_keeps_its_mark() {
        use crate::state::v2::auth::password::{hash_configured, is_configured};
        let hash = hash_configured(4, "secret", [7; 32]);
        let mut scrubbed = hash.clone().into_bytes();
        SECRETS_ONLY.scrub(&mut scrubbed);
        let scrubbed = String::from_utf8(scrubbed).unwrap();
        assert!(is_configured(&scrubbed) && scrubbed[15..] != hash[15..], "{scrubbed}");
    }

    #[test]
    fn scrubbed_hash_is_not_changed_again() {
        let mut once = PASSWORD.as_bytes().to_vec();
        SECRETS_ONLY.scrub(&mut once);
        assert_ne!(once, PASSWORD.as_bytes());
        let mut twice = once.clone();
        SECRETS_ONLY.scrub(&mut twice);
        assert_eq!(twice, once);
    }

    #[test]
    fn login_token_is_always_redacted() {
        let simple_token = String::from("abcdefghijklmnop");
        let login = LoginRequest { name: "root".into(), simple_token, ..LoginRequest::default() };
        let login = entry(Proposal::Authenticate(login));
        for redactor in [SECRETS_ONLY, STRICT] {
            let redacted = redactor.entry(&login).unwrap();
            assert!(!contains(&redacted, "abcdefgh") && contains(&redacted, "root"));
            assert_eq!(redacted.len(), login.len());
        }
    }

    #[test]
    fn password_hash_is_redacted_alike_in_log_and_state() {
        let hashed_password = STANDARD.encode(PASSWORD);
        let user =
            UserAddRequest { name: "a".into(), hashed_password, ..UserAddRequest::default() };
        let redacted = SECRETS_ONLY.proposal(&Proposal::UserAdd(user)).unwrap();
        let Proposal::UserAdd(redacted) = redacted else { panic!("{redacted:?}") };
        let mut state = PASSWORD.as_bytes().to_vec();
        SECRETS_ONLY.scrub(&mut state);
        assert_eq!(STANDARD.decode(redacted.hashed_password).unwrap(), state);
        assert_ne!(state, PASSWORD.as_bytes());
    }

    #[test]
    fn values_are_redacted_only_in_strict_mode() {
        let value = || Bytes::from_static(b"secret value that is long");
        let put = |key: &'static str| PutRequest {
            key: key.into(),
            value: value(),
            ..PutRequest::default()
        };
        let success = alloc::vec![RequestOp { request: Some(Operation::Put(put("b"))) }];
        let txn = TxnRequest { success, ..TxnRequest::default() };
        let command = Command { value: value(), ..Command::new(Verb::Put, "/1/a") };
        let long = command.encode();
        let short = command.encode_with(ZeroFields::Omitted);
        for data in [entry(Proposal::Put(put("a"))), entry(Proposal::Txn(txn)), long, short] {
            assert_eq!(SECRETS_ONLY.entry(&data), None);
            let redacted = STRICT.entry(&data).unwrap();
            assert!(contains(&data, "secret") && !contains(&redacted, "secret"), "{redacted:?}");
            assert_eq!(redacted.len(), data.len());
            assert!(contains(&redacted, &String::from_utf8_lossy(&STRICT.value(&value()))));
        }
        let cluster_record = Command { value: value(), ..Command::new(Verb::Put, "/0/version") };
        let data = cluster_record.encode();
        assert_eq!(STRICT.entry(&data), Some(data));
    }

    #[test]
    fn distinct_values_stay_distinct_at_any_length() {
        let values: Vec<[u8; 1]> = (0..=255).map(|byte| [byte]).collect();
        let redacted: alloc::collections::BTreeSet<_> =
            values.iter().map(|value| STRICT.permute_value(value)).collect();
        assert_eq!(redacted.len(), 256);
        for len in 0..40 {
            let value = alloc::vec![b'x'; len];
            let redacted = STRICT.value(&value);
            assert!(redacted.len() == len && (len < 2 || redacted != value));
            assert_eq!(redacted, STRICT.value(&value));
        }
    }

    #[test]
    fn scrub_redacts_hashes_and_userinfo_anywhere() {
        for (text, secrets) in [
            (alloc::format!("\x01{{\"password\":\"{PASSWORD}\"}}"), &PASSWORD[7..20]),
            (String::from("http://me:pass@h:1/x"), "me:pass"),
            (String::from("$2$2http://a@b,://c:d@e$2"), "c:d"),
        ] {
            let mut bytes = text.clone().into_bytes();
            SECRETS_ONLY.scrub(&mut bytes);
            assert!(!contains(&bytes, secrets), "{}", String::from_utf8_lossy(&bytes));
            assert_eq!(bytes.len(), text.len());
        }
        for text in ["http://h:1/a@b", "$2b$10$short", "a $2 b://", "", "://", "$2"] {
            let mut bytes = text.as_bytes().to_vec();
            SECRETS_ONLY.scrub(&mut bytes);
            assert_eq!(bytes, text.as_bytes());
        }
    }
}
