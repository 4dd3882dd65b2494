//! Tests the bootstrap flags, which apply only while there is no data.

use std::format;
use std::string::String;
use std::vec::Vec;

use super::*;

fn refusal(settings: Settings) -> Refusal {
    let refusal = validate(settings).unwrap().bootstrap().unwrap_err();
    assert!(!refusal.hints.is_empty(), "{refusal:?}");
    refusal
}

fn members(settings: Settings) -> MemberSource {
    validate(settings).unwrap().bootstrap().unwrap().members
}

#[test]
fn default_member_list_follows_name_and_advertised_urls() {
    let settings = flag("name", "n").flag("initial-advertise-peer-urls", "http://b:1, http://a:1");
    assert_eq!(members(settings), MemberSource::New("n=http://a:1,n=http://b:1".into()));
}

#[test]
fn flags_select_the_member_source() {
    let existing = flag("initial-cluster-state", "existing").flag("initial-cluster", "a=b");
    assert_eq!(members(existing), MemberSource::Existing("a=b".into()));
    assert_eq!(members(flag("initial-cluster", "%%%")), MemberSource::New("%%%".into()));
    let discovery = Discovery {
        token: DiscoveryToken::parse("http://d/t").unwrap(),
        via: None,
        fallback: Fallback::Proxy,
    };
    assert_eq!(members(flag("discovery", "http://d/t")), MemberSource::Discovery(discovery));
    let srv = |state, timeout| {
        let domain = "e.com".into();
        let timeout = Duration::from_millis(timeout);
        MemberSource::Srv(SrvDiscovery { domain, service: String::new(), state, patience: timeout })
    };
    let base = flag("discovery-srv", "e.com");
    assert_eq!(members(base.clone()), srv(ClusterState::New, 60_000));
    let auto = base.clone().flag("initial-cluster-state", "auto");
    assert_eq!(members(auto), srv(ClusterState::Auto, 60_000));
    let base = base.flag("initial-cluster-state", "existing").flag("discovery-srv-timeout", "1");
    assert_eq!(members(base.clone()), srv(ClusterState::Existing, 1));
    let MemberSource::Srv(named) = members(base.flag("discovery-srv-name", "blue")) else {
        panic!()
    };
    assert_eq!(named.service, "blue");
}

#[test]
fn discovery_options_are_read_only_with_discovery() {
    let given = |proxy: &str| {
        let settings = flag("discovery", "http://d/t").flag("discovery-fallback", "exit");
        settings.flag("discovery-proxy", proxy)
    };
    for (proxy, host, port, credentials) in [
        ("10.0.0.1:3128", "10.0.0.1", 3128, None),
        ("http://u:p@proxy.example", "proxy.example", 80, Some("Basic dTpw")),
    ] {
        let MemberSource::Discovery(discovery) = members(given(proxy)) else { panic!("{proxy}") };
        let via = discovery.via.unwrap();
        assert_eq!((via.host.as_str(), via.port), (host, port));
        assert_eq!(via.credentials.as_deref(), credentials);
        assert_eq!(discovery.fallback, Fallback::Exit);
    }
    let refusal = refusal(given(":%zz"));
    assert!(refusal.message.starts_with("invalid proxy address \":%zz\": "), "{refusal:?}");
    // The flag has no effect without `-discovery`.
    let alone = flag("discovery-proxy", ":%zz");
    assert!(validate(alone).unwrap().bootstrap().is_ok());
}

/// Covers every pair of sources, and all three.
#[test]
fn conflicting_sources_are_refused_with_both_sides() {
    let all = [
        ("initial-cluster", "a=http://h:1"),
        ("discovery", "https://d/t"),
        ("discovery-srv", "e.com"),
    ];
    for left_out in 0..=all.len() {
        let given: Vec<_> = all
            .iter()
            .enumerate()
            .filter(|(i, _)| *i != left_out)
            .map(|(_, given)| given)
            .collect();
        let settings =
            given.iter().fold(Settings::default(), |settings, (f, v)| settings.flag(f, *v));
        let refusal = refusal(settings);
        assert_eq!(
            refusal.message,
            "error verifying flags, multiple discovery or bootstrap flags are set. Choose one of \
             \"initial-cluster\", \"discovery\" or \"discovery-srv\""
        );
        assert!(given.iter().all(|(f, v)| refusal.hints[0].contains(&format!("-{f} is {v}"))));
        assert_eq!(refusal.code(), 1);
    }
    let mut settings = from_env("initial-cluster", "a=http://h:1");
    settings = settings.flag("discovery", "http://d/t");
    assert!(refusal(settings).hints[0].starts_with("ETCD_INITIAL_CLUSTER is a=http://h:1"));
}

