//! The flags of v3 discovery: `-discovery-token`, `-discovery-endpoints`, and how to call them.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::refusals::flag_error;
use super::{Config, Flag, Scope, Settings, flags, grammar};
use crate::base::error::Refusal;
use crate::base::secret::Secret;
use crate::base::server_url::ServerUrl;
use crate::base::time::Duration;
use crate::base::url::Scheme;
use crate::discovery::{DiscoveryToken, V3Options, WATCH_TIMEOUT};

pub(super) const FLAGS: &[Flag] = &[
    Flag::text(
        "discovery-token",
        "TOKEN",
        "Token of the new cluster in a v3 discovery service, instead of -initial-cluster.",
    )
    .with_scope(Scope::FirstStart),
    Flag::text(
        "discovery-endpoints",
        "URLS",
        "List of the endpoints of the v3 discovery service, as HOST:PORT or URLs, separated by \
         commas.",
    )
    .with_scope(Scope::FirstStart),
    Flag::duration(
        "discovery-dial-timeout",
        "2s",
        "Timeout for connecting to the v3 discovery service.",
    )
    .with_scope(Scope::FirstStart),
    Flag::duration(
        "discovery-request-timeout",
        "5s",
        "Timeout for a request to the v3 discovery service, once connected.",
    )
    .with_scope(Scope::FirstStart),
    Flag::duration(
        "discovery-keepalive-time",
        "2s",
        "Together with -discovery-keepalive-timeout, how long a watch may be silent before the \
         member checks the v3 discovery service again; 0 for 20 s in total.",
    )
    .with_scope(Scope::FirstStart),
    Flag::duration(
        "discovery-keepalive-timeout",
        "6s",
        "Time that is added to -discovery-keepalive-time.",
    )
    .with_scope(Scope::FirstStart),
    Flag::switch_on(
        "discovery-insecure-transport",
        "Allow connections to the v3 discovery service without TLS.",
    )
    .with_scope(Scope::FirstStart),
    Flag::switch(
        "discovery-insecure-skip-tls-verify",
        "Accept any certificate from the v3 discovery service. Use this only for tests.",
    )
    .with_scope(Scope::FirstStart),
    Flag::file(
        "discovery-cert",
        "Path to the certificate to present to the v3 discovery service, in PEM.",
    )
    .with_scope(Scope::FirstStart),
    Flag::file("discovery-key", "Path to the key of -discovery-cert, in PEM.")
        .with_scope(Scope::FirstStart),
    Flag::file(
        "discovery-cacert",
        "Path to the trusted CAs for the v3 discovery service, in PEM (default: those of \
         -discovery-ca-file).",
    )
    .with_scope(Scope::FirstStart),
    Flag::text(
        "discovery-server-name",
        "NAME",
        "Name to verify in the certificate of the v3 discovery service (default: the host of the \
         endpoint).",
    )
    .with_scope(Scope::FirstStart),
    Flag::text("discovery-user", "NAME[:PASSWORD]", "User in the v3 discovery service.")
        .with_scope(Scope::FirstStart),
    Flag::text("discovery-password", "PASSWORD", "Password of -discovery-user.")
        .with_scope(Scope::FirstStart),
];

/// The flags that select v3 discovery, or that identify one of its two sides.
const V3_FLAGS: [&str; 7] = [
    "discovery-token",
    "discovery-endpoints",
    "discovery-cert",
    "discovery-key",
    "discovery-cacert",
    "discovery-user",
    "discovery-password",
];

/// The flags that imply TLS for an endpoint without a scheme.
const TLS_FLAGS: [&str; 3] = ["discovery-cert", "discovery-cacert", "discovery-server-name"];

/// gRPC's timeout header has eight digits of milliseconds, so timeouts need a bound.
const MAX_TIMEOUT: Duration = Duration::from_secs(3600);

