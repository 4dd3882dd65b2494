//! The flags that etcd has only for its v3 API.
//!
//! Users who move from etcd have them in their unit files. Those that neither restrict access nor
//! protect data are accepted, even if they have no effect here.

use crate::config::grammar::Grammar;
use crate::config::{Flag, Scope};

const DATABASE: Scope = no_effect("the v3 keys are not in a database like etcd's");
const PINGS: Scope = no_effect("clients may send pings as often as they like");
const TRACING: Scope = no_effect("this server exports no OpenTelemetry traces");
const EXPERIMENT: Scope = no_effect("the client port serves the v3 API");

const fn no_effect(why: &'static str) -> Scope {
    Scope::NoEffect { why }
}

const fn time(name: &'static str, default: &'static str, help: &'static str) -> Flag {
    Flag::duration(name, default, help)
}

/// A count that etcd declares as a signed integer.
const fn integer(name: &'static str, default: &'static str, help: &'static str) -> Flag {
    Flag::new(name, "N", Grammar::Integer, default, help)
}

/// The flags of etcd's v3 API.
pub const V3: &[Flag] = &[
    Flag::new(
        "auto-compaction-mode",
        "MODE",
        Grammar::OneOf(&["periodic", "revision"]),
        "periodic",
        "Unit of a number in -auto-compaction-retention: 'periodic' for hours, 'revision' for \
         revisions. A duration such as 1h is always periodic.",
    ),
    Flag::new(
        "auto-compaction-retention",
        "LENGTH",
        Grammar::Duration,
        "0",
        "How much history of the v3 keys to keep: a duration, or a number of hours or revisions. \
         With 0, only clients compact it.",
    ),
    Flag::count(
        "auth-token-ttl",
        "300",
        "TTL of the authentication tokens of the v3 API after their last use, in seconds.",
    ),
    Flag::count("max-txn-ops", "128", "Maximum number of operations in a transaction."),
    time(
        "watch-progress-notify-interval",
        "10m",
        "Time between two progress notifications of a watch.",
    ),
    Flag::text(
        "feature-gates",
        "NAME=BOOL,...",
        "List of etcd's feature gates to turn on or off, such as InitialCorruptCheck=true. The flag \
         may be repeated.",
    ),
    Flag::new(
        "auth-token",
        "TYPE",
        Grammar::Tokens,
        "simple",
        "Type of the authentication tokens of the v3 API: 'simple', or 'jwt' with its options, as in \
         'jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m'.",
    ),
    Flag::text(
        "root-password-file",
        "PATH",
        "Path to a file with the first password of the v3 user root. The member creates root and \
         enables auth before it serves any client, or refuses to start if root exists and auth is \
         off. While auth is enabled, the file may be missing.",
    ),
    Flag::count(
        "bcrypt-cost",
        "10",
        "Cost of the bcrypt hashes of new passwords of the v3 API, from 4 to 16. A lower number counts as 10.",
    ),
    Flag::switch_on(
        "enable-grpc-gateway",
        "Serve the v3 API as JSON. 'quorate ctl --api 3' needs it.",
    ),
    time(
        "grpc-keepalive-min-time",
        "5s",
        "Minimum time between two keepalive pings from a client.",
    )
    .with_scope(PINGS),
    time(
        "grpc-keepalive-interval",
        "2h",
        "Idle time after which an HTTP/2 client gets a keepalive ping. With 0, never.",
    ),
    time("grpc-keepalive-timeout", "20s", "Timeout for the response to a keepalive ping."),
    Flag::count(
        "max-concurrent-streams",
        "4294967295",
        "Maximum number of simultaneous streams of an HTTP/2 connection, and of the JSON gateway.",
    ),
    time("backend-batch-interval", "", "Maximum time between two commits of etcd's database.")
        .with_scope(DATABASE),
    integer(
        "backend-batch-limit",
        "0",
        "Maximum number of operations between two commits of etcd's database.",
    )
    .with_scope(DATABASE),
    Flag::new(
        "backend-bbolt-freelist-type",
        "TYPE",
        Grammar::Text,
        "map",
        "How etcd's database stores the list of its free pages.",
    )
    .with_scope(DATABASE),
    Flag::count(
        "bootstrap-defrag-threshold-megabytes",
        "0",
        "Free space in etcd's database above which a start defragments it, in megabytes.",
    )
    .with_scope(DATABASE),
    integer(
        "compaction-batch-limit",
        "1000",
        "Maximum number of revisions to delete at a time during a compaction.",
    )
    .with_scope(DATABASE),
    time("compaction-sleep-interval", "", "Pause between two batches of a compaction.")
        .with_scope(DATABASE),
    Flag::switch(
        "memory-mlock",
        "Lock the files of the v3 keys in RAM, up to a quarter of the usable memory.",
    ),
    time("downgrade-check-time", "5s", "Time between two checks of the progress of a downgrade.")
        .with_scope(no_effect("this server does not run etcd's downgrade procedure")),
    time(
        "corrupt-check-time",
        "0s",
        "Time between two corruption checks. 0 means one hour, or never with -corrupt-check=false.",
    ),
    time(
        "compact-hash-check-time",
        "1m",
        "With the feature gate CompactHashCheck: minimum time between two corruption checks that \
         follow a compaction.",
    ),
    Flag::switch("enable-distributed-tracing", "Export OpenTelemetry traces.").with_scope(TRACING),
    Flag::new(
        "distributed-tracing-address",
        "HOST:PORT",
        Grammar::Text,
        "localhost:4317",
        "Address of the collector of traces.",
    )
    .with_scope(TRACING),
    Flag::new(
        "distributed-tracing-service-name",
        "NAME",
        Grammar::Text,
        "etcd",
        "Name of the service in traces.",
    )
    .with_scope(TRACING),
    Flag::text("distributed-tracing-instance-id", "ID", "ID of this member in traces.")
        .with_scope(TRACING),
    integer("distributed-tracing-sampling-rate", "0", "Number of spans to sample per million.")
        .with_scope(TRACING),
    Flag::switch("experimental-v3demo", "Serve the v3 API of etcd 2.3.").with_scope(EXPERIMENT),
    Flag::new(
        "experimental-gRPC-addr",
        "HOST:PORT",
        Grammar::Text,
        "127.0.0.1:2378",
        "Address of the v3 API of etcd 2.3.",
    )
    .with_scope(EXPERIMENT),
    integer(
        "experimental-auto-compaction-retention",
        "0",
        "How much history of the v3 keys etcd 2.3 keeps, in hours.",
    )
    .with_scope(no_effect("-auto-compaction-retention replaces it")),
    Flag::text(
        "experimental-enable-v2v3",
        "PREFIX",
        "Store the v2 keys among the v3 keys, under this prefix.",
    )
    .with_scope(Scope::Missing { feature: "storing the v2 keys among the v3 keys", inert: &[""] }),
];
