//! What the black-box tests share: real processes on real sockets and disks.
//!
//! The tests do not know the inside of the server. They do what a user would do: command lines,
//! HTTP requests, signals. They check what a user would see: answers, logs, exit statuses, files.

#![allow(dead_code, reason = "each test binary uses its part of this")]

pub(crate) mod address;
pub(crate) mod backup;
pub(crate) mod browser;
pub(crate) mod certificates;
pub(crate) mod chance;
pub(crate) mod client;
pub(crate) mod cluster;
pub(crate) mod connection;
pub(crate) mod cut_off;
pub(crate) mod damage;
pub(crate) mod dataset;
pub(crate) mod dns;
pub(crate) mod etcd;
pub(crate) mod generated;
pub(crate) mod grpc;
pub(crate) mod identity;
pub(crate) mod lag;
pub(crate) mod left_out;
pub(crate) mod link;
pub(crate) mod manager;
pub(crate) mod membership;
pub(crate) mod postgres;
pub(crate) mod process;
pub(crate) mod proxy;
pub(crate) mod pulse;
pub(crate) mod raftpb;
pub(crate) mod raw;
pub(crate) mod recorded_discovery;
pub(crate) mod recorded_v3;
pub(crate) mod refusal;
pub(crate) mod sandbox;
pub(crate) mod scenario;
pub(crate) mod service;
pub(crate) mod silent;
pub(crate) mod template;
pub(crate) mod token;
pub(crate) mod transcript;
pub(crate) mod tunnel;
pub(crate) mod unit;
pub(crate) mod wait;
pub(crate) mod writer;

use std::path::PathBuf;

pub(crate) use left_out::{Missing, left_out};

/// Path of the binary that cargo built.
pub(crate) const QUORATE: &str = env!("CARGO_BIN_EXE_quorate");

/// The binary that members run: the one that `QUORATE_BINARY` names, or [`QUORATE`].
pub(crate) fn binary() -> PathBuf {
    std::env::var_os("QUORATE_BINARY").map_or_else(|| QUORATE.into(), PathBuf::from)
}
