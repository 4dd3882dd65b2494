//! etcd's metrics about probes, leases, learners, alarms and the health of the node.

use std::time::Duration;

use prometheus::{Histogram, IntCounter, IntCounterVec, IntGauge, IntGaugeVec};
use quorate_core::api::health::Probe;
use quorate_core::api::v3::{RpcMethod, RpcResponse, Status, StatusKind};
use quorate_core::base::id::MemberId;
use quorate_core::interface::View;

use super::{MetricFactory, doubling_buckets, set_counter};

/// The metrics that the event loop and the connection tasks update.
pub(crate) struct ServerCounters {
    applies: Histogram,
    slow_applies: IntCounter,
    checks: IntGaugeVec,
    checks_total: IntCounterVec,
    renewals: IntCounter,
    lease_ttls: Histogram,
    promotions: IntCounter,
    failed_promotions: IntCounterVec,
}

impl ServerCounters {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Self {
        let applies = factory.histograms(
            "etcd_server_apply_duration_seconds",
            "Duration of the event loop's iterations that applied entries.",
            doubling_buckets(0.0001, 20),
            &["version", "op", "success"],
        );
        Self {
            // etcd times each entry. The core has no clock, so only a whole batch can be timed.
            applies: applies.with_label_values(&["v3", "Batch", "true"]),
            slow_applies: factory.counter(
                "etcd_server_slow_apply_total",
                "Batches of entries that took longer than -warning-apply-duration.",
            ),
            checks: factory.gauges(
                "etcd_server_healthcheck",
                "Whether a check of /livez or /readyz passed the last time.",
                &["type", "name"],
            ),
            checks_total: factory.counters(
                "etcd_server_healthchecks_total",
                "Checks of /livez and /readyz, by their result.",
                &["type", "name", "status"],
            ),
            renewals: factory.counter(
                "etcd_debugging_lease_renewed_total",
                "Leases that clients have renewed through this member.",
            ),
            lease_ttls: factory.histogram(
                "etcd_debugging_lease_ttl_total",
                "TTLs of the leases that were granted through this member, in seconds.",
                doubling_buckets(1.0, 24),
            ),
            promotions: factory.counter(
                "etcd_server_learner_promote_successes",
                "Learners that clients have promoted through this member.",
            ),
            failed_promotions: factory.counters(
                "etcd_server_learner_promote_failures",
                "Requests to promote a learner that this member has refused.",
                &["Reason"],
            ),
        }
    }

    pub(super) fn record_apply(&self, duration: Duration, slow_after: Duration) {
        self.applies.observe(duration.as_secs_f64());
        self.slow_applies.inc_by((duration > slow_after).into());
    }

    pub(crate) fn record_probe(&self, probe: Probe, view: &View) {
        for (name, failure) in probe.run(view) {
            let status = if failure.is_none() { "success" } else { "error" };
            self.checks.with_label_values(&[probe.name(), name]).set(failure.is_none().into());
            self.checks_total.with_label_values(&[probe.name(), name, status]).inc();
        }
    }

    pub(crate) fn record_response(&self, method: RpcMethod, response: &RpcResponse) {
        match response {
            RpcResponse::LeaseGrant(grant) => self.lease_ttls.observe(grant.ttl as f64),
            RpcResponse::LeaseKeepAlive(renewal) if renewal.ttl > 0 => self.renewals.inc(),
            _ if method == RpcMethod::MemberPromote => self.promotions.inc(),
            _ => {}
        }
    }

    pub(crate) fn record_refusal(&self, method: RpcMethod, status: &Status) {
        if method == RpcMethod::MemberPromote {
            // Other messages may have numbers in them, which would create labels without limit.
            let reason = match status.kind {
                StatusKind::Known(error) => error.text(),
                StatusKind::NotServing | StatusKind::Other => status.code.name(),
            };
            self.failed_promotions.with_label_values(&[reason]).inc();
        }
    }
}

