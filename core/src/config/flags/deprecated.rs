//! The flags of etcd 0.4, as listed in etcd's clustering guide.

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

/// The flags of etcd 0.4. Those that still have an effect are translated to flags of 2.0.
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
];
