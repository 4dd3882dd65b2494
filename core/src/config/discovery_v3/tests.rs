//! Tests of the flags of v3 discovery.

use alloc::string::ToString as _;

use super::*;
use crate::config::{Discovery, Fallback, MemberSource};
use crate::state::entry::redactor::Redactor;

fn settings(flags: &[(&str, &str)]) -> Settings {
    let base = Settings::new().flag("discovery-token", "t").flag("discovery-endpoints", "h:1");
    let mut settings = flags.iter().fold(base, |all, (flag, value)| all.flag(flag, *value));
    settings.sanitize();
    settings
}

fn read(settings: Settings) -> Result<Discovery, Refusal> {
    match Config::validate(settings, [0; 32]).unwrap().bootstrap()?.members {
        MemberSource::Discovery(discovery) => Ok(discovery),
        other => panic!("{other:?}"),
    }
}

fn options(flags: &[(&str, &str)]) -> V3Options {
    read(settings(flags)).unwrap().token.v3_options().unwrap().clone()
}

#[test]
fn scheme_or_tls_flags_select_tls() {
    let list = ("discovery-endpoints", "\"a:1, http://b:2/ ,HTTPS://[::1]:3\"\r");
    for (flag, first) in [
        (("name", "x"), "http://a:1"),
        (("discovery-cacert", "ca"), "https://a:1"),
        (("discovery-insecure-skip-tls-verify", "true"), "https://a:1"),
    ] {
        let token = read(settings(&[list, flag])).unwrap().token;
        let servers: Vec<String> = token.servers().iter().map(|url| url.to_string()).collect();
        assert_eq!(servers, [first, "http://b:2", "https://[::1]:3"]);
    }
    let secure = read(settings(&[("discovery-insecure-transport", "false")])).unwrap();
    assert_eq!(secure.token.server().scheme, Scheme::Https);
}

#[test]
fn full_cluster_is_refused_unless_fallback_is_given() {
    assert_eq!(read(settings(&[])).unwrap().fallback, Fallback::Exit);
    let proxy = settings(&[("discovery-fallback", "proxy")]);
    assert_eq!(read(proxy).unwrap().fallback, Fallback::Proxy);
}

#[test]
fn timeouts_have_defaults_and_bounds() {
    let seconds = |flags: &[(&str, &str)]| {
        let V3Options { dial_timeout, request_timeout, watch_timeout, .. } = options(flags);
        [dial_timeout, request_timeout, watch_timeout].map(|timeout| timeout.as_secs())
    };
    assert_eq!(seconds(&[]), [2, 5, 8]);
    let flags = [
        ("discovery-dial-timeout", "0"),
        ("discovery-request-timeout", "9999h"),
        ("discovery-keepalive-time", "0s"),
    ];
    assert_eq!(seconds(&flags), [2, 3600, 20]);
}

#[test]
fn passwords_are_used_but_never_printed() {
    for (flags, name, password) in [
        (&[("discovery-user", "u:hunter2:x")][..], "u", "hunter2:x"),
        (&[("discovery-user", "u"), ("discovery-password", "\"hunter2\"\r")], "u", "hunter2"),
        (&[("discovery-user", "a:b"), ("discovery-password", "hunter2")], "a:b", "hunter2"),
    ] {
        assert_eq!(options(flags).credentials, Some((name.into(), Secret::new(password.into()))));
        let given = settings(flags);
        let json = serde_json::to_string(&given.flags).unwrap();
        let printed = format!("{given:?} {json} {:?}", read(given.clone()));
        assert!(!printed.contains("hunter2"), "{printed}");
    }
}

#[test]
fn recording_has_no_token() {
    let mut given = settings(&[("discovery-token", "\"secret/token\"")]);
    given.redact(&Redactor::new([1; 32], true));
    let json = serde_json::to_string(&given.flags).unwrap();
    assert!(!json.contains("secret") && !json.contains("/token"), "{json}");
}

