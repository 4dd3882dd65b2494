//! Replaces the passwords in v3 proposals by their hashes, so that the log contains no password.
//!
//! Hashing is deliberately slow and needs a random salt, so it runs outside the state machine:
//!
//! 1. [`take`] takes the password out of the request.
//! 2. The caller hashes it.
//! 3. `set_hash` puts the hash into the request.
//!
//! etcd 3.4 writes plaintext passwords to the log, and each member hashes them. `lacks_hash`
//! detects such an entry, which goes through the same steps before it is applied.

use alloc::string::String;

use base64::Engine as _;
use base64::alphabet;
use base64::engine::general_purpose::{GeneralPurpose, PAD, STANDARD};

use super::{AuthError, UsersImage};
use crate::proto::auth::{UserAddRequest, UserChangePasswordRequest};
use crate::proto::log::Proposal;

/// Go's decoder, which ignores the unused bits of the last character.
const GO_BASE64: GeneralPurpose =
    GeneralPurpose::new(&alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));

/// Takes the password out of a proposal, and drops any hash supplied by the client. Returns `None`
/// if the proposal needs no hash.
pub fn take(proposal: &mut Proposal) -> Option<String> {
    let needed = needs_hash(proposal);
    let (password, hash) = password_fields(proposal)?;
    hash.clear();
    let password = core::mem::take(password);
    needed.then_some(password)
}

/// Sets the hash of the password, in the form that is stored: `$2a$10$…`.
pub(crate) fn set_hash(proposal: &mut Proposal, hash: &str) {
    if let Some((_, hashed)) = password_fields(proposal) {
        *hashed = STANDARD.encode(hash);
    }
}

/// Returns a proposal that sets a user's password hash. Returns `None` if the user does not exist,
/// already has this hash, or was created without a password.
pub(crate) fn reset_proposal(users: &UsersImage, name: &str, hash: &str) -> Option<Proposal> {
    let user = users.state().user(name).ok()?;
    if user.no_password || user.password == hash {
        return None;
    }
    let request = UserChangePasswordRequest { name: name.into(), ..Default::default() };
    let mut proposal = Proposal::UserChangePassword(request);
    set_hash(&mut proposal, hash);
    Some(proposal)
}

/// Whether a log entry contains a plaintext password instead of its hash.
pub(crate) fn lacks_hash(proposal: &Proposal) -> bool {
    let hash = match proposal {
        Proposal::UserAdd(request) => &request.hashed_password,
        Proposal::UserChangePassword(request) => &request.hashed_password,
        _ => return false,
    };
    hash.is_empty() && needs_hash(proposal)
}

/// Rewrites a proposal so that it sets the password that it sets in etcd. etcd hashes a plaintext
/// password of etcd 3.4, and stores any bytes that a client has sent as the hash.
pub(crate) fn as_in_etcd(mut proposal: Proposal, hash: impl FnOnce(&str) -> String) -> Proposal {
    if needs_hash(&proposal)
        && let Some((password, hashed)) = password_fields(&mut proposal)
    {
        if hashed.is_empty() && !password.is_empty() {
            *hashed = STANDARD.encode(hash(password));
        } else if let Ok(bytes) = GO_BASE64.decode(hashed.replace(['\r', '\n'], "")) {
            *hashed = STANDARD.encode(String::from_utf8_lossy(&bytes).as_bytes());
        }
    }
    proposal
}

fn needs_hash(proposal: &Proposal) -> bool {
    match proposal {
        Proposal::UserAdd(request) => !request.options.is_some_and(|options| options.no_password),
        Proposal::UserChangePassword(_) => true,
        _ => false,
    }
}

fn password_fields(proposal: &mut Proposal) -> Option<(&mut String, &mut String)> {
    match proposal {
        Proposal::UserAdd(UserAddRequest { password, hashed_password, .. })
        | Proposal::UserChangePassword(UserChangePasswordRequest {
            password,
            hashed_password,
            ..
        }) => Some((password, hashed_password)),
        _ => None,
    }
}

/// Decodes the base64 hash in a proposal.
pub(super) fn decode(hashed_password: &str) -> Result<String, AuthError> {
    let hash = STANDARD.decode(hashed_password).ok();
    let hash = hash.and_then(|hash| String::from_utf8(hash).ok());
    hash.ok_or(AuthError::AuthenticationFailed)
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;
    use crate::proto::auth::UserAddOptions;
    use crate::state::v3::auth::Users;

    fn add(password: &str, hashed_password: &str, no_password: bool) -> Proposal {
        Proposal::UserAdd(UserAddRequest {
            name: "ann".to_string(),
            password: password.to_string(),
            options: Some(UserAddOptions { no_password }),
            hashed_password: hashed_password.to_string(),
        })
    }

    #[test]
    fn hash_replaces_password_in_proposal() {
        // The hash in the entry is that of etcd 3.5 for the text `$2a$`.
        let entry = add("", "JDJhJA==", false);
        for mut request in [add("secret", "", false), add("secret", "chosen", false)] {
            assert_eq!(take(&mut request).as_deref(), Some("secret"));
            assert!(lacks_hash(&request));
            set_hash(&mut request, "$2a$");
            assert_eq!(request, entry);
        }
        assert!(!lacks_hash(&entry));
        assert_eq!(decode("JDJhJA==").as_deref(), Ok("$2a$"));
    }

    #[test]
    fn password_is_reset_once() {
        let mut users = Users::new();
        assert_eq!(reset_proposal(users.as_image(), "ann", "new"), None, "there is no such user");
        for (no_password, changes) in [(false, 1), (true, 0)] {
            users = Users::new();
            users.change(&add("", "JDJhJA==", no_password)).unwrap().unwrap();
            let mut changed = 0;
            while let Some(change) = reset_proposal(users.as_image(), "ann", "new") {
                users.change(&change).unwrap().unwrap();
                changed += 1;
            }
            assert_eq!(changed, changes);
        }
    }

    #[test]
    fn user_without_password_needs_no_hash() {
        let mut request = add("secret", "", true);
        assert!(!lacks_hash(&request));
        assert_eq!(take(&mut request), None);
        assert_eq!(request, add("", "", true), "the password stays out of the log");
    }
}
