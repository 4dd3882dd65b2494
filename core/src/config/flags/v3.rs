//! The flags that etcd has only for its v3 API.
//!
//! Users who move from etcd have them in their unit files. Those that neither restrict access nor
//! protect data are accepted, even if they have no effect here.

use crate::config::grammar::Grammar;
use crate::config::{Flag, Scope};

const DATABASE: Scope = no_effect("the v3 keys are not in a database like etcd's");
const PINGS: Scope = no_effect("clients may send pings as often as they like");
const CHECKS: Scope = no_effect("this version does not compare the v3 keys of the members");
const CHECKPOINTS: Scope = no_effect("the remaining time of long leases is always kept");
const EXPERIMENT: Scope = no_effect("the client port serves the v3 API");

const fn no_effect(why: &'static str) -> Scope {
    Scope::NoEffect { why }
}

const fn time(name: &'static str, default: &'static str, help: &'static str) -> Flag {
    Flag::new(name, "TIME", Grammar::Duration, default, help)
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
        "Unit of -auto-compaction-retention: 'periodic' for time, 'revision' for revisions.",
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
        "Lifetime of the authentication tokens of the v3 API after their last use, in seconds.",
    ),
    Flag::count("max-txn-ops", "128", "Maximum number of operations in a transaction."),
    time(
        "experimental-watch-progress-notify-interval",
        "10m",
        "Time between two progress notifications of a watch.",
    ),
    time(
        "watch-progress-notify-interval",
        "",
        "The name of -experimental-watch-progress-notify-interval in etcd 3.6. It wins over that flag.",
    ),
    Flag::text(
        "feature-gates",
        "LIST",
        "Features of etcd 3.6 that are switched on or off, as NAME=true or NAME=false.",
    )
    .with_scope(no_effect(
        "they are about etcd's database, and about checks that this version lacks",
    )),
    Flag::new(
        "auth-token",
        "TYPE",
        Grammar::Tokens,
        "simple",
        "Type of the authentication tokens of the v3 API: 'simple', or 'jwt' with its options, as in \
         'jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m'.",
    ),
    Flag::count(
        "bcrypt-cost",
        "10",
        "Cost of the bcrypt hashes of new passwords of the v3 API, from 4 to 16. Any other number \
         counts as 10.",
    ),
    Flag::switch_on(
        "enable-grpc-gateway",
        "Serve the v3 API as JSON. 'quorate ctl' needs that for v3 keys.",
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
        "Silence after which an HTTP/2 client gets a keepalive ping. With 0, never.",
    ),
    time("grpc-keepalive-timeout", "20s", "Timeout for the response to a keepalive ping."),
    Flag::count(
        "max-concurrent-streams",
        "4294967295",
        "Maximum number of simultaneous streams of an HTTP/2 connection.",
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
        "experimental-backend-bbolt-freelist-type",
        "TYPE",
        Grammar::Text,
        "array",
        "How etcd's database stores the list of its free pages.",
    )
    .with_scope(DATABASE),
    integer(
        "experimental-compaction-batch-limit",
        "1000",
        "Maximum number of revisions to delete at a time during a compaction.",
    )
    .with_scope(DATABASE),
    Flag::switch(
        "experimental-initial-corrupt-check",
        "Compare the v3 keys of all members at the start.",
    )
    .with_scope(CHECKS),
    time(
        "experimental-corrupt-check-time",
        "0s",
        "Time between two comparisons of the v3 keys of all members.",
    )
    .with_scope(CHECKS),
    Flag::switch(
        "experimental-enable-lease-checkpoint",
        "Keep the remaining time of leases when the leader changes.",
    )
    .with_scope(CHECKPOINTS),
    Flag::switch(
        "experimental-enable-lease-checkpoint-persist",
        "Keep the remaining time of leases on disk too.",
    )
    .with_scope(CHECKPOINTS),
    time(
        "experimental-warning-apply-duration",
        "100ms",
        "Duration of a request after which etcd logs a warning.",
    )
    .with_scope(no_effect("the log has no lines about slow requests")),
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
