//! The Prometheus registry. Metrics have etcd's names where they exist, and `quorate_` otherwise.

use std::sync::{Mutex, OnceLock};

use prometheus::{
    Histogram, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry,
    TextEncoder,
};
use quorate_core::api::versions::ClientVersions;
use quorate_core::base::http::Method;
use quorate_core::base::id::MemberId;
use quorate_core::base::note::Note;
use quorate_core::base::time::WallTime;
use quorate_core::interface::View;
use quorate_core::state::cluster::version::Version;

use super::corruption::CorruptionGauges;
use super::grpc::GrpcMetrics;
use super::health::HealthGauges;
use super::keys::{MvccCounters, MvccGauges};
use super::latency::FileKind;
use super::migration::MigrationGauges;
use super::process::ProcessMetrics;
use super::server::{ServerCounters, ServerGauges};
use super::store::StoreMetrics;
use super::transfer::TransferMetrics;
use super::{MetricFactory, ScrapeInput, doubling_buckets, set_counter};
use crate::concurrency::sync::lock;

/// All metrics of one node.
pub(crate) struct MetricsRegistry {
    registry: Registry,
    /// Proposals that are waiting to be committed.
    pub(crate) pending: IntGauge,
    failed: IntCounter,
    http_received: IntCounterVec,
    http_failed: IntCounterVec,
    http_duration: HistogramVec,
    /// The counter and histogram of each method, created by its first request. They are cached
    /// because a lookup by labels costs more than an increment.
    http_by_method: [OnceLock<(IntCounter, Histogram)>; 7],
    pub(crate) watch_requests: IntCounter,
    healthy: IntCounter,
    unhealthy: IntCounter,
    pub(crate) grpc: GrpcMetrics,
    pub(crate) keys: MvccCounters,
    pub(crate) server: ServerCounters,
    fsync: Histogram,
    /// etcd's backend commit latency. Here a write waits only for the log, so it mirrors `fsync`.
    commit: Histogram,
    snapshot_fsync: Histogram,
    wal_bytes: IntGauge,
    peer_sent: IntCounterVec,
    peer_received: IntCounterVec,
    peer_failed: IntCounterVec,
    peer_round_trip: HistogramVec,
    elections: IntCounter,
    snapshots: IntCounterVec,
    last_backup: IntGauge,
    pub(crate) continuous_backup: IntGauge,
    audit_dropped: IntCounter,
    refused_peers: IntCounter,
    refused_peer_requests: IntCounter,
    /// The metrics that are sampled at scrape time. The lock serializes scrapes.
    scraped: Mutex<Option<ScrapedMetrics>>,
}

struct ScrapedMetrics {
    has_leader: IntGauge,
    is_leader: IntGauge,
    is_learner: IntGauge,
    leader_changes: IntCounter,
    committed: IntGauge,
    applied: IntGauge,
    id: IntGaugeVec,
    server_version: IntGaugeVec,
    cluster_version: IntGaugeVec,
    watchers: IntGauge,
    store: StoreMetrics,
    transfer: TransferMetrics,
    keys: MvccGauges,
    server: ServerGauges,
    corruption: CorruptionGauges,
    health: HealthGauges,
    migration: MigrationGauges,
    memory_used: IntGauge,
    memory_limit: IntGauge,
    memory_refusals: IntCounter,
    process: ProcessMetrics,
}

