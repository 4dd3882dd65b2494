//! The flags for a member's name, timers, listeners and endpoints.

use crate::config::grammar::Grammar;
use crate::config::{Flag, Scope};

/// The member flags.
pub const MEMBER: &[Flag] = &[
    Flag::text(
        "config-file",
        "FILE",
        "Path to a YAML configuration file in etcd's format. If it is given, other flags and \
         variables are ignored, or refused if they restrict access.",
    ),
    Flag::new("name", "NAME", Grammar::Text, "default", "Human-readable name of this member."),
    Flag::millis(
        "heartbeat-interval",
        "100",
        "Time between heartbeats of the leader, in milliseconds.",
    ),
    Flag::millis(
        "election-timeout",
        "1000",
        "Time without a leader after which a member starts an election, in milliseconds. At least \
         five heartbeat intervals, and at most 50000.",
    ),
    Flag::new(
        "listen-peer-urls",
        "URLS",
        Grammar::Urls,
        "http://localhost:2380",
        "List of URLs to listen on for peer traffic, separated by commas.",
    ),
    Flag::new(
        "listen-client-urls",
        "URLS",
        Grammar::Urls,
        "http://localhost:2379",
        "List of URLs to listen on for client traffic, separated by commas. Requires \
         -advertise-client-urls.",
    ),
    Flag::new(
        "listen-client-http-urls",
        "URLS",
        Grammar::Urls,
        "",
        "List of URLs for HTTP requests, so that -listen-client-urls serve only gRPC.",
    ),
    Flag::switch(
        "socket-reuse-port",
        "Let other processes listen on the same ports (SO_REUSEPORT).",
    ),
    Flag::switch(
        "socket-reuse-address",
        "Listen on ports with closing connections (SO_REUSEADDR).",
    )
    .with_scope(Scope::NoEffect { why: "listeners always set SO_REUSEADDR" }),
    Flag::new(
        "listen-metrics-urls",
        "URLS",
        Grammar::Urls,
        "",
        "List of additional URLs that serve only /metrics and the health checks, separated by commas.",
    ),
    Flag::count(
        "max-request-bytes",
        "",
        "Maximum size of a write of the v3 API, in bytes; by default 1572864. It can also raise \
         -max-body-bytes, but not lower it.",
    ),
    Flag::new(
        "cors",
        "ORIGINS",
        Grammar::Origins,
        "",
        "List of origins whose web pages may read and write (CORS), separated by commas, or '*' \
         for all. By default, writes from web pages are refused.",
    ),
    Flag::new(
        "host-whitelist",
        "NAMES",
        Grammar::Text,
        "",
        "List of host names that requests without TLS may use, separated by commas, or '*' for \
         all. By default, a browser on this machine must use an address, localhost or a host of \
         this member's client URLs.",
    ),
    Flag::switch_on(
        "status-page",
        "Show browsers the state of the cluster at / of the client port.",
    ),
    Flag::switch_on(
        "enable-v2",
        "Serve /v2/keys. Unless this flag is given, they are served only to root while only the \
         v3 API has authentication on.",
    ),
    Flag::new(
        "v2-deprecation",
        "STAGE",
        Grammar::OneOf(&[
            "not-yet",
            "write-only",
            "write-only-skip-check",
            "write-only-drop-data",
            "gone",
        ]),
        "not-yet",
        "Any stage but 'not-yet', such as 'write-only', means -enable-v2=false. No stage deletes v2 keys.",
    ),
    Flag::switch("enable-pprof", "Serve profiles of the Go runtime.")
        .with_scope(Scope::NoEffect { why: "this server has no Go runtime to profile" }),
    Flag::new(
        "metrics",
        "LEVEL",
        Grammar::OneOf(&["basic", "extensive"]),
        "basic",
        "Level of detail of the metrics: 'basic', or 'extensive' with histograms of the v3 API.",
    )
    .with_scope(Scope::NoEffect { why: "/metrics always has all metrics" }),
];
