//! The kind of a start, as a table: contents of the data directory × what the flags request.
//!
//! The table asks no peer. Whether the start may proceed is decided afterwards, in `decision.rs`.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;

use crate::base::command_line::quote;
use crate::base::error::Refusal;
use crate::base::failure::{Failure, FailureKind};
use crate::config::{Bootstrap, Config, MemberSource, ProxyMode};
use crate::state::cluster::list::InitialCluster;
use crate::storage::disk_state::DiskState;
// The short names keep the columns of `TABLE` narrow.
use BootAction::{
    Discover, Force, Form, FormOrJoin, Join, LookUp, Proxy, RefuseBeside as Beside,
    RefuseEtcd as Etcd, RefuseFlags as Flags, RefuseNoData as NoData, Restart,
};

/// How a member starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootPlan {
    /// Restart from the WAL. The bootstrap flags are ignored.
    Restart,
    /// Start for the first time, with these bootstrap flags.
    First(Box<Bootstrap>),
    /// Run as a proxy of a cluster.
    Proxy,
}

/// The contents of the data directory: a row of the decision table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirKind {
    /// The directory is empty or does not exist.
    Empty,
    /// The directory is the empty default one, and etcd's default directory exists next to it.
    BesideEtcd,
    /// A member of Quorate.
    Member,
    /// A proxy of Quorate.
    Proxy,
    /// Data of etcd that the start cannot take over. Any other first becomes a [`Self::Member`].
    Etcd,
    /// Only files of other programs, which are left alone.
    Foreign,
}

/// The mode that the flags request: a column of the decision table. If they request several, the
/// rightmost column wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartMode {
    /// `-initial-cluster-state new`
    New,
    /// `-initial-cluster-state existing`
    Existing,
    /// `-initial-cluster-state auto`
    Auto,
    /// `-discovery` or `-discovery-endpoints`
    Discovery,
    /// `-discovery-srv`
    Srv,
    /// The bootstrap flags are malformed or mutually exclusive.
    Unreadable,
    /// `-proxy`
    Proxy,
    /// `-force-new-cluster`
    ForceNewCluster,
}

/// The action to take: a cell of the decision table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BootAction {
    /// Form the cluster that `-initial-cluster` lists.
    Form,
    /// Join the cluster that `-initial-cluster` lists. A proxy stays one, unless the list has its name.
    Join,
    /// Join the cluster that runs at the listed URLs, or form one.
    FormOrJoin,
    /// Find the members through the discovery service, and form their cluster.
    Discover,
    /// Look up the members in DNS, then form or join the cluster.
    LookUp,
    /// Forward requests to a cluster, without being a member.
    Proxy,
    /// Restart from the WAL.
    Restart,
    /// Restart from the WAL as a single-member cluster.
    Force,
    /// Refuse: the bootstrap flags are invalid.
    RefuseFlags,
    /// Refuse: `-force-new-cluster` has no member data to work on.
    RefuseNoData,
    /// Refuse: etcd's default directory exists next to the empty one, so the user must choose.
    RefuseBeside,
    /// Refuse: the directory is etcd's.
    RefuseEtcd,
    /// No cell has this action any more: files of other programs are left alone.
    RefuseForeign,
}

/// The rows, in the order of the decision table.
pub const ROWS: [DirKind; 6] = [
    DirKind::Empty,
    DirKind::BesideEtcd,
    DirKind::Member,
    DirKind::Proxy,
    DirKind::Etcd,
    DirKind::Foreign,
];

/// The columns, in the order of the decision table.
pub const COLUMNS: [StartMode; 8] = [
    StartMode::New,
    StartMode::Existing,
    StartMode::Auto,
    StartMode::Discovery,
    StartMode::Srv,
    StartMode::Unreadable,
    StartMode::Proxy,
    StartMode::ForceNewCluster,
];

/// The action for each of the [`ROWS`] and [`COLUMNS`].
#[rustfmt::skip]
pub const TABLE: [[BootAction; 8]; 6] = [
    //                new      existing  auto        discovery  srv      unreadable  proxy    force-new-cluster
    /* empty       */ [Form,    Join,     FormOrJoin, Discover,  LookUp,  Flags,      Proxy,   NoData],
    /* beside etcd */ [Beside,  Beside,   Beside,     Beside,    Beside,  Beside,     Beside,  Beside],
    /* member      */ [Restart, Restart,  Restart,    Restart,   Restart, Restart,    Restart, Force],
    /* proxy       */ [Proxy,   Join,     Proxy,      Proxy,     Proxy,   Proxy,      Proxy,   NoData],
    /* etcd        */ [Etcd,    Etcd,     Etcd,       Etcd,      Etcd,    Etcd,       Etcd,    Etcd],
    /* foreign     */ [Form,    Join,     FormOrJoin, Discover,  LookUp,  Flags,      Proxy,   NoData],
];

/// Decides how to start.
///
/// # Errors
/// The decision table refuses the start. The directory has not been changed.
pub fn decide(disk: &DiskState, config: &Config) -> Result<BootPlan, Failure> {
    let bootstrap = config.bootstrap();
    let column = column(config, &bootstrap);
    match (cell(row(disk, config), column), bootstrap) {
        // A proxy's list names only the members, and its state may be `existing` too.
        (Join, _) if *disk == DiskState::Proxy && !lists_itself(config) => Ok(BootPlan::Proxy),
        (Form | FormOrJoin | Join | Discover | LookUp, Ok(first)) => {
            Ok(BootPlan::First(Box::new(first)))
        }
        // A new proxy needs the bootstrap flags to find its cluster.
        (Proxy, Err(refusal)) if *disk != DiskState::Proxy => Err(refusal.into()),
        (Proxy, _) => Ok(BootPlan::Proxy),
        (Restart | Force, _) => Ok(BootPlan::Restart),
        (Flags, Err(refusal)) => Err(refusal.into()),
        (cell, _) => Err(refusal(cell, disk, config)),
    }
}