impl MetricsRegistry {
    pub(super) fn new() -> Self {
        let registry = Registry::new();
        let factory = MetricFactory(&registry);
        Self {
            pending: factory
                .gauge("etcd_server_proposals_pending", "Proposals waiting to be committed."),
            failed: factory.counter(
                "etcd_server_proposals_failed_total",
                "Proposals that failed or timed out.",
            ),
            http_received: factory.counters(
                "etcd_http_received_total",
                "Requests for keys.",
                &["method"],
            ),
            http_failed: factory.counters(
                "etcd_http_failed_total",
                "Requests for keys that failed.",
                &["method", "code"],
            ),
            http_duration: factory.histograms(
                "etcd_http_successful_duration_seconds",
                "Duration of successful requests for keys.",
                doubling_buckets(0.0005, 13),
                &["method"],
            ),
            http_by_method: Default::default(),
            watch_requests: factory
                .counter("etcd_debugging_store_watch_requests_total", "Watches that were started."),
            healthy: factory
                .counter("etcd_server_health_success", "Health checks that this member passed."),
            unhealthy: factory
                .counter("etcd_server_health_failures", "Health checks that this member failed."),
            grpc: GrpcMetrics::new(&factory),
            keys: MvccCounters::new(&factory),
            server: ServerCounters::new(&factory),
            fsync: factory
                .disk_latency("etcd_disk_wal_fsync_duration_seconds", "Latency of WAL fsync."),
            commit: factory.disk_latency(
                "etcd_disk_backend_commit_duration_seconds",
                "Commit latency of keys, which equals that of WAL fsync.",
            ),
            snapshot_fsync: factory.disk_latency(
                "etcd_snap_fsync_duration_seconds",
                "Latency of fsync for a snapshot, or a chunk of a large one.",
            ),
            wal_bytes: factory
                .gauge("etcd_disk_wal_write_bytes_total", "Bytes written to the log."),
            peer_sent: factory.counters(
                "etcd_network_peer_sent_bytes_total",
                "Bytes sent to a peer.",
                &["To"],
            ),
            peer_received: factory.counters(
                "etcd_network_peer_received_bytes_total",
                "Bytes received from a peer.",
                &["From"],
            ),
            peer_failed: factory.counters(
                "etcd_network_peer_sent_failures_total",
                "Messages to a peer that were lost.",
                &["To"],
            ),
            peer_round_trip: factory.histograms(
                "etcd_network_peer_round_trip_time_seconds",
                "Round-trip time of heartbeats to a peer.",
                doubling_buckets(0.0001, 16),
                &["To"],
            ),
            elections: factory.counter(
                "quorate_elections_total",
                "Elections in which this member asked for votes.",
            ),
            snapshots: factory.counters(
                "quorate_snapshots_total",
                "Snapshots that were saved, could not be saved, or were installed from the leader.",
                &["outcome"],
            ),
            last_backup: factory.gauge(
                "quorate_last_backup_timestamp_seconds",
                "Unix time at which `quorate backup` last reported a backup of this member as durable, \
                 or another client got a whole snapshot; 0 if neither has happened since its start.",
            ),
            continuous_backup: factory.gauge(
                "quorate_continuous_backup_timestamp_seconds",
                "Unix time up to which a continuous backup can be restored, as it last told this \
                 member; 0 if none has since its start.",
            ),
            audit_dropped: factory.counter(
                "quorate_audit_lines_dropped_total",
                "Lines that the audit log lacks, because its file was too slow or not writable.",
            ),
            refused_peers: factory.counter(
                "quorate_peers_refused_total",
                "Causes for refusing peers, each counted once, when it is logged.",
            ),
            refused_peer_requests: factory.counter(
                "quorate_peer_requests_refused_total",
                "Requests from peers that were refused because of their headers.",
            ),
            scraped: Mutex::new(None),
            registry,
        }
    }

    pub(super) fn record_note(&self, note: &Note) {
        match note {
            Note::Campaigned { pre: false, .. } => self.elections.inc(),
            Note::SnapshotSaved { .. } => self.record_snapshot("saved"),
            Note::SnapshotFailed { .. } => self.record_snapshot("failed"),
            Note::SnapshotInstalled { .. } => self.record_snapshot("installed"),
            Note::PeerRefused { .. } => self.refused_peers.inc(),
            _ => {}
        }
    }

    /// Records that the last chunk of a backup, or of a snapshot for etcd, was sent at `now`.
    pub(crate) fn record_backup(&self, now: WallTime) {
        self.last_backup.set(now.unix_nanos() / 1_000_000_000);
    }

    pub(crate) fn record_audit_drops(&self, total: u64) {
        let _serialized = lock(&self.scraped);
        set_counter(&self.audit_dropped, total);
    }

    fn record_snapshot(&self, outcome: &str) {
        self.snapshots.with_label_values(&[outcome]).inc();
    }

    pub(super) fn record_sync(&self, kind: FileKind, seconds: f64) {
        match kind {
            FileKind::Log => {
                self.fsync.observe(seconds);
                self.commit.observe(seconds);
            }
            FileKind::Snapshot => self.snapshot_fsync.observe(seconds),
        }
    }

    pub(super) fn record_wal_write(&self, bytes: usize) {
        self.wal_bytes.add(i64::try_from(bytes).unwrap_or(i64::MAX));
    }

    /// Counts a peer request that was refused because of its headers.
    pub(crate) fn record_peer_refusal(&self) {
        self.refused_peer_requests.inc();
    }

    pub(crate) fn record_health(&self, status: u16) {
        if status < 400 { self.healthy.inc() } else { self.unhealthy.inc() }
    }

    pub(super) fn record_round_trip(&self, peer: MemberId, seconds: f64) {
        self.peer_round_trip.with_label_values(&[&peer.to_string()]).observe(seconds);
    }

    pub(super) fn record_lost(&self, peer: MemberId) {
        self.peer_failed.with_label_values(&[&peer.to_string()]).inc();
    }

    /// A stream keeps this counter, because the lookup costs more than a small message.
    pub(crate) fn bytes_sent_to(&self, peer: MemberId) -> IntCounter {
        self.peer_sent.with_label_values(&[&peer.to_string()])
    }

    pub(crate) fn bytes_received_from(&self, peer: MemberId) -> IntCounter {
        self.peer_received.with_label_values(&[&peer.to_string()])
    }

    /// Drops the series of a removed member. Each scrape does, as a late message brings them back.
    fn remove_peer(&self, peer: MemberId) {
        let labels = [peer.to_string()];
        // The only error is that there is no such series.
        let _ = self.peer_round_trip.remove_label_values(&labels);
        for counters in [&self.peer_sent, &self.peer_received, &self.peer_failed] {
            let _ = counters.remove_label_values(&labels);
        }
    }

    pub(crate) fn record_failed_proposal(&self) {
        self.failed.inc();
    }

