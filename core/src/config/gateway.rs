//! The flags of `quorate gateway start`, which are those of `etcd gateway start`.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::Flag;
use super::grammar::{self, Grammar};
use crate::base::error::Refusal;
use crate::base::secret::redact;
use crate::base::time::Duration;
use crate::base::url::{Url, split_socket_url};

/// The flags that only the gateway has.
pub static FLAGS: [Flag; 7] = [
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
    Flag::new(
        "discovery-srv",
        "DOMAIN",
        Grammar::Domain,
        "",
        "Domain whose SRV records _etcd-client-ssl._tcp and _etcd-client._tcp list the endpoints.",
    ),
    Flag::text("discovery-srv-name", "NAME", "Suffix of these records' names, after a hyphen."),
    Flag::switch(
        "insecure-discovery",
        "Accept all records. By default, only those of _etcd-client-ssl._tcp are used.",
    ),
    Flag::text(
        "trusted-ca-file",
        "FILE",
        "Path to the CAs. An endpoint from DNS is then used only if it has a certificate for the \
         domain.",
    ),
    Flag::new(
        "retry-delay",
        "DURATION",
        Grammar::Duration,
        "1m",
        "Time between the checks of an endpoint that has failed.",
    ),
];

/// The retry delay for `-retry-delay 0`, as in etcd.
const ZERO_RETRY_DELAY: Duration = Duration::from_secs(5 * 60);

/// The minimum retry delay, which prevents a busy loop.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The validated settings of a gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GatewayConfig {
    /// `-listen-addr`
    pub listen: Url,
    /// `-endpoints`. With `-discovery-srv`, they are a fallback, and have no default.
    pub endpoints: Vec<Url>,
    /// `-discovery-srv`
    pub domain: Option<String>,
    /// `-discovery-srv-name`
    pub service: String,
    /// `-insecure-discovery`
    pub is_insecure: bool,
    /// `-trusted-ca-file`
    pub ca_file: Option<String>,
    /// `-retry-delay`
    pub retry_delay: Duration,
}

impl GatewayConfig {
    /// Validates the [flags](FLAGS). `given` returns the value of a flag on the command line.
    ///
    /// # Errors
    /// A value is malformed.
    pub fn parse<'a>(given: impl Fn(&str) -> Option<&'a str>) -> Result<Self, Refusal> {
        let given = |name: &str| given(name).filter(|value| !value.is_empty());
        let value = |name: &str| {
            let default = || FLAGS.iter().find(|flag| flag.name == name).map(|flag| flag.default);
            given(name).or_else(default).unwrap_or_default()
        };
        let invalid = |name: &str, cause: &str, remedy: String| {
            let value = redact(value(name));
            Refusal::new(format!("invalid value {value:?} for flag -{name}: {cause}"))
                .hint(remedy)
                .into_syntax_error()
        };
        for Flag { name, grammar, .. } in &FLAGS {
            if let Some(Err(cause)) = given(name).map(|value| grammar.check(value)) {
                return Err(invalid(name, &cause, grammar.remedy(name)));
            }
        }
        let address_of = |name: &str, text: &str| {
            let remedy = || format!("-{name} takes HOST:PORT, such as 127.0.0.1:2379");
            address(text).ok_or_else(|| invalid(name, "expected HOST:PORT", remedy()))
        };
        let domain = given("discovery-srv").map(String::from);
        let list = if domain.is_some() { given("endpoints") } else { Some(value("endpoints")) };
        let endpoints = grammar::list(list.unwrap_or_default());
        Ok(Self {
            listen: address_of("listen-addr", value("listen-addr"))?,
            endpoints: endpoints.map(|it| address_of("endpoints", it)).collect::<Result<_, _>>()?,
            domain,
            service: value("discovery-srv-name").into(),
            is_insecure: grammar::boolean(value("insecure-discovery")).unwrap_or_default(),
            ca_file: given("trusted-ca-file").map(String::from),
            retry_delay: match grammar::duration(value("retry-delay")).unwrap_or_default() {
                Duration::ZERO => ZERO_RETRY_DELAY,
                delay => delay.max(MIN_RETRY_DELAY),
            },
        })
    }
}

/// Parses `HOST:PORT` or a URL. The gateway only copies bytes, so the result is never one with TLS.
fn address(text: &str) -> Option<Url> {
    let text = text.trim();
    if let Some((_, socket)) = split_socket_url(text) {
        return Url::parse(&format!("unix://{socket}")).ok();
    }
    let rest = text.split_once("://").map_or(text, |(_, rest)| rest);
    let authority = rest.split(['/', '?', '#']).next()?.rsplit('@').next()?;
    Url::parse(&format!("http://{authority}")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(flags: &[(&str, &'static str)]) -> Result<GatewayConfig, Refusal> {
        GatewayConfig::parse(|name| flags.iter().find(|it| it.0 == name).map(|it| it.1))
    }

    #[test]
    fn defaults_match_etcd() {
        let config = parse(&[]).unwrap();
        assert_eq!(config.listen.as_str(), "http://127.0.0.1:23790");
        assert_eq!(config.endpoints, Url::parse_list("http://127.0.0.1:2379").unwrap());
        assert_eq!(config.retry_delay, Duration::from_secs(60));
        assert_eq!(parse(&[("retry-delay", "0s")]).unwrap().retry_delay, ZERO_RETRY_DELAY);
        assert_eq!(parse(&[("discovery-srv", "example.com")]).unwrap().endpoints, []);
    }

    #[test]
    fn endpoints_are_addresses_or_urls() {
        let list = "a:1, HTTPS://me:secret@b:2/,[::1]:3,unixs:///run/d,";
        let endpoints = parse(&[("endpoints", list)]).unwrap().endpoints;
        let texts: Vec<&str> = endpoints.iter().map(Url::as_str).collect();
        assert_eq!(texts, ["http://a:1", "http://b:2", "http://[::1]:3", "unix:///run/d"]);
    }

    #[test]
    fn malformed_value_is_refused_without_its_password() {
        for flag in [
            ("endpoints", "http://me:secret@b"),
            ("listen-addr", "23790"),
            ("retry-delay", "soon"),
            ("discovery-srv", "a/b"),
        ] {
            let Refusal { message, hints, .. } = parse(&[flag]).unwrap_err();
            assert!(message.contains(flag.0) && !message.contains("secret"), "{message}");
            assert!(!hints.is_empty());
        }
    }
}