#[test]
fn discovery_token_is_refused_for_an_existing_cluster() {
    let refusal =
        refusal(flag("discovery", "http://d/t").flag("initial-cluster-state", "existing"));
    assert_eq!(
        refusal.message,
        "discovery URL should not be set when joining existing initial cluster"
    );
}

const MALFORMED: [(&str, &str, &str); 10] = [
    ("initial-cluster-state", "%%%", "invalid value"),
    ("initial-cluster-state", "", "invalid value"),
    ("initial-cluster-form", "most", "invalid value"),
    ("initial-advertise-peer-urls", "", "URL scheme must be http or https: "),
    ("initial-advertise-peer-urls", "%%%", "URL scheme must be http or https: %%%"),
    ("discovery", "%%%", "URL scheme must be http or https: %%%"),
    ("discovery-srv", "%%%", "not a domain name"),
    ("discovery-srv-resolver", "localhost:53", "address localhost:53: expected IP:PORT"),
    ("discovery-srv-timeout", "1s", "parse error"),
    ("discovery-fallback", "%%%", "invalid value"),
];

#[test]
fn malformed_values_are_refused_only_at_bootstrap() {
    for (name, value, cause) in MALFORMED {
        let refused = refusal(flag(name, value));
        let expected = format!("invalid value {value:?} for flag -{name}: {cause}");
        assert_eq!((refused.message, refused.syntax), (expected, true));
        let refused = refusal(from_env(name, value));
        let expected = format!("invalid value {value:?} for {}: {cause}", variable_name(name));
        assert_eq!((refused.message, refused.syntax), (expected, false));
    }
}

#[test]
fn member_with_data_lists_the_ignored_flags() {
    let all = ["initial-", "discovery"].map(|prefix| {
        let of_first_start = flags::all().filter(|flag| flag.scope == Scope::FirstStart);
        of_first_start.map(|flag| flag.name).filter(move |name| name.starts_with(prefix))
    });
    let mut settings = flag("name", "n").flag("proxy", "on");
    for name in all.into_iter().flatten() {
        settings = settings.flag(name, "%%%");
    }
    let config = validate(settings).unwrap();
    let ignored: Vec<&str> = config.ignored_with_data().collect();
    let expected: Vec<&str> = [
        "discovery",
        "discovery-ca-file",
        "discovery-cacert",
        "discovery-cert",
        "discovery-dial-timeout",
        "discovery-endpoints",
        "discovery-fallback",
        "discovery-insecure-skip-tls-verify",
        "discovery-insecure-transport",
        "discovery-keepalive-time",
        "discovery-keepalive-timeout",
        "discovery-key",
        "discovery-password",
        "discovery-proxy",
        "discovery-request-timeout",
        "discovery-server-name",
        "discovery-srv",
        "discovery-srv-name",
        "discovery-srv-resolver",
        "discovery-srv-timeout",
        "discovery-token",
        "discovery-user",
        "initial-advertise-peer-urls",
        "initial-cluster",
        "initial-cluster-form",
        "initial-cluster-state",
        "initial-cluster-token",
        "proxy",
    ]
    .into();
    assert_eq!(ignored, expected);
    let _: String = config.bootstrap().unwrap_err().message;
}

#[test]
fn settings_are_printed_and_recorded_without_passwords() {
    let mut settings = flag("discovery", "http://user:hunter2@d/token")
        .flag("discovery-proxy", "\"user:hunter2,hunter2@proxy:1\"");
    settings.sanitize();
    let config = validate(settings).unwrap();
    let recorded = postcard::to_vec(&config).unwrap();
    let first = config.bootstrap().unwrap();
    let printed = std::format!("{config:?} {first:?} {}", String::from_utf8_lossy(&recorded));
    // The second is `user:hunter` in base64.
    assert!(!printed.contains("hunter2") && !printed.contains("dXNlcjpodW50ZX"), "{printed}");
    let MemberSource::Discovery(discovery) = first.members else { panic!("{first:?}") };
    assert_eq!(discovery.token.as_str(), "http://user:hunter2@d/token");
    let credentials = discovery.via.unwrap().credentials.unwrap();
    assert_eq!(credentials, "Basic dXNlcjpodW50ZXIyLGh1bnRlcjI=");
}
