//! The flags of etcd 0.4, as listed in etcd's clustering guide, and former names of later flags.
//!
//! A former name copies the format, the default and the scope of its successor. Code asks only for the
//! successor: [`Settings`](super::Settings) falls back to the former name.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;

use once_cell::race::OnceBox;

use super::feature_gates::{FeatureGate, GATES};
use super::grammar::Grammar;
use super::{Flag, Scope, TOPICS};

const PREFIX: &str = "experimental-";
const RENAMED_HELP: &str = "Former name of the flag without 'experimental-'.";

const fn ignored(name: &'static str) -> Flag {
    Flag::text(name, "", "No longer supported; ignored with a warning.").with_scope(Scope::Ignored)
}

const fn removed(name: &'static str, value: &'static str) -> Flag {
    Flag::text(name, value, "No longer supported; use -initial-cluster.").with_scope(Scope::Gone)
}

const fn address(name: &'static str, help: &'static str) -> Flag {
    Flag::new(name, "HOST:PORT", Grammar::Address, "", help)
}

/// The former name of a flag. The build fails if there is no flag without the prefix.
const fn renamed(name: &'static str) -> Flag {
    let (_, successor) = name.split_at(PREFIX.len());
    let (mut topic, mut row) = (0, 0);
    loop {
        let (_, flags) = TOPICS[topic];
        if row == flags.len() {
            (topic, row) = (topic + 1, 0);
        } else if flags[row].name.eq_ignore_ascii_case(successor) {
            return Flag { name, help: RENAMED_HELP, ..flags[row] };
        } else {
            row += 1;
        }
    }
}

/// The flag that a feature gate replaced.
const fn gated(gate: FeatureGate, help: &'static str) -> Flag {
    let spec = &GATES[gate as usize];
    let Some(name) = spec.former_flag else { panic!("the gate replaced no flag") };
    let flag = if spec.default { Flag::switch_on(name, help) } else { Flag::switch(name, help) };
    flag.with_scope(spec.scope)
}

/// The flags of etcd 0.4, and the `experimental-` flags that etcd 3.6 replaced. Those that still have
/// an effect are translated to their successors.
pub(super) const FLAGS: &[Flag] = &[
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
pub(super) fn renamings() -> impl Iterator<Item = (&'static str, &'static str)> {
    let renamed = FLAGS.iter().filter(|flag| flag.help == RENAMED_HELP);
    renamed.filter_map(|flag| Some((flag.name, flag.name.strip_prefix(PREFIX)?)))
}

/// The name that `flag` had in earlier releases of etcd. Each read of a setting asks for it.
pub(super) fn former_name(flag: &str) -> Option<&'static str> {
    static BY_SUCCESSOR: OnceBox<BTreeMap<&str, &str>> = OnceBox::new();
    let table = || Box::new(renamings().map(|(former, successor)| (successor, former)).collect());
    BY_SUCCESSOR.get_or_init(table).get(flag).copied()
}
