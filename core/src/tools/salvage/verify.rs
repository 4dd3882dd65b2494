//! Lists the damage in a member's files, and decides whether a start needs the damaged data.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::files::MemberFiles;
use crate::base::disk::DirEntry;
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::id::LogId;
use crate::raft::Snapshot;
use crate::storage::checkpoint::{SEGMENT_DIR, listed_segments};
use crate::storage::disk_state::{IDENTITY, OUT_OF_SERVICE};
use crate::storage::snap;
use crate::storage::wal::{self, RecoveredWal, WalReader, name};

/// A member keeps the segments of this many snapshots.
const SNAPSHOTS_WITH_SEGMENTS: usize = 2;

/// The condition of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DirHealth {
    /// No file is damaged.
    Intact,
    /// Files are damaged, but the member starts with all its data.
    Degraded,
    /// The member cannot serve from these files.
    Unusable,
}

/// The damage in a data directory.
#[derive(Debug)]
pub struct Verification(Vec<Finding>);

#[derive(Debug)]
struct Finding {
    path: String,
    cause: String,
    blocks_start: bool,
}

impl Verification {
    /// The condition of the directory.
    pub fn health(&self) -> DirHealth {
        match self.0.iter().map(|finding| finding.blocks_start).max() {
            None => DirHealth::Intact,
            Some(false) => DirHealth::Degraded,
            Some(true) => DirHealth::Unusable,
        }
    }

    /// Describes each damage. `locate` turns a path in the data directory into the real one.
    pub fn lines(&self, locate: impl Fn(&str) -> String) -> impl Iterator<Item = String> {
        self.0.iter().map(move |Finding { path, cause, blocks_start }| {
            let class = if *blocks_start { "damaged" } else { "damaged, not needed" };
            format!("{class}: {}: {cause}", locate(path))
        })
    }
}

impl MemberFiles {
    /// Finds all damage.
    ///
    /// # Errors
    /// The log and the snapshots belong to different members.
    pub fn verify(&self) -> Result<Verification, Refusal> {
        let log = self.read_log(u64::MAX);
        let owner = self.owner(&log)?;
        let mut damage = [log.damage, self.damage.clone()].concat();
        if self.is_out_of_service {
            damage.push((OUT_OF_SERVICE.into(), "the member differs from the majority".into()));
        }
        let (first_log_file, recovered) = self.read_log_as_start();
        let marks: Vec<LogId> = match &recovered {
            Ok(Some(recovered)) => recovered.marks.iter().rev().copied().collect(),
            _ => self.snapshots().map(|file| file.id).collect(),
        };
        let file = |id: &LogId| self.snapshots().find(|file| file.id == *id);
        let snapshot = |id: &LogId| file(id)?.verified(owner);
        let segments = |id| snapshot(id).map(|it| listed_segments(&it.data)).unwrap_or_default();
        let mut missing = BTreeSet::from_iter((!self.has_identity).then(|| IDENTITY.into()));
        for id in marks.iter().take(SNAPSHOTS_WITH_SEGMENTS) {
            if snapshot(id).is_none() && file(id).is_none_or(|file| file.is_intact) {
                missing.insert(snap::path(*id, "snap"));
            }
            let absent = segments(id).into_iter().filter(|id| !self.segments.contains_key(id));
            missing.extend(absent.map(|id| id.path()));
        }
        damage.extend(missing.into_iter().map(|path| (path, "it is missing".into())));

        let usable = marks.iter().filter_map(snapshot).find(|it| self.has_segments_of(it));
        let has_snapshot = match &recovered {
            Ok(Some(log)) => log.base.index <= usable.map_or(0, |it| it.last.index),
            _ => usable.is_some(),
        };
        let mut needed = BTreeSet::new();
        if let Some(newest) = marks.first().filter(|_| !has_snapshot) {
            needed.insert(snap::path(*newest, "snap"));
            needed.extend(segments(newest).into_iter().map(|id| id.path()));
        }
        let classify = |(path, cause): (String, String)| {
            let blocks_start = match path.rsplit_once('/') {
                Some((snap::DIR | SEGMENT_DIR, _)) => needed.contains(&path),
                Some((wal::DIR, _)) => path >= first_log_file,
                _ => true,
            };
            Finding { path, cause, blocks_start }
        };
        let mut found = Verification(damage.into_iter().map(classify).collect());
        // Intact files may still not fit together.
        let base = usable.map(|snapshot| snapshot.last).unwrap_or_default();
        let fits = recovered.and_then(|log| log.map(|mut log| log.try_log_after(base)).transpose());
        if let Err(failure) = fits
            && found.health() != DirHealth::Unusable
        {
            let cause = failure.into_refusal().message;
            found.0.push(Finding { path: wal::DIR.into(), cause, blocks_start: true });
        }
        Ok(found)
    }

    fn has_segments_of(&self, snapshot: &Snapshot) -> bool {
        let is_intact = |id| self.segments.get(id).is_some_and(|segment| segment.is_intact);
        listed_segments(&snapshot.data).iter().all(is_intact)
    }

    /// Returns the first log file that a start reads, and the result. Only `-max-wals` keeps
    /// earlier files.
    fn read_log_as_start(&self) -> (String, Result<Option<RecoveredWal>, Failure>) {
        let entry = |first, second, extension| DirEntry {
            name: name::format(first, second, extension),
            is_dir: false,
            len: 0,
        };
        let log = Vec::from_iter(self.log.iter().map(|it| entry(it.sequence, it.first, "wal")));
        let snapshots = self.snapshots().map(|it| entry(it.id.term, it.id.index, "snap"));
        let from = snap::oldest_needed(&Vec::from_iter(snapshots)).unwrap_or_default();
        let mut reader = match WalReader::open(&log, false) {
            Ok(reader) => reader.skip_to(from),
            Err(failure) => return (String::new(), Err(failure)),
        };
        let first = String::from(&*reader.next_file().unwrap_or_default());
        let mut files = self.log.iter().skip_while(|file| file.path() != first);
        let fed = files.try_for_each(|file| reader.try_feed(&file.content));
        (first, fed.and_then(|()| reader.try_finish()))
    }
}
