//! Tests the syntax and the sanitizing of single flag values.

use std::format;

use proptest::prelude::*;

use super::*;

#[test]
fn invalid_values_are_syntax_errors() {
    let table = [
        ("election-timeout", "x", "parse error"),
        ("election-timeout", "", "parse error"),
        ("heartbeat-interval", "-1", "parse error"),
        ("snapshot-count", "99999999999999999999", "value out of range"),
        ("listen-peer-urls", "", "URL scheme must be http or https: "),
        ("advertise-client-urls", "http://h:1,", "URL scheme must be http or https: "),
        ("proxy", "foo", "invalid value"),
        ("log-format", "xml", "invalid value"),
    ];
    for (name, value, cause) in table {
        let refusal = validate(flag(name, value)).unwrap_err();
        assert_eq!(refusal.message, format!("invalid value {value:?} for flag -{name}: {cause}"));
        assert_eq!(refusal.code(), 2);
        assert!(!refusal.hints.is_empty());
        let refusal = validate(from_env(name, value)).unwrap_err();
        let expected = format!("invalid value {value:?} for {}: {cause}", variable_name(name));
        assert_eq!((refusal.message.as_str(), refusal.code()), (expected.as_str(), 1));
    }
}

#[test]
fn booleans_follow_go_syntax() {
    let yes = ["1", "t", "T", "true", "TRUE", "True"];
    for value in yes {
        assert!(validate(flag("force-new-cluster", value)).unwrap().role.force_new_cluster);
    }
    for value in ["0", "f", "F", "false", "FALSE", "False"] {
        assert!(!validate(flag("force-new-cluster", value)).unwrap().role.force_new_cluster);
    }
    for value in ["", "yes", "tRUE", "2", " true"] {
        let refusal = validate(flag("force-new-cluster", value)).unwrap_err();
        let expected =
            format!("invalid boolean value {value:?} for -force-new-cluster: parse error");
        assert_eq!((refusal.message.as_str(), refusal.code()), (expected.as_str(), 2));
    }
}

#[test]
fn discovery_urls_have_a_host_and_may_have_a_path() {
    for good in ["https://discovery.etcd.io/3e86", "HTTP://h:1/v2/keys/x?a", "http://u:p@h/"] {
        assert_eq!(Grammar::Service.check(good), Ok(()), "{good}");
    }
    for bad in ["", "foo", "ftp://h/t", "http:h/t", "http:///t", "http://", "http://h/a b"] {
        assert!(Grammar::Service.check(bad).is_err(), "{bad}");
    }
}

#[test]
fn origins_have_a_scheme_and_a_host_and_no_path() {
    for good in ["", "*", "http://a.test", "https://a.test:1, http://[::1]:2,", "app://x"] {
        assert_eq!(Grammar::Origins.check(good), Ok(()), "{good}");
    }
    for bad in ["a.test", "http://", "://a", "http://a/", "http://a/b", "http://u@a", "*,x"] {
        assert!(Grammar::Origins.check(bad).is_err(), "{bad}");
    }
    let config = validate(flag("cors", "http://a.test, http://b.test")).unwrap();
    assert_eq!(config.gate.origins, ["http://a.test", "http://b.test"]);
    assert_eq!(config.gate.hosts, [""; 0]);
}

/// Values as Docker passes them on from a file of variables, and as people copy them into one.
#[test]
fn pasted_values_are_sanitized() {
    let mut settings = from_env("name", "\"infra0\"").flag("initial-cluster-state", "Existing");
    for (flag, text) in
        [("initial-cluster-token", "'t'\r"), ("discovery", "\"\""), ("force-new-cluster", "TRUE")]
    {
        settings.set(flag, GivenValue { text: text.into(), source: ValueSource::Environment });
    }
    let line = settings.sanitize().unwrap();
    assert_eq!(
        line,
        "ETCD_DISCOVERY, ETCD_INITIAL_CLUSTER_TOKEN, ETCD_NAME read without a carriage return (U+000D), the \
         quotation mark \" (U+0022), the quotation mark ' (U+0027)"
    );
    assert_eq!(settings.literal_dir().as_deref(), Some("\"infra0\".quorate"));
    assert_eq!(settings.sanitize(), None);
    let config = validate(settings).unwrap();
    assert_eq!((config.name.as_str(), config.data_dir.as_str()), ("infra0", "infra0.quorate"));
    let bootstrap = config.bootstrap().unwrap();
    assert_eq!(bootstrap.token, "t");
    assert!(matches!(bootstrap.members, MemberSource::Existing(_)));
}

/// Scripts pass variables that are not set.
#[test]
fn empty_value_is_unset_except_for_initial_cluster() {
    let mut settings = flag("discovery", "").flag("data-dir", "").flag("initial-cluster", "");
    assert_eq!(settings.sanitize(), None);
    let given: Vec<&str> = settings.iter().map(|(flag, _)| flag).collect();
    assert_eq!(given, ["initial-cluster"]);
}

