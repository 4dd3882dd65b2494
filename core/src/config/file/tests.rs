//! Tests the parsing of etcd's YAML configuration file.

use super::*;

fn read(text: &str) -> Result<(Settings, Vec<String>), Refusal> {
    Settings::new().from_file("etcd.yml", text.as_bytes())
}

fn value(text: &str, flag: &str) -> Option<String> {
    let (settings, notices) = read(text).unwrap();
    assert!(notices.iter().all(|notice| notice.contains("sets nothing")), "{text}: {notices:?}");
    settings.text(flag).map(String::from)
}

/// The keys and values of the sample that comes with etcd 3.4.
const SAMPLE: &str = "
name: 'default'
data-dir:
wal-dir:
snapshot-count: 10000
heartbeat-interval: 100
election-timeout: 1000
quota-backend-bytes: 0
listen-peer-urls: http://localhost:2380
listen-client-urls: http://localhost:2379
max-snapshots: 5
max-wals: 5
cors:
initial-advertise-peer-urls: http://localhost:2380
advertise-client-urls: http://localhost:2379
discovery:
discovery-fallback: 'proxy'
discovery-proxy:
discovery-srv:
initial-cluster:
initial-cluster-token: 'etcd-cluster'
initial-cluster-state: 'new'
strict-reconfig-check: false
enable-v2: true
enable-pprof: true
proxy: 'off'
proxy-failure-wait: 5000
proxy-refresh-interval: 30000
proxy-dial-timeout: 1000
proxy-write-timeout: 5000
proxy-read-timeout: 0

client-transport-security:
  # without TLS
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false

peer-transport-security:
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false

debug: false
logger: zap
log-outputs: [stderr]
force-new-cluster: false
auto-compaction-mode: periodic
auto-compaction-retention: \"1\"
";

#[test]
fn etcd_sample_file_is_valid() {
    let (settings, notices) = read(SAMPLE).unwrap();
    assert_eq!(notices, [""; 0]);
    assert_eq!(settings.text("data-dir"), None);
    let source = ValueSource::File { line: 5 };
    assert_eq!(
        settings.given("snapshot-count"),
        Some(&GivenValue { text: "10000".into(), source })
    );
    assert!(settings.logging().json);
    let config = crate::config::Config::validate(settings, [0; 32]).unwrap();
    assert!(!config.role.strict_reconfig_check);
    config.bootstrap().unwrap();
}

#[test]
fn tls_sections_map_to_client_and_peer_flags() {
    let text = "
client-transport-security: {cert-file: c, client-cert-auth: true, crl-file: r}
peer-transport-security:
  cert-file: pc
  client-cert-auth: yes
  peer-key-file: pk
  cert-allowed-cn: n
";
    for (flag, expected) in [
        ("cert-file", "c"),
        ("client-cert-auth", "true"),
        ("client-crl-file", "r"),
        ("peer-cert-allowed-cn", "n"),
        ("peer-cert-file", "pc"),
        ("peer-client-cert-auth", "true"),
        ("peer-key-file", "pk"),
    ] {
        assert_eq!(value(text, flag).as_deref(), Some(expected), "{flag}");
    }
    assert_eq!(value("client-transport-security:\n", "cert-file"), None);
}

#[test]
fn values_follow_yaml_syntax() {
    for (text, flag, expected) in [
        ("name: infra0 # the first", "name", Some("infra0")),
        ("name: \"infra #0\"", "name", Some("infra #0")),
        ("name: 007", "name", Some("007")),
        ("Name: infra0", "name", Some("infra0")),
        ("name:", "name", None),
        ("name: ~", "name", None),
        ("name: ''", "name", None),
        ("name: 'null'", "name", Some("null")),
        ("debug: True", "debug", Some("True")),
        ("debug: on", "debug", Some("true")),
        ("proxy: off", "proxy", Some("off")),
        ("snapshot-count: 10_000", "snapshot-count", Some("10000")),
        ("log-outputs: [stderr, 'a.log']", "log-outputs", Some("stderr,a.log")),
        ("log-outputs:\n- stdout\n", "log-outputs", Some("stdout")),
        (
            "initial-cluster: >-\n  a=http://h:1,\n  b=http://h:2\n",
            "initial-cluster",
            Some("a=http://h:1, b=http://h:2"),
        ),
        ("{\n\t\"name\": \"infra0\",\n\t\"debug\": true\n}\n", "name", Some("infra0")),
        ("\u{feff}---\r\nname: infra0\r\n...\r\n", "name", Some("infra0")),
        ("name: a\n---\nname: b\n", "name", Some("a")),
        ("name: &n a\ndata-dir: *n\n", "data-dir", Some("a")),
        ("name: &a a\nhost-whitelist: &b [*a, b]\ncors: *b", "cors", Some("a,b")),
        (
            "client-transport-security: &t {key-file: k}\npeer-transport-security: *t",
            "peer-key-file",
            Some("k"),
        ),
        ("<<: [&a {name: a}, *a, {name: b}]", "name", Some("a")),
        ("name: b\n<<: {name: a}", "name", Some("b")),
        ("quota-backend-bytes: 8.589934592e+09", "quota-backend-bytes", Some("8589934592")),
        ("snapshot-count: 0.0", "snapshot-count", Some("0")),
        ("snapshot-count: 1.5", "snapshot-count", Some("1.5")),
        ("name: 1e3", "name", Some("1e3")),
        ("name: a\nname: b\n", "name", Some("b")),
    ] {
        assert_eq!(value(text, flag).as_deref(), expected, "{text}");
    }
}

