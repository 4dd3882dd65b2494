//! Keeps the passwords in settings and URLs out of messages.
//!
//! A value is redacted where it is parsed, while it is still known to be an address. So the output
//! of the binary never has to be searched for secrets.

use alloc::borrow::Cow;
use alloc::string::String;
use core::fmt;

/// The placeholder for a secret.
pub const REDACTED: &str = "***";

/// Text that holds a secret. It has no `Display` or `Serialize`, and its `Debug` is redacted.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Secret(String);

impl Secret {
    pub(crate) const fn new(text: String) -> Self {
        Self(text)
    }

    /// Returns the text, for a parser or a protocol. Never put it into a message.
    pub(crate) fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(REDACTED)
    }
}

/// Redacts user names and passwords in an address or a list of addresses. The scheme is optional.
///
/// The value may be malformed, and a password may contain any character. So everything up to the
/// last `@` of each address is redacted.
pub fn redact(addresses: &str) -> Cow<'_, str> {
    const SCHEME_END: &str = "://";
    if !addresses.contains('@') {
        return addresses.into();
    }
    let mut redacted = String::new();
    for (index, part) in addresses.split(SCHEME_END).enumerate() {
        let has_scheme = index > 0;
        if has_scheme {
            redacted.push_str(SCHEME_END);
        }
        // Before the first scheme, an `@` without a password may belong to the name of a member.
        match part.rfind('@').filter(|at| has_scheme || part[..*at].contains(':')) {
            Some(at) => redacted.extend([REDACTED, &part[at..]]),
            None => redacted.push_str(part),
        }
    }
    redacted.into()
}

/// Parses addresses so that no error quotes a password: on failure, it returns the error for the
/// redacted text. If only the userinfo is malformed, `invalid_user` builds the error instead.
pub(crate) fn parse_redacting<T, E>(
    text: &str,
    parse: impl Fn(&str) -> Result<T, E>,
    invalid_user: impl FnOnce(&str) -> E,
) -> Result<T, E> {
    parse(text).map_err(|error| match redact(text) {
        redacted if redacted == text => error,
        redacted => parse(&redacted).err().unwrap_or_else(|| invalid_user(&redacted)),
    })
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;
    use crate::base::server_url::ServerUrl;
    use crate::base::url::Url;

    #[test]
    fn userinfo_is_redacted_with_any_characters() {
        for (text, redacted) in [
            ("a=http://u:p@h:1,b=https://q@[::1]:2", "a=http://***@h:1,b=https://***@[::1]:2"),
            ("http://u:a,b/c d@e@h:1", "http://***@h:1"),
            ("u:p@h:1", "***@h:1"),
            ("me@home=http://h:1", "me@home=http://h:1"),
            ("http://h:1", "http://h:1"),
            ("", ""),
        ] {
            assert_eq!(redact(text), redacted);
        }
    }

    #[test]
    fn urls_and_parse_errors_never_print_passwords() {
        for password in
            ["hunter2", "hunter2,x", "hunter2/x", "hunter2 x", "hunter2#x", "hunter2%ff"]
        {
            for address in ["h:1", "h:x", "h:1/path", ""] {
                let text = format!("http://user:{password}@{address}");
                let printed = format!(
                    "{:?} {:?} {:?} {:?} {:?}",
                    Url::parse(&text),
                    Url::parse(&text).map(|url| format!("{url}")),
                    Url::parse_list(&text),
                    ServerUrl::parse(&text).map(|(server, _)| server),
                    ServerUrl::parse_all(&text),
                );
                // The second is `user:hunter` in base64.
                let leaks = printed.contains("hunter2") || printed.contains("dXNlcjpodW50ZX");
                assert!(!leaks, "{printed}");
            }
        }
    }
}