#[test]
fn ambiguous_value_is_refused_and_names_the_character() {
    let mut settings = from_env("name", "\"infra0");
    settings.sanitize();
    let refusal = validate(settings).unwrap_err();
    assert_eq!(
        refusal.message,
        "invalid value \"\\\"infra0\" for ETCD_NAME: it is unclear whether the value includes the \
         quotation mark \" (U+0022)"
    );
    assert_eq!(refusal.hints.len(), 2);
    // Bootstrap flags are checked only at the first start.
    let mut settings = from_env("initial-cluster-token", "t # ours");
    settings.sanitize();
    let refusal = validate(settings).unwrap().bootstrap().unwrap_err();
    assert!(refusal.message.contains("the character # (U+0023)"), "{refusal:?}");
    // The refusal of an invalid value names its odd characters.
    let refusal = validate(flag("election-timeout", "1\u{2013}2")).unwrap_err();
    assert_eq!(refusal.hints[0], "the value contains the character \u{2013} (U+2013)");
}

/// Earlier releases treated the quotation marks as part of the directory name.
#[test]
fn data_dir_under_the_unsanitized_name_is_refused() {
    let mut settings = from_env("data-dir", "\"/srv/a\"");
    assert_eq!(settings.literal_dir(), None);
    settings.sanitize();
    let dir = settings.literal_dir().unwrap();
    assert_eq!(dir, "\"/srv/a\"");
    settings.literal_dir_found(dir);
    let refusal = validate(settings).unwrap_err();
    assert!(refusal.message.contains("\"/srv/a\"") && refusal.hints[1].contains("rename"));
}

#[test]
fn max_request_bytes_only_raises_the_body_limit() {
    let bytes = |value: &str| validate(flag("max-request-bytes", value)).unwrap().limits.body_bytes;
    let default = ClientLimits::default().body_bytes;
    assert_eq!([bytes("1572864"), bytes("33554432")], [default, 33_554_432]);
    let both = flag("max-request-bytes", "33554432").flag("max-body-bytes", "1000");
    assert_eq!(validate(both).unwrap().limits.body_bytes, 1000);
}

#[test]
fn limits_below_their_minimum_are_refused() {
    let limits = validate(flag("max-url-bytes", "100")).unwrap().limits;
    assert_eq!(limits, ClientLimits { url_bytes: 100, ..ClientLimits::default() });
    for (name, value, min) in [
        ("max-client-connections", "0", "1"),
        ("max-header-bytes", "8191", "8192"),
        ("header-timeout", "0", "1"),
    ] {
        let refusal = validate(flag(name, value)).unwrap_err();
        let expected = format!("error verifying flags, -{name} should be at least {min}");
        assert!(refusal.message.starts_with(&expected), "{}", refusal.message);
    }
}

#[test]
fn domains_consist_of_labels() {
    let long = format!("{}.com", "a".repeat(64));
    for good in ["example.com", "example.com.", "a", "_x.y-z.1", &"a.".repeat(126)] {
        assert_eq!(Grammar::Domain.check(good), Ok(()), "{good}");
    }
    for bad in ["", ".", "a..b", "http://a", "a b", "%%%", &long, &"a.".repeat(128)] {
        assert!(Grammar::Domain.check(bad).is_err(), "{bad}");
    }
}

fn some_value() -> impl Strategy<Value = String> {
    prop_oneof![
        "\\PC{0,20}",
        "(http|https|ftp)?(://)?[a-c0-9.:%@/?\\[\\]]{0,20}",
        "[0-9]{0,22}",
        "[\"' ,=#\r\u{feff}\u{201c}\u{201d}\u{2013}a]{0,9}",
        Just("true".to_string()),
        Just("existing".to_string()),
        "[a-c]=http://h:[0-9]{1,3}(,[a-c]=http://h:[0-9]{1,3}){0,3}",
    ]
}

proptest! {
    /// No settings make the checks panic, and every refusal has a remedy.
    #[test]
    fn any_settings_are_accepted_or_refused_with_a_remedy(
        given in proptest::collection::vec(
            (proptest::sample::select(flags::all().collect::<Vec<_>>()), some_value(), any::<bool>()),
            0..6,
        ),
    ) {
        let mut settings = Settings::default();
        for (flag, text, environment) in given {
            let source = if environment { ValueSource::Environment } else { ValueSource::Flag };
            settings.set(flag.name, GivenValue { text, source });
        }
        settings.sanitize();
        settings.notices();
        let result = validate(settings).and_then(|config| config.bootstrap());
        if let Err(refusal) = result {
            prop_assert!(!refusal.hints.is_empty(), "{refusal:?}");
        }
    }
}
