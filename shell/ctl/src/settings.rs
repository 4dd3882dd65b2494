//! The client's global settings. Flags override environment variables, as in `etcdctl`.

use std::time::Duration;

use quorate_core::tools::client::check_endpoints_beside_ca;

use crate::args::ParsedArgs;
use crate::failure::CliError;
use crate::variables::clean_variable;

const DEFAULT_ENDPOINTS: &str = "http://127.0.0.1:2379,http://127.0.0.1:4001";

/// The environment variables.
pub(crate) struct Environment(Vec<(String, String)>);

impl Environment {
    pub(crate) fn new(variables: Vec<(String, String)>) -> Self {
        Self(variables.into_iter().map(|(name, value)| clean_variable(&name, &value)).collect())
    }

    /// Returns a variable's value, unless it is unset or empty.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().find(|(known, value)| known == name && !value.is_empty());
        found.map(|(_, value)| value.as_str())
    }
}

/// The API that key commands use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Api {
    V2,
    V3,
}

/// The paths of the TLS files. A path is empty if it was not given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// The client's certificate.
    pub certificate: String,
    /// The private key of the certificate.
    pub key: String,
    /// The CAs to trust instead of the system's.
    pub ca: String,
    /// Whether any certificate of a server is accepted.
    pub skip_verification: bool,
}

impl TlsFiles {
    /// Whether any is given. That asks for TLS wherever the user has not written a scheme: for an
    /// endpoint without one, and among SRV records.
    pub(crate) fn ask_for_tls(&self) -> bool {
        *self != Self::default()
    }
}

/// How responses are printed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Simple,
    Extended,
    Json,
    /// An unknown format, which is reported only when a response is printed.
    Unknown(String),
}

/// The settings of one run.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) api: Api,
    pub(crate) format: Format,
    /// The given endpoints, or the default ones.
    pub(crate) endpoints: Vec<String>,
    /// The domain whose SRV records name the endpoints.
    pub(crate) domain: Option<String>,
    pub(crate) srv_name_suffix: String,
    /// Whether endpoints without TLS may come from DNS.
    pub(crate) insecure_discovery: bool,
    pub(crate) tls: TlsFiles,
    /// Whether the user [has asked for TLS](TlsFiles::ask_for_tls).
    pub(crate) wants_tls: bool,
    /// The user name, and the password if it was given.
    pub(crate) user: Option<(String, Option<String>)>,
    pub(crate) timeout: Duration,
    pub(crate) total_timeout: Duration,
    pub(crate) sync: bool,
    pub(crate) debug: bool,
}

