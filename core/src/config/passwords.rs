//! Finds the passwords on a command line, so that the binary can remove them from the process list.
//!
//! This runs before any parser, for members and for both syntaxes of the client. The binary keeps its
//! own copy of the arguments, so it does no harm to redact a word that only looks like a password.

use alloc::vec::Vec;

/// The flags whose value is a password.
const PASSWORD_FLAGS: [&[u8]; 3] = [b"password", b"new-user-password", b"discovery-password"];
/// The flags whose value is `NAME:PASSWORD`.
const USER_FLAGS: [&[u8]; 4] = [b"user", b"username", b"u", b"discovery-user"];

/// Returns the arguments with a `*` for each byte of a password.
pub fn redact_arguments(arguments: &[&[u8]]) -> Vec<Vec<u8>> {
    let adds_user = arguments.contains(&&b"user"[..]) && arguments.contains(&&b"add"[..]);
    // The flag whose value may be the next argument.
    let mut pending: &[u8] = b"";
    let mut all = Vec::new();
    for &argument in arguments {
        let mut redacted = argument.to_vec();
        let (flag, value) = split_flag(argument);
        let previous = core::mem::replace(&mut pending, if value.is_none() { flag } else { b"" });
        for (flag, start) in [(previous, 0), (flag, value.unwrap_or(argument.len()))] {
            if PASSWORD_FLAGS.contains(&flag) {
                redacted[start..].fill(b'*');
            } else if USER_FLAGS.contains(&flag) {
                redact_after_colon(&mut redacted[start..]);
            }
        }
        // A shorthand and its value may form one word.
        if adds_user || argument.starts_with(b"-u") {
            redact_after_colon(&mut redacted);
        }
        let mut start = 0;
        let schemes = (0..argument.len()).filter(|at| argument[*at..].starts_with(b"://"));
        for end in schemes.chain([argument.len()]) {
            // A password may contain any character, so it extends to the last `@` before the next URL.
            if let Some(at) = argument[start..end].iter().rposition(|byte| *byte == b'@') {
                redact_after_colon(&mut redacted[start..start + at]);
            }
            start = end + b"://".len();
        }
        all.push(redacted);
    }
    all
}

/// Returns the name of the flag, which is empty for another word, and where the value after `=`
/// begins. The dashes may be typographic.
fn split_flag(argument: &[u8]) -> (&[u8], Option<usize>) {
    let equals = argument.iter().position(|byte| *byte == b'=');
    let name = &argument[..equals.unwrap_or(argument.len())];
    let dashes = name.iter().take_while(|byte| **byte == b'-' || !byte.is_ascii()).count();
    (if dashes == 0 { b"" } else { &name[dashes..] }, equals.map(|at| at + 1))
}

fn redact_after_colon(login: &mut [u8]) {
    if let Some(colon) = login.iter().position(|byte| *byte == b':') {
        login[colon + 1..].fill(b'*');
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::String;

    use super::*;

    #[test]
    fn each_form_of_a_password_is_redacted_and_nothing_else() {
        // A capital letter is part of a password.
        for line in [
            "watch user a:b --user root:PW --endpoints http://h:1",
            "--user=root:P=W -username root:PW -u root:PW -uroot:PW -u=root:PW",
            "--user root --password PW --password=PW get password x",
            "—password PW -discovery-password=PW -discovery-user d:PW -name a",
            "user add alice:PW",
            "user add bob --new-user-password PW",
            "-endpoints=http://a:PW@h:1,https://h:2,https://b:P,@W@h:3 a:PW@h:4",
            "-initial-cluster me@home=http://h:1 --user",
        ] {
            let words = Vec::from_iter(line.split(' ').map(str::as_bytes));
            let redacted = String::from_utf8(redact_arguments(&words).join(&b' ')).unwrap();
            let expected = line.replace("PW", "**").replace("P=W", "***").replace("P,@W", "****");
            assert_eq!(redacted, expected);
        }
    }
}
