//! The flags of etcd 0.4, as listed in etcd's clustering guide, and former names of later flags.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;

use once_cell::race::OnceBox;

use super::experimental::{PREFIX, RENAMED_HELP, gated, renamed};
use crate::config::feature_gates::FeatureGate;
use crate::config::grammar::Grammar;
use crate::config::{Flag, Scope};

const fn ignored(name: &'static str) -> Flag {
    Flag::text(name, "", "No longer supported; ignored with a warning.").with_scope(Scope::Ignored)
}

const fn removed(name: &'static str, value: &'static str) -> Flag {
    Flag::text(name, value, "No longer supported; use -initial-cluster.").with_scope(Scope::Gone)
}

const fn address(name: &'static str, help: &'static str) -> Flag {
    Flag::new(name, "HOST:PORT", Grammar::Address, "", help)
}

/// The flags of etcd 0.4, and the `experimental-` flags that etcd 3.6 replaced. Those that still have
/// an effect are translated to their successors.
pub const DEPRECATED: &[Flag] = &[
    address(
        "peer-addr",
        "Use -initial-advertise-peer-urls instead. Sets the only peer URL, and listens on its \
         port.",
    ),
    address(
        "addr",
        "Use -advertise-client-urls instead. Sets the only client URL, and listens on its port.",
    ),
    address(
        "peer-bind-addr",
        "Use -listen-peer-urls instead. Sets the only URL to listen on for peer traffic.",
    ),
    address(
        "bind-addr",
        "Use -listen-client-urls instead. Sets the only URL to listen on for client traffic.",
    ),
    removed("peers", "HOST:PORT,..."),
    removed("peers-file", "FILE"),
    ignored("cluster-active-size"),
    ignored("cluster-remove-delay"),
    ignored("cluster-sync-interval"),
    ignored("config"),
    ignored("force"),
    ignored("max-result-buffer"),
    ignored("max-retry-attempts"),
    ignored("peer-heartbeat-interval"),
    ignored("peer-election-timeout"),
    ignored("retry-interval"),
    ignored("snapshot"),
    ignored("v"),
    ignored("vv"),
    ignored("test.coverprofile"),
    ignored("test.outputdir"),
    renamed("experimental-backend-bbolt-freelist-type"),
    renamed("experimental-bootstrap-defrag-threshold-megabytes"),
    renamed("experimental-compact-hash-check-time"),
    renamed("experimental-compaction-batch-limit"),
    renamed("experimental-compaction-sleep-interval"),
    renamed("experimental-corrupt-check-time"),
    renamed("experimental-distributed-tracing-address"),
    renamed("experimental-distributed-tracing-instance-id"),
    renamed("experimental-distributed-tracing-sampling-rate"),
    renamed("experimental-distributed-tracing-service-name"),
    renamed("experimental-downgrade-check-time"),
    renamed("experimental-enable-distributed-tracing"),
    // Only the build of etcd in OpenShift has this name.
    renamed("experimental-max-learners"),
    renamed("experimental-memory-mlock"),
    renamed("experimental-peer-skip-client-san-verification"),
    renamed("experimental-snapshot-catchup-entries"),
    renamed("experimental-warning-apply-duration"),
    renamed("experimental-warning-unary-request-duration"),
    renamed("experimental-watch-progress-notify-interval"),
    gated(FeatureGate::InitialCorruptCheck, "Use the feature gate InitialCorruptCheck instead."),
    gated(FeatureGate::CompactHashCheck, "Use the feature gate CompactHashCheck instead."),
    gated(FeatureGate::LeaseCheckpoint, "Use the feature gate LeaseCheckpoint instead."),
    gated(
        FeatureGate::LeaseCheckpointPersist,
        "Use the feature gate LeaseCheckpointPersist instead.",
    ),
    gated(
        FeatureGate::StopGrpcServiceOnDefrag,
        "Use the feature gate StopGRPCServiceOnDefrag instead.",
    ),
    gated(
        FeatureGate::TxnModeWriteWithSharedBuffer,
        "Use the feature gate TxnModeWriteWithSharedBuffer instead.",
    ),
];

/// All former names, each with its successor.
pub(in crate::config) fn renamings() -> impl Iterator<Item = (&'static str, &'static str)> {
    let renamed = DEPRECATED.iter().filter(|flag| flag.help == RENAMED_HELP);
    renamed.filter_map(|flag| Some((flag.name, flag.name.strip_prefix(PREFIX)?)))
}

/// The name that `flag` had in earlier releases of etcd. Each read of a setting asks for it.
pub(in crate::config) fn former_name(flag: &str) -> Option<&'static str> {
    static BY_SUCCESSOR: OnceBox<BTreeMap<&str, &str>> = OnceBox::new();
    let table = || Box::new(renamings().map(|(former, successor)| (successor, former)).collect());
    BY_SUCCESSOR.get_or_init(table).get(flag).copied()
}
