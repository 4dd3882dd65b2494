//! The oracles `verify` and `salvage`, which run those commands on the directory of a stopped member.
//!
//! `verify` names each damaged file, and no other. The result of `salvage` can be restored, and is
//! the state that the members had at its entry, except for the losses that its report names.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::base::id::LogId;
use quorate_core::base::time::WallTime;
use quorate_core::interface::View;
use quorate_core::state::cluster::identity::Identity;
use quorate_core::storage::disk_state::IDENTITY;
use quorate_core::storage::dump::StateSnapshot;
use quorate_core::storage::wal;
use quorate_core::tools::backup::{self, BackupReader};
use quorate_core::tools::salvage::{DIRS, DirHealth, MemberFiles, Salvage};

use super::replicated_state::{compare_v2, compare_with_min_ttl};
use super::v3::all_keys;
use super::{Oracles, Violation};
use crate::environment::disk::FileSystem;
use crate::report::Subject;

/// What the simulator knows of the member whose directory is inspected.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Promises {
    /// Whether only a fault can have taken files away.
    pub(crate) is_whole: bool,
    /// An index that the member has applied with this directory.
    pub(crate) applied: u64,
    /// Whether a leader may have sent it a damaged segment or snapshot.
    pub(crate) may_have_bad_downloads: bool,
}

/// Reads and verifies a directory.
///
/// # Errors
/// The verdict contradicts the damage that the simulator has done.
pub(crate) fn verify(
    node: usize,
    files: &FileSystem,
    promises: Promises,
) -> Result<(MemberFiles, DirHealth), Violation> {
    let fail = |detail: String| {
        let file = Subject::file_in(&detail);
        Violation::safety("verify", node, detail).about(file)
    };
    let mut found = MemberFiles::default();
    for dir in DIRS {
        let paths = files.list(dir).into_iter().map(|entry| format!("{dir}/{}", entry.name));
        for path in paths.filter(|path| MemberFiles::wants(path)) {
            let content = files.peek(&path).unwrap_or_default();
            found.add(&path, content, 0).map_err(|refusal| fail(format!("{refusal:?}")))?;
        }
    }
    let verification = found.verify().map_err(|refusal| fail(format!("{refusal:?}")))?;
    let (health, lines) =
        (verification.health(), Vec::from_iter(verification.lines(str::to_owned)));
    // The damage of one log file may show only in the next, or as a gap between two.
    let names = |line: &str, path: &str| {
        let name = path.rsplit_once('/').map_or(path, |(_, name)| name);
        line.contains(name) || name.ends_with(".wal") && line.contains(wal::DIR)
    };
    if let Some(path) = files.corrupt_files().find(|it| !lines.iter().any(|line| names(line, it))) {
        return Err(fail(format!("{path} is damaged, but the output is {lines:?}")));
    }
    if let Some(path) = files.needed_damaged_file(true).filter(|_| lines.is_empty()) {
        return Err(fail(format!("{path} is missing, but the directory counts as intact")));
    }
    if awaits_restore(files) && health != DirHealth::Unusable {
        return Err(fail(format!("the member knows of lost data, but counts as {health:?}")));
    }
    // Only a directory that can serve has damage that is "not needed". So a bad download lacks these
    // words if an injected fault of another file has made the directory unusable.
    let has_other_damage = files.corrupt_files().next().is_some() || files.has_lost_files();
    // Such a log names a removed snapshot as its fallback, until the next snapshot is saved. A power
    // loss can bring that file back without its segments, or only some of the log files that a repair
    // has replaced.
    let may_have_leftovers = files.was_damaged() || files.misreads() > 0;
    let is_true = |line: &&String| {
        let is_unused = line.starts_with("damaged, not needed") || has_other_damage;
        let is_unused_download = is_unused && names_download(line);
        files.corrupt_files().any(|path| names(line, path))
            || awaits_restore(files) && line.ends_with("no leader has restored them")
            || is_unused_download && promises.may_have_bad_downloads
            || may_have_leftovers && is_unused && line.ends_with(" is missing")
            || files.has_lost_files() && (line.ends_with("is missing") || line.contains(wal::DIR))
    };
    match lines.iter().find(|line| !is_true(line)) {
        Some(line) if promises.is_whole => Err(fail(format!("no fault explains this: {line}"))),
        _ => Ok((found, health)),
    }
}

