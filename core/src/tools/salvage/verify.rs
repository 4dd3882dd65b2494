//! Lists the damage in a member's files, and lets the loader of a start decide whether it matters.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::files::MemberFiles;
use crate::base::error::Refusal;
use crate::base::failure::Text;
use crate::base::id::{LogId, LogOwner};
use crate::storage::checkpoint::listed_segments;
use crate::storage::disk_state::{IDENTITY, OUT_OF_SERVICE, WAL};
use crate::storage::snap;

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
pub struct Verification {
    /// The path and a description of each damage.
    damage: Vec<(String, Text)>,
    can_serve: bool,
}

impl Verification {
    /// The condition of the directory.
    pub fn health(&self) -> DirHealth {
        match (self.can_serve, self.damage.is_empty()) {
            (true, true) => DirHealth::Intact,
            (true, false) => DirHealth::Degraded,
            (false, _) => DirHealth::Unusable,
        }
    }

    /// Describes each damage. `locate` turns a path in the data directory into the real one.
    pub fn lines(&self, locate: impl Fn(&str) -> String) -> impl Iterator<Item = String> {
        let class = if self.can_serve { "damaged, not needed" } else { "damaged" };
        self.damage.iter().map(move |(path, cause)| {
            format!("{class}: {}: {}", locate(path), cause.render(&locate))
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
        let found = log.damage.into_iter().chain(self.damage.clone());
        let mut damage = Vec::from_iter(found.map(|(path, cause)| (path, Text::from(cause))));
        if self.is_out_of_service {
            damage.push((OUT_OF_SERVICE.into(), "the member differs from the majority".into()));
        }
        if self.has_lost_data() {
            damage
                .push((WAL.into(), "it has lost entries, and no leader has restored them".into()));
        }
        let missing = self.missing_files(owner, &log.marks);
        damage.extend(missing.into_iter().map(|path| (path, "it is missing".into())));
        let failure = self.image.clone().load().err();
        let can_serve = failure.is_none() && !self.is_out_of_service && !self.has_lost_data();
        // Intact files may still not fit together.
        if let Some(failure) = failure.filter(|_| damage.is_empty()) {
            damage.push((WAL.into(), failure.message));
        }
        Ok(Verification { damage, can_serve })
    }

    /// The files that other files refer to, but that do not exist.
    fn missing_files(&self, owner: Option<LogOwner>, marks: &[LogId]) -> BTreeSet<String> {
        let mut missing = BTreeSet::from([IDENTITY.into()]);
        missing.retain(|path| !self.image.files.contains_key(path));
        for id in marks.iter().rev().take(SNAPSHOTS_WITH_SEGMENTS) {
            let file = self.snapshots().find(|file| file.id == *id);
            if let Some(snapshot) = file.and_then(|file| file.verified(owner)) {
                let listed = listed_segments(&snapshot.data).into_iter();
                missing.extend(
                    listed.filter(|id| !self.segments.contains_key(id)).map(|id| id.path()),
                );
            } else if file.is_none_or(|file| file.is_intact) {
                missing.insert(snap::path(*id, "snap"));
            }
        }
        missing
    }
}
