//! Which settings restrict access. Such a setting is enforced or refused, and never ignored.

use super::{Flag, grammar};

/// Whether a flag with this value admits fewer clients than it could with another.
pub(super) fn restricts(flag: &str, value: &str) -> bool {
    match flag.strip_prefix("peer-").unwrap_or(flag) {
        _ if value.is_empty() => false,
        "client-cert-auth" | "strict-reconfig-check" => grammar::boolean(value) != Some(false),
        "enable-v2" | "enable-grpc-gateway" | "status-page" => {
            grammar::boolean(value) != Some(true)
        }
        "cors" | "host-whitelist" => value != "*",
        "proxy" => value == "readonly",
        "tls-min-version" => value != "TLS1.2",
        "tls-max-version" => value != "TLS1.3",
        "v2-deprecation" => value != "not-yet",
        "cipher-suites" | "listen-client-http-urls" | "root-password-file" => true,
        name => ["ca-file", "crl-file", "-allowed-cn", "-allowed-hostname"]
            .iter()
            .any(|suffix| name.ends_with(suffix)),
    }
}

/// Whether an unknown setting with this value must be refused, because it resembles `flag`.
pub(super) fn would_restrict(flag: &Flag, value: &str) -> bool {
    // The default of `cors` is its strictest value.
    flag.name != "cors" && restricts(flag.name, value) && flag.grammar.check(value).is_ok()
}
