//! Reads `-root-password-file` or `ETCD_ROOT_PASSWORD`. The node gets only the hash of the password.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::{Config, Flag, Settings};
use crate::base::error::Refusal;
use crate::base::root_password::{PASSWORD_VARIABLE, RootPassword};
use crate::base::text;
use crate::state::v2::auth::password::{check_length, hash_configured};

pub(super) const FLAGS: &[Flag] = &[Flag::text(
    "root-password-file",
    "PATH",
    "Path to a file with the first password of the v3 user root. The member creates root and \
         enables auth before it serves any client, or refuses to start if root exists and auth is \
         off. While auth is enabled, the file may be missing.",
)];

/// Adds the password that `settings` name, if any, to their `config`. `read` returns the content of
/// a file, and `entropy` is random bytes.
///
/// # Errors
/// The file is not one line of text.
pub fn load_root_password(
    config: &mut Config,
    settings: &Settings,
    read: impl FnOnce(&str) -> Result<Vec<u8>, String>,
    entropy: [u8; 32],
) -> Result<(), Refusal> {
    let variable = config.host.password_variable.take();
    let hash = |password: &str| -> Result<String, String> {
        check_length(password)?;
        Ok(hash_configured(config.v3.password_cost, password, entropy))
    };
    let (hash, is_variable) = if let Some(path) = settings.non_empty("root-password-file") {
        let describe = |cause: &str| format!("cannot use -root-password-file {path}: {cause}");
        let refuse = |cause: String| {
            Refusal::new(describe(&cause))
                .hint("name a readable file that has root's password as its only line, in UTF-8")
        };
        let hash = match read(path) {
            Ok(content) => hash(&parse(&content).map_err(refuse)?),
            Err(cause) => Err(cause),
        };
        (hash.map_err(|cause| describe(&cause)), false)
    } else if let Some(variable) = variable {
        let hash = parse(variable.expose().as_bytes()).and_then(|password| hash(&password));
        (hash.map_err(|cause| format!("cannot use {PASSWORD_VARIABLE}: {cause}")), true)
    } else {
        return Ok(());
    };
    config.host.root_password = Some(RootPassword { hash, is_variable });
    Ok(())
}

/// Lets a member enable auth as with `-root-password-file`. `hash` is from [`hash_configured`].
pub fn set_root_hash(config: &mut Config, hash: String) {
    config.host.root_password = Some(RootPassword { hash: Ok(hash), is_variable: false });
}

/// Drops what editors add to a file with a password. Spaces and quotation marks stay, because a
/// password may have them.
pub fn trim_password(text: &str) -> &str {
    text.trim_start_matches('\u{feff}').trim_matches(['\r', '\n'])
}

/// Like [`trim_password`], for `NAME:PASSWORD`.
pub fn trim_login(login: &str) -> String {
    match login.split_once(':') {
        Some((name, password)) => format!("{name}:{}", trim_password(password)),
        None => login.into(),
    }
}

fn parse(content: &[u8]) -> Result<String, String> {
    let text = text::decode(content).map_err(|cause| cause.to_string())?;
    match text.trim_matches(['\r', '\n']) {
        blank if blank.trim().is_empty() => Err("it is empty".into()),
        lines if lines.contains(['\r', '\n']) => Err("it has more than one line".into()),
        binary if binary.contains('\0') => Err("it has a zero byte".into()),
        password => Ok(password.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_is_the_only_line_of_its_file() {
        for file in ["'a b'", "'a b'\n", "\u{feff}'a b'\r\n\r\n"] {
            assert_eq!(parse(file.as_bytes()), Ok("'a b'".into()));
        }
        assert_eq!(parse(b"\xff\xfea\0\r\0\n\0"), Ok("a".into()));
        for file in [&b""[..], b" \r\n", b"a\nb", b"caf\xe9", b"a\0b\0"] {
            assert!(parse(file).is_err(), "{file:?}");
        }
    }
}
