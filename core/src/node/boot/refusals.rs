//! The error messages and hints of a refused start.

use alloc::format;
use alloc::string::String;

use crate::base::disk::{DiskError, DiskErrorKind};
use crate::base::error::Refusal;
use crate::base::failure::{Failure, FailureKind, Remedy, Text};
use crate::base::id::{LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::units::format_bytes;
use crate::base::url::Url;
use crate::config::Config;
use crate::interface::ListenError;
use crate::state::cluster::Cluster;
use crate::state::cluster::list::describe_members;
use crate::storage::disk_state::{self, DiskState, PROXY, ROOT};
use crate::storage::etcd_files::{FIRST_SEGMENT, IMPORTED_SUFFIX, IMPORTING, MEMBER};
use crate::storage::layout::DirLayout;
use crate::storage::origin::{self, DuplicateCluster};

/// A member can be replaced only while its cluster has a quorum.
const NO_QUORUM_HINT: &str = "if that cluster has permanently lost its quorum, first restart one \
    of its members with -force-new-cluster";

/// `-force-new-cluster` is set, but the `running` peers show that `members` have a quorum.
pub(super) fn peers_have_quorum(
    owner: LogOwner,
    running: &[Member],
    members: &[Member],
) -> Refusal {
    let LogOwner { member, cluster } = owner;
    Refusal::new(format!(
        "-force-new-cluster: cluster {cluster} has a quorum without member {member}"
    ))
    .hint(format!("the cluster consists of {}", describe_members(members)))
    .hint(format!("these members responded: {}", describe_members(running)))
    .hint("no member was removed; start this member without -force-new-cluster")
    .hint("to discard the other members and the writes that only they have, stop them first")
}

/// `-force-new-cluster` is set at this member, and at the `other` one.
pub(super) fn peer_is_forced(owner: LogOwner, other: MemberId) -> Refusal {
    let LogOwner { member, cluster } = owner;
    Refusal::new(format!(
        "-force-new-cluster: members {member} and {other} of cluster {cluster} both have this flag"
    ))
    .hint("this start has removed no member")
    .hint("if a majority can run, start all members without the flag")
    .hint("otherwise set it on only one member: each would form a cluster of its own")
}

/// This member's cluster was formed although an earlier one with its ID still had members.
pub(crate) fn duplicate_cluster(clusters: &DuplicateCluster, config: &Config) -> Refusal {
    let dir = &config.data_dir;
    let DuplicateCluster { id, earlier_members, local_members } = clusters;
    Refusal::new(format!("this member has formed a second cluster with the ID {id}"))
        .hint(format!("the earlier cluster consists of {earlier_members}"))
        .hint(format!(
            "the second cluster consists of {local_members}; it began empty, and its writes are \
             kept in {dir}"
        ))
        .hint(format!(
            "to return to the earlier cluster, move {dir} away, remove this member from that \
             cluster and add it again, then start it with the flags that 'member add' prints"
        ))
        .hint(NO_QUORUM_HINT)
        .hint(format!(
            "to keep the second cluster instead, stop the earlier one, and delete {}",
            config.real_path(origin::PATH)
        ))
}

/// `-force-new-cluster` is set, but this member is not in the `cluster` that its log describes.
pub(super) fn not_a_member(local: MemberId, cluster: &Cluster, dir: &str) -> Failure {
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
        .with_kind(FailureKind::ForceRefused)
}

impl From<ListenError> for Refusal {
    fn from(error: ListenError) -> Self {
        match error {
            ListenError::Address(cause) => Self::new(cause)
                .hint("another process may use the port, or the address is not on this machine")
                .hint("check -listen-peer-urls, -listen-client-urls and -listen-metrics-urls"),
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
            "if its data is lost, start it with 'quorate join -replace -endpoints URL' and its \
             usual flags",
        )
        .hint(NO_QUORUM_HINT)
}

/// Another process with this directory's member ID and nonce responds at `url`.
pub(super) fn already_running(member: MemberId, url: &Url, dir: &str) -> Refusal {
    Refusal::new(format!("member {member} is already running at {url}"))
        .hint(format!("{dir} belongs to that member too, so one of the two is a clone"))
        .hint("to add this machine, give it an empty directory, and its own -name and URLs")
        .hint("to move the member, stop the other process, and then copy its directory again")
}

/// The cluster has removed a member before its first start. The caller adds the remedy.
pub(super) fn no_longer_member(owner: LogOwner, members: &[Member]) -> Refusal {
    Refusal::new(format!("member {} is no longer in cluster {}", owner.member, owner.cluster))
        .hint(format!("the cluster consists of {}", describe_members(members)))
}

/// A member has stopped as a removed one, although its peers list it.
pub(super) fn still_member(id: MemberId) -> Refusal {
    Refusal::new(format!("member {id} was told that it is removed, but its peers still list it"))
        .hint("a proxy may have responded in place of a peer, or the peers lag")
        .hint("start it again, and keep its data directory; nothing was changed")
}

/// There is a log, but no identity file.
pub(super) fn no_identity(config: &Config) -> Failure {
    let dir = &config.data_dir;
    if let Some(wal_dir) = &config.storage.wal_dir {
        return Failure::new(format!(
            "-wal-dir {wal_dir} holds a log, but the data directory {dir} holds no member"
        ))
        .hint("use a different -wal-dir for each member; nothing was changed")
        .hint("if the log is etcd's, import it into new directories: see 'quorate import'")
        .hint("if the log belongs to this member, its -data-dir is missing or elsewhere")
        .with_kind(FailureKind::MissingIdentity);
    }
    let file = Text::from("the file ").then_file(disk_state::IDENTITY);
    Failure::new(file.then(format!(" in the data directory {dir} is missing")))
        .hint("the directory has a log, so the file was lost; nothing was changed")
        .hint("restore it from a copy, or replace this member")
        .with_kind(FailureKind::MissingIdentity)
}

/// The data directory has a member or proxy of Quorate, and the `etcd` entries with etcd's data.
pub(super) fn etcd_beside_own_data(config: &Config, own: &DiskState, etcd: &[String]) -> Refusal {
    let dir = config.data_dir.trim_end_matches('/');
    let etcd = etcd.join(", ");
    let is_legacy = config.layout() == DirLayout::Legacy;
    let etcd_files = match is_legacy {
        true => etcd.clone(),
        false => format!("{dir}/{MEMBER}/snap and the log file {FIRST_SEGMENT}"),
    };
    let use_etcd_data = match (own, &config.storage.wal_dir) {
        (DiskState::Proxy, _) if is_legacy => {
            format!("to start from etcd's data, delete {dir}/{PROXY}")
        }
        (_, Some(wal_dir)) => {
            format!(
                "{}, and also Quorate's files in -wal-dir {wal_dir}",
                use_etcd_data_hint(config)
            )
        }
        (_, None) => use_etcd_data_hint(config),
    };
    Refusal::new(format!("the data directory {dir} has data of Quorate, and of etcd in {etcd}"))
        .hint(use_etcd_data)
        .hint(format!(
            "to continue with Quorate's data, move {etcd_files} away; nothing was changed"
        ))
}

/// etcd's data in the data directory has its own log, but `-wal-dir` has another.
pub(super) fn stale_wal_dir(config: &Config) -> Refusal {
    let dir = config.data_dir.trim_end_matches('/');
    let wal_dir = config.storage.wal_dir.as_deref().unwrap_or_default();
    Refusal::new(format!(
        "there are two logs: one in -wal-dir {wal_dir}, one in {dir}/{MEMBER}/wal"
    ))
    .hint("after a restore, the one in -wal-dir is that of the earlier member: move it away")
    .hint("nothing was changed")
}

/// The remedy if a restore was copied beside the files of an earlier member.
pub(super) fn use_etcd_data_hint(config: &Config) -> String {
    let own = config.real_path(ROOT);
    match config.layout() {
        DirLayout::Legacy => {
            format!("to start from etcd's data in {MEMBER}, as after a restore, move {own} away")
        }
        DirLayout::Member => {
            format!("to start from etcd's data, restore it again after you move {own} away")
        }
    }
}

/// etcd's data was put into a directory whose takeover had been interrupted.
pub(super) fn second_restore(dir: &str) -> Refusal {
    Refusal::new(format!("the data directory {dir} has both {MEMBER} and {IMPORTING}"))
        .hint(format!("{IMPORTING} is earlier data of etcd, whose takeover was interrupted"))
        .hint("keep the one that you want to start from, and move the other one away; nothing was changed")
}

/// The database of a restored directory cannot be imported.
pub(super) fn unusable_restore(dir: &str, cause: Failure) -> Failure {
    let remedy = cause.remedy();
    let remedy = remedy.map_or("restore the snapshot again, into an empty directory", Remedy::text);
    let prefix = Text::from(format!("cannot take over the restored data in {dir}: "));
    Failure::new(prefix.then(cause.message)).hint(remedy).hint("etcd's files were not changed")
}

/// etcd has locked the database that a migration would read.
pub(super) fn etcd_is_running(dir: &str, error: &DiskError) -> Failure {
    Refusal::new(format!("-migrate-from-etcd: etcd is still running on {dir}"))
        .hint(error.message.clone())
        .hint("stop etcd, and keep its service from starting it again; nothing was changed")
        .with_kind(FailureKind::EtcdRunning)
}

/// A migration needs more bytes than the disk has `free`.
pub(super) fn too_little_disk(dir: &str, needed: u64, free: u64) -> Refusal {
    let [needed, free] = [needed, free].map(format_bytes);
    Refusal::new(format!(
        "-migrate-from-etcd: too little disk space in {dir}: {needed} are needed beside etcd's \
         files, but {free} are free"
    ))
    .hint("nothing was changed; free space and start again, or start etcd again")
    .hint("compaction and defragmentation shrink etcd's files")
}

/// `-wal-dir` has segments that an earlier takeover has renamed.
pub(super) fn earlier_takeover(config: &Config) -> Refusal {
    let wal_dir = config.storage.wal_dir.as_deref().unwrap_or_default();
    Refusal::new(format!("-wal-dir {wal_dir} has files of an earlier takeover"))
        .hint(format!("delete {wal_dir}/*{IMPORTED_SUFFIX}; nothing was changed"))
}

/// etcd has a log in its data directory, and another in `-wal-dir`.
pub(super) fn two_etcd_logs(config: &Config) -> Refusal {
    Refusal::new(stale_wal_dir(config).message)
        .hint("move away the one that etcd did not use last; nothing was changed")
}

/// A takeover could not write Quorate's files.
pub(super) fn interrupted_takeover(dir: &str, cause: Refusal) -> Refusal {
    Refusal::new(cause.message)
        .hint(format!("a takeover needs space in {dir} for a copy of etcd's data, and for a log"))
        .hint(format!("etcd's data is intact in {IMPORTING}; the next start continues from there"))
}

/// The data directory cannot be used.
pub(crate) fn disk(dir: &str, error: &DiskError) -> Refusal {
    let refusal = Refusal::new(format!("cannot use the data directory {dir}: {}", error.message));
    match error.kind {
        DiskErrorKind::TwoLayouts => refusal
            .hint(format!("to start from {MEMBER}, as after a restore, move {ROOT}* out of {dir}"))
            .hint(format!(
                "to continue with the other data, move {MEMBER} away; nothing was changed"
            )),
        DiskErrorKind::Locked => refusal
            .hint("another process uses it; use a different -data-dir for each member")
            .hint("if the lock is in -wal-dir, use a different -wal-dir for each member"),
        DiskErrorKind::Permission => {
            refusal.hint("make it writable for the user that runs this process")
        }
        DiskErrorKind::NoSpace => refusal.hint("the disk is full: free space and start again"),
        DiskErrorKind::NoFiles => refusal.hint(
            "the file descriptor limit is too low: raise LimitNOFILE= in the systemd unit, or \
             ulimit -n",
        ),
        DiskErrorKind::NotFound | DiskErrorKind::Other => {
            refusal.hint("use a -data-dir on a working disk; it is created if it is missing")
        }
    }
}
