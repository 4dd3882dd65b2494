//! Counters of what happened in a run. A run without faults proves nothing, so tests check these.

use std::collections::BTreeMap;
use std::fmt;

use quorate_core::Node;
use quorate_core::base::corruption::CheckEvent;
use quorate_core::base::disk::Op;
use quorate_core::base::note::Note;
use quorate_core::base::repair::RepairEvent;
use quorate_core::base::thresholds::{Threshold, Thresholds};
use quorate_core::base::transfer::TransferDirection;
use quorate_core::proto::log::Proposal;
use quorate_core::state::v2::store::Action;

use crate::environment::disk::CrashDamage;
use crate::environment::requests::{Outcome, v3};
use crate::report::branches::BranchCounts;
use crate::report::excuses::Excuse;
use crate::report::paths::PathCounts;
use crate::report::triggers::TriggerCounts;
use crate::scenario::plan::Fault;

macro_rules! counters {
    ($($(#[doc = $doc:literal])+ $name:ident,)+) => {
        /// The counters of one run, or the sum over many.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Stats {
            $($(#[doc = $doc])+ pub $name: u64,)+
            /// The branches of boot and recovery that were taken.
            pub branches: BranchCounts,
            /// The paths beyond thresholds that were taken.
            pub paths: PathCounts,
            /// The triggers that name their event.
            pub triggers: TriggerCounts,
            /// The excuses that were needed, each with its number of runs.
            pub excuses: BTreeMap<Excuse, u64>,
        }

        impl Stats {
            /// Adds the counters of another run.
            pub fn add(&mut self, other: &Self) {
                $(self.$name += other.$name;)+
                self.branches.add(&other.branches);
                self.paths.add(&other.paths);
                self.triggers.add(&other.triggers);
                for (excuse, runs) in &other.excuses {
                    *self.excuses.entry(*excuse).or_default() += runs;
                }
            }

            /// Caps each counter at 1. The sum over many runs then counts the runs with each event.
            #[must_use]
            pub fn seen(&self) -> Self {
                let (branches, paths) = (self.branches.seen(), self.paths.seen());
                Self { $($name: self.$name.min(1),)+ branches, paths, ..self.clone() }
            }

            /// The names and the values.
            pub fn values(&self) -> impl Iterator<Item = (&'static str, u64)> {
                [$((stringify!($name), self.$name)),+].into_iter()
            }
        }
    };
}

counters! {
    /// Events handled.
    events,
    /// Simulated time in milliseconds.
    simulated_ms,
    /// Members that were killed as soon as they had formed the cluster.
    first_deaths,
    /// Clusters that got the version of etcd 3.5.
    imports,
    /// Learners that an operator promoted.
    promotions,
    /// Requests for a promotion that were refused.
    promotions_refused,
    /// Elections won.
    leaders,
    /// Entries committed.
    commits,
    /// Writes that clients saw acknowledged.
    acknowledged,
    /// Requests that a proxy served during routines.
    guide_proxied,
    /// Requests of that client that failed.
    guide_unproxied,
    /// Failures of a member that a proxy met.
    guide_failovers,
    /// Quorum reads served.
    quorum_reads,
    /// Non-quorum v2 reads and serializable v3 reads served.
    plain_reads,
    /// Events that watchers saw.
    watched,
    /// v2 responses that were compared with the model.
    checked_v2,
    /// Bursts of requests at one member.
    bursts,
    /// Watches refused because the requested events are no longer kept.
    cleared,
    /// Requests whose outcome the client never learned.
    unknown,
    /// Requests that were refused without effect.
    refused,
    /// Messages delivered between members.
    delivered,
    /// Messages lost to the loss rate.
    lost,
    /// Messages that met a cut link or a dead member.
    unreachable,
    /// Messages delivered twice.
    duplicated,
    /// Messages that took a thousand times as long.
    slow,
    /// Calls of members to other servers that failed.
    http_failed,
    /// Calls that a front end passed to a real discovery service.
    guide_forwarded,
    /// Transient errors of the discovery protocol.
    guide_errors,
    /// Permanent errors of that protocol.
    guide_denials,
    /// Writes of other users of a discovery service, beside the founders' registrations.
    guide_other_writes,
    /// Compactions by those users.
    guide_compactions,
    /// Partitions into halves.
    partitions,
    /// Directions of links cut.
    one_way_cuts,
    /// Members isolated.
    isolations,
    /// Power losses.
    power_losses,
    /// Processes killed.
    kills,
    /// Kills or power losses of all members at once.
    all_down,
    /// Graceful stops requested.
    stops,
    /// Graceful stops that ended in time.
    stopped,
    /// Restarts.
    restarts,
    /// Restarts of a waiting founder whose start script took the bootstrap for finished.
    guide_resumed,
    /// Starts on a directory with the layout of release 0.2.0.
    legacy_starts,
    /// Starts with `-wal-dir`.
    wal_dir_starts,
    /// Processes paused.
    pauses,
    /// Faults that an event has triggered.
    triggered,
    /// Jumps of wall clocks.
    jumps,
    /// Stalls of disks.
    stalls,
    /// Syncs that failed.
    sync_errors,
    /// Syncs of directories that failed.
    dir_sync_errors,
    /// Times at which a disk became full.
    disks_full,
    /// Disk operations that found no space.
    no_space,
    /// Times at which a process ran out of file descriptors.
    out_of_files,
    /// Files that could not be opened for lack of descriptors.
    unopened,
    /// Starts refused because no file could be opened.
    files_refused,
    /// Corruptions of the data on a disk.
    rotten,
    /// Reads that returned wrong data from an intact disk.
    misreads,
    /// Starts refused because of damaged data.
    damage_refused,
    /// Deletions and truncations of files of stopped members.
    files_lost,
    /// Directories that were taken away from running members.
    directories_lost,
    /// Members that got `-force-new-cluster` among faults.
    force_flags,
    /// Those that were refused, after which the operator has removed the flag.
    forces_refused,
    /// Starts that were refused because an operator had taken files away.
    lost_files_refused,
    /// Such starts that reached no quorum, so that the operator stopped the other members.
    unopposed_forces,
    /// Members that lost all their data.
    wiped,
    /// Starts refused because the member had lost its data.
    wiped_refused,
    /// Swaps of the directories of two members.
    swapped,
    /// Starts refused because the directory belonged to another member.
    swapped_refused,
    /// Starts of impostors: processes that ran as the member of another host.
    twins,
    /// Impostors that were refused.
    twins_refused,
    /// Starts from an older copy of the data.
    restored,
    /// Data losses that members detected.
    behind,
    /// Recoveries from such a data loss.
    brought_back,
    /// Starts with a wrong `-initial-cluster` list.
    wrong_lists,
    /// Faults of the certificate of a host.
    certificate_troubles,
    /// Handshakes that failed because of a certificate.
    handshakes_failed,
    /// Starts refused because of a wrong list.
    lists_refused,
    /// DNS lookups that failed or returned wrong records.
    names_wrong,
    /// Starts refused because of such a lookup.
    names_refused,
    /// Unsynced writes that a power loss destroyed.
    writes_dropped,
    /// Writes that a power loss tore.
    writes_torn,
    /// Unsynced directory entries that a power loss destroyed.
    entries_dropped,
    /// Membership changes requested.
    changes,
    /// Pairs of routines that overlapped while a member was out.
    guide_overlaps,
    /// Learners that were started with `-force-new-cluster`.
    guide_forced_learners,
    /// Copies of a running member that started with its name and URLs.
    guide_clones,
    /// Silent members whose place a machine at another address has taken.
    guide_successions,
    /// Members that have moved to another address with their data.
    guide_moves,
    /// Clusters whose founders all started without their volumes, after each had once been refused.
    guide_missing_volumes,
    /// Removals among overlapping routines that were not acknowledged until that member was back.
    guide_held_removals,
    /// Members that were added and have joined.
    joined,
    /// Starts refused because the member was not added, or no member confirmed the addition.
    joins_refused,
    /// Nodes that followed a removed or damaged one in the same process.
    successors,
    /// Such nodes that found no place.
    stayed_out,
    /// Such nodes that set the old files aside.
    set_aside,
    /// Copies of a member's directory that started under a new name and new URLs.
    clones,
    /// Other clusters whose founders had the address of a member in their list.
    stale_lists,
    /// Holders of a client certificate that started with `-auto-join` while auth was on.
    client_joins,
    /// Sole founders that started empty at an address that a cluster with another ID dials.
    foreign_founders,
    /// Clusters that were restored from a backup, and grew.
    restored_clusters,
    /// Runs in which the members have enforced a peer secret.
    enforced_secrets,
    /// Peer secrets that a member was offered by a peer.
    secret_loans,
    /// Raises of the revisions that members have applied.
    raises,
    /// Empty clusters that formed because all volumes were mounted late.
    late_mounts,
    /// Processes with `-auto-join` that the leader admitted.
    admitted,
    /// Such processes that took the place of a member.
    members_replaced,
    /// Requests for a place that were refused for a wrong token or certificate.
    joins_forbidden,
    /// Calls of a process to its own peer URL that another process responded to.
    rivals_met,
    /// Pods that lost their volume before they had taken part.
    joiners_wiped,
    /// Pods that a scale-up created.
    pods_added,
    /// Pods that a scale-down deleted.
    pods_deleted,
    /// Runs that ended with the loss of all volumes but one, and with the recovery from that.
    majorities_rebuilt,
    /// Members that found that all members run Quorate.
    all_quorate,
    /// Processes that exited because their member was removed.
    removed,
    /// Removals requested while the member was the leader.
    leaders_removed,
    /// Removals requested while the member was cut off from another host.
    removed_apart,
    /// Clusters that grew from one voter to two.
    grown_to_two,
    /// Clusters that shrank from two voters to one.
    shrunk_to_one,
    /// Statuses that were compared with the state of the members.
    statuses_checked,
    /// Verdicts that the status has got only through a peer.
    reports_relayed,
    /// Clusters whose members all returned from volume snapshots.
    cluster_rollbacks,
    /// Members that voted for the newest log despite a data loss.
    losses_overridden,
    /// Times at which the operator took over a cluster that might have no quorum.
    recoveries,
    /// Members that the operator started, because the status said so.
    members_started,
    /// Members that served alone after a forced start that removed the others.
    forced_recoveries,
    /// Such starts that dropped committed entries, which no running member had.
    forks,
    /// Runs whose histories were compared with the final state of the members.
    final_states,
    /// Runs whose cluster had to serve only with the operator's help, or without a pod, because a pending
    /// removal took effect after the faults.
    late_removals,
    /// Wiped founders that the operator interrupted, because they reached no peer.
    founders_interrupted,
    /// Runs in which a member on an undetected older copy broke a promise, with or without a consequence.
    broken_promises,
    /// Starts that misread an intact file twice, and so waited for a repair.
    misled_starts,
    /// Damaged members that counted as lost, because their rosters led to no quorum any more.
    outdated_rosters,
    /// Restarts that let a member find its damage, for which its scrubber would take an hour.
    restarts_for_damage,
    /// Divergences that a snapshot copied or replaced before a check found them.
    divergences_copied,
    /// Pairs of a put and a deletion whose order was checked.
    pipelines,
    /// Snapshots saved.
    snapshots_saved,
    /// Snapshots installed from a leader.
    snapshots_installed,
    /// Status reports of followers that download a checkpoint.
    transfers,
    /// Such reports with a failure.
    transfers_interrupted,
    /// Damaged files that a running member has replaced.
    repairs,
    /// Responses with records for a repair.
    records_fetched,
    /// Logs that were discarded for a repair.
    log_resets,
    /// Damaged members whose files were intact again before the faults ended.
    members_repaired,
    /// Damage to members that the cluster could not spare.
    shared_damage,
    /// The part of it that has hit their logs.
    shared_log_damage,
    /// Reads of clients that met a damaged value.
    damaged_reads,
    /// Restarts of members whose event loop met a damaged value.
    loop_restarts,
    /// Restarts of members that had lost their log file or a value, once the peers could restore it.
    restarts_for_peers,
    /// Directories that `verify` has read.
    verified,
    /// Those with damage that a start does not need.
    verified_degraded,
    /// Those from which the member cannot serve.
    verified_unusable,
    /// Directories that `salvage` has read.
    salvages,
    /// Results of it that were compared with the state of a member.
    salvages_compared,
    /// Those of them that had losses.
    salvages_with_losses,
    /// Mapped values that were damaged under a running member.
    values_damaged,
    /// Tasks that met a damaged value, and ran again.
    task_retries,
    /// Tasks that panicked as if they had a bug.
    task_panics,
    /// Lost snapshots whose senders learned of the loss late.
    late_news,
    /// Leaders that reached the in-flight limit of a follower. This counter and the next ones count
    /// the processes that reached a limit, not how often they did.
    held_back,
    /// Leaders that refused proposals because too much was uncommitted.
    uncommitted_full,
    /// Leaders that gave up on an unacknowledged snapshot.
    snapshots_given_up,
    /// Members that left committed entries for a later loop iteration.
    applied_in_parts,
    /// Members that made a snapshot because of the length of the log.
    snapshots_by_bytes,
    /// Members that compacted more of the log because of its length.
    compacted_by_bytes,
    /// Members that reached the limit of pending client requests.
    clients_full,
    /// Members that dropped messages of senders that they did not know yet.
    unknown_dropped,
    /// Torn log tails that a member found and truncated.
    torn_tails,
    /// Corruption checks in which a member's digest matched that of its peers.
    digests_matched,
    /// Members whose state was damaged after the liveness phase.
    divergences,
    /// Such members that went out of service.
    taken_out,
    /// Such members that returned to service, because a restart had undone the damage.
    back_in_service,
    /// Divergences that were only reported, because no majority had equal digests.
    disputes,
    /// Requests of the operations phase.
    operations,
    /// Planned operations in runs without faults.
    routines,
    /// v3 calls that a member refused because of its phase, or as a learner.
    not_serving,
    /// gRPC calls that a starting member excluded with a GOAWAY.
    sent_away,
    /// Runs in which a majority had to serve beside a lasting disk fault.
    lasting_faults,
    /// Members that failed for good after the others had converged.
    service_faults,
    /// Requests that were served beside the faults that last.
    service_requests,
    /// Those that also had to meet the fixed bound on latency.
    prompt_requests,
    /// Completed v3 requests that went through the log.
    written_v3,
    /// Completed linearizable v3 reads.
    read_v3,
    /// Refused v3 requests.
    refused_v3,
    /// v3 requests whose outcome the client never learned.
    unknown_v3,
    /// Compactions.
    compactions,
    /// Compactions that leaders proposed by themselves.
    auto_compactions,
    /// Logins of v3 users.
    logins,
    /// v3 calls that were refused for lack of a permission.
    denied,
    /// v3 calls that were refused because of the quota or its alarm.
    over_quota,
    /// Stores that reached the default quota of their member.
    default_quotas_full,
    /// Views of members that had extended their default quota for a larger store.
    quotas_extended,
    /// Stores that reached the memory limit of their member.
    memory_full,
    /// Such stores that kept a part of the memory for deleting their keys.
    deletions_reserved,
    /// Starts that needed a damaged segment, and had too little memory to rebuild it.
    rebuilds_too_large,
    /// v3 elections that a client won.
    campaigns_won,
    /// Events that v3 watchers saw.
    watched_v3,
    /// v3 responses that were compared with the model.
    checked_v3,
    /// Events on streams with several watches.
    streamed_v3,
    /// Fragments of watch responses, other than the last.
    fragments,
    /// v3 watches that resumed at another member.
    watches_moved,
    /// v3 watches that were canceled because their next events were compacted.
    watches_compacted,
    /// Responses of the JSON gateway to v3 clients. Only `world` counts these and the next three.
    gateway_responses,
    /// Floods during which another client's write was checked for fairness.
    floods,
    /// v3 watches that their clients canceled.
    watch_cancels,
    /// Progress notifications that v3 watchers received.
    progress_responses,
    /// Times at which a v3 watcher stopped reading its stream.
    watcher_stalls,
    /// Backups that members have sent to the continuous backup, as its bases.
    backups_taken,
    /// Kills and power losses of the continuous backup.
    backup_crashes,
    /// Gaps in it, because no member had the next entries any more.
    backup_gaps,
    /// Reviews in which it deleted expired files.
    backup_expiries,
    /// Copies of its directory in which a file was damaged or deleted.
    archives_damaged,
    /// Restores from it that were compared with the cluster's state.
    restores_compared,
    /// Restores to a point that it does not have.
    restores_refused,
    /// Members that started on a restored directory.
    restored_members,
    /// Pairs of clusters with one ID, whose backups were kept apart.
    lineages_compared,
    /// Renewals of leases.
    leases_renewed,
    /// Bytes that changed on their way between two members.
    changed_bytes,
    /// Connections to a peer that failed or were delayed by DNS.
    unresolved_dials,
    /// Batches with several renewals that a leader has received.
    renewal_batches,
    /// Leases that expired.
    leases_expired,
    /// Quorate members that were added to a cluster of etcd.
    quorate_joined,
    /// Directories of etcd that Quorate took over.
    takeovers,
    /// Takeovers that a disk error ended.
    takeovers_failed,
    /// Takeovers that were refused or interrupted early, after which etcd ran again.
    takeovers_refused,
    /// Takeovers that began again after an interruption.
    takeovers_repeated,
    /// Takeovers of a log that ends with a torn write.
    takeovers_torn,
    /// Starts of etcd that a guard refused after an interrupted takeover.
    etcd_starts_refused,
    /// Starts of etcd that found its database locked by a takeover.
    etcd_starts_blocked,
    /// Members that `quorate join` has added among etcd members.
    joined_by_command,
    /// Exits of etcd at a disk error.
    etcd_disk_failures,
    /// Watches that resumed at a member of the other implementation.
    watches_crossed,
    /// Members that the operator replaced because their data was damaged.
    damaged_replaced,
    /// Steps of the operator after which all members ran Quorate.
    all_moved,
    /// Members of etcd that were added to a mixed cluster.
    etcd_returned,
    /// Members of etcd that were added after all members ran Quorate.
    etcd_returned_to_none,
    /// Migrations that the operator finished.
    migrations_finished,
    /// Requests to finish a migration that were refused.
    finishes_refused,
    /// Elections that etcd won in a mixed cluster.
    etcd_led_quorate,
    /// Elections that Quorate won in a mixed cluster.
    quorate_led_etcd,
    /// Snapshots from etcd that Quorate installed.
    snapshots_from_etcd,
    /// Snapshots from Quorate that etcd installed.
    snapshots_to_etcd,
    /// Renewals and TTL queries of leases that an etcd leader served for Quorate.
    leases_served_by_etcd,
    /// Renewals and TTL queries of leases that a Quorate leader served for etcd.
    leases_served_by_quorate,
    /// Promotions that a Quorate leader made for a follower of etcd.
    promotions_for_etcd,
    /// Hashes that Quorate gave to the corruption checks of etcd.
    hashes_for_etcd,
    /// Writes that Quorate accepted with a token that etcd had issued.
    tokens_from_etcd,
    /// Writes that etcd accepted with a token that Quorate had issued.
    tokens_from_quorate,
    /// Alarms that were raised during a migration.
    alarms_raised,
}

/// The prefix of the counters that only bootstrap runs increase.
pub const GUIDE_PREFIX: &str = "guide_";

/// The counters that only the `migration` world increases.
pub const MIGRATION_COUNTERS: &[&str] = &[
    "quorate_joined",
    "takeovers",
    "takeovers_failed",
    "takeovers_refused",
    "takeovers_repeated",
    "takeovers_torn",
    "etcd_starts_refused",
    "etcd_starts_blocked",
    "joined_by_command",
    "etcd_disk_failures",
    "watches_crossed",
    "damaged_replaced",
    "all_moved",
    "etcd_returned",
    "etcd_returned_to_none",
    "migrations_finished",
    "finishes_refused",
    "etcd_led_quorate",
    "quorate_led_etcd",
    "snapshots_from_etcd",
    "snapshots_to_etcd",
    "leases_served_by_etcd",
    "leases_served_by_quorate",
    "promotions_for_etcd",
    "hashes_for_etcd",
    "tokens_from_etcd",
    "tokens_from_quorate",
    "alarms_raised",
];

/// The counters that only `world` increases.
pub const WORLD_COUNTERS: &[&str] = &[
    "changed_bytes",
    "unresolved_dials",
    "gateway_responses",
    "floods",
    "routines",
    "not_serving",
    "sent_away",
    "watch_cancels",
    "progress_responses",
    "watcher_stalls",
];

/// Whether the environment asks the tests to print all counters, with `SIM_STATS=1`.
pub fn are_stats_requested() -> bool {
    std::env::var_os("SIM_STATS").is_some_and(|value| value != "0")
}

impl Stats {
    /// Records that this run needs an excuse. Every excuse goes through this function.
    pub fn excuse(&mut self, excuse: Excuse) {
        self.excuses.insert(excuse, 1);
    }

    /// Whether a run has needed this excuse.
    pub fn has_excuse(&self, excuse: Excuse) -> bool {
        self.excuses.contains_key(&excuse)
    }

    /// The excuses on one line. With `all`, the counters above 0 follow as `name=value`.
    pub fn summary(&self, all: bool) -> String {
        let excuses = self.excuses.keys().map(|excuse| format!("{excuse:?}"));
        let counters =
            self.values().filter(|(_, n)| all && *n > 0).map(|(name, n)| format!("{name}={n}"));
        Vec::from_iter(excuses.chain(counters)).join(" ")
    }

    /// Counts a log event of a member.
    pub(crate) const fn count_note(&mut self, note: &Note) {
        match note {
            Note::BecameLeader { .. } => self.leaders += 1,
            Note::Joined => self.joined += 1,
            Note::CorruptionCheck(CheckEvent::Repair(event)) => match event {
                RepairEvent::Repaired { .. } => self.repairs += 1,
                RepairEvent::Fetched { .. } => self.records_fetched += 1,
                RepairEvent::Reset { .. } => self.log_resets += 1,
                _ => {}
            },
            Note::Behind { .. } => self.behind += 1,
            Note::BroughtBack => self.brought_back += 1,
            Note::AllQuorate => self.all_quorate += 1,
            Note::SnapshotSaved { .. } => self.snapshots_saved += 1,
            Note::SnapshotInstalled { .. } => self.snapshots_installed += 1,
            Note::CheckpointTransfer {
                direction: TransferDirection::Receiving, status, ..
            } => {
                self.transfers += 1;
                self.transfers_interrupted += status.failure.is_some() as u64;
            }
            Note::CorruptionCheck(CheckEvent::Matched { .. }) => self.digests_matched += 1,
            Note::TornTail { .. } => self.torn_tails += 1,
            _ => {}
        }
    }

    /// Counts the limits and thresholds that a process has reached.
    pub(crate) fn count_limits(&mut self, node: &Node) {
        self.paths.count(node);
        let has_taken = |path| u64::from(Thresholds::of_node(node).marked().any(|it| it == path));
        let raft = node.inspect().map(|inspection| inspection.reached).unwrap_or_default();
        self.held_back += u64::from(raft.inflight);
        self.uncommitted_full += u64::from(raft.uncommitted);
        self.snapshots_given_up += u64::from(raft.snapshot_checks);
        self.applied_in_parts += has_taken(Threshold::ApplyBytes);
        self.snapshots_by_bytes += has_taken(Threshold::LogBytes);
        self.compacted_by_bytes += has_taken(Threshold::CatchUpBytes);
        self.clients_full += has_taken(Threshold::PendingRequests);
        self.unknown_dropped += has_taken(Threshold::HeldMessages);
    }

    /// Counts the unsynced changes that a power loss destroyed.
    pub(crate) const fn count_damage(&mut self, damage: CrashDamage) {
        self.writes_dropped += damage.writes_dropped;
        self.writes_torn += damage.writes_torn;
        self.entries_dropped += damage.entries_dropped;
    }

    /// Counts a sync that has failed.
    pub(crate) const fn count_sync_error(&mut self, op: &Op) {
        match op {
            Op::SyncDir { .. } => self.dir_sync_errors += 1,
            _ => self.sync_errors += 1,
        }
    }

    /// Counts a fault that cut this many directed links.
    pub(crate) fn count_cut(&mut self, fault: &Fault, directions: usize) {
        match fault {
            Fault::OneWay { .. } => self.one_way_cuts += directions as u64,
            Fault::Isolate { .. } => self.isolations += u64::from(directions > 0),
            _ => self.partitions += u64::from(directions > 0),
        }
    }

    /// Counts the outcome of a v3 request.
    pub(crate) fn count_v3(&mut self, op: &v3::V3Op, outcome: &v3::Outcome) {
        match outcome {
            v3::Outcome::Written { .. } => self.written_v3 += 1,
            v3::Outcome::Answered(_) if outcome.is_write() => self.written_v3 += 1,
            v3::Outcome::Read { .. } if matches!(op, v3::V3Op::Read(_)) => self.read_v3 += 1,
            v3::Outcome::Read { .. } => self.plain_reads += 1,
            v3::Outcome::Lease(Some(_)) if matches!(op, v3::V3Op::KeepAlive(_)) => {
                self.leases_renewed += 1;
            }
            v3::Outcome::Lease(_) | v3::Outcome::Answered(_) => {}
            v3::Outcome::Refused(_) | v3::Outcome::Failed(_) => self.refused_v3 += 1,
            v3::Outcome::Unknown => self.unknown_v3 += 1,
        }
        if let (v3::V3Op::Write(Proposal::Compaction(_)), v3::Outcome::Written { .. }) =
            (op, outcome)
        {
            self.compactions += 1;
        }
    }

    /// Counts the outcome of a write or quorum read. Returns true for an acknowledged write.
    pub(crate) fn count_v2(&mut self, outcome: &Outcome) -> bool {
        match outcome {
            Outcome::Refused => self.refused += 1,
            Outcome::Unknown => self.unknown += 1,
            Outcome::Answered { result: Ok(event), .. } if event.action != Action::Get => {
                self.acknowledged += 1;
                return true;
            }
            Outcome::Answered { .. } => self.quorum_reads += 1,
        }
        false
    }
}

impl fmt::Display for Stats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.summary(true))
    }
}
