//! Tests that access restrictions are either enforced or refused, from any source of settings.

use super::*;
use crate::base::tls::{AllowedCerts, TlsVersion};

fn validate_file(text: &str) -> Result<Config, Refusal> {
    let (mut settings, notices) = Settings::new().from_file("etcd.yml", text.as_bytes())?;
    assert_eq!(notices, [""; 0]);
    settings.sanitize();
    validate(settings)
}

#[test]
fn restrictions_in_a_file_are_enforced() {
    let config = validate_file(
        "tls-min-version: TLS1.3
enable-v2: false
enable-grpc-gateway: false
client-transport-security: {cert-file: c, key-file: k, trusted-ca-file: a, allowed-cn: [x, z]}
peer-transport-security: {cert-file: c, key-file: k, trusted-ca-file: a, allowed-hostname: [g, h]}",
    )
    .unwrap();
    let Security { client, peer, suites, .. } = &config.security;
    assert_eq!((client.demand, &client.allowed), (true, &AllowedCerts::CommonName("x,z".into())));
    assert_eq!((peer.demand, &peer.allowed), (true, &AllowedCerts::Host("g,h".into())));
    assert!(!suites.allows(TlsVersion::Tls12));
    let exposure = &config.exposure;
    assert_eq!((exposure.v2_keys, exposure.gateway), (V2Keys::Off, false));
    assert!(!exposure.certificates_name_users());
}

#[test]
fn misspelt_restriction_in_a_file_is_refused() {
    let read = |file: &str| Settings::new().from_file("f", file.as_bytes());
    for file in [
        "peer-transport-security: {allowed_cn: [x]}",
        "Client-Transport-Security: {clientCertAuth: yes}",
        "client-transport-security: {trusted-ca: a}",
        "client-transport-security: {peer-client-cert-auth: true}",
        "client_transport_security: {client-cert-auth: true}",
        "tls: {trusted-ca-file: a}",
        "allowed-hostname: h",
        "ENABLE_V2: off",
        "root-pasword-file: p",
    ] {
        assert!(read(file).unwrap_err().message.contains("line 1: the key"), "{file}");
    }
    for file in [
        "client-transport-security: {client_cert_auth: false, allowed_cn: [], server-name: x}",
        "peer-transport-security: {trusted_ca_file: null}",
        "data_dir: d\nproxy-timeout: 5",
    ] {
        assert!(read(file).unwrap().1[0].starts_with("unknown keys"), "{file}");
    }
}

#[test]
fn restriction_beside_a_file_is_enforced_or_refused() {
    let read = |name, value: &str, file: &str| {
        let mut settings = Settings::new();
        settings.take_environment([(variable_name(name), value.into())], |_| true);
        settings.from_file("f", file.as_bytes()).map(|(settings, _)| settings)
    };
    for (name, value, weaker) in [
        ("client-cert-auth", "'true'", "false"),
        ("peer-client-cert-auth", "1", "false"),
        ("trusted-ca-file", "a", "b"),
        ("peer-ca-file", "a", "b"),
        ("client-crl-file", "a", "b"),
        ("client-cert-allowed-cn", "a", "a,b"),
        ("peer-cert-allowed-hostname", "a", "a,b"),
        ("enable-grpc-gateway", "false", "true"),
        ("status-page", "false", "true"),
        ("host-whitelist", "a", "'*'"),
        ("tls-min-version", "TLS1.3", "TLS1.2"),
        ("proxy", "readonly", "'on'"),
    ] {
        for file in [String::new(), alloc::format!("{name}: {weaker}")] {
            let refusal = read(name, value, &file).unwrap_err();
            assert!(refusal.message.starts_with(&variable_name(name)), "{refusal:?}");
            let line = refusal.hints[1].split_once(": ").unwrap().1;
            assert!(read(name, value, line).is_ok(), "{line}");
        }
    }
    for (name, value) in [("root-password-file", "p"), ("enable-v2", "false")] {
        assert_eq!(read(name, value, "").unwrap().text(name), Some(value));
        assert!(read(name, value, &alloc::format!("{name}: true")).is_err());
    }
    for flag in flags::all() {
        assert!(read(flag.name, flag.default, "").is_ok(), "{}", flag.name);
    }
    assert!(read("cors", "http://a", "").is_ok() && read("cors", "http://a", "cors: '*'").is_err());
}

