//! Removes from `ETCDCTL_*` variables what an environment file or a web page has added to them.

use quorate_core::config::{strip, strip_assignment};

/// Any character may belong to a password or a key, so these lose only their line break.
const VERBATIM: [&str; 3] = ["ETCDCTL_PASSWORD", "ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END"];
/// These hold `NAME:PASSWORD`. A password may end in a blank, but no name begins with a quote.
const LOGINS: [&str; 3] = ["ETCDCTL_USER", "ETCDCTL_USERNAME", "QUORATE_BACKUP_USER"];

/// Returns a variable's name and value, cleaned by the rules for a member's variables.
pub fn clean_variable(name: &str, value: &str) -> (String, String) {
    let (name, value) = strip_assignment(name, value);
    let (whole, stripped) = (value.trim_end_matches(['\r', '\n']), strip(&value));
    let is_verbatim =
        VERBATIM.contains(&&*name) || LOGINS.contains(&&*name) && whole.starts_with(stripped);
    (name, if is_verbatim { whole } else { stripped }.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_lose_line_breaks_and_quotes_but_passwords_keep_their_characters() {
        for (given, expected) in [
            ("ETCDCTL_API=3\r", "ETCDCTL_API=3"),
            ("ETCDCTL_CACERT=\u{201c}my ca.pem\u{201d} \r", "ETCDCTL_CACERT=my ca.pem"),
            ("\u{feff}export ETCDCTL_API = '3'", "ETCDCTL_API=3"),
            ("\"ETCDCTL_USER=root:a=b\"\r", "ETCDCTL_USER=root:a=b"),
            ("ETCDCTL_USER=\"root:pw \"\r", "ETCDCTL_USER=root:pw"),
            ("ETCDCTL_USER=root:\"pw\" \r", "ETCDCTL_USER=root:\"pw\" "),
            ("ETCDCTL_PASSWORD= 'pw' \r\n", "ETCDCTL_PASSWORD= 'pw' "),
            ("ETCDCTL_WATCH_KEY=\"a\"\r", "ETCDCTL_WATCH_KEY=\"a\""),
            ("ETCDCTL_USER=\r", "ETCDCTL_USER="),
        ] {
            let (name, value) = given.split_once('=').unwrap();
            let (name, value) = clean_variable(name, value);
            assert_eq!(format!("{name}={value}"), expected, "{given:?}");
        }
    }
}
