//! `quorate restore`: creates a member's data directory from a backup, for a new cluster.
//!
//! `quorate_core::tools::backup` decides the directory's contents. This module does the I/O.

mod archive;
mod file;
pub(crate) mod keys;
mod seed;
mod source;

use std::ops::ControlFlow;

use quorate_core::Config;
use quorate_core::base::error::Refusal;
use quorate_core::base::units::format_bytes;
use quorate_core::config::{MemberSource, Settings};
use quorate_core::state::cluster::list::InitialCluster;
use quorate_core::tools::backup::continuous::{RestorePoint, restore};
use quorate_core::tools::backup::{self, BackupSource, RestoredMember, RevisionBump};
use serde_json::json;

use crate::console;
use crate::flags::CommandLine;
use crate::new_dir::DataDirBuilder;
use crate::platform::{TokioPlatform, resolve_wal_dir};
use crate::report::Report;
use crate::repository::Repository;
use crate::serve::locate_data;
pub(crate) use file::temp_dir;
use file::{LoadedBackup, SpoolFile, describe_path};

/// Part of the name of the directory that is being written.
const OPERATION: &str = "restoring";

/// The flags with which a member finds its list by itself.
const DISCOVERY_FLAGS: [&str; 3] = ["discovery", "discovery-endpoints", "discovery-srv"];

/// Restores the backup, or with `-check` verifies it. Returns the lines to print.
pub(crate) fn run(cli: &CommandLine) -> Result<Vec<String>, Refusal> {
    let is_json = Report::is_json(cli)?;
    console::format_messages_as_json(is_json);
    Ok(report(cli)?.into_lines(is_json))
}

fn report(cli: &CommandLine) -> Result<Report, Refusal> {
    let from = cli.subcommand_flag("from").filter(|from| !from.is_empty());
    let from = from.ok_or_else(|| {
        backup::missing_flag("restore", "from", "a backup, or a snapshot of etcd")
            .hint("use 'quorate restore FILE'")
    })?;
    let revisions = cli.subcommand_flag("bump-revision");
    let bump = RevisionBump::parse(revisions, cli.is_subcommand_flag_set("mark-compacted"))?;
    let point = RestorePoint::parse(cli.subcommand_flag("rev"), cli.subcommand_flag("time"))?;
    let skips_hash = cli.is_subcommand_flag_set("skip-hash-check");
    let identities = Vec::from_iter(cli.subcommand_flag("identity").unwrap_or_default().lines());
    if cli.is_subcommand_flag_set("check") {
        return Repository::read_from(from, &identities, |repository| {
            source::with_backup(repository, from, point, |it| {
                check(repository, it, point, skips_hash)
            })
        });
    }
    let mut settings = member_settings(&cli.settings)?;
    if cli.is_subcommand_flag_set("seed") {
        let config = Config::validate(locate_data(settings.clone()), TokioPlatform::random())?;
        match seed::decide(&config, cli.settings.text("listen-peer-urls"))? {
            ControlFlow::Continue(list) => settings = settings.flag("initial-cluster", list),
            ControlFlow::Break(reason) => {
                let lines = vec![format!("nothing is restored: {reason}")];
                return Ok(Report { lines, fields: json!({ "restored": false }) });
            }
        }
    }
    Repository::read_from(from, &identities, |repository| {
        source::with_backup(repository, from, point, |source| {
            restore_from(repository, source, point, bump, settings.clone(), cli)
        })
    })
}

/// The settings that describe the restored member.
fn member_settings(settings: &Settings) -> Result<Settings, Refusal> {
    let is_set = |flag: &&str| settings.text(flag).is_some_and(|text| !text.is_empty());
    if let (Some(flag), false) =
        (DISCOVERY_FLAGS.into_iter().find(is_set), is_set(&"initial-cluster"))
    {
        return Err(Refusal::new(format!(
            "the member has -{flag}, but a restore needs the list of all members"
        ))
        .hint("add the same -initial-cluster NAME=PEER_URL,... on each machine")
        .hint("otherwise each of them would become a cluster of its own"));
    }
    // Only the seed listens. A restore must not fail over a member's setting that it does not use.
    Ok(settings.clone().only(|flag| flag != "listen-peer-urls" && !DISCOVERY_FLAGS.contains(&flag)))
}

fn check(
    repository: &Repository,
    source: &BackupSource,
    point: RestorePoint,
    skips_hash: bool,
) -> Result<Report, Refusal> {
    let dir = temp_dir();
    let spool = SpoolFile::new(&dir, "TMPDIR");
    if let (BackupSource::Continuous(path), RestorePoint::Latest) = (source, point) {
        return archive::check(repository, path, &spool);
    }
    let loaded = read_at(repository, source, point, skips_hash, spool)?;
    let verdict = match source {
        BackupSource::Continuous(_) => "that state can be restored",
        _ if skips_hash && loaded.etcd_file.is_some() => {
            "it is readable; its checksum was not verified"
        }
        BackupSource::File(_) => "it is intact",
    };
    let (mut report, state) = (describe(source, &loaded), &loaded.state);
    let size =
        format_bytes(state.store.bytes() + state.v3.as_ref().map_or(0, |v3| v3.keys.bytes()));
    report.lines[0] += &format!("; it has {}, and {size} of data", backup::describe_keys(state));
    report.lines.push(verdict.to_owned());
    Ok(report)
}

