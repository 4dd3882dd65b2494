//! The boot decision as a table: contents of the data directory × what the flags request.

use alloc::boxed::Box;

use super::refusals;
use crate::base::error::Refusal;
use crate::config::{Bootstrap, Config, MemberSource, ProxyMode};
use crate::storage::disk_state::DiskState;
use BootAction::{
    Discover, Force, Form, FormOrJoin, Join, LookUp, Proxy, RefuseBeside as Beside,
    RefuseEtcd as Etcd, RefuseFlags as Flags, RefuseForeign as Foreign, RefuseNoData as NoData,
    Restart,
};

/// How a member starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootPlan {
    /// From its log. The flags for the first start are ignored.
    Restart,
    /// For the first time, as these flags say.
    First(Box<Bootstrap>),
    /// As a proxy of a cluster.
    Proxy,
}

/// The contents of the data directory: a row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirKind {
    /// Nothing, or nothing yet.
    Empty,
    /// Nothing. It is the default directory, and etcd's default directory is beside it.
    BesideEtcd,
    /// A member of Quorate.
    Member,
    /// A proxy of Quorate.
    Proxy,
    /// Data of etcd.
    Etcd,
    /// Files of another program.
    Foreign,
}

/// What the flags request: a column of the table. If they request several things, the last column
/// counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartMode {
    /// `-initial-cluster-state new`
    New,
    /// `-initial-cluster-state existing`
    Existing,
    /// `-initial-cluster-state auto`
    Auto,
    /// `-discovery`
    Discovery,
    /// `-discovery-srv`
    Srv,
    /// The flags for the first start are malformed, or exclude each other.
    Unreadable,
    /// `-proxy`
    Proxy,
    /// `-force-new-cluster`
    ForceNewCluster,
}

/// What the start does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BootAction {
    /// Form the cluster of the list.
    Form,
    /// Join the cluster of the list.
    Join,
    /// Join the cluster that runs at the listed URLs, or form one.
    FormOrJoin,
    /// Find the members through the discovery service, and form their cluster.
    Discover,
    /// Look up the list, then form or join.
    LookUp,
    /// Forward requests to a cluster, without being a member.
    Proxy,
    /// Start from the log.
    Restart,
    /// Start from the log, and make a cluster of this member alone.
    Force,
    /// Refuse: the flags for the first start are wrong.
    RefuseFlags,
    /// Refuse: there is no data to make a cluster of.
    RefuseNoData,
    /// Refuse: etcd data found beside ours; the user must choose.
    RefuseBeside,
    /// Refuse: the directory is etcd's.
    RefuseEtcd,
    /// Refuse: the directory belongs to another program.
    RefuseForeign,
}

/// The rows, in the order of the table.
pub const ROWS: [DirKind; 6] = [
    DirKind::Empty,
    DirKind::BesideEtcd,
    DirKind::Member,
    DirKind::Proxy,
    DirKind::Etcd,
    DirKind::Foreign,
];

/// The columns, in the order of the table.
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

/// The decision.
#[rustfmt::skip]
pub const TABLE: [[BootAction; 8]; 6] = [
    //                new      existing  auto        discovery  srv      unreadable  proxy    force-new-cluster
    /* empty       */ [Form,    Join,     FormOrJoin, Discover,  LookUp,  Flags,      Proxy,   NoData],
    /* beside etcd */ [Beside,  Beside,   Beside,     Beside,    Beside,  Beside,     Beside,  Beside],
    /* member      */ [Restart, Restart,  Restart,    Restart,   Restart, Restart,    Restart, Force],
    /* proxy       */ [Proxy,   Proxy,    Proxy,      Proxy,     Proxy,   Proxy,      Proxy,   NoData],
    /* etcd        */ [Etcd,    Etcd,     Etcd,       Etcd,      Etcd,    Etcd,       Etcd,    Etcd],
    /* foreign     */ [Foreign, Foreign,  Foreign,    Foreign,   Foreign, Foreign,    Foreign, Foreign],
];

/// Decides how to start.
///
/// # Errors
/// The refusals of the table. None of them has touched the directory.
pub fn decide(disk: &DiskState, config: &Config) -> Result<BootPlan, Refusal> {
    let bootstrap = config.bootstrap();
    let column = column(config, &bootstrap);
    match (cell(row(disk, config), column), bootstrap) {
        (Form | FormOrJoin | Join | Discover | LookUp, Ok(first)) => {
            Ok(BootPlan::First(Box::new(first)))
        }
        // A new proxy finds its cluster by the flags for the first start.
        (Proxy, Err(refusal)) if *disk != DiskState::Proxy => Err(refusal),
        (Proxy, _) => Ok(BootPlan::Proxy),
        (Restart | Force, _) => Ok(BootPlan::Restart),
        (Flags, Err(refusal)) => Err(refusal),
        (cell, _) => Err(refusals::for_cell(cell, disk, config)),
    }
}

/// The cell in this row and column.
pub fn cell(row: DirKind, column: StartMode) -> BootAction {
    TABLE[row as usize][column as usize]
}

fn row(disk: &DiskState, config: &Config) -> DirKind {
    match disk {
        DiskState::Empty if config.etcd_dir.is_some() => DirKind::BesideEtcd,
        DiskState::Empty => DirKind::Empty,
        DiskState::Member => DirKind::Member,
        DiskState::Proxy => DirKind::Proxy,
        DiskState::Etcd(_) => DirKind::Etcd,
        DiskState::Foreign(_) => DirKind::Foreign,
    }
}

fn column(config: &Config, bootstrap: &Result<Bootstrap, Refusal>) -> StartMode {
    match bootstrap {
        _ if config.force_new_cluster => StartMode::ForceNewCluster,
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

#[cfg(test)]
mod tests;
