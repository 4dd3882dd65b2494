//! Tests that `decide` follows the boot table in every cell.

use alloc::string::String;
use alloc::vec;

use super::*;
use crate::config::{Scope, Settings};

/// A directory for each row.
fn disk(row: DirKind) -> DiskState {
    match row {
        DirKind::Empty | DirKind::BesideEtcd => DiskState::Empty,
        DirKind::Member => DiskState::Member,
        DirKind::Proxy => DiskState::Proxy,
        DirKind::Etcd => DiskState::Etcd(vec!["member".into()]),
        DirKind::Foreign => DiskState::Foreign(vec!["notes.txt".into()]),
    }
}

/// Flags for each column.
fn flags(column: StartMode) -> Settings {
    let settings = Settings::default();
    match column {
        StartMode::New => settings,
        StartMode::Existing => settings
            .flag("initial-cluster-state", "existing")
            .flag("initial-cluster", "default=http://a:1,b=http://b:1"),
        StartMode::Auto => settings.flag("initial-cluster-state", "auto"),
        StartMode::Discovery => settings.flag("discovery", "https://discovery.etcd.io/token"),
        StartMode::Srv => settings.flag("discovery-srv", "example.com"),
        StartMode::Unreadable => settings.flag("initial-cluster-state", "%%%"),
        StartMode::Proxy => settings.flag("proxy", "on"),
        StartMode::ForceNewCluster => settings.flag("force-new-cluster", "true"),
    }
}

fn config(row: DirKind, mut settings: Settings) -> Config {
    if row == DirKind::BesideEtcd {
        let file = crate::base::disk::DirEntry { name: "file".into(), is_dir: false, len: 1 };
        settings.choose_default_dir(true, |_| Ok(vec![file.clone()]));
    }
    Config::validate(settings, [0; 32]).unwrap()
}

/// The start of the outcome's text, for each cell.
fn expected_prefix(cell: BootAction, column: StartMode) -> &'static str {
    match (cell, column) {
        (BootAction::Form, _) => "New(",
        (BootAction::FormOrJoin, _) => "Auto(",
        (BootAction::Join, _) => "Existing(",
        (BootAction::Discover, _) => "Discovery(",
        (BootAction::LookUp, _) => "Srv(",
        (BootAction::Proxy, _) => "Proxy",
        (BootAction::Restart | BootAction::Force, _) => "Restart",
        (BootAction::RefuseFlags, _) => "invalid value \"%%%\" for flag -initial-cluster-state",
        (BootAction::RefuseNoData, _) => "-force-new-cluster needs the data of a member",
        (BootAction::RefuseBeside, _) => {
            "-data-dir is not set: the default default.quorate is empty"
        }
        (BootAction::RefuseEtcd, _) => "the data directory default.quorate was written by etcd",
        (BootAction::RefuseForeign, _) => panic!("foreign files are left alone"),
    }
}

fn outcome(row: DirKind, settings: Settings) -> String {
    match decide(&disk(row), &config(row, settings)).map_err(Failure::into_refusal) {
        Ok(BootPlan::First(first)) => std::format!("{:?}", first.members),
        Ok(plan) => std::format!("{plan:?}"),
        Err(refusal) => {
            assert!(!refusal.hints.is_empty(), "{refusal:?}");
            refusal.message
        }
    }
}

#[test]
fn each_cell_yields_its_outcome() {
    for row in ROWS {
        for column in COLUMNS {
            let outcome = outcome(row, flags(column));
            let prefix = expected_prefix(cell(row, column), column);
            assert!(outcome.starts_with(prefix), "{row:?} {column:?}: {outcome}");
        }
    }
}

/// `cell` indexes the table by the discriminants.
#[test]
fn rows_and_columns_match_their_indexes() {
    assert!(ROWS.iter().enumerate().all(|(i, row)| *row as usize == i));
    assert!(COLUMNS.iter().enumerate().all(|(i, column)| *column as usize == i));
}

#[test]
fn member_with_data_ignores_bootstrap_flags() {
    let mut all = Settings::default();
    for flag in crate::config::flags::all() {
        if flag.scope == Scope::FirstStart {
            all = all.flag(flag.name, "%%%");
            assert_eq!(
                outcome(DirKind::Member, Settings::default().flag(flag.name, "%%%")),
                "Restart"
            );
        }
    }
    assert_eq!(outcome(DirKind::Member, all.flag("peer-addr", "h:1")), "Restart");
}

#[test]
fn last_column_wins_if_flags_request_several() {
    let both = flags(StartMode::Unreadable).flag("proxy", "on");
    assert!(outcome(DirKind::Empty, both.clone()).starts_with("invalid value \"%%%\""));
    assert_eq!(outcome(DirKind::Proxy, both.clone()), "Proxy");
    let all = both.flag("force-new-cluster", "true");
    assert!(outcome(DirKind::Empty, all).starts_with("-force-new-cluster needs"));
}

#[test]
fn refusals_name_directory_contents() {
    let row = DirKind::Etcd;
    let refusal = decide(&disk(row), &config(row, Settings::default())).unwrap_err().into_refusal();
    assert!(refusal.hints[0].contains("member"), "{refusal:?}");
    let refusal = decide(&DiskState::Empty, &config(DirKind::BesideEtcd, Settings::default()))
        .map_err(Failure::into_refusal);
    let hints = refusal.unwrap_err().hints.join("\n");
    assert!(hints.contains("-data-dir default.quorate") && hints.contains("default.etcd"));
}

#[test]
fn import_hint_follows_the_wal_dir() {
    for (dir, wal_dir, start, from_wal_dir) in [
        ("/var/etcd/", "/var/etcd/wal", "mv -T /var/etcd ", "/var/etcd.etcd/wal/"),
        ("./data", "/home/a/data/member/wal", "mv -T ./data ", "./data.etcd/member/wal/"),
        ("/etcd", "/etcd", "mv -T /etcd ", "/etcd.etcd/"),
        ("/etcd", "/fast/etcd/wal", "mv -T /fast/etcd/wal ", "/fast/etcd/wal.etcd"),
        ("/etcd", "/etcd-wal", "mv -T /etcd-wal ", "/etcd-wal.etcd"),
    ] {
        let command = import_command(dir, Some(wal_dir));
        let end = std::format!(" -from-wal-dir {from_wal_dir} -wal-dir {wal_dir}");
        assert!(command.starts_with(start) && command.ends_with(&end), "{command}");
    }
}

#[test]
fn proxy_joins_only_with_its_name_in_the_given_list() {
    let existing = || Settings::default().flag("initial-cluster-state", "existing");
    for settings in [
        existing(),
        existing().flag("initial-cluster", "b=http://b:1"),
        existing().flag("initial-cluster", "%%%"),
        flags(StartMode::Existing).flag("proxy", "on"),
    ] {
        assert_eq!(outcome(DirKind::Proxy, settings), "Proxy");
    }
}
