//! The global settings of a v3 command. Flags override `ETCDCTL_*` variables.

use std::time::Duration;

use quorate_core::tools::client::check_endpoints_beside_ca;

use super::args::{check_value, global_flag, is_binary_command, takes_next_word};
use super::client::Limits;
use super::commands::{GLOBAL_FLAGS, binary_commands};
use super::error::{BAD_ARGUMENTS, UNSUPPORTED, bad_arguments, error, refused_argument};
use crate::args::{ParsedArgs, looks_like_flag};
use crate::failure::CliError;
use crate::settings::{self, Api, Environment, Settings, TlsFiles, split_endpoints};

const DEFAULT_ENDPOINT: &str = "127.0.0.1:2379";

/// Flags of the v2 syntax, and the v3 flags that mean the same.
const SYNONYMS: [(&str, &str); 9] = [
    ("endpoint", "endpoints"),
    ("peers", "endpoints"),
    ("output", "write-out"),
    ("username", "user"),
    ("ca-file", "cacert"),
    ("cert-file", "cert"),
    ("key-file", "key"),
    ("timeout", "dial-timeout"),
    ("total-timeout", "command-timeout"),
];

/// The value of `--write-out`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteOut {
    Simple,
    Json,
    Table,
    Fields,
    Protobuf,
}

impl WriteOut {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let all = [Self::Simple, Self::Json, Self::Table, Self::Fields, Self::Protobuf];
        all.into_iter().find(|format| format.name().eq_ignore_ascii_case(name))
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Simple => "simple",
            Self::Json => "json",
            Self::Table => "table",
            Self::Fields => "fields",
            Self::Protobuf => "protobuf",
        }
    }
}

/// Whether a word is `-w` joined with a format, such as `-wjson`.
pub(crate) fn is_format_shorthand(word: &str) -> bool {
    word.strip_prefix("-w").and_then(WriteOut::parse).is_some()
}

/// Returns the index of the first word that is no flag, if only flags of the client precede it. Flags
/// that are not global can precede only a command of the client.
pub fn command_position(words: &[String]) -> Option<usize> {
    let commands: Vec<_> = binary_commands().collect();
    let (mut at, mut are_global) = (0, true);
    while looks_like_flag(words.get(at)?) {
        let word = &words[at];
        at += 1;
        if global_flag(word).is_some() || !is_format_shorthand(word) {
            are_global &= global_flag(word).is_some();
            at += usize::from(takes_next_word(&commands, word, words.get(at).map(String::as_str))?);
        }
    }
    (are_global || is_binary_command(&words[at])).then_some(at)
}

/// The settings of one run.
#[derive(Clone, Debug)]
pub(crate) struct V3Settings {
    /// The settings that the commands of the v2 syntax have too.
    pub(crate) common: Settings,
    /// The endpoints as they were given, which is how the output names them.
    pub(super) endpoint_names: Vec<String>,
    pub(super) format: WriteOut,
    pub(super) hex: bool,
    pub(super) limits: Limits,
    /// Whether `--command-timeout` was given. Only then does it limit `snapshot save`.
    pub(super) has_command_timeout: bool,
}

