//! `quorate restore` for the directory of a continuous backup: builds one state, or verifies all files.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::archive::{Archive, RestorePoint};
use super::batch::parse_changes_name;
use super::directory::{
    ArchiveFiles, READ_AHEAD_FILES, discard, read_changes, scan, update_if_vanished,
};
use super::replay::ChangeReplay;
use crate::base::applied::AppliedEntry;
use crate::base::command_line::quote;
use crate::base::error::Refusal;
use crate::base::time::rfc3339::Rfc3339;
use crate::state::v3::keyspace::KeyspaceImage;
use crate::storage::dump::StateSnapshot;
use crate::tools::backup::BackupHeader;

/// The state in a base. The inner error is a fault of that file; the outer one ends the command.
pub type LoadedBase = Result<Result<StateSnapshot, String>, Refusal>;

/// One state of a continuous backup.
#[derive(Debug)]
pub struct RestoredState {
    /// Describes the state, as if it were an ordinary backup.
    pub header: BackupHeader,
    /// The state.
    pub state: StateSnapshot,
    /// The problems with files that this state does not need.
    pub warnings: Vec<String>,
    /// The last revision before the first gap after this state, if there is such a gap.
    ///
    /// The backup cannot compare the histories on both sides of a gap. So the cluster may have
    /// abandoned this state, although the lineage is the same.
    pub gap_after: Option<i64>,
}

/// Builds the state at `point`. `load_base` reads the base with the given name.
///
/// # Errors
/// The directory cannot restore that point.
pub fn restore(
    dir: &impl ArchiveFiles,
    point: RestorePoint,
    load_base: impl FnMut(&str) -> LoadedBase,
) -> Result<RestoredState, Refusal> {
    restore_chosen(dir, |_| point, load_base)
}

/// Builds a state whose history of keys has `point`. A base has the uncompacted revisions before it,
/// but not the users and leases of that time.
///
/// # Errors
/// As for [`restore`].
pub fn restore_keys(
    dir: &impl ArchiveFiles,
    point: RestorePoint,
    load_base: impl FnMut(&str) -> LoadedBase,
) -> Result<RestoredState, Refusal> {
    let choose_point = |archive: &Archive| match point {
        RestorePoint::Revision(revision) if archive.span_for(point).is_none() => archive
            .span_after(revision)
            .map_or(point, |it| RestorePoint::Revision(it.base.revision)),
        _ => point,
    };
    restore_chosen(dir, choose_point, load_base)
}

fn restore_chosen(
    dir: &impl ArchiveFiles,
    choose_point: impl Fn(&Archive) -> RestorePoint,
    mut load_base: impl FnMut(&str) -> LoadedBase,
) -> Result<RestoredState, Refusal> {
    let path = dir.path();
    let mut archive = scan(dir)?;
    loop {
        let point = choose_point(&archive);
        let base = archive.base_for(path, point)?;
        let begin = |state| ChangeReplay::new(&archive, &base, state, point);
        let mut replay = match load_base(&base)?.and_then(begin) {
            Ok(replay) => replay,
            Err(cause) => {
                discard(dir, &mut archive, &base, cause)?;
                continue;
            }
        };
        let span = archive.span_for(point).filter(|span| span.index < archive.last_index());
        let gap_after = span.map(|span| span.revision);
        while !replay.is_done() && apply_next_file(dir, &mut archive, &mut replay, &mut |_, _| {})?
        {
        }
        if replay.is_done() {
            check_revision(path, point, replay.keys().revision())?;
            let (header, state) = replay.finish();
            let warnings = archive.problems().into_iter().chain(archive.notices()).collect();
            return Ok(RestoredState { header, state, warnings, gap_after });
        }
        if let Some(entry) = &replay.undated {
            return Err(refuse_undated(dir, &mut archive, point, replay.keys().revision(), entry));
        }
        // A base expires before its changes. A later base may then still have the point.
        if !update_if_vanished(dir, &mut archive, &base)? {
            return Err(archive.refusal(format!("{path} cannot be restored to {point}")));
        }
    }
}

/// Refuses a revision that a raise has skipped. A client may have seen it in a write that was lost, so
/// the state before the raise is not what was asked for.
fn check_revision(path: &str, point: RestorePoint, reached: i64) -> Result<(), Refusal> {
    match point {
        RestorePoint::Revision(wanted) if reached < wanted => {
            Err(Refusal::new(format!("{path} cannot be restored to {point}"))
                .hint("the cluster has skipped that revision when it raised its revisions")
                .hint(format!("the last revision before the raise is {reached}")))
        }
        _ => Ok(()),
    }
}

/// Tries the file with the next entry. Returns false if the replay cannot continue.
pub(super) fn apply_next_file(
    dir: &impl ArchiveFiles,
    archive: &mut Archive,
    replay: &mut ChangeReplay,
    observe: &mut impl FnMut(&AppliedEntry, &KeyspaceImage),
) -> Result<bool, Refusal> {
    let Some(name) = replay.next_file(archive) else { return Ok(false) };
    let after = parse_changes_name(&name).map_or(0, |(after, _)| after);
    dir.read_ahead(&Vec::from_iter(archive.files_from(after).take(READ_AHEAD_FILES)));
    match read_changes(dir, &name).map(|batch| replay.apply_observed(&batch, observe)) {
        Ok(Ok(())) => {}
        Ok(Err(cause)) => {
            if replay.undated.is_none() {
                archive.reject(&name, cause);
            }
            return Ok(false);
        }
        // Files overlap after a merge, so another one may have the same entries.
        Err(cause) => {
            discard(dir, archive, &name, cause)?;
        }
    }
    Ok(true)
}

