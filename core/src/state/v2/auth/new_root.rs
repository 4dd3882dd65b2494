//! Resets a lost root password through a file that the operator places in the data directory.
//!
//! The file holds only the hash, so it grants no access elsewhere. The member reads it at startup,
//! and writes root's record through the log.

use alloc::borrow::ToOwned as _;
use alloc::string::String;

use bytes::Bytes;

use super::{Auth, ROOT_NAME, V2User, password};
use crate::base::disk::SmallFile;
use crate::base::failure::Failure;

const FILE: SmallFile = SmallFile { path: PATH, magic: b"QUORROOT", version: 1 };

/// The path of the file in the data directory.
pub const PATH: &str = "quorate/new-root";

/// Returns the content of the file for a new password. `salt` must be random.
pub fn file(password: &str, salt: [u8; 16]) -> Bytes {
    FILE.encode(password::hash(password, salt).as_bytes())
}

/// Reads the hash from the file. Fails if it is damaged or was written by a later release.
pub(crate) fn decode(file: &[u8]) -> Result<String, Failure> {
    let hash = str::from_utf8(FILE.decode(file)?).ok().filter(|hash| password::is_hash(hash));
    hash.map(str::to_owned).ok_or_else(|| FILE.damage())
}

/// Returns root's record with `hash` and the role `root`, or `None` if it is already stored.
pub(crate) fn record(auth: &Auth, hash: &str) -> Option<V2User> {
    let stored = auth.user(ROOT_NAME);
    let mut root = stored.cloned().unwrap_or_default();
    root.user = ROOT_NAME.to_owned();
    root.password = hash.to_owned();
    let roles = root.roles.get_or_insert_default();
    if !roles.iter().any(|role| role == ROOT_NAME) {
        roles.push(ROOT_NAME.to_owned());
    }
    (stored != Some(&root)).then_some(root)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::v2::auth::Versioned;

    #[test]
    fn file_must_hold_a_password_hash() {
        let hash = decode(&file("secret", [3; 16])).unwrap();
        assert!(password::verify("secret", &hash));
        for content in [&b""[..], b"secret", b"\xff"] {
            assert_eq!(decode(&FILE.encode(content)), Err(FILE.damage()));
        }
    }

    #[test]
    fn root_gets_new_password_and_keeps_its_roles() {
        let mut auth = Auth::default();
        let roles = |names: &[&str]| Some(names.iter().map(|&name| name.to_owned()).collect());
        for (stored, expected) in [
            (None, roles(&["root"])),
            (Some(roles(&["app"])), roles(&["app", "root"])),
            (Some(roles(&["root"])), roles(&["root"])),
            (Some(None), roles(&["root"])),
        ] {
            auth.users.clear();
            if let Some(roles) = stored {
                let value = V2User { user: "root".to_owned(), password: "old".to_owned(), roles };
                auth.users.insert("root".to_owned(), Versioned { value, index: 1 });
            }
            let root = record(&auth, "new").expect("the password differs");
            assert_eq!((root.password.as_str(), &root.roles), ("new", &expected));
            auth.users.insert("root".to_owned(), Versioned { value: root, index: 2 });
            assert_eq!(record(&auth, "new"), None);
        }
    }
}