/// The cell in this row and column.
pub fn cell(row: DirKind, column: StartMode) -> BootAction {
    TABLE[row as usize][column as usize]
}

/// Whether `-initial-cluster` is given, and has this process's name.
fn lists_itself(config: &Config) -> bool {
    let list = config.given_initial_cluster().and_then(|list| InitialCluster::parse(list).ok());
    list.is_some_and(|list| list.urls(&config.name).is_some())
}

fn row(disk: &DiskState, config: &Config) -> DirKind {
    match disk {
        DiskState::Empty | DiskState::Foreign(_) if config.etcd_dir.is_some() => {
            DirKind::BesideEtcd
        }
        DiskState::Empty => DirKind::Empty,
        DiskState::Member => DirKind::Member,
        DiskState::Proxy => DirKind::Proxy,
        DiskState::Etcd(_) => DirKind::Etcd,
        DiskState::Foreign(_) => DirKind::Foreign,
    }
}

fn column(config: &Config, bootstrap: &Result<Bootstrap, Refusal>) -> StartMode {
    match bootstrap {
        _ if config.role.force_new_cluster => StartMode::ForceNewCluster,
        _ if config.proxying.mode != ProxyMode::Off => StartMode::Proxy,
        Err(_) => StartMode::Unreadable,
        Ok(bootstrap) => match &bootstrap.members {
            MemberSource::New(_) => StartMode::New,
            MemberSource::Existing(_) => StartMode::Existing,
            MemberSource::Auto(_) => StartMode::Auto,
            MemberSource::Discovery(_) => StartMode::Discovery,
            MemberSource::Srv(_) => StartMode::Srv,
        },
    }
}

fn refusal(cell: BootAction, disk: &DiskState, config: &Config) -> Failure {
    let dir = &config.data_dir;
    match (cell, disk) {
        (Beside, _) => {
            let etcd = config.etcd_dir.as_deref().unwrap_or_default();
            Refusal::new(format!(
                "-data-dir is not set: the default {dir} is empty, but there is etcd data in {etcd}"
            ))
            .hint(format!("{TAKEOVER_HINT} -data-dir {}", quote(etcd)))
            .hint(format!(
                "{IMPORT_HINT}: quorate import -from {} -data-dir {}",
                quote(etcd),
                quote(dir)
            ))
            .hint(format!("to start without the etcd data, use -data-dir {}", quote(dir)))
            .into()
        }
        (Etcd, DiskState::Etcd(entries)) => {
            let takeover = match config.role.migrates_from_etcd {
                true => {
                    "-migrate-from-etcd needs the database and the log of etcd 3: pass etcd's \
                         -wal-dir, if it had one"
                }
                false => TAKEOVER_HINT,
            };
            let import = import_command(dir, config.storage.wal_dir.as_deref());
            Refusal::new(format!("the data directory {dir} was written by etcd"))
                .hint(format!("nothing was changed; found in it: {}", entries.join(", ")))
                .hint(takeover)
                .hint(format!("{IMPORT_HINT}: {import}"))
                .hint("to start without it, use another -data-dir (or ETCD_DATA_DIR)")
                .with_kind(FailureKind::EtcdDirectory)
        }
        (_, disk) => {
            let found = if *disk == DiskState::Proxy { "belongs to a proxy" } else { "is empty" };
            Refusal::new("-force-new-cluster needs the data of a member, but none was found")
                .hint(format!("the data directory {dir} {found}"))
                .hint("if the data is in another directory, use that -data-dir")
                .hint("to form a new cluster without data, omit -force-new-cluster")
                .with_kind(FailureKind::ForceRefused)
        }
    }
}

const TAKEOVER_HINT: &str = "to take this member's place in its cluster, start with the same settings and: -migrate-from-etcd";
const IMPORT_HINT: &str = "or, with downtime and no way back, stop etcd on all members, and run on \
                           each as the user of this process";

/// The command line that moves etcd's data aside, and imports it into its former place.
fn import_command(dir: &str, wal_dir: Option<&str>) -> String {
    let dir = dir.trim_end_matches('/');
    // Without -T, a second run would bury the member, and import the stale data again.
    let move_aside = |dir| format!("mv -T {0} {0}.etcd", quote(dir));
    let import =
        format!("{} && quorate import -from {1}.etcd -data-dir {1}", move_aside(dir), quote(dir));
    let Some(wal_dir) = wal_dir.map(|wal_dir| wal_dir.trim_end_matches('/')) else { return import };
    // The platform has made `-wal-dir` absolute.
    let suffix = format!("/{}/", dir.trim_start_matches("./").trim_start_matches('/'));
    let wal_path = format!("{wal_dir}/");
    let inside = wal_path.split_once(&suffix);
    let (import, from) = match inside.filter(|(head, _)| head.is_empty() || !dir.starts_with('/')) {
        Some((_, inner)) => (import, format!("{dir}.etcd/{inner}")),
        None => (format!("{} && {import}", move_aside(wal_dir)), format!("{wal_dir}.etcd")),
    };
    format!("{import} -from-wal-dir {} -wal-dir {}", quote(&from), quote(wal_dir))
}

#[cfg(test)]
mod tests;
