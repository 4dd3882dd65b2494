//! The flags for the cluster and its bootstrap.

use crate::config::grammar::Grammar;
use crate::config::{Flag, Scope};

/// The default of `-initial-cluster-token`, which unrelated clusters share.
pub(crate) const DEFAULT_CLUSTER_TOKEN: &str = "etcd-cluster";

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
        DEFAULT_CLUSTER_TOKEN,
        "Token that distinguishes this cluster from others with the same member list.",
    )
    .with_scope(Scope::FirstStart),
    Flag::new(
        "initial-cluster-form",
        "FORM",
        Grammar::OneOf(&["unanimous", "majority"]),
        "unanimous",
        "When to form the cluster: 'unanimous' once all listed members have responded, 'majority' \
         without waiting for them.",
    )
    .with_scope(Scope::FirstStart),
    Flag::switch(
        "auto-join",
        "Without usable data, join the running cluster as a learner, in place of this member's old \
         ID. Admit others that do so with the same -initial-cluster-token.",
    ),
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
        "What to do if the discovered cluster is full: 'proxy' to run as a proxy, or 'exit', which \
         is the default with -discovery-endpoints.",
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
        "Path to the trusted CAs for an https discovery service, in PEM (default: those of the \
         system).",
    )
    .with_scope(Scope::FirstStart),
    Flag::text(
        "discovery-token",
        "TOKEN",
        "Token of the new cluster in a v3 discovery service, instead of -initial-cluster.",
    )
    .with_scope(Scope::FirstStart),
    Flag::text(
        "discovery-endpoints",
        "URLS",
        "List of the endpoints of the v3 discovery service, as HOST:PORT or URLs, separated by \
         commas.",
    )
    .with_scope(Scope::FirstStart),
    Flag::duration(
        "discovery-dial-timeout",
        "2s",
        "Timeout for connecting to the v3 discovery service.",
    )
    .with_scope(Scope::FirstStart),
    Flag::duration(
        "discovery-request-timeout",
        "5s",
        "Timeout for a request to the v3 discovery service, once connected.",
    )
    .with_scope(Scope::FirstStart),
    Flag::duration(
        "discovery-keepalive-time",
        "2s",
        "Together with -discovery-keepalive-timeout, how long a watch may be silent before the \
         member checks the v3 discovery service again; 0 for 20 s in total.",
    )
    .with_scope(Scope::FirstStart),
    Flag::duration(
        "discovery-keepalive-timeout",
        "6s",
        "Time that is added to -discovery-keepalive-time.",
    )
    .with_scope(Scope::FirstStart),
    Flag::switch_on(
        "discovery-insecure-transport",
        "Allow connections to the v3 discovery service without TLS.",
    )
    .with_scope(Scope::FirstStart),
    Flag::switch(
        "discovery-insecure-skip-tls-verify",
        "Accept any certificate from the v3 discovery service. Use this only for tests.",
    )
    .with_scope(Scope::FirstStart),
    Flag::text(
        "discovery-cert",
        "FILE",
        "Path to the certificate to present to the v3 discovery service, in PEM.",
    )
    .with_scope(Scope::FirstStart),
    Flag::text("discovery-key", "FILE", "Path to the key of -discovery-cert, in PEM.")
        .with_scope(Scope::FirstStart),
    Flag::text(
        "discovery-cacert",
        "FILE",
        "Path to the trusted CAs for the v3 discovery service, in PEM (default: those of \
         -discovery-ca-file).",
    )
    .with_scope(Scope::FirstStart),
    Flag::text(
        "discovery-server-name",
        "NAME",
        "Name to verify in the certificate of the v3 discovery service (default: the host of the \
         endpoint).",
    )
    .with_scope(Scope::FirstStart),
    Flag::text("discovery-user", "NAME[:PASSWORD]", "User in the v3 discovery service.")
        .with_scope(Scope::FirstStart),
    Flag::text("discovery-password", "PASSWORD", "Password of -discovery-user.")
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
        "Reject membership changes that would leave too few working members for a quorum, and \
         -migrate-from-etcd in an unhealthy cluster.",
    ),
    Flag::count(
        "leader-priority",
        "1",
        "The leader hands over to a healthy voter with a higher priority. A member with priority 0 \
         leads only while no other member can.",
    ),
    Flag::switch(
        "learner-serves",
        "As a learner, serve clients as a follower does, with the same guarantees.",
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
        "Idle time after which a stream from another member is dialed again; at least 5s.",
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
