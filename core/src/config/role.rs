//! The part that a member takes in its cluster: as a leader, as a learner, or in a migration.

use serde::{Deserialize, Serialize};

use super::{Flag, Settings};
use crate::base::time::Duration;

pub(super) const FLAGS: &[Flag] = &[
    Flag::switch_on(
        "strict-reconfig-check",
        "Reject membership changes that would leave too few working members for a quorum, and \
         -migrate-from-etcd in an unhealthy cluster.",
    ),
    Flag::count(
        "leader-priority",
        "1",
        "The leader hands over to a healthy voter with a higher priority. A member with priority 0 \
         leads only while no other member can.",
    ),
    Flag::switch(
        "learner-serves",
        "As a learner, serve clients as a follower does, with the same guarantees.",
    ),
    Flag::count(
        "max-learners",
        "1",
        "Maximum number of members that were added as learners and are not promoted yet. A cluster \
         has at most 8 learners.",
    ),
    Flag::duration(
        "auto-replace-after",
        "10m",
        "With -auto-join, how long a voter must be silent before a process with a new name takes its \
         place. A process with its name waits a tenth of that, and at least an election timeout.",
    ),
    Flag::switch(
        "migrate-from-etcd",
        "Take over the data directory of a stopped member of etcd 3.5 to 3.7, and take its place in \
         the running cluster. It never forms a cluster, and counts beside -config-file too. A \
         member with its own data ignores this flag. A restore with it keeps the way back to etcd.",
    ),
    Flag::switch_on(
        "pre-vote",
        "Hold a pre-vote before each election, so that a member that was cut off does not disrupt \
         the cluster.",
    )
    .without_effect("pre-vote is always on, except among members of etcd 2.3"),
    Flag::switch_on(
        "initial-election-tick-advance",
        "Shorten the first election timeout after a start.",
    )
    .without_effect(
        "a new cluster elects a leader at once, and a restarted member first listens to the \
              others",
    ),
];

pub(super) const UNSAFE_FLAGS: &[Flag] = &[Flag::switch(
    "force-new-cluster",
    "Force this member to continue as a cluster of one, with its data. Use it only if the \
         other members are permanently lost.",
)];

/// The flags for leadership, changes of members and the migration from etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleConfig {
    /// `-leader-priority`
    pub leader_priority: u64,
    /// `-max-learners`: how many members may wait for a client to promote them.
    pub(crate) max_learners: usize,
    /// `-learner-serves`
    pub(crate) learner_serves: bool,
    /// `-auto-replace-after`
    pub auto_replace_after: Duration,
    /// `-migrate-from-etcd`
    pub(crate) migrates_from_etcd: bool,
    /// `-strict-reconfig-check`
    pub(crate) strict_reconfig_check: bool,
    /// `-force-new-cluster`
    pub force_new_cluster: bool,
}

impl RoleConfig {
    /// Reads the flags, whose syntax must already have been checked.
    pub(super) fn read(settings: &Settings) -> Self {
        Self {
            leader_priority: settings.number("leader-priority"),
            max_learners: settings.count("max-learners"),
            learner_serves: settings.is_on("learner-serves"),
            auto_replace_after: settings.duration("auto-replace-after"),
            migrates_from_etcd: settings.is_on("migrate-from-etcd"),
            strict_reconfig_check: settings.is_on("strict-reconfig-check"),
            force_new_cluster: settings.is_on("force-new-cluster"),
        }
    }
}