/// Names the states before and after the entries that may precede `point`, from `first` on.
///
/// It reads all later files, because the times fall again after a clock was ahead.
fn refuse_undated(
    dir: &impl ArchiveFiles,
    archive: &mut Archive,
    point: RestorePoint,
    before: i64,
    first: &AppliedEntry,
) -> Refusal {
    let (mut index, mut after, mut time) = (first.index, first.revision, first.time);
    while let Some(name) = archive.find(index, index.saturating_add(1)) {
        let batch = match read_changes(dir, &name) {
            Ok(batch) if batch.header.last.index > index => batch,
            Ok(_) => break,
            Err(cause) => match discard(dir, archive, &name, cause) {
                Ok(_) => continue,
                Err(refusal) => return refusal,
            },
        };
        for entry in batch.entries().filter(|entry| entry.index > index) {
            if point.includes(entry.revision, entry.earliest.unwrap_or(entry.time)) {
                (after, time) = (entry.revision, time.max(entry.time));
            }
        }
        index = batch.header.last.index;
    }
    let (from, to) = (Rfc3339(first.earliest.unwrap_or_default()), Rfc3339(time));
    Refusal::new(format!(
        "{} cannot be restored to {point}: the cluster was then between revision {before} and \
         revision {after}",
        dir.path()
    ))
    .hint(format!(
        "from {from} to {to}, the backup was not up to date, or its clock differed from the \
         member's, so it lacks the times of those changes"
    ))
    .hint(format!(
        "choose another time, or a revision with --rev. To list them, run: quorate history --from \
         {} --rev {before} --prefix KEY",
        quote(dir.path())
    ))
}

/// Verifies all files that a [`scan`] has found, and those that replace them meanwhile. Returns
/// their catalog.
///
/// # Errors
/// A file is damaged or missing.
pub fn check(
    dir: &impl ArchiveFiles,
    mut archive: Archive,
    mut load_base: impl FnMut(&str) -> LoadedBase,
) -> Result<Archive, Refusal> {
    let path = dir.path();
    archive.check_lineage(path)?;
    let mut verified = BTreeSet::new();
    'files: loop {
        // The newest come first, because the follower will soon merge them.
        let changes = archive.change_files().into_iter().rev().map(|(name, _)| name);
        let changes = Vec::from_iter(changes.filter(|name| !verified.contains(name)));
        let bases =
            Vec::from_iter(archive.base_names().into_iter().filter(|it| !verified.contains(it)));
        for (at, name) in changes.iter().cloned().chain(bases).enumerate() {
            let is_base = at >= changes.len();
            dir.read_ahead(&Vec::from_iter(
                changes.iter().skip(at).take(READ_AHEAD_FILES).cloned(),
            ));
            let begin = |state| ChangeReplay::new(&archive, &name, state, RestorePoint::Latest);
            let verdict = match is_base {
                true => load_base(&name)?.and_then(begin).map(drop),
                false => read_changes(dir, &name).map(drop),
            };
            if let Err(cause) = verdict
                && discard(dir, &mut archive, &name, cause)?
            {
                continue 'files;
            }
            verified.insert(name);
        }
        break;
    }
    if archive.spans().is_empty() || !archive.problems().is_empty() {
        return Err(archive.refusal(format!("{path} is not an intact continuous backup")));
    }
    Ok(archive)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use prost::Message as _;

    use super::super::batch::{BatchHeader, ChangeBatch};
    use super::*;

    struct OneFile(ChangeBatch);

    impl ArchiveFiles for OneFile {
        fn path(&self) -> &'static str {
            "continuous"
        }

        fn list(&self) -> Result<Vec<String>, String> {
            Ok([self.0.header.file_name()].into())
        }

        fn exists(&self, name: &str) -> bool {
            name == self.0.header.file_name()
        }

        fn read(&self, _: &str) -> Result<Bytes, String> {
            Ok(self.0.encode())
        }
    }

    #[test]
    fn refusal_covers_the_true_revision_after_a_clock_was_ahead() {
        let entries = [(1, Some(10), 3600), (2, None, 3601), (3, None, 20), (4, Some(30), 50)].map(
            |(index, earliest, time): (u64, _, _)| {
                let revision = index.cast_signed() + 1;
                AppliedEntry { index, revision, time, earliest, ..Default::default() }
            },
        );
        let header = BatchHeader { last: entries[3].position(), ..Default::default() };
        let chunks = entries.iter().map(|it| it.encode_length_delimited_to_vec().into()).collect();
        let dir = OneFile(ChangeBatch { header, chunks });
        let mut archive = scan(&dir).unwrap();
        for (time, last) in [(15, 2), (25, 4), (40, 5)] {
            let refusal =
                refuse_undated(&dir, &mut archive, RestorePoint::Time(time), 1, &entries[0]);
            let expected = format!("between revision 1 and revision {last}");
            assert!(refusal.message.ends_with(&expected), "{refusal:?}");
        }
    }
}