impl Settings {
    /// Combines the global flags with the environment.
    ///
    /// # Errors
    /// The API version is unknown, or only one of certificate and key is given.
    pub(crate) fn new(parsed: &ParsedArgs, environment: &Environment) -> Result<Self, CliError> {
        let flag = |name: &str| parsed.value(name).filter(|text| !text.is_empty());
        let flag_or_env = |name: &str, variable: &str| {
            flag(name).or_else(|| environment.get(variable)).map(str::to_owned)
        };
        let api = match flag_or_env("api", "ETCDCTL_API").as_deref() {
            None | Some("2") => Api::V2,
            Some("3") => Api::V3,
            Some(other) => {
                return Err(CliError::new(format!("unsupported API version {other}\n")));
            }
        };
        // etcdctl uses different variable names for the v3 API. Both APIs share a port, and so the
        // TLS files, but not the users.
        let has_pair =
            ["ETCDCTL_CERT", "ETCDCTL_KEY"].iter().all(|it| environment.get(it).is_some());
        let with_v3_env = |name: &str, variable: &str, v3_variable: &str| {
            let applies = api == Api::V3 || name == "ca-file" || has_pair && name != "username";
            let other = || environment.get(v3_variable).filter(|_| applies).map(str::to_owned);
            flag_or_env(name, variable).or_else(other).unwrap_or_default()
        };
        let tls = TlsFiles {
            certificate: with_v3_env("cert-file", "ETCDCTL_CERT_FILE", "ETCDCTL_CERT"),
            key: with_v3_env("key-file", "ETCDCTL_KEY_FILE", "ETCDCTL_KEY"),
            ca: with_v3_env("ca-file", "ETCDCTL_CA_FILE", "ETCDCTL_CACERT"),
            skip_verification: false,
        };
        if tls.certificate.is_empty() != tls.key.is_empty() {
            return Err(CliError::new(format!(
                "KeyFile and CertFile must both be present[key: {}, cert: {}]\n",
                tls.key, tls.certificate
            )));
        }
        let endpoints = flag_or_env("endpoints", "ETCDCTL_ENDPOINTS")
            .or_else(|| flag_or_env("endpoint", "ETCDCTL_ENDPOINT"))
            .or_else(|| flag_or_env("peers", "ETCDCTL_PEERS"));
        let user = Some(with_v3_env("username", "ETCDCTL_USERNAME", "ETCDCTL_USER"));
        let user = user.filter(|user| !user.is_empty()).map(|user| match user.split_once(':') {
            Some((name, password)) => (name.to_owned(), Some(password.to_owned())),
            None => (user, None),
        });
        let listed = ["endpoints", "endpoint", "peers"].into_iter().find_map(flag);
        if let (Some(_), Some(listed)) = (flag("ca-file"), listed) {
            check_endpoints_beside_ca("--ca-file", listed, user.is_some())?;
        }
        let wants_tls = tls.ask_for_tls();
        let insecure = environment.get("ETCDCTL_INSECURE_DISCOVERY").is_some();
        Ok(Self {
            api,
            format: match flag("output").unwrap_or("simple") {
                "simple" => Format::Simple,
                "extended" => Format::Extended,
                "json" => Format::Json,
                other => Format::Unknown(other.to_owned()),
            },
            endpoints: parse_endpoints(
                endpoints.as_deref().unwrap_or(DEFAULT_ENDPOINTS),
                wants_tls,
            ),
            domain: flag_or_env("discovery-srv", "ETCDCTL_DISCOVERY_SRV"),
            srv_name_suffix: flag_or_env("discovery-srv-name", "ETCDCTL_DISCOVERY_SRV_NAME")
                .unwrap_or_default(),
            insecure_discovery: parsed.is_set("insecure-discovery") || insecure,
            tls,
            wants_tls,
            user,
            timeout: parsed.duration("timeout").unwrap_or(Duration::from_secs(2)),
            total_timeout: parsed.duration("total-timeout").unwrap_or(Duration::from_secs(5)),
            sync: !parsed.is_set("no-sync"),
            debug: parsed.is_set("debug"),
        })
    }
}

/// Parses a list of endpoints, tolerating spaces, quotes and a missing scheme.
fn parse_endpoints(text: &str, wants_tls: bool) -> Vec<String> {
    split_endpoints(text).iter().map(|endpoint| endpoint_url(endpoint, wants_tls)).collect()
}

/// Splits a list at its commas, and removes spaces and quotes.
pub(crate) fn split_endpoints(text: &str) -> Vec<String> {
    let quotes = ['"', '\'', '“', '”', '‘', '’'];
    let trim = |text: &str| {
        text.trim_matches(|c: char| c.is_whitespace() || quotes.contains(&c)).to_owned()
    };
    text.split(',').map(trim).filter(|endpoint| !endpoint.is_empty()).collect()
}

/// Returns an endpoint as a URL, with a scheme by `wants_tls` if it has none.
pub(crate) fn endpoint_url(endpoint: &str, wants_tls: bool) -> String {
    let scheme = if wants_tls { "https" } else { "http" };
    let url = endpoint.trim_end_matches('/');
    let url = match url.split_once(':') {
        _ if url.contains("://") => url.to_owned(),
        // `unix:PATH` is a socket, and `unix:2379` a host with that name.
        Some((socket @ ("unix" | "unixs"), path)) if path.parse::<u16>().is_err() => {
            format!("{socket}://{path}")
        }
        _ => format!("{scheme}://{url}"),
    };
    with_host(&url)
}

