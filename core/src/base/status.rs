//! The status of a member, which a view carries besides the replicated state.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::activity::Activity;
use super::applied::AppliedEntries;
use super::corruption::CorruptionStatus;
use super::fitness::Fitness;
use super::id::{LogId, LogOwner, MemberId};
use super::links::LinkStatus;
use super::log_summary::LogSummary;
use super::migration::MigrationStatus;
use super::peer_secret::SecretStatus;
use super::repair::{OfferedEntries, StoredRecords};
use super::transfer::Transfers;
use super::url_choice::UrlChoice;

/// What a member that has never had a peer tells the others on its list, before it serves.
#[derive(Clone, Debug)]
pub(crate) struct LoneStart {
    /// The random ID of the process, by which it recognizes its own response.
    pub(crate) process: String,
    pub(crate) has_keys: bool,
}

/// A change of the peer URLs in a member's flags, which the cluster has not followed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PendingMove {
    pub(crate) urls: Vec<String>,
    /// Whether the member asks the leader to publish them.
    pub(crate) is_automatic: bool,
    /// Why the leader has last declined.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) obstacle: Option<String>,
}

/// What a member reports about itself.
#[derive(Clone, Default)]
pub struct MemberStatus {
    /// The entries that were applied since the previous view.
    pub(crate) applied: AppliedEntries,
    /// The end of the log; `None` until that is loaded. An append causes no new view, but the loss
    /// of the leader does. So this is exact whenever the member has no leader.
    pub(crate) last_entry: Option<LogId>,
    /// `None` until the log is loaded. Exact whenever the member has no leader.
    pub(crate) log: Option<LogSummary>,
    /// `None` until the member runs.
    pub(crate) links: Option<Arc<LinkStatus>>,
    pub(crate) url_choice: UrlChoice,
    /// Why the member currently refuses peers; `None` until it runs.
    pub(crate) refusals: Option<Vec<String>>,
    /// The peers that have another data directory on record for this member.
    pub(crate) rejected_by: Vec<MemberId>,
    /// Whether this member has led so briefly that a running follower may not have responded yet.
    pub(crate) is_new_leader: bool,
    /// Whether the member has no leader, but its election is not overdue.
    pub(crate) is_electing: bool,
    /// `-leader-priority`; `None` until the member runs.
    pub(crate) leader_priority: Option<u64>,
    /// `-learner-serves`
    pub(crate) learner_serves: bool,
    /// `-election-timeout`; 0 until the member runs.
    pub(crate) election_timeout_ms: u64,
    /// Whether the applied log does not list this member, as at a learner that has not caught up.
    pub(crate) lacks_own_addition: bool,
    /// Whether the member runs with `-force-new-cluster`, which its next start would then ignore.
    pub(crate) has_force_flag: bool,
    /// If the member has formed alone, and never had a peer: how its flags describe a larger cluster.
    pub(crate) stray_flags: Option<String>,
    /// See [`Config::shared_settings`](crate::Config::shared_settings).
    pub(crate) shared_settings: Arc<BTreeMap<String, String>>,
    pub(crate) pending_move: Option<PendingMove>,
    /// Whether a peer has last introduced itself with a release that has no safeguards.
    pub(crate) runs_old_release: bool,
    pub(crate) extended_quota: Option<u64>,
    pub(crate) nearer_limit: Option<u64>,
    /// The checkpoint transfers from and to this member.
    pub transfers: Transfers,
    /// The events and the background work of this member.
    pub activity: Activity,
    /// What this member may not do, and why.
    pub(crate) fitness: Fitness,
    /// The results of corruption checks.
    pub corruption: Arc<CorruptionStatus>,
    /// `None` unless the cluster is migrating.
    pub(crate) migration: Option<MigrationStatus>,
    /// Whether the member serves backups, although it has reached no quorum since its start.
    pub(crate) is_survivor: bool,
    pub(crate) peer_secret: SecretStatus,
    /// Why this leader cannot raise the revisions, and the remedy.
    pub(crate) raise_wait: Option<String>,
    /// `None` unless the member cannot start, and waits for a repair.
    pub(crate) stored_records: Option<Arc<StoredRecords>>,
    /// The log of such a member, or of one without a leader.
    pub(crate) offered_entries: Option<Arc<OfferedEntries>>,
    /// The member's IDs, while a start with `-force-new-cluster` has not removed its peers yet.
    pub(crate) forcing: Option<LogOwner>,
    /// Set from when a member that has never had a peer asks the others on its list, until it is ready.
    pub(crate) lone_start: Option<LoneStart>,
    /// Whether the member is a founder that still listens for the members of an earlier cluster.
    pub(crate) is_listening: bool,
    /// What a member without a cluster waits for, and the remedy.
    pub(crate) boot_wait: Option<WaitReport>,
}

/// Omits the fields, because they include the peer secret and the data of log entries.
impl fmt::Debug for MemberStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemberStatus").finish_non_exhaustive()
    }
}

/// The wait of a member without a cluster. `/debug/vars` has it as `quorate.wait`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct WaitReport {
    /// The causes and the remedy, for client errors. The status reads the causes from `waitsFor`.
    #[serde(skip)]
    pub(crate) text: String,
    /// `None` if the causes have no remedy in common.
    pub(crate) remedy: Option<String>,
    /// Whether the member waits to join a cluster, and not to form one.
    pub(crate) is_joining: bool,
}