#[test]
fn misspelt_restricting_variable_is_refused_unless_its_flag_is_set() {
    let check = |mut settings: Settings, name: &str, value: &str| {
        settings.take_environment([(name.into(), value.into())], |_| true).check(&settings)
    };
    for (name, value, meant) in [
        ("ETCD_CLIENT_CERT_AUHT", "'true'", "client-cert-auth"),
        ("ETCD_TRUSTED_CA", "ca.pem", "trusted-ca-file"),
        ("ETCD_PEER_CAFILE", "ca.pem", "peer-trusted-ca-file"),
        ("ETCD_ENABLEV2", "false", "enable-v2"),
    ] {
        assert!(check(Settings::new(), name, value).unwrap_err().message.contains(name));
        assert_eq!(check(flag(meant, value), name, value), Ok(()), "{name}");
    }
    // Clients, images and Kubernetes Services set such variables.
    for (name, value) in [
        ("ETCD_CLIENT_CERT", "client.pem"),
        ("ETCD_CLIENT_PORT", "tcp://10.0.0.1:2379"),
        ("ETCD_PROXY_SERVICE_HOST", "10.0.0.1"),
        ("ETCD_CA_CERT_FILE", "ca.pem"),
        ("ETCD_CLIENT_CERT_AUHT", "false"),
        ("ETCD_INITAL_CLUSTER", "a=http://a:1"),
    ] {
        assert_eq!(check(Settings::new(), name, value), Ok(()), "{name}");
    }
}

#[test]
fn restrictions_that_cannot_be_enforced_are_refused() {
    for file in [
        "listen-client-http-urls: http://localhost:2379",
        "tls-min-version: TLS1.1",
        "enable-v2: true\nv2-deprecation: write-only",
        "peer-transport-security: {trusted-ca-file: a, allowed-cn: ['Acme, Inc']}",
        "client-transport-security: {allowed-cn: [x]}",
    ] {
        assert!(validate_file(file).is_err(), "{file}");
    }
}

#[test]
fn every_restriction_of_etcd_has_a_variable_with_an_effect() {
    for name in [
        "ca-file",
        "cipher-suites",
        "client-cert-allowed-hostname",
        "client-cert-auth",
        "client-crl-file",
        "cors",
        "enable-grpc-gateway",
        "enable-v2",
        "host-whitelist",
        "listen-client-http-urls",
        "peer-ca-file",
        "peer-cert-allowed-cn",
        "peer-cert-allowed-hostname",
        "peer-client-cert-auth",
        "peer-crl-file",
        "peer-trusted-ca-file",
        "proxy",
        "strict-reconfig-check",
        "tls-max-version",
        "tls-min-version",
        "trusted-ca-file",
        "v2-deprecation",
    ] {
        let mut settings = Settings::new();
        settings.take_environment([(variable_name(name), "x".into())], |_| true);
        assert_eq!(settings.text(name), Some("x"), "{name}");
        let scope = flags::find(name).unwrap().scope;
        assert!(matches!(scope, Scope::Always | Scope::Missing { .. }), "{name}");
    }
}

#[test]
fn v2_keys_are_off_once_they_are_deprecated() {
    let v2_keys = |name, value| validate(flag(name, value)).unwrap().exposure.v2_keys;
    assert_eq!(v2_keys("v2-deprecation", "not-yet"), V2Keys::Default);
    assert_eq!(v2_keys("v2-deprecation", "write-only"), V2Keys::Off);
    assert_eq!(v2_keys("enable-v2", "true"), V2Keys::On);
}