/// Whether the member has recorded a loss of data. It then loads its files, but does not serve from them.
pub(crate) fn awaits_restore(files: &FileSystem) -> bool {
    Identity::next(files.peek(IDENTITY).as_deref(), &[1; 32]).is_ok_and(|identity| identity.behind)
}

/// Whether a text names a kind of file that followers download.
pub(crate) fn names_download(text: &str) -> bool {
    text.contains(".seg") || text.contains(".snap")
}

/// The restored result of a salvage, and its report.
#[derive(Debug)]
pub(crate) struct Salvaged {
    node: usize,
    last: LogId,
    state: StateSnapshot,
    is_complete: bool,
    report: Vec<String>,
}

/// Salvages the files of a directory with this `health`, and restores the result.
///
/// # Errors
/// The result cannot be restored, or lacks data that the directory has.
pub(crate) fn run(
    node: usize,
    files: &MemberFiles,
    health: DirHealth,
    promises: Promises,
) -> Result<Option<Salvaged>, Violation> {
    let fail = |detail: String| Violation::safety("salvage", node, detail);
    let attempt = |keeps_unverified| {
        let salvage = files.salvage(keeps_unverified, &|_| {}).map_err(|it| format!("{it:?}"))?;
        salvage.map(|salvage| restore(node, &salvage)).transpose()
    };
    let salvaged = attempt(false).map_err(fail)?;
    let complete = salvaged.as_ref().filter(|salvaged| salvaged.is_complete);
    match complete {
        Some(Salvaged { last, .. }) if last.index < promises.applied => {
            let applied = promises.applied;
            Err(fail(format!("reports no loss, but ends at {last:?}, before the entry {applied}")))
        }
        Some(_) => Ok(salvaged),
        None if health != DirHealth::Unusable && promises.applied > 0 => {
            let report = salvaged.map(|salvaged| salvaged.report);
            Err(fail(format!("verify has found {health:?}, but data is lost: {report:?}")))
        }
        // Unverified data may be wrong, so it only has to load.
        None => attempt(true).map(|_| salvaged).map_err(fail),
    }
}

/// Writes the backup of a salvage, and reads it as `quorate restore` does.
fn restore(node: usize, salvage: &Salvage) -> Result<Salvaged, String> {
    let (_, mut chunks) = salvage.backup([1; 32], WallTime::default());
    let mut reader = BackupReader::keeping();
    let read = chunks.try_for_each(|chunk| reader.push(&chunk)).and_then(|()| reader.finish());
    let (header, dump) = read.map_err(|error| format!("the backup is invalid: {error}"))?;
    let state = backup::decode(&header, &dump).map_err(|refusal| format!("{refusal:?}"))?;
    let report = salvage.key_lines().chain(salvage.summary()).collect();
    Ok(Salvaged { node, last: header.last, state, is_complete: salvage.is_complete(), report })
}

