//! Names the backups in a directory, and chooses the ones to delete (`-to-dir` and `-keep`).
//!
//! A name is `quorate-NUMBER-TIME.backup`, such as `quorate-000042-20260131T120000Z.backup`. The
//! number decides which backup is the oldest, because the clock may step back.

use alloc::string::ToString as _;
use alloc::vec::Vec;
use core::fmt;

use crate::base::time::WallTime;
use crate::base::time::rfc3339::{self, Rfc3339};

const NANOS_PER_SEC: i64 = 1_000_000_000;

/// The name of a backup in a directory. Older backups sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackupName {
    number: u64,
    /// Unix nanoseconds, in whole seconds.
    time: i64,
}

impl BackupName {
    /// The name of a backup that was taken at `time`, in a directory with the `existing` ones.
    pub fn next(existing: &[Self], time: WallTime) -> Self {
        let last = existing.iter().map(|name| name.number).max().unwrap_or_default();
        let time = time.unix_nanos() / NANOS_PER_SEC * NANOS_PER_SEC;
        Self { number: last.saturating_add(1), time }
    }

    /// Parses a file name. Accepts only what [`Display`](fmt::Display) writes.
    pub fn parse(text: &str) -> Option<Self> {
        let stem = text.strip_prefix("quorate-")?.strip_suffix(".backup")?;
        let (number, time) = stem.split_once('-')?;
        let name = Self { number: number.parse().ok()?, time: rfc3339::parse(time)? };
        (name.to_string() == text).then_some(name)
    }
}

impl fmt::Display for BackupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Some file systems and tools reject colons.
        let time = Rfc3339(self.time).to_string().replace(['-', ':'], "");
        write!(f, "quorate-{:06}-{time}.backup", self.number)
    }
}

/// Chooses the backups to delete, oldest first, so that `keep` remain with the `new` one. A `keep`
/// of 0 keeps all.
///
/// `earlier` has the other backups, each with the [lineage](super::Lineage) of its cluster. Those of
/// another cluster stay and do not count, because that cluster may have no newer backup.
pub fn expired<L: PartialEq>(new: &L, earlier: &[(BackupName, L)], keep: usize) -> Vec<BackupName> {
    let Some(keep_earlier) = keep.checked_sub(1) else { return Vec::new() };
    let own = earlier.iter().filter(|(_, cluster)| cluster == new);
    let mut names: Vec<BackupName> = own.map(|(name, _)| *name).collect();
    names.sort_unstable();
    names.truncate(names.len().saturating_sub(keep_earlier));
    names
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::id::ClusterId;

    #[test]
    fn only_exact_names_are_parsed() {
        let name = BackupName::next(&[], WallTime::from_unix_nanos(1_769_860_800_999_999_999));
        assert_eq!(name.to_string(), "quorate-000001-20260131T120000Z.backup");
        for other in [
            "monday.backup",
            "quorate-1-20260131T120000Z.backup",
            "quorate-+00001-20260131T120000Z.backup",
            "quorate-000001-20261331T120000Z.backup",
            "quorate-000001-20260131T120000Z-keep.backup",
            "quorate-000001-20260131T120000Z.backup.gz",
            "quorate-000001-202é131T120000Z.backup",
        ] {
            assert_eq!(BackupName::parse(other), None, "{other}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

        #[test]
        fn last_backups_of_each_cluster_remain_whatever_the_clock_says(
            runs in proptest::collection::vec((0..2_u64, any::<i64>()), 1..20),
            keep in 0..4_usize,
        ) {
            let mut dir: Vec<(BackupName, ClusterId)> = Vec::new();
            let mut written = Vec::new();
            for (cluster, time) in runs {
                let cluster = ClusterId(cluster);
                let names: Vec<BackupName> = dir.iter().map(|(name, _)| *name).collect();
                let name = BackupName::next(&names, WallTime::from_unix_nanos(time));
                prop_assert_eq!(BackupName::parse(&name.to_string()), Some(name));
                let deleted = expired(&cluster, &dir, keep);
                dir.retain(|(name, _)| !deleted.contains(name));
                dir.push((name, cluster));
                written.push((name, cluster));
            }
            for cluster in [ClusterId(0), ClusterId(1)] {
                let is_own = |file: &&(BackupName, ClusterId)| file.1 == cluster;
                let count = if keep == 0 { usize::MAX } else { keep };
                let last = written.iter().rev().filter(is_own).take(count);
                prop_assert!(dir.iter().rev().filter(is_own).eq(last));
            }
        }
    }
}
