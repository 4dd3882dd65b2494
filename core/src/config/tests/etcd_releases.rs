//! Tests that the flags, variables and YAML keys of each etcd release are known, and that its
//! defaults are accepted. Users have them in their unit files, often with these very values.

use std::format;

use super::*;
use crate::config::arguments::Arguments;

const RELEASES: [&str; 5] = ["2.3", "3.4", "3.5", "3.6", "3.7"];

/// The flags of a release, each with its default.
fn flags_of(release: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let column = RELEASES.iter().position(|other| *other == release).unwrap();
    let rows = include_str!("etcd-flags.tsv").lines().filter(|line| !line.starts_with('#'));
    rows.filter_map(move |line| {
        let (name, defaults) = line.split_once('\t').unwrap();
        let default = defaults.split('\t').nth(column).unwrap();
        (default != "-").then(|| (name, default.trim_matches('\'')))
    })
}

fn from_argument(name: &str, value: &str) -> Settings {
    match arguments::read(&[format!("--{name}={value}")], flags::all()) {
        Ok(Arguments::Flags(given)) => flag(given[0].0, &given[0].1),
        other => panic!("-{name}: {other:?}"),
    }
}

fn from_variable(name: &str, value: &str) -> Settings {
    let mut settings = Settings::new();
    let unused = settings.take_environment([(variable_name(name), value.into())], |_| true);
    assert_eq!(unused.unknown, [""; 0]);
    settings
}

fn from_yaml(text: &str) -> Settings {
    let (settings, notices) = Settings::new().from_file("etcd.yml", text.as_bytes()).unwrap();
    assert!(notices.iter().all(|notice| notice.contains("sets nothing")), "{notices:?}");
    settings
}

fn assert_starts(mut settings: Settings, context: &str) {
    assert_eq!(settings.sanitize(), None, "{context}");
    let result = validate(settings).and_then(|config| config.bootstrap());
    let refused = result.err().filter(|refusal| refusal.message != ADVERTISE_REQUIRED);
    assert_eq!(refused, None, "{context}");
}

#[test]
#[ignore = "slow"]
fn every_etcd_flag_is_accepted_with_its_default() {
    for (name, default) in RELEASES.into_iter().flat_map(flags_of) {
        let context = format!("{name}={default}");
        let scope = flags::find(name).unwrap_or_else(|| panic!("-{name} is unknown")).scope;
        if scope == Scope::Gone {
            continue;
        }
        assert_starts(from_argument(name, default), &context);
        if scope == Scope::Program {
            continue;
        }
        assert_starts(from_variable(name, default), &context);
        assert_eq!(from_variable(name, "x").expose(name), "x");
        if scope != Scope::Ignored {
            assert_starts(from_yaml(&format!("{name}: '{default}'")), &context);
            assert!(from_yaml(&format!("{name}: x")).given(name).is_some(), "{name}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn empty_value_is_accepted_wherever_etcd_accepts_it() {
    // etcd refuses these arguments too, and empty numbers and booleans.
    let refused =
        "discovery-fallback initial-cluster initial-cluster-state logger name proxy v2-deprecation";
    for (name, _) in RELEASES.into_iter().flat_map(flags_of) {
        let flag = flags::find(name).unwrap();
        if matches!(flag.scope, Scope::Gone | Scope::Program | Scope::Ignored) {
            continue;
        }
        assert_starts(from_variable(name, ""), name);
        for empty in ["", "''", "[]"] {
            assert_starts(from_yaml(&format!("{name}: {empty}")), name);
        }
        let is_number = matches!(flag.grammar, Grammar::Number | Grammar::Integer);
        if !is_number && !flag.is_switch() && !refused.split(' ').any(|it| it == name) {
            assert_starts(from_argument(name, ""), name);
        }
    }
    assert_starts(flag("initial-cluster", "").flag("discovery-srv", "example.com"), "discovery");
}

#[test]
fn all_defaults_of_a_release_are_accepted_together() {
    for release in &RELEASES[1..] {
        let flags = flags_of(release);
        let settings = flags.fold(Settings::new(), |all, (name, default)| all.flag(name, default));
        assert_starts(settings, release);
    }
}

/// Source: the JSON tags in etcd's `server/embed/config.go` and `client/v3/config.go`.
#[test]
fn yaml_keys_that_differ_from_their_flags_set_only_those() {
    let mut keys = Vec::from(
        [
            ("experimental-snapshot-catch-up-entries", "experimental-snapshot-catchup-entries"),
            ("socket-options.reuse-port", "socket-reuse-port"),
            ("socket-options.reuse-address", "socket-reuse-address"),
            ("discovery-config.token", "discovery-token"),
        ]
        .map(|(path, flag)| (String::from(path), flag)),
    );
    for (key, client, peer) in [
        ("cert-file", "cert-file", "peer-cert-file"),
        ("key-file", "key-file", "peer-key-file"),
        ("client-cert-file", "client-cert-file", "peer-client-cert-file"),
        ("client-key-file", "client-key-file", "peer-client-key-file"),
        ("client-cert-auth", "client-cert-auth", "peer-client-cert-auth"),
        ("trusted-ca-file", "trusted-ca-file", "peer-trusted-ca-file"),
        ("auto-tls", "auto-tls", "peer-auto-tls"),
        ("allowed-cn", "client-cert-allowed-cn", "peer-cert-allowed-cn"),
        ("allowed-hostname", "client-cert-allowed-hostname", "peer-cert-allowed-hostname"),
    ] {
        keys.push((format!("client-transport-security.{key}"), client));
        keys.push((format!("peer-transport-security.{key}"), peer));
    }
    let skip = "peer-transport-security.skip-client-san-verification";
    keys.push((skip.into(), "peer-skip-client-san-verification"));
    for (key, flag) in [
        ("endpoints", "discovery-endpoints"),
        ("dial-timeout", "discovery-dial-timeout"),
        ("request-timeout", "discovery-request-timeout"),
        ("keepalive-time", "discovery-keepalive-time"),
        ("keepalive-timeout", "discovery-keepalive-timeout"),
        ("secure.cert", "discovery-cert"),
        ("secure.key", "discovery-key"),
        ("secure.cacert", "discovery-cacert"),
        ("secure.insecure-transport", "discovery-insecure-transport"),
        ("secure.insecure-skip-tls-verify", "discovery-insecure-skip-tls-verify"),
        ("auth.username", "discovery-user"),
        ("auth.password", "discovery-password"),
    ] {
        keys.push((format!("discovery-config.client.{key}"), flag));
    }
    for (path, flag) in keys {
        let yaml =
            path.rsplit('.').fold("x".into(), |inner: String, key| format!("{{{key}: {inner}}}"));
        let settings = from_yaml(&yaml);
        assert_eq!(settings.iter().map(|(name, _)| name).collect::<Vec<_>>(), [flag], "{path}");
    }
}