    /// Records a completed `/v2/keys` request.
    pub(crate) fn record_http(&self, method: Method, status: u16, seconds: f64) {
        let name = method.name();
        let (received, duration) = self.http_by_method[method as usize].get_or_init(|| {
            let labels = [name];
            let received = self.http_received.with_label_values(&labels);
            (received, self.http_duration.with_label_values(&labels))
        });
        received.inc();
        if status < 400 {
            duration.observe(seconds);
        } else {
            self.http_failed.with_label_values(&[name, &status.to_string()]).inc();
        }
    }

    /// Returns a factory for further metrics in this registry.
    pub(super) const fn factory(&self) -> MetricFactory<'_> {
        MetricFactory(&self.registry)
    }

    pub(super) fn encode(&self, input: &ScrapeInput<'_>, leader_changes: u64) -> String {
        let mut guard = lock(&self.scraped);
        // Creating hundreds of series would slow every start, and only a scrape reads them.
        let scraped = guard.get_or_insert_with(|| {
            self.grpc.create_series();
            ScrapedMetrics::new(&self.factory())
        });
        scraped.update(input, leader_changes);
        scraped.keys.update(input.view, input.quota, &self.keys);
        scraped.corruption.update(input.view);
        scraped.health.update(input);
        scraped.migration.update(input.view);
        input.view.cluster.removed.iter().for_each(|peer| self.remove_peer(*peer));
        let gathered = self.registry.gather();
        drop(guard);
        // Encoding names and numbers cannot fail.
        TextEncoder::new().encode_to_string(&gathered).unwrap_or_default()
    }
}

impl ScrapedMetrics {
    fn new(factory: &MetricFactory<'_>) -> Self {
        Self {
            has_leader: factory.gauge("etcd_server_has_leader", "Whether a leader is known."),
            is_leader: factory.gauge("etcd_server_is_leader", "Whether this member is the leader."),
            is_learner: factory
                .gauge("etcd_server_is_learner", "Whether this member is a learner."),
            leader_changes: factory.counter(
                "etcd_server_leader_changes_seen_total",
                "How often the leader has changed.",
            ),
            committed: factory.gauge(
                "etcd_server_proposals_committed_total",
                "The index of the last entry known to be committed.",
            ),
            applied: factory.gauge(
                "etcd_server_proposals_applied_total",
                "The index of the last applied entry.",
            ),
            id: factory.gauges("etcd_server_id", "The ID of this member.", &["server_id"]),
            server_version: factory.gauges(
                "etcd_server_version",
                "The etcd release whose behavior clients get.",
                &["server_version"],
            ),
            cluster_version: factory.gauges(
                "etcd_cluster_version",
                "The version that the cluster has agreed on.",
                &["cluster_version"],
            ),
            watchers: factory.gauge("etcd_debugging_store_watchers", "Open watches."),
            store: StoreMetrics::new(factory),
            transfer: TransferMetrics::new(factory),
            keys: MvccGauges::new(factory),
            server: ServerGauges::new(factory),
            corruption: CorruptionGauges::new(factory),
            health: HealthGauges::new(factory),
            migration: MigrationGauges::new(factory),
            memory_used: factory
                .gauge("quorate_client_memory_bytes", "Memory that is reserved for clients."),
            memory_limit: factory
                .gauge("quorate_client_memory_limit_bytes", "Memory that clients may use."),
            memory_refusals: factory.counter(
                "quorate_client_memory_refusals_total",
                "Connections, requests and responses for which that memory had no room.",
            ),
            process: ProcessMetrics::new(factory),
        }
    }

    fn update(&self, input: &ScrapeInput<'_>, leader_changes: u64) {
        let View { member, leader, cluster, stamp, applied, store, .. } = input.view;
        let is_leader = leader.is_some() && leader == member;
        let record = member.and_then(|id| cluster.members.get(&id));
        self.has_leader.set(leader.is_some().into());
        self.is_leader.set(is_leader.into());
        self.is_learner.set(record.is_some_and(|member| member.learner).into());
        set_counter(&self.leader_changes, leader_changes);
        self.committed.set(stamp.raft_index.cast_signed());
        self.applied.set(applied.cast_signed());
        if let Some(member) = member {
            self.id.with_label_values(&[&member.to_string()]).set(1);
        }
        let versions = ClientVersions::of(input.view);
        self.server_version.reset();
        self.server_version.with_label_values(&[&versions.server.to_string()]).set(1);
        if let Some(Version { major, minor, .. }) = versions.cluster {
            self.cluster_version.reset();
            self.cluster_version.with_label_values(&[&format!("{major}.{minor}")]).set(1);
        }
        self.watchers.set(input.watchers.cast_signed());
        self.store.update(&store.stats());
        self.server.update(input.view);
        self.transfer.update(input.view);
        self.memory_used.set(i64::try_from(input.budget.used()).unwrap_or(i64::MAX));
        self.memory_limit.set(i64::try_from(input.budget.limit()).unwrap_or(i64::MAX));
        set_counter(&self.memory_refusals, input.budget.refusals());
        if let Some(stats) = input.process {
            self.process.update(stats);
        }
    }
}
