//! Refuses a directory that has lost files of its log, which no crash can cause.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;

use crate::base::command_line::quote;
use crate::base::disk::DirEntry;
use crate::base::failure::{Failure, FailureKind, Remedy};
use crate::config::Config;
use crate::state::v3::keyspace::segment::SegmentId;
use crate::storage::checkpoint::SEGMENT_DIR;
use crate::storage::disk_state::{JOIN_MEMBERS, RESERVE, ROOT, SNAP, WAL, find_file};
use crate::storage::wal::RecoveredWal;
use crate::storage::wal::end_marker::{DurableMarker, EndMarker};
use crate::storage::{roster, snap};

/// The directories whose files can show that a member has had a log.
pub(crate) const TRACE_DIRS: [&str; 3] = [ROOT, SNAP, SEGMENT_DIR];

/// Checks a directory whose log is absent or blank, given the listings of [`TRACE_DIRS`].
///
/// # Errors
/// It has a file that is written only after the log is durable.
pub(crate) fn check_unused(config: &Config, listings: [&[DirEntry]; 3]) -> Result<(), Failure> {
    let Some(trace) = find_trace(listings) else { return Ok(()) };
    plant!(StartEmptyWithoutLog, return Ok(()));
    let dir = wal_dir(config);
    Err(Failure::damaged(format!("the log of this member is missing: {dir} holds no entry"))
        .hint(format!("{} shows that a member has had a log", config.real_path(&trace)))
        .hint("if the log was moved, move it back, or start with -wal-dir and its directory")
        .with_kind(FailureKind::MissingLog))
}

fn find_trace([root, snapshots, segments]: [&[DirEntry]; 3]) -> Option<Arc<str>> {
    let marker = EndMarker::find(root).max().map(EndMarker::path);
    let snapshot = snap::candidates(snapshots).pop().map(|candidate| candidate.path);
    let segment = segments.iter().find_map(|entry| SegmentId::parse(&entry.name));
    // Earlier releases wrote no marker. Only a joining member runs before its log has an entry.
    let has_run = find_file(root, RESERVE).is_some() && find_file(root, JOIN_MEMBERS).is_none();
    (marker.or(snapshot))
        .or_else(|| segment.map(|id| id.path().into()))
        .or_else(|| has_run.then(|| RESERVE.into()))
        .or_else(|| find_file(root, roster::PATH).map(|_| roster::PATH.into()))
}

/// Checks the end of a log, given the listing of [`ROOT`].
///
/// # Errors
/// The log has reached further before.
pub(crate) fn check_end(
    config: &Config,
    root: &[DirEntry],
    log: &RecoveredWal,
) -> Result<(), Failure> {
    let Some(cause) = describe_lost_end(config, root, log) else { return Ok(()) };
    Err(Failure::damaged(format!("the end of the log is missing: {cause}"))
        .hint("a crash cannot do this, and the missing part may hold acknowledged writes")
        .with_kind(FailureKind::MissingLogEnd))
}

fn describe_lost_end(config: &Config, root: &[DirEntry], log: &RecoveredWal) -> Option<String> {
    plant!(IgnoreLostLogEnd, return None);
    let file = |sequence: u64| format!("{}/{sequence:016x}-*.wal", wal_dir(config));
    let EndMarker { sequence, len } = log.end();
    let (intact, durable) = (log.intact_offset(), DurableMarker::offset_of(sequence, root));
    Some(match EndMarker::find(root).max().filter(|marker| *marker > log.end()) {
        Some(marker) if marker.sequence == sequence => {
            format!("{} has {len} bytes, but it had {}", file(sequence), marker.len)
        }
        Some(marker) => {
            format!("{} is gone, and the last file is {sequence:016x}-*.wal", file(marker.sequence))
        }
        None if intact < durable => format!(
            "{} is damaged at offset {intact}, but was durable up to {durable}",
            file(sequence)
        ),
        None => return None,
    })
}

/// Adds the commands that replace this member, if that is the remedy of `failure`.
pub(crate) fn with_commands(config: &Config, failure: Failure) -> Failure {
    if failure.remedy() != Some(Remedy::ReplaceMember) {
        return failure;
    }
    let dir = config.data_dir.trim_end_matches('/');
    let dirs = match &config.storage.wal_dir {
        Some(wal_dir) => format!("{dir} and {wal_dir}"),
        None => dir.into(),
    };
    failure.with_commands([
        format!(
            "if the other members have a quorum, move {dirs} away, and run 'quorate join -replace \
             -endpoints CLIENT_URL' with this member's name, URLs and directories"
        ),
        format!(
            "if this is the only member, move {dirs} away, run 'quorate restore -from BACKUP' with \
             its -name, -data-dir, -wal-dir and -initial-advertise-peer-urls, and start it again; \
             without the restore, it starts empty"
        ),
        format!(
            "without a recent backup, first save the intact data, and list what is lost. For that, \
             run: quorate salvage {}{} -to salvaged.backup",
            quote(dir),
            config
                .storage
                .wal_dir
                .as_ref()
                .map(|it| format!(" -wal-dir {}", quote(it)))
                .unwrap_or_default()
        ),
    ])
}

fn wal_dir(config: &Config) -> String {
    config.storage.wal_dir.clone().unwrap_or_else(|| config.real_path(WAL))
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn only_files_that_follow_the_log_are_traces() {
        for (names, is_trace) in [
            (["identity peers registration strict-defaults wal snap", "", ""], false),
            (["identity reserve told", "0000000000000001-0000000000000009.tmp", "notes"], false),
            (["reserve", "", ""], true),
            (["told 0000000000000000-0000000000004000.wal-end", "", ""], true),
            (["", "0000000000000001-0000000000000009.snap", ""], true),
            (["", "", "0000000000000007.seg"], true),
        ] {
            let entry = |name: &str| DirEntry { name: name.into(), is_dir: false, len: 0 };
            let listings = names.map(|names| Vec::from_iter(names.split(' ').map(entry)));
            let trace = find_trace(listings.each_ref().map(Vec::as_slice));
            assert_eq!(trace.is_some(), is_trace, "{names:?}");
        }
    }
}
