//! Everything that the shell's resolver needs from `/etc/resolv.conf`.

use super::resolv_conf::{ResolvConf, directives};

/// A [`ResolvConf`], and the settings that this released type has no fields for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolverSettings {
    /// The name servers, search domains and limits.
    pub conf: ResolvConf,
    /// `options use-vc`
    pub is_tcp_only: bool,
    /// Whether a directive is indented or ends in CRLF. Go reads such a line and glibc does not, so
    /// etcd may find an address that the system's resolver misses.
    pub is_misread_by_glibc: bool,
}

impl ResolverSettings {
    /// Parses the content of the file, like [`ResolvConf::read`].
    pub fn read(text: &str, host_name: &str) -> Self {
        let is_untidy = |line: &&str| line.starts_with([' ', '\t']) || line.ends_with('\r');
        Self {
            conf: ResolvConf::read(text, host_name),
            is_tcp_only: directives(text).any(|(keyword, mut values)| {
                keyword == "options" && values.any(|it| it == "use-vc")
            }),
            is_misread_by_glibc: text.split('\n').filter(is_untidy).flat_map(directives).count()
                > 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tcp_and_untidy_lines_are_recognized_outside_comments() {
        for (text, expected) in [
            ("options edns0 use-vc\n", (true, false)),
            ("options edns0 # use-vc\n  # indented\r\n \nsearch use-vc", (false, false)),
            ("options use-vc\r\n", (true, true)),
            ("\tnameserver 10.0.0.1\n", (false, true)),
        ] {
            let settings = ResolverSettings::read(text, "");
            assert_eq!((settings.is_tcp_only, settings.is_misread_by_glibc), expected, "{text:?}");
        }
    }
}
