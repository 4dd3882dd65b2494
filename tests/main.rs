//! End-to-end tests of the `quorate` binary, with one folder per topic.
//!
//! They form one test binary, so that it is compiled and linked once.

mod support;

/// The first start: static lists, DNS, and the mistakes that could split a cluster.
mod bootstrap {
    mod addresses;
    mod bad_input;
    mod command_line;
    mod conflicts;
    mod dns;
    mod explain;
    mod identity;
    mod resolvers;
    mod restart_messages;
    mod resumed;
    mod second_cluster;
    mod static_bootstrap;
    mod transcripts;
    mod wiped;
}

/// `quorate put` and the other client commands, and `quorate ctl`.
mod client {
    mod commands;
    mod etcd_names;
    mod help_pages;
    mod mistakes;
    mod passwords;
    mod paths;
    mod snapshots;
    mod v2;
    mod v3;
    mod v3_recording;
}

/// Bootstrap through a discovery service, and `quorate discovery`.
mod discovery {
    mod backend;
    mod bootstrap;
    mod debian_service;
    mod https;
    mod service;
    mod v3;
}

/// Real clients and balancers while a member does not serve, compared with etcd.
mod failover {
    mod balancer;
    mod cells;
    mod load;
    mod program;
    mod servers;
    mod table;
}

/// The documentation.
mod manual {
    mod decision_table;
    mod docs;
    mod left_out;
    mod metrics;
    mod tables;
}

/// Adding, promoting and removing members.
mod membership {
    mod auto_join;
    mod concurrent;
    pub(crate) mod join;
    mod joining;
    mod leadership;
    pub(crate) mod learners;
    mod members;
    mod scaling;
    mod verdicts;
}

/// Moving from etcd: imports, and clusters with members of both.
mod migration {
    mod drop_in;
    mod hashes;
    pub(crate) mod import;
    mod import_3_5;
    mod import_v3;
    mod kubernetes;
    mod migrate_command;
    mod mistakes;
    pub(crate) mod restores;
    mod rollback;
    mod rolling;
    mod rules;
    mod snapshots;
    mod takeover;
    mod v2_peers;
    mod v3_peers;
}

/// The ports and their limits, the proxy and the gateway.
mod network {
    mod abandoned_writes;
    pub(crate) mod client_memory;
    mod client_port;
    mod fd_limits;
    mod gateway;
    mod grpc_proxy;
    mod isolation;
    mod listeners;
    mod malformed_requests;
    mod open_streams;
    mod peer_urls;
    mod proxy;
    mod proxy_v3;
    mod sites;
    mod store_memory;
}

/// Planned operations, packages, installers, embedding, logs, metrics and status.
mod operations {
    mod containers;
    mod embedding;
    mod health;
    mod installers;
    mod kubeadm;
    mod logging;
    pub(crate) mod metrics;
    mod monitoring;
    pub(crate) mod packaging;
    mod phases;
    mod planted;
    mod recording;
    mod routines;
    mod shipped;
    pub(crate) mod status;
    mod status_page;
}

/// The release files, and compatibility with earlier releases.
mod releases {
    mod files;
    /// Copies of the documented programs. Users have copied them too, so they must pass unchanged.
    /// `embedding.rs` needs protoc, so the package in `shell/daemon/examples/etcd-client` runs it.
    #[rustfmt::skip]
    mod programs {
        mod driver;
        #[expect(clippy::needless_pass_by_value, reason = "as the documentation has it")]
        mod event_loop;
    }
    mod stored_data;
    mod too_old;
    pub(crate) mod upgrade;
    mod version;
}

/// TLS, users and permissions.
mod security {
    mod access;
    mod both_apis;
    mod certificates;
    pub(crate) mod peer_secret;
    mod restrictions;
    mod root_password;
    mod tls;
    pub(crate) mod v2_users;
    mod v3_logins;
    mod v3_tokens;
    pub(crate) mod v3_users;
}

/// Long runs under faults and load.
mod soak {
    mod ageing;
    mod bulk_load;
    mod discovery;
    mod kills;
    mod large_store;
    mod mixed;
    mod ordinary_life;
    mod patroni;
    mod proxy;
    mod repair;
    mod resize;
}

/// Crashes, damaged and full disks, and backups.
mod storage {
    pub(crate) mod backup;
    mod corruption;
    mod crash;
    mod damaged_logs;
    mod data_dir;
    mod full_disk;
    mod layout;
    mod lost_files;
    mod mapped_values;
    mod raise;
    mod repair;
    pub(crate) mod salvage;
    mod scheduled_backups;
    mod small_volume;
    mod stale_data_dir;
    mod stalled_disk;
    mod swapped_directories;
}

/// History, revert, continuous backups and the audit log.
mod undo {
    mod audit;
    mod buckets;
    mod encryption;
    mod follow;
    mod history;
    mod jobs;
    mod large;
    mod lineages;
    mod lost_site;
    mod revert;
}

/// The v2 API.
mod v2 {
    mod clients;
    mod differential;
    mod smoke;
    mod transcripts;
    mod watching;
}

/// The v3 API.
mod v3 {
    mod clients;
    mod compaction;
    pub(crate) mod differential;
    mod etcdctl;
    pub(crate) mod gateway;
    mod leases;
    mod listing;
    mod metrics;
    mod snapshot;
    mod space;
    mod transcripts;
}