/// The TLS settings for the endpoints of a v3 discovery service.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiscoveryTls {
    /// `-discovery-cert` and `-discovery-key`: the PEM files of the certificate to present.
    pub identity: Option<(String, String)>,
    /// `-discovery-cacert`: the PEM file with the trusted CAs, instead of the system's.
    pub authorities: Option<String>,
    /// `-discovery-server-name`: the name to verify, instead of the endpoint's host.
    pub server_name: Option<String>,
    /// False with `-discovery-insecure-skip-tls-verify`.
    pub verifies_server: bool,
}

impl Config {
    /// The TLS settings of v3 discovery, if this member uses it.
    pub fn discovery_tls(&self) -> Option<DiscoveryTls> {
        self.bootstrap_flags.discovery_tls.clone()
    }
}

impl DiscoveryTls {
    pub(super) fn read(settings: &Settings) -> Option<Self> {
        let text = |flag| settings.non_empty(flag).map(String::from);
        settings.given("discovery-endpoints").map(|_| Self {
            identity: text("discovery-cert").zip(text("discovery-key")),
            authorities: text("discovery-cacert").or_else(|| text("discovery-ca-file")),
            server_name: text("discovery-server-name").map(|name| without_port(&name).into()),
            verifies_server: !settings.is_on("discovery-insecure-skip-tls-verify"),
        })
    }
}

/// Drops the port of a server name, as etcd does. The last group of a bare IPv6 address is no port.
fn without_port(name: &str) -> &str {
    match name.rsplit_once(':') {
        Some((host, _)) if !host.contains(':') => host,
        Some((host, _)) if host.ends_with(']') => host.trim_matches(['[', ']']),
        _ => name,
    }
}

/// Reads the token and its service. Returns `None` if the settings do not use v3 discovery.
pub(super) fn token(settings: &Settings) -> Result<Option<DiscoveryToken>, Refusal> {
    check_one_protocol(settings)?;
    let pair = ["discovery-token", "discovery-endpoints"];
    check_pair(settings, pair, "both --discovery-token and --discovery-endpoints must be set")?;
    let Some(text) = settings.non_empty("discovery-token") else { return Ok(None) };
    let pair = ["discovery-cert", "discovery-key"];
    check_pair(settings, pair, "-discovery-cert and -discovery-key must be set together")?;
    let endpoints = settings.expose("discovery-endpoints");
    let servers: Result<Vec<ServerUrl>, Refusal> =
        endpoints.split(',').map(|text| endpoint(settings, text.trim())).collect();
    let options = V3Options {
        credentials: credentials(settings)?,
        dial_timeout: timeout(settings, "discovery-dial-timeout"),
        request_timeout: timeout(settings, "discovery-request-timeout"),
        watch_timeout: watch_timeout(settings),
    };
    Ok(DiscoveryToken::v3(text.into(), servers?, options))
}

fn check_one_protocol(settings: &Settings) -> Result<(), Refusal> {
    let first_given = |flags: &[&str]| {
        let flag = flags.iter().find(|flag| settings.non_empty(flag).is_some())?;
        Some(settings.location(flag))
    };
    let given = first_given(&["discovery", "discovery-proxy"]).zip(first_given(&V3_FLAGS));
    let Some((v2, v3)) = given else { return Ok(()) };
    Err(flag_error(&format!(
        "both v2 discovery settings (discovery, discovery-proxy) and v3 discovery settings ({}) \
         are set",
        V3_FLAGS.join(", ")
    ))
    .hint(format!("{v2} belongs to v2 discovery, and {v3} to v3 discovery"))
    .hint("keep the settings of the protocol that the service speaks, and remove the others"))
}

/// Refuses settings that have only one of two flags.
fn check_pair(settings: &Settings, [a, b]: [&str; 2], message: &str) -> Result<(), Refusal> {
    let (present, missing) = match (settings.non_empty(a), settings.non_empty(b)) {
        (Some(_), None) => (a, b),
        (None, Some(_)) => (b, a),
        _ => return Ok(()),
    };
    Err(flag_error(message)
        .hint(format!("{} is set; -{missing} is not", settings.location(present)))
        .hint(format!("set -{missing} too, or remove both")))
}

