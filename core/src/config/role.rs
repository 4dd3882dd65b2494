//! The part that a member takes in its cluster: as a leader, as a learner, or in a migration.

use serde::{Deserialize, Serialize};

use super::Settings;

/// The flags for leadership, learners and the migration from etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleConfig {
    /// `-leader-priority`
    pub leader_priority: u64,
    /// `-max-learners`: how many members may wait for a client to promote them.
    pub(crate) max_learners: usize,
    /// `-learner-serves`
    pub(crate) learner_serves: bool,
    /// `-migrate-from-etcd`
    pub(crate) migrates_from_etcd: bool,
}

impl RoleConfig {
    /// Reads the flags, whose syntax must already have been checked.
    pub(super) fn read(settings: &Settings) -> Self {
        Self {
            leader_priority: settings.number("leader-priority"),
            max_learners: settings.count("max-learners"),
            learner_serves: settings.is_on("learner-serves"),
            migrates_from_etcd: settings.is_on("migrate-from-etcd"),
        }
    }
}
