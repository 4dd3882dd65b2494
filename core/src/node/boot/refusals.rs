//! The error messages and hints of a refused start.

use alloc::format;

use crate::base::disk::{DiskError, DiskErrorKind};
use crate::base::error::Refusal;
use crate::base::id::{LogOwner, MemberId};
use crate::config::Config;
use crate::interface::ListenError;
use crate::state::cluster::Cluster;
use crate::storage::disk_state;

/// `-force-new-cluster` is set, but this member is not in the `cluster` that its log describes.
pub(super) fn not_a_member(local: MemberId, cluster: &Cluster, dir: &str) -> Refusal {
    let refusal = Refusal::new(format!("-force-new-cluster: member {local} is not in its cluster"));
    let refusal = if cluster.removed.contains(&local) {
        refusal.hint(format!(
            "the log in {dir} shows that it was removed; a removed member cannot come back"
        ))
    } else {
        refusal.hint(format!("the log in {dir} ends before this member was added")).hint(
            "if it was imported from a backup made by 'etcdctl backup', start etcd once on that \
             backup with --force-new-cluster, stop it, and import it again",
        )
    };
    refusal
        .hint("nothing was changed; use the data of another member")
        .hint("to start this member as it is, omit -force-new-cluster")
}

impl From<ListenError> for Refusal {
    fn from(error: ListenError) -> Self {
        match error {
            ListenError::Address(cause) => Self::new(cause)
                .hint("another process may use the port, or the address is not on this machine")
                .hint("check -listen-peer-urls and -listen-client-urls"),
            ListenError::Overlap(cause) => {
                Self::new(cause).hint("use a different port for each of them, or omit one")
            }
            ListenError::Certificate(cause) => Self::new(cause)
                .hint(
                    "the files of the TLS flags must be in PEM format, and readable by the user \
                     that runs this process; nothing was changed",
                )
                .hint("check -cert-file, -key-file, -trusted-ca-file and their -peer- variants"),
        }
    }
}

/// The cluster lists this member as started, but its data directory is empty.
pub(super) fn already_bootstrapped(owner: LogOwner, name: &str, dir: &str) -> Refusal {
    let LogOwner { member, cluster } = owner;
    Refusal::new(format!("member {member} has already been bootstrapped"))
        .hint(format!(
            "cluster {cluster} lists {name} as started, but the data directory {dir} is empty"
        ))
        .hint("if its data is in another directory, start it with that -data-dir")
        .hint(
            "if its data is lost, remove the member from the cluster and add it again, then start \
             it with -initial-cluster-state existing",
        )
}

/// There is a log, but no identity file.
pub(super) fn no_identity(config: &Config) -> Refusal {
    let file = disk_state::IDENTITY;
    let dir = &config.data_dir;
    if let Some(wal_dir) = &config.storage.wal_dir {
        return Refusal::new(format!(
            "-wal-dir {wal_dir} holds a log, but the data directory {dir} holds no member"
        ))
        .hint("use a different -wal-dir for each member; nothing was changed")
        .hint("if the log is etcd's, import it into new directories: see 'quorate import'")
        .hint("if the log belongs to this member, its -data-dir is missing or elsewhere");
    }
    Refusal::new(format!("the file {file} in the data directory {dir} is missing"))
        .hint("the directory has a log, so the file was lost; nothing was changed")
        .hint("restore it from a copy, or replace this member")
}

/// The data directory cannot be used.
pub(crate) fn disk(dir: &str, error: &DiskError) -> Refusal {
    let refusal = Refusal::new(format!("cannot use the data directory {dir}: {}", error.message));
    match error.kind {
        DiskErrorKind::Locked => refusal
            .hint("another process uses it; use a different -data-dir for each member")
            .hint("if the lock is in -wal-dir, use a different -wal-dir for each member"),
        DiskErrorKind::Permission => {
            refusal.hint("make it writable for the user that runs this process")
        }
        DiskErrorKind::NoSpace => refusal.hint("the disk is full: free space and start again"),
        DiskErrorKind::NoFiles => refusal.hint(
            "the limit on open files is too low: raise LimitNOFILE= in the systemd unit, or ulimit \
             -n",
        ),
        DiskErrorKind::NotFound | DiskErrorKind::Other => {
            refusal.hint("use a -data-dir on a working disk; it is created if it is missing")
        }
    }
}
