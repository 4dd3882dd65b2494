//! Shared helpers for the black-box tests, which run real processes on real sockets and disks.
//!
//! The tests treat the server as a user would: they send command lines, HTTP requests and signals,
//! and they check responses, logs, exit statuses and files.

pub(crate) mod address;
pub(crate) mod background;
pub(crate) mod backup;
pub(crate) mod blackhole;
pub(crate) mod browser;
pub(crate) mod bucket;
#[allow(dead_code, reason = "the unit tests of the daemon include this file too")]
pub(crate) mod certificates;
pub(crate) mod cgroup;
pub(crate) mod client;
pub(crate) mod cluster;
pub(crate) mod connection;
pub(crate) mod corruption;
pub(crate) mod dataset;
pub(crate) mod dns;
pub(crate) mod etcd;
pub(crate) mod faulty_disk;
pub(crate) mod generated;
pub(crate) mod go_client;
pub(crate) mod grpc;
pub(crate) mod history;
pub(crate) mod identity;
pub(crate) mod interrupt;
pub(crate) mod kubernetes;
pub(crate) mod lag;
pub(crate) mod layout;
pub(crate) mod lease_probe;
pub(crate) mod link;
pub(crate) mod membership;
pub(crate) mod mixed;
pub(crate) mod partition;
pub(crate) mod pipeline;
pub(crate) mod podman;
pub(crate) mod postgres;
pub(crate) mod process;
pub(crate) mod progress;
pub(crate) mod proxy;
pub(crate) mod raftpb;
pub(crate) mod raw;
mod read_gate;
pub(crate) mod recorded_discovery;
pub(crate) mod recorded_v3;
pub(crate) mod refusal;
pub(crate) mod require;
pub(crate) mod restart;
pub(crate) mod rng;
pub(crate) mod sandbox;
pub(crate) mod scenario;
pub(crate) mod service;
pub(crate) mod service_manager;
pub(crate) mod shipped;
pub(crate) mod systemd_unit;
pub(crate) mod template;
mod tls_connector;
pub(crate) mod token;
pub(crate) mod transcript;
pub(crate) mod tunnel;
pub(crate) mod undo;
pub(crate) mod v3_client;
pub(crate) mod v3_writer;
pub(crate) mod wait;
pub(crate) mod wan;
pub(crate) mod write_gaps;
pub(crate) mod writer;

use std::path::PathBuf;

/// Path of the binary that cargo built.
pub(crate) const QUORATE: &str = env!("CARGO_BIN_EXE_quorate");

/// Returns the binary that members run: `QUORATE_BINARY` if it is set, or else [`QUORATE`]. A
/// relative path starts at the root of the repository.
pub(crate) fn binary() -> PathBuf {
    std::env::var_os("QUORATE_BINARY")
        .map_or_else(|| QUORATE.into(), |it| generated::root().join(it))
}
