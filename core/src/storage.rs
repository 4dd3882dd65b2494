//! The data directory of a member: the write-ahead log, snapshots, checkpoints and metadata files.

mod catalog;
pub mod checkpoint;
pub mod directory;
pub mod disk_state;
pub mod dump;
pub mod error;
pub mod etcd;
pub mod etcd_db;
pub(crate) mod etcd_dir;
pub(crate) mod etcd_files;
pub mod etcd_snapshot;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
pub mod identity;
pub(crate) mod join_members;
pub mod layout;
pub(crate) mod origin;
pub mod path_mapper;
pub(crate) mod peer_secret;
pub mod peers;
pub(crate) mod revision_ages;
pub(crate) mod roster;
pub(crate) mod saved_flags;
pub mod snap;
pub mod wal;

use alloc::vec::Vec;

use crate::base::disk::{DiskOps, Op, Ticket};

/// Syncs directories, which makes the file names in them durable.
fn sync_dirs(dirs: &[&str], ops: &mut DiskOps) -> Vec<Ticket> {
    dirs.iter().map(|dir| sync_dir(dir, ops)).collect()
}

pub(crate) fn sync_dir(dir: &str, ops: &mut DiskOps) -> Ticket {
    let ticket = ops.ticket();
    ops.push(Op::SyncDir { path: dir.into(), ticket });
    ticket
}
