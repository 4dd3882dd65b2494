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
    let exposure = config.exposure();
    assert_eq!((exposure.v2_keys, exposure.gateway), (V2Keys::Off, false));
    assert!(!exposure.certificates_name_users());
}

#[test]
fn configuration_file_counts_as_a_setting_of_etcd_3() {
    let file = "peer-transport-security: {cert-file: c, key-file: k, trusted-ca-file: a}";
    assert!(validate_file(file).unwrap().security.peer.demand);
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
    let v2_keys = |name, value| validate(flag(name, value)).unwrap().exposure().v2_keys;
    assert_eq!(v2_keys("v2-deprecation", "not-yet"), V2Keys::Default);
    assert_eq!(v2_keys("v2-deprecation", "write-only"), V2Keys::Off);
    assert_eq!(v2_keys("enable-v2", "true"), V2Keys::On);
}
