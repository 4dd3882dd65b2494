//! `quorate verify` and `quorate salvage`: read a stopped member's directory, and never write there.
//!
//! `quorate_core::tools::salvage` interprets the files.

mod source;

use std::path::Path;
use std::process::ExitCode;

use quorate_core::base::command_line::quote;
use quorate_core::base::error::Refusal;
use quorate_core::tools::salvage::{DirHealth, MemberFiles, Salvage};

use crate::backup::BackupFile;
use crate::console;
use crate::flags::{CommandLine, DEFAULT_SALVAGE_FILE};
use crate::new_dir::progress_bar;
use crate::platform::{TokioPlatform, parent_dir, wall_time};
use source::SourceDir;

/// The exit status if the directory or the backup is usable, but not whole.
const EXIT_DEGRADED: u8 = 3;

const REPLACE_HINT: &str =
    "if the other members have a quorum, replace this member with 'quorate join -replace'";

/// Prints the damage in a directory, and what a salvage would recover.
pub(crate) fn verify(cli: &CommandLine, dir: &str) -> Result<ExitCode, Refusal> {
    let wal_dir = flag(cli, "wal-dir");
    let mut source = SourceDir::open(dir, wal_dir)?;
    let (files, health) = inspect(&mut source)?;
    let salvage = recover(&files, false)?;
    salvage.iter().flat_map(Salvage::summary).for_each(console::line);
    let is_complete = salvage.as_ref().map(Salvage::is_complete);
    match (health, is_complete) {
        (DirHealth::Intact, None | Some(true)) => {
            console::line(format_args!("{dir} is intact"));
            Ok(ExitCode::SUCCESS)
        }
        (DirHealth::Degraded, _) => {
            console::line("the member starts with all its data; check the disk");
            Ok(ExitCode::from(EXIT_DEGRADED))
        }
        _ => {
            let flags = wal_dir.map(|dir| format!(" -wal-dir {}", quote(dir)));
            let command = format!("quorate salvage {}{}", quote(dir), flags.unwrap_or_default());
            let (result, flag) = match is_complete {
                Some(true) => ("saves all data as a backup, so nothing is lost", ""),
                Some(false) => ("saves the intact data as a backup, and lists the lost keys", ""),
                None => ("may save some data, if you have no backup", " -keep-unverified"),
            };
            Err(Refusal::new(format!("{dir} is damaged, and its member cannot serve from it"))
                .hint(
                    "if the cluster has other members, start them all: they repair this one if \
                     they can",
                )
                .hint(REPLACE_HINT)
                .hint(format!("otherwise, this command {result}: {command}{flag}")))
        }
    }
}

/// Writes the intact data of a directory as a backup, and prints the losses.
pub(crate) fn salvage(cli: &CommandLine, dir: &str) -> Result<ExitCode, Refusal> {
    let to = flag(cli, "to").unwrap_or(DEFAULT_SALVAGE_FILE);
    let mut source = SourceDir::open(dir, flag(cli, "wal-dir"))?;
    if source.contains(parent_dir(Path::new(to))) {
        return Err(Refusal::new(format!("{to} is inside the member's directory"))
            .hint("set -to to a file elsewhere, preferably on another disk"));
    }
    let file = BackupFile::prepare(to)?;
    let (files, _) = inspect(&mut source)?;
    let keeps_unverified = cli.is_subcommand_flag_set("keep-unverified");
    let Some(salvage) = recover(&files, keeps_unverified)? else {
        let cause = format!("{dir} has no intact snapshot, and no log from the first entry on");
        let refusal = Refusal::new(cause).hint(REPLACE_HINT).hint("otherwise, restore a backup");
        return Err(match keeps_unverified {
            true => refusal,
            false => refusal.hint("-keep-unverified also uses damaged snapshots and later entries"),
        });
    };
    salvage.key_lines().chain(salvage.summary()).for_each(console::line);
    let (header, chunks) = salvage.backup(TokioPlatform::random(), wall_time());
    file.write(&header, chunks)?.into_iter().for_each(console::line);
    let (verdict, status) = match salvage.is_complete() {
        true => ("nothing is lost", 0),
        false => ("the backup is incomplete", EXIT_DEGRADED),
    };
    console::line(format_args!(
        "{verdict}; to restore it, add the member's flags to: quorate restore -from {}",
        quote(to)
    ));
    Ok(ExitCode::from(status))
}

fn flag<'a>(cli: &'a CommandLine, name: &str) -> Option<&'a str> {
    cli.subcommand_flag(name).filter(|value| !value.is_empty())
}

/// Reads all files, and prints their damage.
fn inspect(source: &mut SourceDir) -> Result<(MemberFiles, DirHealth), Refusal> {
    let files = source.read()?;
    let verification = files.verify()?;
    verification.lines(|path| source.locate(path)).for_each(console::line);
    Ok((files, verification.health()))
}

fn recover(files: &MemberFiles, keeps_unverified: bool) -> Result<Option<Salvage>, Refusal> {
    let bar = progress_bar("loading", 0);
    let salvage = files.salvage(keeps_unverified, &|bytes| {
        bar.inc_length(bytes);
        bar.inc(bytes);
    });
    bar.finish_and_clear();
    salvage
}
