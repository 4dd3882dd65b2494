//! The refusals of a start: those of the boot table, and those for the disk and the ports.

use alloc::format;

use super::table::BootAction;
use crate::base::disk::{DiskError, DiskErrorKind};
use crate::base::error::Refusal;
use crate::base::id::{LogOwner, MemberId};
use crate::config::Config;
use crate::interface::ListenError;
use crate::storage::disk_state::{self, DiskState};

/// The refusal of a table cell. The directory was not touched.
pub(super) fn for_cell(cell: BootAction, disk: &DiskState, config: &Config) -> Refusal {
    let dir = &config.data_dir;
    match (cell, disk) {
        (BootAction::RefuseBeside, _) => beside_etcd(config),
        (BootAction::RefuseEtcd, DiskState::Etcd(entries)) => {
            Refusal::new(format!("the data directory {dir} was written by etcd"))
                .hint(format!("found in it: {}", entries.join(", ")))
                .hint(format!(
                    "nothing was changed; to start with this data and the same settings, stop \
                     etcd, then run as the user of this process: mv {old} {old}.etcd && quorate \
                     import -from {old}.etcd -data-dir {old}",
                    old = dir.trim_end_matches('/')
                ))
                .hint("to start without it, use another -data-dir (or ETCD_DATA_DIR)")
        }
        (BootAction::RefuseForeign, DiskState::Foreign(entries)) => Refusal::new(format!(
            "the data directory {dir} holds files that are not Quorate's"
        ))
        .hint(format!("found in it: {}", entries.join(", ")))
        .hint("nothing was changed; start with a -data-dir that is empty or does not exist yet"),
        (_, disk) => {
            let found = if *disk == DiskState::Proxy { "belongs to a proxy" } else { "is empty" };
            Refusal::new("-force-new-cluster needs the data of a member, but none was found")
                .hint(format!("the data directory {dir} {found}"))
                .hint("if the data is in another directory, use that -data-dir")
                .hint("to form a new cluster without data, omit -force-new-cluster")
        }
    }
}

fn beside_etcd(config: &Config) -> Refusal {
    let (dir, etcd) = (&config.data_dir, config.etcd_dir.as_deref().unwrap_or_default());
    Refusal::new(format!(
        "-data-dir is not set: the default {dir} is empty, but there is etcd data in {etcd}"
    ))
    .hint(format!("to start without the etcd data, use -data-dir {dir}"))
    .hint(format!(
        "to start with the etcd data, stop etcd and import it first: quorate import -from {etcd} \
         -data-dir {dir}; {etcd} was not changed"
    ))
}

/// By its own log, a member that is to be a cluster alone is not in its cluster.
pub(super) fn not_a_member(local: MemberId, removed: bool, dir: &str) -> Refusal {
    let refusal = Refusal::new(format!("-force-new-cluster: member {local} is not in its cluster"));
    let refusal = if removed {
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
    /// The ports could not be bound.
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
    let (file, dir) = (disk_state::IDENTITY, &config.data_dir);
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