/// Begins the report about a state that was read.
fn describe(source: &BackupSource, LoadedBackup { header, state, .. }: &LoadedBackup) -> Report {
    let (BackupSource::File(from) | BackupSource::Continuous(from)) = source;
    let keys = state.v3.as_ref().map(|v3| &v3.keys);
    let fields = json!({
        "restored": false,
        "path": from,
        "id": header.name(),
        "log_index": header.last.index,
        "revision": keys.map(|keys| keys.revision()),
        "keys": keys.map_or(0, |keys| keys.len()),
    });
    Report { lines: vec![format!("{} is {header}", describe_path(from))], fields }
}

fn restore_from(
    repository: &Repository,
    source: &BackupSource,
    point: RestorePoint,
    bump: RevisionBump,
    settings: Settings,
    cli: &CommandLine,
) -> Result<Report, Refusal> {
    let skips_hash = cli.is_subcommand_flag_set("skip-hash-check");
    let mut config = Config::validate(locate_data(settings), TokioPlatform::random())?;
    resolve_wal_dir(&mut config);
    let dir = DataDirBuilder::new(&config.data_dir, config.storage.wal_dir.as_deref(), OPERATION)?;
    let spool = SpoolFile::new(dir.nearest_existing_dir(), "-data-dir");
    let loaded = read_at(repository, source, point, skips_hash, spool)?;
    let mut report = describe(source, &loaded);
    let LoadedBackup { mut header, mut state, etcd_file: snapshot } = loaded;
    if let Some(file) = &snapshot {
        backup::keep_way_back(&config, file, &mut header, &mut state)?;
    }
    let way_back = match state.store.is_migrating() {
        true => Some(
            "the way back to etcd is open: start Quorate on all members, and later run 'quorate \
             migrate back' or 'quorate migrate finish'",
        ),
        false => snapshot.map(|_| {
            "the new cluster refuses etcd members; during a migration, restore with \
             -migrate-from-etcd instead"
        }),
    };
    let (restored, state) = backup::restore(&header, state, &config, bump)?;
    let RestoredMember { content, store_index } = restored;
    let owner = content.owner;
    let MemberSource::New(list) = config.bootstrap()?.members else {
        unreachable!("a restore refuses any other source of members")
    };
    let list = InitialCluster::parse(&list)?;
    let revision = bump.describe(&state);
    dir.expecting(header.len).create(content, Some(state))?;
    let dir = &config.data_dir;
    let Report { lines, fields } = &mut report;
    lines.extend([
        format!(
            "{dir} is member {} of the new cluster {}, with X-Etcd-Index {store_index}",
            owner.member, owner.cluster
        ),
        describe_members(&list),
        revision,
    ]);
    lines.extend(way_back.map(str::to_owned));
    if !cli.is_subcommand_flag_set("seed") {
        lines.push(next_step(&list, source));
    }
    fields["restored"] = true.into();
    fields["data_dir"] = dir.as_str().into();
    fields["member_id"] = owner.member.to_string().into();
    fields["cluster_id"] = owner.cluster.to_string().into();
    fields["initial_cluster"] = list.to_string().into();
    Ok(report)
}

fn next_step(list: &InitialCluster, source: &BackupSource) -> String {
    let same = match source {
        _ if list.len() == 1 => {
            return "this directory starts as a cluster of its own, whatever its flags then are. For \
                    more members, delete it, and restore each member with all of them in -initial-cluster"
                .to_owned();
        }
        BackupSource::Continuous(_) => "files and point, so that they get this cluster ID",
        BackupSource::File(_) => "file",
    };
    format!("restore the other members of the list from the same {same}, then start them all")
}

/// Without `-initial-cluster`, all machines print the same cluster ID, so only this line shows that
/// each has become a cluster of its own.
fn describe_members(list: &InitialCluster) -> String {
    match list.len() {
        1 => format!("that cluster has only 1 member: {list}"),
        count => format!("that cluster has {count} members: {list}"),
    }
}

/// Reads a file, or one state of a continuous backup.
fn read_at(
    repository: &Repository,
    source: &BackupSource,
    point: RestorePoint,
    skips_hash: bool,
    spool: SpoolFile<'_>,
) -> Result<LoadedBackup, Refusal> {
    match source {
        BackupSource::Continuous(path) => {
            let restored =
                archive::load(repository, path, &spool, |dir, load| restore(dir, point, load))?;
            Ok(LoadedBackup { header: restored.header, state: restored.state, etcd_file: None })
        }
        BackupSource::File(path) if point != RestorePoint::Latest && repository.exists(path) => {
            let path = describe_path(path);
            Err(Refusal::new(format!("{path} is one backup, so it cannot be restored to {point}"))
                .hint("omit that flag, or name a directory of 'quorate backup -follow'"))
        }
        BackupSource::File(path) => file::read(repository, path, skips_hash, spool),
    }
}
