//! The data directory: the log, the snapshots, the small files, and where each of them is.

pub mod checkpoint;
pub mod directory;
pub mod disk_state;
pub mod dump;
pub mod etcd;
pub mod etcd_db;
pub mod identity;
pub(crate) mod join_members;
pub(crate) mod peers;
pub mod provenance;
pub mod snap;
pub mod wal;
