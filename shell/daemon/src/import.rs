//! `quorate import`: creates a data directory from that of a stopped etcd member.
//!
//! `quorate_core::tools::import` interprets the files. This module finds, reads and writes them.

mod etcd_dir;
mod quorate_dir;

use quorate_core::base::error::Refusal;
use quorate_core::tools::import::{
    ImportComparison, ImportedMember, V3ImportSummary, compare_with_state,
};

use crate::flags::CommandLine;
use crate::new_dir::DataDirBuilder;
use crate::platform::separate_wal_dir;
use etcd_dir::EtcdDir;

/// Imports the directory, or with `-check` compares it. Returns the lines to print.
pub(crate) fn run(cli: &CommandLine) -> Result<Vec<String>, Refusal> {
    let from = cli.subcommand_flag("from").ok_or_else(|| {
        Refusal::new("'quorate import' needs -from DIR, the data directory of an etcd member")
            .hint("use 'quorate import DIR -data-dir NEW_DIR'")
            .into_syntax_error()
    })?;
    let to = cli.subcommand_flag("data-dir").unwrap_or_default();
    let wal_dir = cli.subcommand_flag("wal-dir").filter(|dir| !dir.is_empty());
    let wal_dir = separate_wal_dir(to, wal_dir);
    let etcd =
        EtcdDir::open(from, cli.subcommand_flag("from-wal-dir").filter(|dir| !dir.is_empty()))?;
    if cli.is_subcommand_flag_set("check") {
        let (imported, state) = etcd.read()?;
        let log = quorate_dir::read(to, wal_dir.as_deref())?;
        let comparison =
            compare_with_state(&imported, state.as_ref(), &log.recovered, &log.snapshots);
        return report_comparison(from, to, &comparison);
    }
    let new_dir = DataDirBuilder::new(to, wal_dir.as_deref(), "importing")?;
    let (imported, state) = etcd.read()?;
    let lines = describe(&imported, to);
    new_dir.expecting(etcd.state_bytes()?).create(imported.into(), state)?;
    Ok(lines)
}

fn describe(imported: &ImportedMember, to: &str) -> Vec<String> {
    let owner = imported.owner;
    let mut lines = vec![format!(
        "{to} is member {} of cluster {}, with all entries up to {}",
        owner.member,
        owner.cluster,
        imported.last_index()
    )];
    if let Some(snapshot) = &imported.snapshot {
        lines.push(format!("its snapshot ends with entry {}", snapshot.last.index));
    }
    if let Some(V3ImportSummary { revision, keys, leases, missing_leases }) = imported.v3 {
        lines.push(format!(
            "for the v3 API, it has {keys} keys at revision {revision}, and {leases} leases; the \
             rest of the log is applied at the start"
        ));
        if missing_leases > 0 {
            lines.push(format!(
                "{missing_leases} of these leases were missing in etcd, although keys name them; \
                 such keys do not expire"
            ));
        }
    }
    if let Some(torn_tail) = &imported.cut {
        lines.push(format!(
            "{} ends with an incomplete record at offset {}: a crash cut it off, and etcd had not \
             acknowledged any of it",
            torn_tail.file, torn_tail.at
        ));
    }
    lines
}

/// Describes the result of `-check`. Any difference is an error.
fn report_comparison(
    from: &str,
    to: &str,
    comparison: &ImportComparison,
) -> Result<Vec<String>, Refusal> {
    if let [first, rest @ ..] = comparison.differences.as_slice() {
        let refusal = Refusal::new(format!("{to} differs from {from}: {first}"));
        let refusal = rest.iter().fold(refusal, |refusal, other| refusal.hint(other.clone()));
        return Err(refusal.hint("nothing was changed"));
    }
    let mut lines =
        vec![format!("{to} has all that {from} has, up to entry {}", comparison.common)];
    if comparison.last > comparison.common {
        // The imported member has run after the import, and has appended entries to its log.
        lines.push(format!("its member has run since, up to entry {}", comparison.last));
    }
    Ok(lines)
}