/// Completes an endpoint that has a port but no host, which in Go means this machine.
pub fn with_host(endpoint: &str) -> String {
    let start = endpoint.find("://").map_or(0, |at| at + "://".len());
    let start = endpoint.rfind('@').map_or(start, |at| at + 1);
    let (before, address) = endpoint.split_at(start);
    let port = address.trim().trim_end_matches('/').strip_prefix(':');
    match port.filter(|port| port.parse::<u16>().is_ok() && !before.starts_with("unix")) {
        // gRPC verifies the certificate for this name.
        Some(port) if before.starts_with("https") => format!("{before}localhost:{port}"),
        Some(port) => format!("{before}127.0.0.1:{port}"),
        None => endpoint.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::parse_global;
    use crate::commands::GLOBAL_FLAGS;

    fn settings(args: &[&str], variables: &[(&str, &str)]) -> Result<Settings, CliError> {
        let args: Vec<String> = args.iter().map(ToString::to_string).collect();
        let (parsed, _) = parse_global(&GLOBAL_FLAGS, &args).unwrap();
        let variables = variables.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        Settings::new(&parsed, &Environment::new(variables.collect()))
    }

    #[test]
    fn flags_override_variables_and_new_names_override_old() {
        let all = [
            ("ETCDCTL_PEERS", "http://d"),
            ("ETCDCTL_ENDPOINT", "http://b"),
            ("ETCDCTL_ENDPOINTS", ""),
        ];
        let endpoints =
            |args: &[&str], taken: usize| settings(args, &all[..taken]).unwrap().endpoints;
        assert_eq!(endpoints(&[], 0), ["http://127.0.0.1:2379", "http://127.0.0.1:4001"]);
        assert_eq!(endpoints(&[], 1), ["http://d"]);
        assert_eq!(endpoints(&["-C", "http://c"], 1), ["http://c"]);
        assert_eq!(endpoints(&["-C", "http://c"], 3), ["http://b"]);
        assert_eq!(endpoints(&["--endpoints", "http://a", "-C=http://c"], 3), ["http://a"]);
    }

    #[test]
    fn endpoints_tolerate_blanks_quotes_and_a_missing_scheme() {
        assert_eq!(
            parse_endpoints(" \"http://a:1/, b:2 ,,'https://c' \" ", false),
            ["http://a:1", "http://b:2", "https://c"]
        );
    }

    #[test]
    fn ca_or_certificate_selects_tls_for_endpoints_without_a_scheme() {
        let list = "--endpoints=a:1,http://b:2";
        for (args, variables) in [
            (&[list, "--ca-file=ca"][..], &[][..]),
            (&[list, "--cert-file=c", "--key-file=k"], &[]),
            (&[list, "-u=u:p"], &[("ETCDCTL_CACERT", "ca")]),
        ] {
            assert_eq!(settings(args, variables).unwrap().endpoints, ["https://a:1", "http://b:2"]);
        }
        assert!(settings(&[list, "--ca-file=ca", "-u=u:p"], &[]).is_err());
    }

    #[test]
    fn endpoint_without_a_host_is_this_machine() {
        assert_eq!(
            parse_endpoints(":1, https://:2/,http://u:p@:3,[::1]:4,:x,unix://:5", false).join(" "),
            "http://127.0.0.1:1 https://localhost:2 http://u:p@127.0.0.1:3 http://[::1]:4 \
             http://:x unix://:5"
        );
    }

    #[test]
    fn socket_endpoints_may_omit_the_slashes() {
        assert_eq!(
            parse_endpoints("unix:a.sock,unixs:/run/b,unix:2379", false),
            ["unix://a.sock", "unixs:///run/b", "http://unix:2379"]
        );
    }

    #[test]
    fn v3_user_applies_only_to_the_v3_api() {
        let variables = [("ETCDCTL_USER", "u:p:q"), ("ETCDCTL_CACERT", "ca.pem")];
        assert_eq!(settings(&[], &variables).unwrap().user, None);
        let v3 = settings(&["--api=3"], &variables).unwrap();
        assert_eq!(v3.user, Some(("u".into(), Some("p:q".into()))));
        assert_eq!((v3.api, v3.tls.ca.as_str()), (Api::V3, "ca.pem"));
        let refused = settings(&[], &[("ETCDCTL_API", "4")]).unwrap_err();
        assert_eq!(refused.text(), "unsupported API version 4\n");
        assert!(settings(&["--cert-file", "c"], &[]).is_err());
    }
}