impl Salvaged {
    /// Compares the result with the state that a member has published at the same entry.
    fn compare(&self, truth: &View, raised_ttl: Option<i64>) -> Result<(), String> {
        let keys = match &self.state.v3 {
            Some(v3) if self.is_complete => {
                let stores = [&self.state.store, &truth.store];
                return compare_with_min_ttl(stores, [&v3.keys, &truth.keys], raised_ttl);
            }
            Some(v3) => all_keys(&v3.keys, 0),
            None => Vec::new(),
        };
        compare_v2(&self.state.store, &truth.store)?;
        let says = |text: &str| self.report.iter().any(|line| line.contains(text));
        if self.state.v3.is_some() && !says(&format!(", and {} v3 keys at ", keys.len())) {
            return Err(format!("it has {} v3 keys", keys.len()));
        }
        let true_keys = all_keys(&truth.keys, 0).into_iter();
        let mut lost: BTreeMap<Bytes, _> = true_keys.map(|kv| (kv.key.clone(), kv)).collect();
        let has_lost_versions = says("keys written since may have other versions and revisions");
        for kv in keys {
            let expected = lost.remove(&kv.key);
            let is_true = expected.as_ref().is_some_and(|it| {
                *it == kv || has_lost_versions && (&it.value, it.lease) == (&kv.value, kv.lease)
            });
            if !is_true {
                return Err(format!("it has {kv:?}, but the members had {expected:?}"));
            }
        }
        // The report has its own way to escape other keys.
        let is_reported = |key: &Bytes| match str::from_utf8(key) {
            Ok(key) if key.bytes().eq(key.as_bytes().escape_ascii()) => {
                says(&format!("lost: key \"{key}\" "))
            }
            _ => says("lost: key "),
        };
        match lost.into_keys().find(|key| !is_reported(key)) {
            Some(key) if !says("not all of their keys may be listed") => {
                Err(format!("it lacks the key {key:?}"))
            }
            _ => Ok(()),
        }
    }
}

/// The results of a run's salvages.
#[derive(Debug, Default)]
pub(super) struct Salvages {
    /// A salvage applies the whole log, so no member may have reached its last entry yet.
    waiting: Vec<Salvaged>,
    /// How many results were compared with a member's state, and how many of those had losses.
    pub(super) compared: u64,
    pub(super) compared_incomplete: u64,
}

impl Salvages {
    /// Forgets the results that end after this index.
    pub(super) fn forget_after(&mut self, index: u64) {
        self.waiting.retain(|salvaged| salvaged.last.index <= index);
    }
}

impl Oracles {
    /// Checks the result of a salvage, now or once a member has reached its entry.
    ///
    /// # Errors
    /// It differs from that member's state, and its report does not say so.
    pub(crate) fn on_salvage(&mut self, salvaged: Salvaged) -> Result<(), Violation> {
        self.salvages.waiting.push(salvaged);
        self.compare_salvages()
    }

    pub(super) fn compare_salvages(&mut self) -> Result<(), Violation> {
        let Salvages { waiting, compared, compared_incomplete } = &mut self.salvages;
        let truth = |salvaged: &Salvaged| self.replicated.view_at(salvaged.last.index);
        for salvaged in waiting.extract_if(.., |salvaged| truth(salvaged).is_some()) {
            let Salvaged { node, last, report, .. } = &salvaged;
            // A later leader may have replaced the last entries, as the report warns.
            let is_committed =
                self.committed_log.get(last.index).is_some_and(|entry| entry.term == last.term);
            let Some(truth) = truth(&salvaged).filter(|_| is_committed) else { continue };
            *compared += 1;
            *compared_incomplete += u64::from(!salvaged.is_complete);
            salvaged.compare(truth, self.raised_ttl).map_err(|difference| {
                let detail = format!("{difference}; the report is {report:?}");
                Violation::safety("salvage", *node, detail).at(last.index)
            })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::environment::disk::FileKind;
    use crate::environment::disk::loss::FileLoss;

    #[test]
    fn bad_download_may_be_reported_beside_lost_files() {
        let mut files = FileSystem::default();
        DIRS.into_iter().for_each(|dir| files.make_dir(dir));
        files.create("quorate/segments/0000000000000001.seg").unwrap();
        files.create(&format!("{}/0000000000000000-0000000000000001.wal", wal::DIR)).unwrap();
        assert!(files.take_files(FileLoss { file: FileKind::Log, age: None, kept_ppm: None }));
        let health = |may_have_bad_downloads| {
            let promises = Promises { is_whole: true, applied: 0, may_have_bad_downloads };
            verify(0, &files, promises).map(|(_, health)| health)
        };
        assert_eq!(health(true), Ok(DirHealth::Unusable));
        assert!(health(false).is_err());
    }
}
