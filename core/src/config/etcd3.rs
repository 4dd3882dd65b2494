//! Detects whether a member was configured for etcd 3 or etcd 2, which read some flags differently.

use super::{Settings, ValueSource, flags};
use crate::storage::provenance::Provenance;

/// The flags that etcd 3 added, besides those of [`flags::V3`] and the `experimental-` ones.
/// `-log-format` is left out: Quorate had it first, so it does not point to etcd 3.
const ADDED_IN_ETCD_3: &[&str] = &[
    "auto-tls",
    "cipher-suites",
    "client-cert-allowed-hostname",
    "client-cert-file",
    "client-crl-file",
    "client-key-file",
    "config-file",
    "discovery-cacert",
    "discovery-cert",
    "discovery-dial-timeout",
    "discovery-endpoints",
    "discovery-insecure-skip-tls-verify",
    "discovery-insecure-transport",
    "discovery-keepalive-time",
    "discovery-keepalive-timeout",
    "discovery-key",
    "discovery-password",
    "discovery-request-timeout",
    "discovery-srv-name",
    "discovery-token",
    "discovery-user",
    "enable-log-rotation",
    "enable-v2",
    "host-whitelist",
    "initial-election-tick-advance",
    "listen-client-http-urls",
    "listen-metrics-urls",
    "log-level",
    "log-output",
    "log-outputs",
    "log-rotation-config-json",
    "logger",
    "max-learners",
    "max-request-bytes",
    "metrics",
    "peer-auto-tls",
    "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname",
    "peer-client-cert-file",
    "peer-client-key-file",
    "peer-crl-file",
    "peer-skip-client-san-verification",
    "pre-vote",
    "quota-backend-bytes",
    "raft-read-timeout",
    "raft-write-timeout",
    "self-signed-cert-validity",
    "snapshot-catchup-entries",
    "socket-reuse-address",
    "socket-reuse-port",
    "tls-max-version",
    "tls-min-version",
    "unsafe-no-fsync",
    "v2-deprecation",
    "warning-apply-duration",
    "warning-unary-request-duration",
];

/// The flags of [`flags::V3`] that etcd 2.3 had.
const V3_FLAGS_IN_ETCD_2: [&str; 3] =
    ["experimental-auto-compaction-retention", "experimental-gRPC-addr", "experimental-v3demo"];

pub(super) fn is_new_in_etcd_3(name: &str) -> bool {
    let is_v3_flag =
        name.starts_with("experimental-") || flags::V3.iter().any(|flag| flag.name == name);
    ADDED_IN_ETCD_3.contains(&name) || is_v3_flag && !V3_FLAGS_IN_ETCD_2.contains(&name)
}

impl Settings {
    /// Whether etcd 3's semantics apply: the data is from etcd 3, or etcd 2 could not have started
    /// with these settings. With data of an earlier Quorate release, etcd 2's semantics apply.
    pub(super) fn follows_etcd_3(&self) -> bool {
        match self.provenance() {
            Some(Provenance::EarlierRelease) => false,
            Some(Provenance::Etcd3) => true,
            Some(Provenance::Current) | None => self.iter().any(|(name, given)| {
                matches!(given.source, ValueSource::File { .. }) || is_new_in_etcd_3(name)
            }),
        }
    }
}
