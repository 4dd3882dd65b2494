//! The flags for the cluster and its bootstrap.

use crate::config::grammar::Grammar;
use crate::config::{Flag, Scope};

/// The clustering flags. As in etcd's clustering guide, those that begin with `initial` or
/// `discovery` apply only to the first start.
pub const CLUSTERING: &[Flag] = &[
    Flag::new(
        "initial-advertise-peer-urls",
        "URLS",
        Grammar::Urls,
        "http://localhost:2380",
        "List of this member's peer URLs to advertise to the other members, separated by commas.",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "initial-cluster",
        "NAME=URL,...",
        Grammar::Members,
        "",
        "List of the members of the cluster, including this one (default: only this one, with its \
         -initial-advertise-peer-urls).",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "initial-cluster-state",
        "STATE",
        Grammar::OneOf(&["new", "existing", "auto"]),
        "new",
        "Initial cluster state: 'new' to form a cluster, 'existing' to join a running cluster to \
         which this member was added, 'auto' to detect which.",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "initial-cluster-token",
        "TOKEN",
        Grammar::Text,
        "etcd-cluster",
        "Token that distinguishes this cluster from others with the same member list.",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "initial-cluster-form",
        "FORM",
        Grammar::OneOf(&["unanimous", "majority"]),
        "unanimous",
        "When to form the cluster: 'unanimous' once all listed members have answered, 'majority' \
         without waiting for them.",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "advertise-client-urls",
        "URLS",
        Grammar::Urls,
        "http://localhost:2379",
        "List of this member's client URLs to advertise to clients, separated by commas.",
    ),
    Flag::new(
        "discovery",
        "URL",
        Grammar::Service,
        "",
        "Discovery URL used to form the cluster, instead of -initial-cluster.",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "discovery-fallback",
        "ACTION",
        Grammar::OneOf(&["proxy", "exit"]),
        "proxy",
        "What to do if the discovered cluster is full: 'proxy' to run as a proxy, or 'exit'.",
    )
    .with_scope(Scope::FirstStart),
    Flag::text(
        "discovery-proxy",
        "URL",
        "HTTP proxy to use for traffic to the discovery service: [USER:PASSWORD@]HOST:PORT.",
    )
    .with_scope(Scope::FirstStart),
    Flag::text(
        "discovery-ca-file",
        "FILE",
        "Path to the trusted certificate authorities for an https discovery service, in PEM \
         (default: those of the system).",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "discovery-srv",
        "DOMAIN",
        Grammar::Domain,
        "",
        "DNS domain whose SRV records list the members, instead of -initial-cluster.",
    )
    .with_scope(Scope::FirstStart),
    Flag::text(
        "discovery-srv-name",
        "NAME",
        "Suffix of the SRV records, if the domain has several clusters: looks up \
         _etcd-server-ssl-NAME and _etcd-server-NAME.",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "discovery-srv-resolver",
        "IP:PORT",
        Grammar::Socket,
        "",
        "DNS server to use for all names, instead of those of the system.",
    )
    .with_scope(Scope::FirstStart),
    Flag::millis(
        "discovery-srv-timeout",
        "60000",
        "Time to wait for missing SRV records, and for targets that do not resolve, in \
         milliseconds.",
    )
    .with_scope(Scope::FirstStart),
    Flag::switch_on(
        "strict-reconfig-check",
        "Reject membership changes that would leave too few started members for a quorum.",
    ),
    Flag::count(
        "max-learners",
        "1",
        "Maximum number of members that were added as learners and are not promoted yet. A cluster \
         has at most 8 learners.",
    ),
    Flag::duration(
        "raft-read-timeout",
        "5s",
        "Silence after which a stream from another member is dialed again; at least 5s.",
    ),
    Flag::duration(
        "raft-write-timeout",
        "5s",
        "Timeout for sending a message to another member outside a stream; at least 5s.",
    ),
    Flag::switch_on(
        "pre-vote",
        "Hold a pre-vote before each election, so that a member that was cut off does not disrupt \
         the cluster.",
    )
    .with_scope(Scope::NoEffect { why: "pre-vote is always on, except among members of etcd 2.3" }),
    Flag::switch_on(
        "initial-election-tick-advance",
        "Shorten the first election timeout after a start.",
    )
    .with_scope(Scope::NoEffect {
        why: "a new cluster elects a leader at once, and a restarted member first listens to the \
              others",
    }),
];
