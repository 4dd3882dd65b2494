//! The effect of a process kill or a power loss on the simulated file system.

use std::collections::BTreeSet;

use super::file::survivors;
use super::system::{FileSystem, parent};
use crate::rng::SimRng;

/// Counts of the unsynced changes that a power loss destroyed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CrashDamage {
    /// Unsynced writes that were lost.
    pub writes_dropped: u64,
    /// Writes that were only partly persisted.
    pub writes_torn: u64,
    /// Directory changes that were lost.
    pub entries_dropped: u64,
}

impl FileSystem {
    /// Kills the process: releases the lock and closes the files. Written data stays visible, but
    /// does not become durable.
    pub fn kill(&mut self) {
        self.end_process();
        self.collect_garbage();
    }

    /// Cuts the power: only a random part of the unsynced data survives.
    pub fn lose_power(&mut self, rng: &mut SimRng) -> CrashDamage {
        self.kill();
        let mut damage = CrashDamage::default();
        let pending = std::mem::take(&mut self.pending);
        let surviving: BTreeSet<usize> = survivors(pending.len(), rng).into_iter().collect();
        damage.entries_dropped = (pending.len() - surviving.len()) as u64;
        for (at, change) in pending.into_iter().enumerate() {
            if surviving.contains(&at) {
                self.make_durable(change);
            }
        }
        self.drop_orphans();
        self.names.clone_from(&self.durable_names);
        self.dirs.clone_from(&self.durable_dirs);
        for file in self.files.values_mut() {
            let (dropped, torn) = file.crash(rng);
            damage.writes_dropped += dropped;
            damage.writes_torn += torn;
        }
        self.collect_garbage();
        damage
    }

    /// Drops everything inside directories that were lost.
    fn drop_orphans(&mut self) {
        let dirs = std::mem::take(&mut self.durable_dirs);
        for dir in dirs {
            // Parents sort before their content.
            if parent(&dir).is_empty() || self.durable_dirs.contains(parent(&dir)) {
                self.durable_dirs.insert(dir);
            }
        }
        let dirs = &self.durable_dirs;
        self.durable_names.retain(|path, _| parent(path).is_empty() || dirs.contains(parent(path)));
    }
}