/// Parses an endpoint. As in etcd, a scheme decides about TLS, and without one the TLS flags do.
fn endpoint(settings: &Settings, text: &str) -> Result<ServerUrl, Refusal> {
    let location = settings.location("discovery-endpoints");
    let refuse = |message: &str| {
        flag_error(message).hint(format!("{location} is {}", settings.value("discovery-endpoints")))
    };
    let malformed = |message: &str| {
        refuse(message).hint(
            "-discovery-endpoints takes HOST:PORT, http://HOST:PORT or https://HOST:PORT, \
             separated by commas",
        )
    };
    if text.is_empty() {
        return Err(malformed("--discovery-endpoints must not contain empty endpoints"));
    }
    // This is checked first, because a password may contain a comma.
    if settings.value("discovery-endpoints").contains('@') {
        return Err(refuse("-discovery-endpoints must not contain credentials")
            .hint("set them in -discovery-user and -discovery-password"));
    }
    let requires_tls = !settings.is_on("discovery-insecure-transport");
    let implies_tls = requires_tls
        || settings.is_on("discovery-insecure-skip-tls-verify")
        || TLS_FLAGS.iter().any(|flag| settings.non_empty(flag).is_some());
    let has_port = text.rsplit_once(':').is_some_and(|(_, port)| !port.ends_with(']'));
    let url = match (text.contains("://"), implies_tls) {
        (true, _) => text.into(),
        _ if !has_port => {
            return Err(malformed(&format!("-discovery-endpoints: {text} has no port")));
        }
        (false, true) => format!("https://{text}"),
        (false, false) => format!("http://{text}"),
    };
    let (server, rest) = ServerUrl::parse(&url)
        .and_then(|(server, rest)| Ok((server.require_tcp()?, rest)))
        .map_err(|cause| malformed(&format!("-discovery-endpoints: {cause}")))?;
    if !matches!(rest, "" | "/") {
        return Err(malformed(&format!("-discovery-endpoints: no path may follow {server}")));
    }
    // etcd would connect without TLS.
    if requires_tls && server.scheme == Scheme::Http {
        return Err(refuse(&format!("-discovery-endpoints: {server} has no TLS"))
            .hint(format!("{} is false", settings.location("discovery-insecure-transport")))
            .hint("use https:// endpoints, or remove -discovery-insecure-transport"));
    }
    Ok(server)
}

/// Reads the user and the password. With `-discovery-password`, a colon belongs to the name.
fn credentials(settings: &Settings) -> Result<Option<(String, Secret)>, Refusal> {
    let user = settings.expose("discovery-user");
    let password = settings.expose("discovery-password");
    let (name, password) = match user.split_once(':') {
        Some(both) if password.is_empty() => both,
        _ => (user.as_str(), password.as_str()),
    };
    let (cause, flag) = match (name, password) {
        ("", "") => return Ok(None),
        ("", _) => ("the discovery password has no user", "discovery-user"),
        (_, "") => ("the discovery user has no password", "discovery-password"),
        _ => return Ok(Some((name.into(), Secret::new(password.into())))),
    };
    Err(flag_error(cause)
        .hint(format!("set -{flag} too, or set both as -discovery-user NAME:PASSWORD"))
        .hint("a member never prompts for a password"))
}

/// Reads a timeout. Zero means the default.
fn timeout(settings: &Settings, flag: &str) -> Duration {
    let default = || grammar::duration(flags::get(flag).default).unwrap_or_default();
    let given = Some(settings.duration(flag)).filter(|given| !given.is_zero());
    given.unwrap_or_else(default).clamp(Duration::from_millis(1), MAX_TIMEOUT)
}

/// etcd pings a silent connection. Here a silent watch is replaced by a read instead, at the time
/// when an unacknowledged ping would have closed it.
fn watch_timeout(settings: &Settings) -> Duration {
    match settings.duration("discovery-keepalive-time") {
        Duration::ZERO => WATCH_TIMEOUT,
        time => time.min(MAX_TIMEOUT) + timeout(settings, "discovery-keepalive-timeout"),
    }
}

#[cfg(test)]
mod tests;
