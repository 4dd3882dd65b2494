//! The flags for parts of etcd that Quorate does not have.
//!
//! Users who move from etcd have them in their unit files. Those that neither restrict access nor
//! protect data are accepted, and have no effect.

use super::grammar::Grammar;
use super::{Flag, Scope};

const DATABASE: &str = "the v3 keys are not in a database like etcd's";
const TRACING: &str = "this server exports no OpenTelemetry traces";
const EXPERIMENT: &str = "the client port serves the v3 API";

pub(super) const FLAGS: &[Flag] = &[
    Flag::duration(
        "backend-batch-interval",
        "",
        "Maximum time between two commits of etcd's database.",
    )
    .without_effect(DATABASE),
    Flag::integer(
        "backend-batch-limit",
        "0",
        "Maximum number of operations between two commits of etcd's database.",
    )
    .without_effect(DATABASE),
    Flag::new(
        "backend-bbolt-freelist-type",
        "TYPE",
        Grammar::Text,
        "map",
        "How etcd's database stores the list of its free pages.",
    )
    .without_effect(DATABASE),
    Flag::count(
        "bootstrap-defrag-threshold-megabytes",
        "0",
        "Free space in etcd's database above which a start defragments it, in megabytes.",
    )
    .without_effect(DATABASE),
    Flag::integer(
        "compaction-batch-limit",
        "1000",
        "Maximum number of revisions to delete at a time during a compaction.",
    )
    .without_effect(DATABASE),
    Flag::duration("compaction-sleep-interval", "", "Pause between two batches of a compaction.")
        .without_effect(DATABASE),
    Flag::duration(
        "downgrade-check-time",
        "5s",
        "Time between two checks of the progress of a downgrade.",
    )
    .without_effect("this server does not run etcd's downgrade procedure"),
    Flag::switch("enable-distributed-tracing", "Export OpenTelemetry traces.")
        .without_effect(TRACING),
    Flag::new(
        "distributed-tracing-address",
        "HOST:PORT",
        Grammar::Text,
        "localhost:4317",
        "Address of the collector of traces.",
    )
    .without_effect(TRACING),
    Flag::new(
        "distributed-tracing-service-name",
        "NAME",
        Grammar::Text,
        "etcd",
        "Name of the service in traces.",
    )
    .without_effect(TRACING),
    Flag::text("distributed-tracing-instance-id", "ID", "ID of this member in traces.")
        .without_effect(TRACING),
    Flag::integer(
        "distributed-tracing-sampling-rate",
        "0",
        "Number of spans to sample per million.",
    )
    .without_effect(TRACING),
    Flag::switch("experimental-v3demo", "Serve the v3 API of etcd 2.3.").without_effect(EXPERIMENT),
    Flag::new(
        "experimental-gRPC-addr",
        "HOST:PORT",
        Grammar::Text,
        "127.0.0.1:2378",
        "Address of the v3 API of etcd 2.3.",
    )
    .without_effect(EXPERIMENT),
    Flag::integer(
        "experimental-auto-compaction-retention",
        "0",
        "How much history of the v3 keys etcd 2.3 keeps, in hours.",
    )
    .without_effect("-auto-compaction-retention replaces it"),
    Flag::text(
        "experimental-enable-v2v3",
        "PREFIX",
        "Store the v2 keys among the v3 keys, under this prefix.",
    )
    .with_scope(Scope::Missing { feature: "storing the v2 keys among the v3 keys", inert: &[""] }),
];

pub(super) const UNSAFE_FLAGS: &[Flag] =
    &[Flag::switch("unsafe-no-fsync", "Acknowledge writes before they are on disk.")
        .without_effect("a write is acknowledged only once a quorum has it on disk")];