/// The metrics that are copied from the view at scrape time.
pub(super) struct ServerGauges {
    late_heartbeats: IntCounter,
    repairs: IntCounter,
    slow_read_indexes: IntCounter,
    failed_reads: IntCounter,
    expired_leases: IntCounter,
    is_installing: IntGauge,
    is_rewriting: IntGauge,
    auth_revision: IntGauge,
    alarms: IntGaugeVec,
    known_peers: IntGaugeVec,
    active_peers: IntGaugeVec,
    disconnected_peers: IntCounterVec,
}

impl ServerGauges {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Self {
        Self {
            repairs: factory
                .counter("quorate_repairs_total", "Damaged files that this member has replaced."),
            late_heartbeats: factory.counter(
                "etcd_server_heartbeat_send_failures_total",
                "Heartbeats that the leader sent more than one interval late.",
            ),
            slow_read_indexes: factory.counter(
                "etcd_server_slow_read_indexes_total",
                "Requests for a read index that were repeated, because no response came in time.",
            ),
            failed_reads: factory.counter(
                "etcd_server_read_indexes_failed_total",
                "Linearizable reads that timed out.",
            ),
            expired_leases: factory.counter(
                "etcd_debugging_server_lease_expired_total",
                "Leases that expired while this member was the leader.",
            ),
            is_installing: factory.gauge(
                "etcd_server_snapshot_apply_in_progress_total",
                "1 while this member fetches or installs the leader's snapshot.",
            ),
            is_rewriting: factory.gauge(
                "etcd_disk_defrag_inflight",
                "1 while segments are rewritten to free space. The member keeps serving.",
            ),
            auth_revision: factory
                .gauge("etcd_debugging_auth_revision", "The revision of the v3 users and roles."),
            alarms: factory.gauges(
                "etcd_debugging_server_alarms",
                "1 for each active alarm.",
                &["server_id", "alarm_type"],
            ),
            known_peers: factory.gauges(
                "etcd_network_known_peers",
                "1 for each member of the cluster, as this member knows it.",
                &["Local", "Remote"],
            ),
            active_peers: factory.gauges(
                "etcd_network_active_peers",
                "1 for each peer with streams in both directions, and 0 for the others.",
                &["Local", "Remote"],
            ),
            disconnected_peers: factory.counters(
                "etcd_network_disconnected_peers_total",
                "How often the link with a peer was lost.",
                &["Local", "Remote"],
            ),
        }
    }

    pub(super) fn update(&self, view: &View) {
        let activity = view.status.activity;
        set_counter(&self.late_heartbeats, activity.late_heartbeats);
        set_counter(&self.repairs, activity.repairs);
        set_counter(&self.slow_read_indexes, activity.slow_read_indexes);
        set_counter(&self.failed_reads, activity.failed_reads);
        set_counter(&self.expired_leases, activity.expired_leases);
        self.is_installing.set(activity.is_installing_snapshot.into());
        self.is_rewriting.set(activity.is_rewriting_segments.into());
        self.auth_revision.set(view.users.revision().cast_signed());
        self.alarms.reset();
        for alarm in view.alarms.iter() {
            let member = MemberId(alarm.member_id).to_string();
            self.alarms.with_label_values(&[member.as_str(), alarm.alarm().name()]).set(1);
        }
        self.known_peers.reset();
        self.active_peers.reset();
        self.disconnected_peers.reset();
        if let Some(local) = view.member {
            for remote in view.cluster.members.keys() {
                self.known_peers.with_label_values(&[local.to_string(), remote.to_string()]).set(1);
            }
            for link in view.peer_links() {
                let labels = [local.to_string(), link.peer.to_string()];
                self.active_peers.with_label_values(&labels).set(link.is_linked.into());
                self.disconnected_peers.with_label_values(&labels).inc_by(link.losses);
            }
        }
    }
}