#[test]
fn invalid_settings_are_refused_with_a_remedy() {
    let endpoints = "discovery-endpoints";
    for (flags, message) in [
        (&[("discovery-token", "")][..], "both --discovery-token and --discovery-endpoints must"),
        (&[(endpoints, "")], "both --discovery-token and --discovery-endpoints must"),
        (&[(endpoints, "a:1,,b:1")], "--discovery-endpoints must not contain empty endpoints"),
        (&[(endpoints, "a")], "a has no port"),
        (&[(endpoints, "[::1]")], "[::1] has no port"),
        (&[(endpoints, "a:x")], "invalid port after host"),
        (&[(endpoints, "http://a:1/v3")], "no path may follow http://a:1"),
        (&[(endpoints, "unix://a:1")], "URL scheme must be http or https"),
        (&[(endpoints, "http://u:hunter2,x@a:1")], "must not contain credentials"),
        (&[(endpoints, "http://a:1"), ("discovery-insecure-transport", "false")], "has no TLS"),
        (&[("discovery-key", "k")], "-discovery-cert and -discovery-key must be set together"),
        (&[("discovery-user", "u")], "the discovery user has no password"),
        (&[("discovery-password", "hunter2")], "the discovery password has no user"),
        (&[("discovery-user", "u"), ("discovery-password", "hunter2'")], "it is unclear whether"),
        (&[("discovery-dial-timeout", "soon")], "invalid value \"soon\""),
        (&[("discovery-proxy", "p:1")], "both v2 discovery settings"),
        (&[("discovery", "http://h/t")], "\"discovery-endpoints\" or \"discovery-srv\""),
        (&[("initial-cluster", "a=http://a:1")], "multiple discovery or bootstrap flags"),
        (&[("initial-cluster-state", "existing")], "should not be set when joining existing"),
    ] {
        let refusal = read(settings(flags)).unwrap_err();
        assert!(refusal.message.contains(message), "{flags:?}: {refusal:?}");
        assert!(!refusal.hints.is_empty() && !format!("{refusal:?}").contains("hunter2"));
    }
}

#[test]
fn configuration_file_equals_flags() {
    let file = "
discovery-config:
  token: t
  client:
    endpoints: [a:1, 'b:2']
    dial-timeout: 3000000000
    request-timeout: 4s
    keepalive-time: 5000000000
    keepalive-timeout: 7000000000
    secure:
      cert: c
      key: k
      cacert: ca
      server-name: n
      insecure-transport: no
      insecure-skip-tls-verify: true
    Auth: {username: u, password: hunter2}
    max-recv-bytes: 5
";
    let (from_file, notices) = Settings::new().from_file("f", file.as_bytes()).unwrap();
    assert!(matches!(&notices[..], [line] if line.contains("max-recv-bytes")), "{notices:?}");
    let from_flags = settings(&[
        ("discovery-endpoints", "https://a:1,https://b:2"),
        ("discovery-dial-timeout", "3s"),
        ("discovery-request-timeout", "4s"),
        ("discovery-keepalive-time", "5s"),
        ("discovery-keepalive-timeout", "7s"),
        ("discovery-user", "u:hunter2"),
    ]);
    assert_eq!(read(from_file.clone()), read(from_flags));
    let tls = DiscoveryTls {
        identity: Some(("c".into(), "k".into())),
        authorities: Some("ca".into()),
        server_name: Some("n".into()),
        verifies_server: false,
    };
    assert_eq!(Config::validate(from_file, [0; 32]).unwrap().discovery_tls(), Some(tls));
}

#[test]
fn syntax_error_in_file_quotes_no_password() {
    for line in ["password: hunter2: x", "discovery-user: u:hunter2: x", "Password: 'hunter2' x"] {
        let refusal = Settings::new().from_file("f", line.as_bytes()).unwrap_err();
        assert!(!format!("{refusal:?}").contains("hunter2"), "{refusal:?}");
    }
}

#[test]
fn server_name_loses_its_port() {
    for (name, host) in [("n", "n"), ("n:2379", "n"), ("[::1]:2379", "::1"), ("::1", "::1")] {
        assert_eq!(super::without_port(name), host);
    }
}
