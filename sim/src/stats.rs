//! Counters of what happened in a run. A run without faults proves nothing, so tests check these.

use std::fmt;

use quorate_core::base::disk::Op;
use quorate_core::base::note::Note;
use quorate_core::base::transfer::TransferDirection;
use quorate_core::config::BoundsReached;
use quorate_core::proto::log::Proposal;
use quorate_core::state::v2::store::Action;

use crate::oracle::ledger::Ledger;
use crate::plan::Fault;
use crate::workload::{Outcome, v3};

macro_rules! counters {
    ($($(#[doc = $doc:literal])+ $name:ident,)+) => {
        /// The counters of one run, or the sum over many.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Stats {
            $($(#[doc = $doc])+ pub $name: u64,)+
        }

        impl Stats {
            /// Adds the counters of another run.
            pub fn add(&mut self, other: &Self) {
                $(self.$name += other.$name;)+
            }

            /// 1 for each counter that is not 0. The sum over many runs says in how many of them
            /// something happened.
            #[must_use]
            pub fn seen(&self) -> Self {
                Self { $($name: self.$name.min(1),)+ }
            }

            /// The names and the values.
            pub fn values(&self) -> impl Iterator<Item = (&'static str, u64)> {
                [$((stringify!($name), self.$name)),+].into_iter()
            }
        }
    };
}

counters! {
    /// Events taken from the heap.
    events,
    /// Simulated time in milliseconds.
    simulated_ms,
    /// Members that died as soon as they had formed the cluster.
    first_deaths,
    /// Clusters that got the version of etcd 3.5.
    imports,
    /// Learners that were promoted on request.
    promotions,
    /// Requests for a promotion that were refused.
    promotions_refused,
    /// Elections won.
    leaders,
    /// Entries committed.
    commits,
    /// Writes that clients saw acknowledged.
    acknowledged,
    /// Quorum reads answered.
    quorum_reads,
    /// Plain reads answered.
    plain_reads,
    /// Events that watchers saw.
    watched,
    /// Watches refused because the requested events are no longer kept.
    cleared,
    /// Requests whose outcome the client never learned.
    unknown,
    /// Requests that were refused and not carried out.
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
    /// Processes paused.
    pauses,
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
    /// Reads that returned wrong data from a sound disk.
    misreads,
    /// Starts refused because of damaged data.
    damage_refused,
    /// Members that lost all their data.
    wiped,
    /// Starts refused because the member had lost its data.
    wiped_refused,
    /// Swaps of the directories of two members.
    swapped,
    /// Starts refused because the directory belonged to another member.
    swapped_refused,
    /// Starts of duplicates: processes that ran as the member of another host.
    twins,
    /// Duplicates that were refused.
    twins_refused,
    /// Starts from an older copy of the data.
    restored,
    /// Times at which a member found that it had lost some of its past.
    behind,
    /// Times at which such a member was brought back.
    brought_back,
    /// Runs without a verdict. A member ran on an older copy of its data, and broke a promise that
    /// the copy does not have and that no other member had told it. After that, other promises
    /// broke.
    untold,
    /// Starts with a wrong list of members.
    wrong_lists,
    /// Failures of the discovery service.
    service_troubles,
    /// Faults of the certificate of a host.
    certificate_troubles,
    /// Handshakes that failed because of a certificate.
    handshakes_failed,
    /// Hosts for which the discovery service had no place.
    no_place,
    /// Starts refused because of a wrong list.
    lists_refused,
    /// DNS lookups with a wrong answer, or none.
    names_wrong,
    /// Starts refused because of a wrong DNS answer.
    names_refused,
    /// Unsynced writes that a power loss destroyed.
    writes_dropped,
    /// Writes that a power loss tore.
    writes_torn,
    /// Unsynced directory entries that a power loss destroyed.
    entries_dropped,
    /// Changes of the membership requested.
    changes,
    /// Members that were added and have joined.
    joined,
    /// Starts refused because the member was not added, or no member confirmed that it was.
    joins_refused,
    /// Members that found that all members are Quorate.
    all_quorate,
    /// Processes that ended because their member was removed.
    removed,
    /// Removals requested while the member was the leader.
    leaders_removed,
    /// Removals requested while the member was cut off from another host.
    removed_apart,
    /// Clusters that grew from one voter to two.
    grown_to_two,
    /// Clusters that shrank from two voters to one.
    shrunk_to_one,
    /// Runs without a liveness phase: the members that knew of the last removal have left.
    stranded,
    /// Snapshots saved.
    snapshots_saved,
    /// Snapshots installed from a leader.
    snapshots_installed,
    /// Times that a follower has reported on fetching a checkpoint.
    transfers,
    /// Times that such a report had a failure.
    transfers_interrupted,
    /// Running members that ended because one of their files was damaged.
    damage_exits,
    /// Lost snapshots whose senders learned of the loss late.
    late_news,
    /// Processes that had too much on its way to a follower to send more. This and the next
    /// counters are of processes that reached a bound, not of the times at which they did.
    held_back,
    /// Leaders that refused proposals because too much was uncommitted.
    uncommitted_full,
    /// Leaders that gave up a snapshot without an answer.
    snapshots_given_up,
    /// Members that left committed entries for another turn.
    applied_in_parts,
    /// Members that made a snapshot because of the length of the log.
    snapshots_by_bytes,
    /// Members that compacted more of the log because of its length.
    compacted_by_bytes,
    /// Members at which too many clients waited.
    clients_full,
    /// Members that dropped messages of senders that they did not know yet.
    unknown_dropped,
    /// Torn tails that a member found and cut.
    torn_tails,
    /// Histories too complex to be judged within the checker's budget.
    undecided,
    /// Requests of the v3 API that went through the log and were answered.
    written_v3,
    /// Linearizable reads of the v3 API that were answered.
    read_v3,
    /// Requests of the v3 API that were refused.
    refused_v3,
    /// Requests of the v3 API whose outcome the client never learned.
    unknown_v3,
    /// Compactions of the v3 API.
    compactions,
    /// Events that watchers of the v3 API saw.
    watched_v3,
    /// Watches of the v3 API that went on at another member.
    watches_moved,
    /// Watches of the v3 API that ended because their next events were compacted.
    watches_compacted,
    /// Renewals of leases.
    leases_renewed,
    /// Leases that ended because nobody renewed them.
    leases_expired,
}

/// The counters of what only clients of the v3 API do.
pub const V3_COUNTERS: [&str; 10] = [
    "written_v3",
    "read_v3",
    "refused_v3",
    "unknown_v3",
    "compactions",
    "watched_v3",
    "watches_moved",
    "watches_compacted",
    "leases_renewed",
    "leases_expired",
];

impl Stats {
    /// Counts what a member reported.
    pub(crate) const fn count_note(&mut self, note: &Note) {
        match note {
            Note::BecameLeader { .. } => self.leaders += 1,
            Note::Joined => self.joined += 1,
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
            Note::TornTail { .. } => self.torn_tails += 1,
            Note::DiscoveryFull => self.no_place += 1,
            _ => {}
        }
    }

    /// Counts the bounds that a process has reached.
    pub(crate) fn count_limits(&mut self, reached: &BoundsReached) {
        let BoundsReached { apply_bytes, log_bytes, catch_up_bytes, requests, held_messages, raft } =
            *reached;
        self.held_back += u64::from(raft.inflight);
        self.uncommitted_full += u64::from(raft.uncommitted);
        self.snapshots_given_up += u64::from(raft.snapshot_checks);
        self.applied_in_parts += u64::from(apply_bytes);
        self.snapshots_by_bytes += u64::from(log_bytes);
        self.compacted_by_bytes += u64::from(catch_up_bytes);
        self.clients_full += u64::from(requests);
        self.unknown_dropped += u64::from(held_messages);
    }

    /// Counts a sync that has failed.
    pub(crate) const fn count_sync_error(&mut self, op: &Op) {
        match op {
            Op::SyncDir { .. } => self.dir_sync_errors += 1,
            _ => self.sync_errors += 1,
        }
    }

    /// Counts the commits of a run whose cluster began with `members` members, and its changes
    /// between one and two voters.
    pub(crate) fn count_commits(&mut self, ledger: &Ledger, members: u64) {
        self.commits = ledger.last_index();
        let configs = ledger.configurations();
        let times = |change: [usize; 2]| {
            configs.voter_counts(members).filter(|voters| *voters == change).count()
        };
        self.grown_to_two = times([1, 2]) as u64;
        self.shrunk_to_one = times([2, 1]) as u64;
    }

    /// Counts a fault that cut links in so many directions.
    pub(crate) fn count_cut(&mut self, fault: &Fault, directions: usize) {
        match fault {
            Fault::OneWay { .. } => self.one_way_cuts += directions as u64,
            Fault::Isolate { .. } => self.isolations += u64::from(directions > 0),
            _ => self.partitions += u64::from(directions > 0),
        }
    }

    /// Counts the end of a request of the v3 API.
    pub(crate) const fn count_v3(&mut self, op: &v3::V3Op, outcome: &v3::Outcome) {
        match outcome {
            v3::Outcome::Written { .. } => self.written_v3 += 1,
            v3::Outcome::Read { .. } if matches!(op, v3::V3Op::Read(_)) => self.read_v3 += 1,
            v3::Outcome::Read { .. } => self.plain_reads += 1,
            v3::Outcome::Lease(Some(_)) if matches!(op, v3::V3Op::KeepAlive(_)) => {
                self.leases_renewed += 1;
            }
            v3::Outcome::Lease(_) | v3::Outcome::Answered(_) => {}
            v3::Outcome::Refused(_) => self.refused_v3 += 1,
            v3::Outcome::Unknown => self.unknown_v3 += 1,
        }
        if let (v3::V3Op::Write(Proposal::Compaction(_)), v3::Outcome::Written { .. }) =
            (op, outcome)
        {
            self.compactions += 1;
        }
    }

    /// Counts the end of a write or quorum read. Returns true if it was an acknowledged write.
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
        let parts: Vec<String> =
            self.values().filter(|v| v.1 > 0).map(|(n, v)| format!("{n}={v}")).collect();
        f.write_str(&parts.join(" "))
    }
}
