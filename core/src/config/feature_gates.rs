//! The table of etcd's feature gates.

use super::{Flag, Scope};

pub(super) const FLAGS: &[Flag] = &[Flag::text(
    FLAG,
    "NAME=BOOL,...",
    "List of etcd's feature gates to turn on or off, such as InitialCorruptCheck=true. The flag \
         may be repeated.",
)];

/// The name of the flag.
pub(super) const FLAG: &str = "feature-gates";

/// A feature gate of etcd 3.6 or 3.7. Its number is its index in [`GATES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FeatureGate {
    InitialCorruptCheck,
    CompactHashCheck,
    SetMemberLocalAddr,
    LeaseCheckpoint,
    LeaseCheckpointPersist,
    StopGrpcServiceOnDefrag,
    TxnModeWriteWithSharedBuffer,
    FastLeaseKeepAlive,
    PriorityRequest,
}

/// The definition of a feature gate.
#[derive(Clone, Copy, Debug)]
pub(super) struct GateSpec {
    pub(super) gate: FeatureGate,
    pub(super) name: &'static str,
    /// [`ALL_ALPHA`] or [`ALL_BETA`].
    pub(super) stage: &'static str,
    /// Quorate's default, which may differ from etcd's.
    pub(super) default: bool,
    pub(super) former_flag: Option<&'static str>,
    /// [`Scope::Always`] if the gate works, otherwise [`Scope::NoEffect`].
    pub(super) scope: Scope,
}

/// These two names set all gates of a stage that are not named themselves.
pub(super) const ALL_ALPHA: &str = "AllAlpha";
pub(super) const ALL_BETA: &str = "AllBeta";

const CHECKPOINTS: Scope =
    Scope::NoEffect { why: "the remaining TTL of long leases is always kept" };

/// All gates. Source: etcd's `server/features/etcd_features.go`.
pub(super) const GATES: [GateSpec; 9] = [
    GateSpec {
        gate: FeatureGate::InitialCorruptCheck,
        name: "InitialCorruptCheck",
        stage: ALL_ALPHA,
        default: false,
        former_flag: Some("experimental-initial-corrupt-check"),
        scope: Scope::Always,
    },
    GateSpec {
        gate: FeatureGate::CompactHashCheck,
        name: "CompactHashCheck",
        stage: ALL_ALPHA,
        default: false,
        former_flag: Some("experimental-compact-hash-check-enabled"),
        scope: Scope::Always,
    },
    GateSpec {
        gate: FeatureGate::SetMemberLocalAddr,
        name: "SetMemberLocalAddr",
        stage: ALL_ALPHA,
        default: false,
        former_flag: None,
        scope: Scope::Always,
    },
    GateSpec {
        gate: FeatureGate::LeaseCheckpoint,
        name: "LeaseCheckpoint",
        stage: ALL_ALPHA,
        default: false,
        former_flag: Some("experimental-enable-lease-checkpoint"),
        scope: CHECKPOINTS,
    },
    GateSpec {
        gate: FeatureGate::LeaseCheckpointPersist,
        name: "LeaseCheckpointPersist",
        stage: ALL_ALPHA,
        default: false,
        former_flag: Some("experimental-enable-lease-checkpoint-persist"),
        scope: CHECKPOINTS,
    },
    GateSpec {
        gate: FeatureGate::StopGrpcServiceOnDefrag,
        name: "StopGRPCServiceOnDefrag",
        stage: ALL_ALPHA,
        default: false,
        former_flag: Some("experimental-stop-grpc-service-on-defrag"),
        scope: Scope::NoEffect { why: "defragmentation does not block requests" },
    },
    GateSpec {
        gate: FeatureGate::TxnModeWriteWithSharedBuffer,
        name: "TxnModeWriteWithSharedBuffer",
        stage: ALL_BETA,
        default: true,
        former_flag: Some("experimental-txn-mode-write-with-shared-buffer"),
        scope: Scope::NoEffect { why: "transactions copy no buffer" },
    },
    GateSpec {
        gate: FeatureGate::FastLeaseKeepAlive,
        name: "FastLeaseKeepAlive",
        stage: ALL_BETA,
        default: true,
        former_flag: None,
        scope: Scope::NoEffect { why: "there is only one way to renew a lease" },
    },
    GateSpec {
        gate: FeatureGate::PriorityRequest,
        name: "PriorityRequest",
        stage: ALL_ALPHA,
        default: false,
        former_flag: None,
        scope: Scope::NoEffect { why: "the limits for clients never delay the expiry of a lease" },
    },
];

/// Whether a flag is the former flag of a gate.
pub(super) fn is_former_flag(flag: &str) -> bool {
    GATES.iter().any(|spec| spec.former_flag == Some(flag))
}
