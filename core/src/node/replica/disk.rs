//! What is on the disk?
//!
//! - `durable_log` writes Raft's log, and handles a full disk.
//! - [`durability`] holds back the messages that depend on those writes.
//! - `disk_latency` measures how long the writes take.
//! - `snapshots` saves, sends and installs snapshots.
//! - `start_files` records the location of the log, and keeps a reserve of disk space.
//! - `directory_check` notices if the data directory disappears.
//! - `repair` finds damaged files, and replaces them.
//! - `write_kind` tells which requests need room.

pub(super) mod directory_check;
pub(super) mod disk_latency;
pub mod durability;
pub(super) mod durable_log;
pub(super) mod repair;
pub(super) mod snapshots;
pub(super) mod start_files;
pub(super) mod write_kind;