#[test]
fn utf16_files_are_decoded() {
    let text = "\u{feff}name: ü\r\n";
    let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
    for bytes in [little, big] {
        let (settings, _) = Settings::new().from_file("f", &bytes).unwrap();
        assert_eq!(settings.text("name"), Some("ü"));
    }
    let refusal = Settings::new().from_file("f", b"name: \xfc").unwrap_err();
    assert!(refusal.message.contains("not valid UTF-8"), "{refusal:?}");
}

#[test]
fn unknown_keys_are_reported_with_suggestions() {
    let text = "name: a\ndata_dir: /srv\nversion: 3\nclient-transport-security:\n  ca: x\n";
    let (settings, notices) = read(text).unwrap();
    assert_eq!(settings.text("name"), Some("a"));
    assert_eq!(
        notices,
        ["unknown keys in the configuration file etcd.yml: data_dir (line 2, perhaps data-dir), \
          version (line 3), ca (line 5)"]
    );
}

#[test]
fn other_settings_are_ignored_with_a_notice() {
    let mut flags = Settings::new().flag("config-file", "f").flag("name", "x");
    let text = "/srv".into();
    let source = ValueSource::Environment;
    flags.set("data-dir", GivenValue { text, source });
    assert_eq!(flags.config_file(), Some("f"));
    let (settings, notices) = flags.from_file("f", b"debug: false").unwrap();
    assert_eq!((settings.text("name"), settings.text("data-dir")), (None, None));
    assert_eq!(notices, ["ETCD_DATA_DIR, -name ignored: only the configuration file f is used"]);
    let (_, notices) = read("# nothing\n").unwrap();
    assert_eq!(notices, ["the configuration file etcd.yml sets nothing: the defaults apply"]);
}

#[test]
fn malformed_file_is_refused_with_its_line() {
    for (text, line, cause) in [
        ("name infra0", 1, "KEY: VALUE"),
        ("- name: a", 1, "KEY: VALUE"),
        ("name: a\n\tdata-dir: b\n", 2, ""),
        ("name: 'a\n", 1, ""),
        ("a: [b\nname: c", 2, ""),
        ("name: a\nsnapshot-count: 010\n", 2, "octal"),
        ("name:\n  first: a\n", 1, "not a mapping"),
        ("client-transport-security: on\n", 1, "must be a mapping"),
        ("name: a\ndata-dir: *n\n", 2, "anchor"),
        ("cors: &n [*n]", 1, "contains it"),
        ("<<: a", 1, "takes a mapping"),
        ("cors: [[a]]", 1, "scalar values"),
        ("a: {b: {c: d}}", 1, "nesting is too deep"),
        ("[a]: b", 1, ""),
    ] {
        let refusal = read(text).unwrap_err();
        let start = "cannot read the configuration file etcd.yml: line ";
        let rest = refusal.message.strip_prefix(start).unwrap_or_else(|| panic!("{refusal:?}"));
        let (at, reason) = rest.split_once(": ").unwrap();
        assert!(at == line.to_string() && reason.contains(cause), "{text:?}: {refusal:?}");
        assert!(!refusal.hints.is_empty() && refusal.code() == 1);
    }
}

#[test]
fn invalid_value_is_refused_with_its_line() {
    let (settings, _) = read("name: a\nelection-timeout: 1s\n").unwrap();
    let refusal = crate::config::Config::validate(settings, [0; 32]).unwrap_err();
    let expected = "invalid value \"1s\" for election-timeout in line 2 of the configuration file: parse error";
    assert_eq!((refusal.message.as_str(), refusal.code()), (expected, 1));
}

#[test]
fn aliases_and_merges_cannot_exhaust_the_memory_or_the_stack() {
    let doubling = (0..30).map(|it| format!("x: &a{} {{<<: [*a{it}, *a{it}]}}\n", it + 1));
    let doubling = format!("x: &a0 {{}}\n{}", doubling.collect::<String>());
    let nested = "{<<: ".repeat(200) + "{}" + &"}".repeat(200);
    for (text, cause) in [(doubling, "too many values"), (nested, "too deep")] {
        let message = read(&text).unwrap_err().message;
        assert!(message.contains(cause), "{message}");
    }
}
