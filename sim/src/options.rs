//! The options of a run. They are drawn from the seed and printed in full when the run fails. Each
//! can be overridden (`SIM_KILL_MEAN_MS=0`, or `--set kill_mean_ms=0`).
//!
//! Each run enables a random subset of the faults at random rates (swarm testing): if everything
//! failed at once, the faults would mask each other.

mod auto_join;
mod backups;
mod bootstrap;
mod careless;
mod damage;
mod draw;
mod features;
mod hosts;
mod migration;
mod neighbours;
mod outages;
mod routines;
mod service;
mod sites;
mod themes;
mod thresholds;
mod transport;
mod triggers;
mod v3;
mod wide;

use std::fmt;

pub(crate) use outages::{Firewall, Outage};
use serde::{Deserialize, Serialize};
pub(crate) use service::ServiceFault;

macro_rules! options {
    ($($(#[doc = $doc:literal])+ $name:ident,)+) => {
        /// The options of one run. Times have their unit in the name; `_ppm` is a probability in
        /// parts per million; a mean of 0 means never.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(default, deny_unknown_fields)]
        pub struct Options {
            $($(#[doc = $doc])+ pub $name: u64,)+
        }

        impl Options {
            /// The names, in the order in which they are printed.
            pub const NAMES: &[&str] = &[$(stringify!($name)),+];

            fn field(&mut self, name: &str) -> Option<&mut u64> {
                match name {
                    $(stringify!($name) => Some(&mut self.$name),)+
                    _ => None,
                }
            }

            /// Names and values.
            pub fn values(&self) -> impl Iterator<Item = (&'static str, u64)> {
                [$((stringify!($name), self.$name)),+].into_iter()
            }
        }
    };
}

options! {
    /// Members of the cluster.
    members,
    /// Hosts that start without a member.
    spares,
    /// The seed from which each host draws its memory and its disk size; 0 if they are unknown.
    host_seed,
    /// The share of the hosts whose directories have the layout of release 0.2.0.
    legacy_percent,
    /// Whether members keep their log in `-wal-dir`.
    wal_dir,
    /// Length of the safety phase, in which faults are injected.
    safety_ms,
    /// How long a healthy quorum may take to elect, commit and catch up.
    liveness_ms,
    /// The events after which a run of `world` counts as a livelock; 0 for the limit of long runs.
    max_events,
    /// The members' heartbeat interval.
    heartbeat_ms,
    /// The members' election timeout.
    election_ms,
    /// Whether the oracle `replicated_state` is off, so that others see the harm of a difference.
    skips_views,
    /// Applied entries between two snapshots.
    snapshot_count,
    /// Entries that stay in the log although a snapshot covers them.
    catch_up_entries,
    /// Size of one segment of the write-ahead log.
    segment_bytes,
    /// Longest time that a batch of inputs stays open after its first input.
    batch_us,
    /// How late a deadline may be noticed.
    timer_late_us,
    /// Clients that read and write registers.
    registers,
    /// Clients that insert unique values in order.
    inserters,
    /// Clients that increment a counter.
    counters,
    /// Clients that write keys with a TTL.
    ttl_writers,
    /// Clients that watch.
    watchers,
    /// Clients that send v2 requests of every shape. With them, a model checks the v2 store.
    v2_wide,
    /// Requests of each API in a burst of wide clients; only in `lockstep`.
    burst_size,
    /// Number of registers.
    keys,
    /// Mean delay between two requests of a client.
    think_mean_ms,
    /// A client's timeout for a request.
    client_timeout_ms,
    /// Probability that a response to a client is lost.
    client_loss_ppm,
    /// Shortest delay of a message.
    delay_min_us,
    /// Mean of the random delay on top of the shortest.
    delay_mean_us,
    /// The sites among which the hosts take turns; 0 for one.
    sites,
    /// The round trip between two sites. A new connection costs one more, and two with TLS.
    round_trip_ms,
    /// The seed from which each member draws its `-leader-priority`; 0 for the default.
    priority_seed,
    /// Whether members have `-learner-serves`.
    learner_serves,
    /// Probability that a byte of a segment between members without TLS changes; only in `world`.
    changed_ppm,
    /// Whether the faults of a resolver hit every new connection to a peer; only in `world`.
    resolves_dials,
    /// Probability that a message takes a thousand times as long.
    slow_ppm,
    /// Whether the messages of a link keep their order.
    in_order,
    /// Probability that a message is lost.
    loss_ppm,
    /// Probability that a message arrives twice.
    duplicate_ppm,
    /// Probability that a call to another server fails, or that its response is lost.
    http_fail_ppm,
    /// Mean time between two partitions into two halves.
    partition_mean_ms,
    /// Mean time between two one-way cuts of links.
    one_way_mean_ms,
    /// Mean time between two isolations of one member.
    isolate_mean_ms,
    /// Mean length of partitions, cuts and isolations.
    cut_length_ms,
    /// Mean time between two power losses of one member.
    power_mean_ms,
    /// Mean time between two kills of a member's process.
    kill_mean_ms,
    /// Mean time between two kills or power losses of all members at once.
    all_mean_ms,
    /// Mean time between two graceful stops.
    stop_mean_ms,
    /// Mean time until a stopped member starts again.
    down_ms,
    /// Mean time between two pauses of a member's process.
    pause_mean_ms,
    /// Mean length of a pause.
    pause_length_ms,
    /// Faults that wait for an event.
    triggers,
    /// Mean length of such a fault.
    trigger_length_ms,
    /// Whether further such faults are aimed at rare branches of boot.
    aimed_triggers,
    /// In a run with triggers, the further ones that wait for a step of a repair.
    repair_triggers,
    /// Those that wait for a step of a snapshot.
    snapshot_triggers,
    /// Those that wait for a step of a leader change.
    election_triggers,
    /// Mean length of these three kinds of faults.
    second_fault_ms,
    /// Maximum drift of a monotonic clock.
    drift_ppm,
    /// Maximum initial skew of a wall clock.
    skew_ms,
    /// Mean time between two jumps of a wall clock.
    jump_mean_ms,
    /// Mean time between two membership changes.
    change_mean_ms,
    /// Mean latency of a disk operation other than a sync.
    disk_op_us,
    /// Mean latency of a sync.
    disk_sync_us,
    /// Probability that a disk operation stalls.
    stall_ppm,
    /// Mean length of a stall.
    stall_ms,
    /// Probability that a sync fails.
    sync_error_ppm,
    /// Mean time until the next disk fills up.
    full_mean_ms,
    /// Mean time that a disk stays full.
    full_length_ms,
    /// Mean time between two corruptions of the data on a disk.
    rot_mean_ms,
    /// Mean time between two reads that return wrong data from an intact disk.
    misread_mean_ms,
    /// Mean time between two losses of all data of a member.
    wipe_mean_ms,
    /// How often an operator deletes or truncates files, or takes a running member's directory away.
    file_losses,
    /// Episodes of damage to the files or the mapped values of one member or all.
    damaged_files,
    /// Whether the mapped values of all members become unreadable at once, in place of most other
    /// faults; only in `lockstep`.
    unreadable_values,
    /// Whether `verify` and `salvage` read the directories of stopped members.
    verifies,
    /// Mean time between two copies of a member's data, and from a copy until the member is started
    /// from it.
    old_copy_mean_ms,
    /// Whether wipes may hit all members but one, so that the cluster is lost.
    wipe_most,
    /// What hits a majority of the voters when the faults end: 1 stops them, 2 wipes them.
    outage,
    /// In `lockstep`, a firewall drops dials until the faults end: 1 to a joiner, 2 between two voters.
    firewall,
    /// Time between two readings of the status among faults; 0 for none.
    status_interval_ms,
    /// Whether a single founder gets two peers, and is then wiped.
    grows,
    /// Whether an added member is wiped before it has published its name.
    wipes_joiner,
    /// How often a member gets `-force-new-cluster` by mistake.
    forced_starts,
    /// Whether a removed or damaged node gets its successor, as in the daemon. Scripts have none.
    successors,
    /// Whether all members have `-auto-join`, and are the pods of an orchestrator. The next three
    /// options apply only then.
    auto_join,
    /// Whether `-initial-cluster` has all pods at the time of a start, and not only the founders.
    /// SRV records always have.
    lists_all_pods,
    /// Whether `-initial-cluster-state` becomes `existing` once the cluster has formed.
    state_existing,
    /// How often pods are scaled, duplicated or removed, or get an empty or damaged volume.
    pod_events,
    /// Whether the cluster has the default `-initial-cluster-token`.
    default_token,
    /// Whether the converged cluster meets processes that are not its members; only in `lockstep`.
    neighbours,
    /// Mean time between two swaps of the directories of two members.
    swap_mean_ms,
    /// Mean time between two starts of an impostor ("twin"): a process that runs as the member of
    /// another host. The first is at time 0.
    twin_mean_ms,
    /// Mean time between two starts with a wrong `-initial-cluster`. The first is at time 0.
    wrong_list_mean_ms,
    /// Mean time until a wrong list is corrected.
    wrong_list_length_ms,
    /// Whether members advertise IP addresses although the initial cluster has host names.
    addresses,
    /// Whether the list of members comes from SRV records.
    srv,
    /// Mean time between two failures of a host's resolver. The first is at time 0.
    dns_mean_ms,
    /// Mean length of a failure of a resolver.
    dns_length_ms,
    /// Whether the name of every second host first resolves to an address that never responds; only
    /// in `world`.
    dead_addresses,
    /// Gives members a further peer URL that is dead: 1 refuses, 2 is silent, and 3 falls silent among the
    /// faults. It stays dead after them. In bootstrap runs, it is that of the machines with two addresses.
    dead_url,
    /// In a bootstrap run with a proxy, another cluster gets the address of: 1 a removed member, 2 a
    /// member that is down.
    reused_address,
    /// Whether two machines of a bootstrap run each form a cluster alone, and then get one list.
    lone_members,
    /// How often the scaling group of a bootstrap run replaces or moves a machine.
    scaling,
    /// Whether members use TLS between each other.
    tls,
    /// Mean time between two faults of a host's certificate. The first is at time 0.
    certificate_mean_ms,
    /// Mean length of a fault of a certificate.
    certificate_length_ms,
    /// Mean time until the next process runs out of file descriptors.
    no_files_mean_ms,
    /// Mean time that a process stays out of file descriptors.
    no_files_length_ms,
    /// Whether the whole system runs out of file descriptors, so that starts and reads fail too.
    no_files_anywhere,
    /// Probability that a directory sync fails.
    dir_sync_error_ppm,
    /// Mean time until the sender of a lost snapshot learns of the loss; 0 for a short delay.
    snapshot_news_ms,
    /// The length of every fourth value of registers and counters; 0 for short ones.
    value_bytes,
    /// Maximum appends in flight to a follower. For this and the next limits, 0 means the default.
    inflight,
    /// Maximum bytes of entries in flight to a follower.
    inflight_bytes,
    /// Uncommitted bytes at which proposals are refused.
    uncommitted_bytes,
    /// Quorum checks after which an unacknowledged snapshot counts as lost. If this is set, some
    /// senders of lost snapshots never learn of the loss.
    snapshot_checks,
    /// Maximum lag of a learner at its promotion, in entries.
    learner_lag,
    /// Bytes of entries that are applied at once.
    apply_bytes,
    /// Whether corruption hits only the files of checkpoints: snapshots and their segments.
    segment_rot,
    /// Bytes of entries between two snapshots. A segment of a checkpoint has a quarter of it.
    log_bytes,
    /// Size up to which a snapshot is made however little was written since the last; 0 for 1 MiB.
    small_snapshot,
    /// Bytes of entries that stay in the log although a snapshot covers them.
    catch_up_bytes,
    /// Maximum pending client requests at a member.
    waiting_requests,
    /// Maximum messages that are held until their senders are identified.
    held_messages,
    /// The length of the driver's queues; only in `world`.
    queue,
    /// The concurrent puts with which one connection floods a member once; only in `world`.
    flood_puts,
    /// The share of v3 calls that use the JSON gateway instead of gRPC. This option and the next two
    /// apply only in `world`.
    v3_json_percent,
    /// The flow-control window of a gRPC call; 0 for 1 MiB.
    v3_window_bytes,
    /// The interval of progress notifications for idle watches; 0 for the default.
    v3_progress_ms,
    /// Whether crashes wait for the moment that the plan names, and not just for the next sync;
    /// only in `world`, because `lockstep` always does.
    exact_moments,
    /// Whether a failed sync ends only the process. The next one then reads what has never reached
    /// the disk. Otherwise the machine loses its power too.
    sync_error_kills,
    /// Longest time of a computation outside the loop, such as the encoding of a snapshot; 0 for
    /// 5 ms.
    compute_ms,
    /// Maximum bytes of entries in one message to a follower; 0 for the default.
    append_bytes,
    /// Whether members are added as learners, which an operator must promote. This option and the
    /// next two apply only in `lockstep`.
    manual_learners,
    /// Whether the cluster's version becomes 3.5.0, as after an import from etcd 3.5.
    imported,
    /// How long the first member that forms the cluster is down, before it has sent a message; 0 if
    /// it stays up.
    first_death_ms,
    /// Whether a message reaches its member on any host, as if over a stream that the member has
    /// dialed. Only scripts set this.
    dialed_streams,
    /// Whether a proxy responds with 403 to the Raft streams of a host whose member does not listen.
    forbidding_proxies,
    /// v3 clients that read and write registers.
    v3_registers,
    /// v3 clients that increment a counter.
    v3_counters,
    /// v3 clients that use leases.
    v3_leases,
    /// v3 clients that read old revisions and compact them.
    v3_historians,
    /// v3 clients that watch.
    v3_watchers,
    /// v3 clients that send calls of every shape. With them, a model checks the keyspace.
    v3_wide,
    /// Keys that those clients write once, and seldom change.
    v3_stable_keys,
    /// One of their calls in this many is a compaction; 0 for none.
    v3_compaction_odds,
    /// Whether they write a few values that are large enough to fragment a watch response.
    v3_bulk,
    /// Streams with several watches, which that model checks; only in `lockstep`.
    v3_streams,
    /// Time without a renewal after which a lease is checkpointed; 0 for the default.
    v3_checkpoint_s,
    /// v3 clients that contend for a lock.
    v3_lockers,
    /// v3 clients that campaign in an election.
    v3_candidates,
    /// v3 clients that send requests of all kinds, allowed or not. They must be the only v3 clients.
    v3_tenants,
    /// Whether those clients create users and enable auth.
    v3_users,
    /// Whether the members have `-root-password-file`, so that the cluster forms with auth on.
    root_password,
    /// The TTL of an auth token; 0 for the default.
    v3_session_s,
    /// The lowest quota of a member. Others have up to twice as much; 0 for none.
    quota_bytes,
    /// Whether a small memory or a small disk may set that limit, instead of a flag.
    small_hosts,
    /// The retention of periodic automatic compaction; 0 turns it off.
    compaction_ms,
    /// The retention of automatic compaction by revisions; 0 turns it off.
    compaction_revisions,
    /// Whether each process lowers its own random choice of internal limits.
    mixed_limits,
    /// Whether each process gets its own random choice of low limit flags.
    low_flags,
    /// Whether checkpoints are frequent and slow, and every member lets writes wait for them.
    backpressure,
    /// Which thresholds each process lowers: 1 for a random half, 2 for all; 0 for none.
    low_thresholds,
    /// The size above which watch responses are fragmented; 0 for the default.
    fragment_bytes,
    /// Longest extra time of a third of the tasks that apply entries. Lease clients then also renew
    /// the leases that others are revoking.
    slow_apply_ms,
    /// Whether members have the smallest memory budget, and slow scans; only in `world`.
    tight_budget,
    /// Until when the first member reports an older release without v3; only in `lockstep`.
    old_release_ms,
    /// The size of each member's feed of changes; 0 for a run without a continuous backup.
    backup_feed_bytes,
    /// The `-keep-for` of that backup; 0 keeps everything.
    backup_keep_ms,
    /// The mean time until its process is killed or loses power; 0 for never.
    backup_uptime_ms,
    /// Time between two corruption checks; 0 turns them off.
    corrupt_check_ms,
    /// What is damaged in one member after the liveness phase: 1 for a v2 key, 2 for a v3 key, 3 for
    /// a lease, 4 for a role; 0 for nothing. Only in `lockstep`.
    divergence,
    /// Whether that member is the leader.
    leader_diverges,
    /// Random requests of an operator after the liveness phase, unless a member diverges; only in
    /// `lockstep`.
    operations,
    /// Planned operations, during which no request may fail; only in `world`, and without faults.
    routines,
    /// Whether disk faults last. The minority of the liveness phase then stays connected with hung
    /// disks. In `lockstep`, runs without another last phase end with sick disks.
    lasting_faults,
    /// What hits one more member for good, once the others have converged: 1 a partition, 2 one that lets
    /// it send, 3 a kill, 4 a pause, 5 a hung disk; 0 for no service phase.
    service_fault,
    /// Whether the operator repeats membership changes, and retires the old URL of a moved member.
    careless_changes,
    /// Whether members run with `-strict-reconfig-check=false`. Random runs then remove no member.
    unchecked_changes,
    /// The minor release of the etcd members: 5 to 7. This option and the next ones apply only in
    /// `migration`.
    etcd_minor,
    /// Members of etcd that the operator replaces with Quorate.
    moved_in,
    /// Members of Quorate that the operator then replaces with etcd.
    moved_back,
    /// Whether the operator then replaces all members of etcd, and finishes the migration.
    finishes,
    /// Of three moves to Quorate, how many take over etcd's directory instead of adding a member.
    takeovers,
    /// Whether the operator begins takeovers without the flag, on a wrong mount, or unchecked.
    careless_takeovers,
    /// When v3 auth is enabled: 1 at once, 2 once a Quorate member has joined; 0 for never. In a
    /// bootstrap run, 1 enables v2 auth before the routines.
    auth,
    /// Whether a client raises alarms.
    alarms,

    /// Whether `world` makes a short run that follows the Clustering Guide. The next options apply only
    /// then.
    bootstrap,
    /// The seed of the names, addresses, URLs and records; 0 for those of the guide.
    shape_seed,
    /// Whether members find each other through a discovery service.
    discovery,
    /// Whether that service speaks the v3 protocol.
    discovery_v3,
    /// Calls after which an auth token of a v3 service expires; 0 if it needs no login.
    discovery_login_calls,
    /// Whether the service is a Quorate cluster, instead of a model: 1 if members call it directly, 2 if
    /// it has other users, and a front end that injects faults.
    real_service,
    /// The most calls that get a transient error of the discovery protocol, even after the other faults.
    discovery_errors,
    /// Whether one process too many uses the token: 1 if it falls back to a proxy, 2 if it exits.
    extra,
    /// Whether there is a proxy: 1 for `-proxy on`, 2 for `-proxy readonly`.
    proxy,
    /// Whether a client keeps a proxy busy during the routines.
    proxy_traffic,
    /// How the last founder starts: 1 late, 2 first with another token, 3 after a majority has formed.
    last_founder,
    /// What the start script of a founder does once its directory exists: 1 omits the bootstrap flags,
    /// 2 passes the state `existing`; 0 changes nothing.
    start_script,
    /// What the operator does after the faults: 1 restarts all processes, 2 adds a member, 3 removes
    /// one, 4 replaces a wiped one, 5 moves the leader, 6 forces a new cluster, 7 replaces all members.
    first_routine,
    /// What it does next; 0 for nothing.
    second_routine,
    /// What two operators then do at once, while a member is out: 1 remove two members, 2 replace that
    /// member, 3 add one and remove another, 4 add and restart, 5 remove and restart, 6 remove and move
    /// the leader; 0 for nothing.
    overlap,
    /// Whether each recovery draws its own lost disks, flags and interruptions.
    untidy_recoveries,
    /// Whether it also tries the error cases.
    error_cases,
}

impl Options {
    /// Turns off options that exclude each other, however they were set.
    #[must_use]
    pub fn normalized(mut self) -> Self {
        if self.bootstrap > 0 {
            self.normalize_bootstrap();
            return self;
        }
        // Suppose only one member still has its data, and is down. Its impostor would form a second
        // cluster with the wiped members, because no member is left to object.
        if self.wipe_most > 0 {
            self.twin_mean_ms = 0;
        }
        self.normalize_auto_join();
        self.normalize_features();
        self.normalize_hosts();
        self.normalize_service();
        // An SRV record has one URL. The other runs build their member lists themselves.
        if self.srv + self.neighbours + self.imported > 0 || self.auto_joins() {
            self.dead_url = 0;
        }
        self
    }

    /// Adapts the options to `lockstep`, which alone has aimed faults, and can afford more clients.
    #[must_use]
    pub(crate) const fn for_lockstep(mut self) -> Self {
        // Such a cluster seldom has a leader, so it needs more writers for as many writes.
        if self.inserters > 0 && (self.auto_joins() || self.election_ms >= 2000) {
            self.inserters += 6;
        }
        // A wrong list would exclude the faults that are aimed at SRV records.
        if self.aimed_triggers > 0 && self.srv > 0 && !self.auto_joins() {
            self.wrong_list_mean_ms = 0;
        }
        self
    }

    /// Adapts the options to `world`. It simulates a third of the time, because it costs many times
    /// as much as `lockstep`.
    #[must_use]
    pub const fn for_world(mut self) -> Self {
        self.safety_ms = 20_000;
        self.change_mean_ms /= 3;
        self.dns_mean_ms /= 3;
        self.power_mean_ms /= 2;
        self.triggers /= 4;
        self.file_losses /= 2;
        self.damaged_files = self.damaged_files * 3 / 4;
        self.pod_events /= 2;
        self.aimed_triggers = 0;
        self.unreadable_values = 0;
        if self.unchecked_changes > 0 {
            (self.unchecked_changes, self.election_ms) = (0, self.heartbeat_ms * 10);
        }
        self.old_copy_mean_ms /= 3;
        // The parity of a drawn length serves as a random bit, which saves a new draw.
        self.dead_addresses = self.dns_length_ms % 2;
        self.exact_moments = 1;
        self.manual_learners = 0;
        self.imported = 0;
        self.adapt_wide_clients();
        self.adapt_backups();
        self.old_release_ms = 0;
        self.divergence = 0;
        self.operations = 0;
        self.first_death_ms = 0;
        self.with_fewer_v2_clients()
    }

    /// The longest time of a computation outside the loop, in nanoseconds. Without faults it is
    /// short.
    pub(crate) const fn max_compute_time(&self, in_liveness: bool) -> u64 {
        let millis = if in_liveness || self.compute_ms == 0 { 5 } else { self.compute_ms };
        millis * 1_000_000
    }

    /// The number of hosts: those of the initial members, followed by the spares.
    pub const fn hosts(&self) -> usize {
        (self.members + self.spares) as usize
    }

    /// Sets the options that the environment names.
    ///
    /// # Errors
    /// A value that is not a number.
    pub fn set_from_environment(&mut self) -> Result<(), String> {
        for name in Self::NAMES {
            if let Ok(value) = std::env::var(format!("SIM_{}", name.to_uppercase())) {
                self.set(name, &value)?;
            }
        }
        Ok(())
    }

    /// Sets one option.
    ///
    /// # Errors
    /// An unknown name, or a value that is not a number.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let field = self.field(name).ok_or_else(|| format!("there is no option {name:?}"))?;
        *field = value.parse().map_err(|_| format!("{name}: {value:?} is not a number"))?;
        if !(1..=16).contains(&self.members) || self.spares > 16 - self.members {
            let Self { members, spares, .. } = self;
            return Err(format!(
                "there must be 1 to 16 members, and at most 16 with the spares: not {members} and \
                 {spares}"
            ));
        }
        Ok(())
    }

    /// The settings that turn the `drawn` options into these, for the command that repeats the run.
    pub fn diff(&self, drawn: &Self) -> Vec<(&'static str, u64)> {
        self.values().zip(drawn.values()).filter(|(a, b)| a != b).map(|(a, _)| a).collect()
    }
}

impl fmt::Display for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut column = 0;
        for (name, value) in self.values() {
            let text = format!("{name}={value}");
            if column > 0 && column + text.len() > 90 {
                writeln!(f)?;
                column = 0;
            }
            write!(f, "{}{text}", if column == 0 { "  " } else { " " })?;
            column += text.len() + 1;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_always_draws_the_same_options() {
        assert_eq!(Options::draw(5), Options::draw(5));
        assert_ne!(Options::draw(5), Options::draw(6));
    }

    #[test]
    fn every_option_is_printed_and_can_be_set() {
        let mut options = Options::draw(1);
        for name in Options::NAMES {
            options.set(name, "7").expect("a known name");
        }
        let text = options.to_string();
        for name in Options::NAMES {
            assert!(text.contains(&format!("{name}=7")), "{name} in {text}");
        }
        assert!(options.diff(&Options::draw(1)).len() > Options::NAMES.len() / 2);
        assert!(options.set("members", "0").is_err());
        assert!(options.set("nonsense", "1").is_err());
        assert!(options.set("keys", "many").is_err());
    }

    #[test]
    fn conflicting_options_are_turned_off() {
        for seed in 0..200 {
            let drawn = Options::draw(seed);
            assert_eq!(drawn.clone().normalized(), drawn, "drawn options never conflict");
        }
        let wiping = Options { wipe_most: 1, twin_mean_ms: 5000, ..Options::draw(1) };
        assert_eq!(wiping.normalized().twin_mean_ms, 0);
    }

    #[test]
    fn every_fault_is_on_in_some_runs_and_off_in_others() {
        let all: Vec<Options> = (0..200).map(Options::draw).collect();
        for (at, name) in Options::NAMES.iter().enumerate() {
            if name.ends_with("_ppm") || name.ends_with("_mean_ms") && *name != "think_mean_ms" {
                let on = all.iter().filter(|o| o.values().nth(at).is_some_and(|v| v.1 > 0)).count();
                assert!((60..140).contains(&on), "{name} is on in {on} of 200 runs");
            }
        }
    }
}