impl V3Settings {
    pub(crate) fn new(given: &ParsedArgs, environment: &Environment) -> Result<Self, CliError> {
        let flags = merge(given, environment)?;
        let text = |flag| flags.value(flag).unwrap_or_default().to_owned();
        let format =
            WriteOut::parse(flags.value("write-out").unwrap_or("simple")).ok_or_else(|| {
                error(UNSUPPORTED, "unsupported output format")
                    .hint("use simple, json, table, fields or protobuf")
            })?;
        let tls = tls_files(&flags)?;
        let domain = Some(text("discovery-srv")).filter(|domain| !domain.is_empty());
        let wants_tls = tls.ask_for_tls() || !flags.is_set_by_default("insecure-transport");
        let mut names: Vec<String> = flags.values("endpoints").flat_map(split_endpoints).collect();
        if flags.value("endpoints").is_none() {
            names.push(DEFAULT_ENDPOINT.to_owned());
        } else if names.is_empty() {
            return Err(bad_arguments("--endpoints is empty").hint("name a member's client URL"));
        }
        let password = Some(text("password")).filter(|password| !password.is_empty());
        let user = Some(text("user")).filter(|user| !user.is_empty());
        let user = user.map(|user| match (user.split_once(':'), password) {
            (Some((name, password)), None) => (name.to_owned(), Some(password.to_owned())),
            (_, password) => (user, password),
        });
        let given_of =
            |names: &[&'static str]| names.iter().copied().find(|name| given.value(name).is_some());
        if let Some(ca) = given_of(&["cacert", "ca-file"])
            && given_of(&["endpoints", "endpoint", "peers"]).is_some()
        {
            check_endpoints_beside_ca(&format!("--{ca}"), &names.join(","), user.is_some())
                .map_err(|refusal| refused_argument(&refusal))?;
        }
        let duration = |flag, default| flags.duration(flag).unwrap_or(default);
        let size = |flag| usize::try_from(flags.number(flag)).ok().filter(|size| *size > 0);
        let default = Limits::default();
        let limits = Limits {
            ping_interval: flags.duration("keepalive-time").unwrap_or(default.ping_interval),
            ping_timeout: flags.duration("keepalive-timeout").unwrap_or(default.ping_timeout),
            request_bytes: size("max-request-bytes").unwrap_or(default.request_bytes),
            response_bytes: size("max-recv-bytes").unwrap_or(default.response_bytes),
        };
        let common = Settings {
            api: Api::V3,
            format: match format {
                WriteOut::Simple => settings::Format::Simple,
                WriteOut::Json => settings::Format::Json,
                WriteOut::Fields => settings::Format::Extended,
                other => settings::Format::Unknown(other.name().to_owned()),
            },
            endpoints: names.iter().map(|name| settings::endpoint_url(name, wants_tls)).collect(),
            domain,
            srv_name_suffix: text("discovery-srv-name"),
            insecure_discovery: flags.is_set_by_default("insecure-discovery"),
            tls,
            wants_tls,
            user,
            timeout: duration("dial-timeout", Duration::from_secs(2)),
            total_timeout: duration("command-timeout", Duration::from_secs(5)),
            sync: false,
            debug: flags.is_set("debug"),
        };
        Ok(Self {
            common,
            endpoint_names: names,
            format,
            hex: flags.is_set("hex"),
            limits,
            has_command_timeout: flags.value("command-timeout").is_some(),
        })
    }
}

/// Returns the value of each global flag, from the first source that has one: the flag, its synonym,
/// the flag's variable, the synonym's variable.
fn merge(given: &ParsedArgs, environment: &Environment) -> Result<ParsedArgs, CliError> {
    let mut merged = ParsedArgs::default();
    for flag in &GLOBAL_FLAGS {
        let name = flag.names[0];
        let synonyms = SYNONYMS.iter().filter(|(_, new)| *new == name).map(|(old, _)| *old);
        let names: Vec<&str> = [name].into_iter().chain(synonyms).collect();
        if let Some(source) = names.iter().find(|name| given.value(name).is_some()) {
            given.values(source).for_each(|value| merged.push(name, value));
            continue;
        }
        let found = names.iter().find_map(|name| {
            let variable = format!("ETCDCTL_{}", name.to_uppercase().replace('-', "_"));
            Some((environment.get(&variable)?, variable))
        });
        if let Some((value, variable)) = found {
            check_value(flag, value).map_err(|cause| {
                error(BAD_ARGUMENTS, format!("invalid value {value:?} for {variable}: {cause}"))
            })?;
            merged.push(name, value);
        }
    }
    Ok(merged)
}

fn tls_files(flags: &ParsedArgs) -> Result<TlsFiles, CliError> {
    let file = |flag: &str| match flags.value(flag) {
        Some("") => Err(bad_arguments(format!("empty string is passed to --{flag} option"))),
        path => Ok(path.unwrap_or_default().to_owned()),
    };
    let (certificate, key) = (file("cert")?, file("key")?);
    if certificate.is_empty() != key.is_empty() {
        return Err(bad_arguments(format!(
            "KeyFile and CertFile must both be present[key: {key}, cert: {certificate}]"
        )));
    }
    let skip_verification = flags.is_set("insecure-skip-tls-verify");
    Ok(TlsFiles { certificate, key, ca: file("cacert")?, skip_verification })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v3::CommandLine;

    fn settings(line: &str, variables: &[(&str, &str)]) -> Result<Settings, CliError> {
        let variables = variables.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        let global = CommandLine::of(line).unwrap().global;
        V3Settings::new(&global, &Environment::new(variables.collect())).map(|it| it.common)
    }

    #[test]
    fn endpoints_without_a_scheme_use_tls_if_a_tls_flag_is_given() {
        for (line, urls) in [
            ("get", &["http://127.0.0.1:2379"][..]),
            ("--cacert ca.pem", &["https://127.0.0.1:2379"]),
            ("--insecure-skip-tls-verify", &["https://127.0.0.1:2379"]),
            (
                "--insecure-transport=false --endpoints a:1,http://b:2",
                &["https://a:1", "http://b:2"],
            ),
            ("--endpoints a:1 --endpoints b:2/", &["http://a:1", "http://b:2"]),
        ] {
            assert_eq!(settings(line, &[]).unwrap().endpoints, urls, "{line}");
        }
    }

    #[test]
    fn flags_of_both_syntaxes_override_variables() {
        let variables = [("ETCDCTL_CA_FILE", "old"), ("ETCDCTL_CACERT", "new\r")];
        let ca = |line, count| settings(line, &variables[..count]).unwrap().tls.ca;
        assert_eq!([ca("get", 1), ca("get", 2)], ["old", "new"]);
        assert_eq!([ca("--ca-file a", 2), ca("--cacert b --ca-file a", 2)], ["a", "b"]);
    }

    #[test]
    fn malformed_variable_is_refused_by_name() {
        let error = settings("get", &[("ETCDCTL_DIAL_TIMEOUT", "5")]).unwrap_err();
        assert!(error.text().contains("ETCDCTL_DIAL_TIMEOUT: time: missing unit"), "{error:?}");
    }
}
