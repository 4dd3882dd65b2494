//! Reads `-root-password-file`. The node gets only the hash of the password.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::error::Refusal;
use crate::config::{Config, Settings};
use crate::state::v2::auth::password::hash_with_cost;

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
    let Some(path) = settings.non_empty("root-password-file") else { return Ok(()) };
    let refuse = |cause: &str| {
        Refusal::new(format!("cannot use -root-password-file {path}: {cause}"))
            .hint("name a readable file that has root's password as its only line, in UTF-8")
    };
    let content = match read(path) {
        Ok(content) => content,
        // An operator may delete the file after the setup. Only the node can know if that is over.
        Err(cause) => {
            config.first_start.host.root_password_error = Some(refuse(&cause).message);
            return Ok(());
        }
    };
    let (password, salt) =
        (parse(&content).map_err(refuse)?, core::array::from_fn(|at| entropy[at]));
    set_root_hash(config, hash_with_cost(config.v3.password_cost, password, salt));
    Ok(())
}

/// Lets a member enable auth, with this hash of root's password.
pub fn set_root_hash(config: &mut Config, hash: String) {
    config.first_start.host.root_hash = Some(hash);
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

fn parse(content: &[u8]) -> Result<&str, &'static str> {
    let text = str::from_utf8(content).ok().filter(|text| !text.contains('\0'));
    match trim_password(text.ok_or("it is not UTF-8")?) {
        blank if blank.trim().is_empty() => Err("it is empty"),
        lines if lines.contains(['\r', '\n']) => Err("it has more than one line"),
        password => Ok(password),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_is_the_only_line_of_its_file() {
        for file in ["'a b'", "'a b'\n", "\u{feff}'a b'\r\n\r\n"] {
            assert_eq!(parse(file.as_bytes()), Ok("'a b'"));
        }
        for file in [&b""[..], b" \r\n", b"a\nb", b"\xff\xfea\0", b"a\0b\0"] {
            assert!(parse(file).is_err(), "{file:?}");
        }
    }
}
