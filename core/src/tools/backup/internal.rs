//! The decisions of `backup` and `restore` that only the daemon and the simulator need.
//!
//! **This module is no part of the API.** It changes with any release.

use alloc::vec::Vec;

pub use super::lineage::Lineage;
use super::retention::{self, BackupName};
pub use super::seed::{Seed, SeedCaller, SeedStep};
pub use super::source::{BackupSource, DirContents};

/// Chooses the backups to delete, oldest first, so that `keep` of the `new` one's lineage remain.
pub fn expired(new: Lineage, earlier: &[(BackupName, Lineage)], keep: usize) -> Vec<BackupName> {
    retention::expired_of(&new, earlier, keep)
}
