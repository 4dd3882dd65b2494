//! The flags of `quorate grpc-proxy start`, which are those of `etcd grpc-proxy start`.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::grammar::{self, Grammar};
use super::refusals::flag_error;
use super::{Config, Flag, ProxyMode, Scope, Settings};
use crate::base::error::Refusal;
use crate::base::url::Scheme;

/// The member flags that the command takes with their usual meaning.
pub const MEMBER_FLAGS: [&str; 17] = [
    "auto-tls",
    "cert-file",
    "client-crl-file",
    "debug",
    "grpc-keepalive-interval",
    "grpc-keepalive-min-time",
    "grpc-keepalive-timeout",
    "help",
    "key-file",
    "log-format",
    "log-level",
    "log-outputs",
    "max-concurrent-streams",
    "self-signed-cert-validity",
    "tls-max-version",
    "tls-min-version",
    "trusted-ca-file",
];

const REFUSED: &str = "Not supported: only etcd's default is accepted.";

const fn refused(name: &'static str, grammar: Grammar, default: &'static str) -> Flag {
    let value = if matches!(grammar, Grammar::Bool) { "" } else { "VALUE" };
    Flag::new(name, value, grammar, default, REFUSED)
}

/// The flags that only this command has.
pub static FLAGS: [Flag; 26] = [
    Flag::new(
        "listen-addr",
        "HOST:PORT",
        Grammar::Text,
        "127.0.0.1:23790",
        "Address to listen on.",
    ),
    Flag::new(
        "endpoints",
        "HOST:PORT,...",
        Grammar::Text,
        "127.0.0.1:2379",
        "List of client addresses or URLs of the members, separated by commas.",
    ),
    Flag::text("metrics-addr", "URL", "URL on which to serve only a member's metrics and health."),
    Flag::text("cacert", "FILE", "Path to the CAs of the members' certificates."),
    Flag::text("cert", "FILE", "Path to the certificate to present to the members."),
    Flag::text("key", "FILE", "Path to the private key of -cert."),
    Flag::text("listen-cipher-suites", "NAMES", "List of TLS cipher suites, separated by commas."),
    Flag::text("advertise-client-url", "URL", "Address to list in place of the members."),
    Flag::text("data-dir", "DIR", "Directory for the proxy's files.")
        .with_scope(Scope::NoEffect { why: "the proxy writes no files" }),
    refused("dial-keepalive-time", Grammar::Duration, "0s"),
    refused("dial-keepalive-timeout", Grammar::Duration, "20s"),
    refused("discovery-srv", Grammar::Text, ""),
    refused("discovery-srv-name", Grammar::Text, ""),
    refused("enable-pprof", Grammar::Bool, "false"),
    refused("endpoints-auto-sync-interval", Grammar::Duration, "0s"),
    refused("experimental-enable-grpc-logging", Grammar::Bool, "false"),
    refused("experimental-leasing-prefix", Grammar::Text, ""),
    refused("experimental-serializable-ordering", Grammar::Bool, "false"),
    refused("insecure-discovery", Grammar::Bool, "false"),
    refused("insecure-skip-tls-verify", Grammar::Bool, "false"),
    refused("max-recv-bytes", Grammar::Text, "2147483647"),
    refused("max-send-bytes", Grammar::Text, "1572864"),
    refused("namespace", Grammar::Text, ""),
    refused("permit-without-stream", Grammar::Bool, "false"),
    refused("resolver-prefix", Grammar::Text, ""),
    refused("resolver-ttl", Grammar::Text, "0"),
];

/// The flags that a member has under another name. A proxy connects with its peer certificate.
const RENAMED: [(&str, &str); 5] = [
    ("metrics-addr", "listen-metrics-urls"),
    ("cacert", "peer-trusted-ca-file"),
    ("cert", "peer-cert-file"),
    ("key", "peer-key-file"),
    ("listen-cipher-suites", "cipher-suites"),
];

/// Configures a proxy for fixed endpoints. `settings` has the [`MEMBER_FLAGS`], and `given` looks up
/// the [`FLAGS`].
///
/// # Errors
/// A value is invalid, or asks for a feature that the proxy lacks.
pub fn config<'a>(
    mut settings: Settings,
    given: impl Fn(&str) -> Option<&'a str>,
    entropy: [u8; 32],
) -> Result<Config, Refusal> {
    let given = |flag: &str| given(flag).filter(|value| !value.is_empty());
    let is_changed = |flag: &Flag| given(flag.name).is_some_and(|value| !flag.is_default(value));
    if let Some(flag) = FLAGS.iter().find(|flag| flag.help == REFUSED && is_changed(flag)) {
        return Err(Refusal::new(format!("grpc-proxy does not support -{}", flag.name))
            .hint("if you need it, run etcd's grpc-proxy; otherwise remove the flag"));
    }
    let urls = |flag: &Flag, has_tls: bool| {
        let scheme = if has_tls { "https" } else { "http" };
        let url =
            |it: &str| if it.contains("://") { it.into() } else { format!("{scheme}://{it}") };
        let items = grammar::list(given(flag.name).unwrap_or(flag.default));
        let text = items.map(url).collect::<Vec<String>>().join(",");
        match grammar::urls(&text) {
            Ok(urls) if !urls.is_empty() => Ok((text, urls)),
            _ => Err(flag_error(&format!("-{} has an invalid address", flag.name))
                .hint(format!("use the form {}, such as {}", flag.value, flag.default))),
        }
    };
    let [listen_addr, endpoints, ..] = &FLAGS;
    let serves_tls = settings.non_empty("cert-file").is_some() || settings.is_on("auto-tls");
    let (listen, listen_urls) = urls(listen_addr, serves_tls)?;
    let (_, endpoints) = urls(endpoints, given("cacert").or_else(|| given("cert")).is_some())?;
    for (flag, member_flag) in RENAMED {
        if let Some(value) = given(flag) {
            settings = settings.flag(member_flag, value);
        }
    }
    if settings.non_empty("trusted-ca-file").is_some() {
        if !serves_tls || listen_urls.iter().any(|url| url.scheme() == Scheme::Http) {
            return Err(flag_error("-trusted-ca-file needs a listener with TLS")
                .hint("without TLS, the proxy would serve clients that have no certificate")
                .hint("set -cert-file and -key-file, and give -listen-addr as HOST:PORT"));
        }
        settings = settings.flag("client-cert-auth", "true");
    }
    let settings = settings.flag("proxy", "on").flag("listen-client-urls", listen);
    let mut config = Config::validate(settings, entropy)?;
    config.exposure.proxy_address = given("advertise-client-url").map(String::from);
    Ok(Config { endpoints, listen_peer_urls: Vec::new(), ..config })
}

impl Config {
    /// Whether this is a proxy for fixed endpoints, which needs no data directory.
    pub(crate) fn is_fixed_proxy(&self) -> bool {
        self.proxying.mode != ProxyMode::Off && !self.endpoints.is_empty()
    }
}
