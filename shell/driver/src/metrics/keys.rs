//! The metrics of the v3 keyspace, under etcd's `mvcc` names.

use prometheus::{Histogram, IntCounter, IntGauge};
use quorate_core::base::time::WallTime;
use quorate_core::interface::View;
use quorate_core::proto::maintenance::AlarmType;

use super::grpc::millisecond_buckets;
use super::{MetricFactory, set_counter};

const DEBUG_PREFIX: &str = "etcd_debugging_mvcc_";

/// The metrics that the connection tasks update.
pub(crate) struct MvccCounters {
    pub(crate) ranges: IntCounter,
    pub(crate) watch_streams: IntGauge,
    pub(crate) watches: IntGauge,
    pub(crate) slow_watches: IntGauge,
    pub(crate) events: IntCounter,
    pub(crate) pending_events: IntGauge,
    last_compaction: IntGauge,
    events_seconds: Histogram,
    per_event_seconds: Histogram,
    control_seconds: Histogram,
    progress_seconds: Histogram,
}

impl MvccCounters {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Self {
        let gauge = |name: &str, help: &str| factory.gauge(&format!("{DEBUG_PREFIX}{name}"), help);
        let send_time = |name: &str, subject: &str| {
            let name = format!("etcd_debugging_server_watch_send_loop_{name}_seconds");
            let help = format!("Time until a watch stream has passed on {subject}.");
            factory.histogram(&name, &help, millisecond_buckets())
        };
        Self {
            events_seconds: send_time("watch_stream_duration", "a message with events"),
            per_event_seconds: send_time(
                "watch_stream_duration_per_event",
                "one event of a message",
            ),
            control_seconds: send_time("control_stream_duration", "a creation or cancellation"),
            progress_seconds: send_time("progress_duration", "a progress notification"),
            ranges: factory
                .counter("etcd_mvcc_range_total", "Ranges of keys that clients have read."),
            watch_streams: gauge("watch_stream_total", "Open streams with watches."),
            watches: gauge("watcher_total", "Open watches."),
            slow_watches: gauge(
                "slow_watcher_total",
                "Watches that wait for their clients to read.",
            ),
            pending_events: gauge(
                "pending_events_total",
                "Events that were read, but not sent yet.",
            ),
            last_compaction: gauge(
                "db_compaction_last",
                "The Unix time of the last compaction; 0 for none since the start.",
            ),
            events: factory.counter(
                &format!("{DEBUG_PREFIX}events_total"),
                "Events that were sent to watches.",
            ),
        }
    }

    /// Records how long a message of a watch stream waited for its connection.
    pub(crate) fn record_watch_message(&self, seconds: f64, events: usize, is_control: bool) {
        match (events, is_control) {
            (0, true) => self.control_seconds.observe(seconds),
            (0, false) => self.progress_seconds.observe(seconds),
            _ => {
                self.events_seconds.observe(seconds);
                self.per_event_seconds.observe(seconds / events as f64);
            }
        }
    }

    pub(crate) fn record_compaction(&self, now: WallTime) {
        self.last_compaction.set(now.unix_nanos() / 1_000_000_000);
    }
}

/// One stream's contribution to a gauge. Dropping it takes the contribution back.
pub(crate) struct GaugeShare {
    gauge: IntGauge,
    value: i64,
}

impl GaugeShare {
    pub(crate) fn new(gauge: &IntGauge) -> Self {
        Self { gauge: gauge.clone(), value: 0 }
    }

    pub(crate) fn set(&mut self, value: usize) {
        let value = i64::try_from(value).unwrap_or(i64::MAX);
        if value != self.value {
            self.gauge.add(value - self.value);
            self.value = value;
        }
    }
}

impl Drop for GaugeShare {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// The metrics that are copied from the view at scrape time.
pub(super) struct MvccGauges {
    /// etcd's two names for the database size, and its name for the size in use.
    bytes: [IntGauge; 3],
    quota: IntGauge,
    is_full: IntGauge,
    keys: IntGauge,
    revision: IntGauge,
    compacted: IntGauge,
    ranges: IntCounter,
    puts: [IntCounter; 2],
    deletions: [IntCounter; 2],
    txns: [IntCounter; 2],
    grants: IntCounter,
    revocations: IntCounter,
}

impl MvccGauges {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Self {
        let gauge = |name: &str, help: &str| factory.gauge(&format!("{DEBUG_PREFIX}{name}"), help);
        let aliased_counters = |name: &str, help: &str| {
            let prefixes = ["etcd_mvcc_", DEBUG_PREFIX];
            prefixes.map(|prefix| factory.counter(&format!("{prefix}{name}"), help))
        };
        let size = "Bytes that the keys of both APIs take.";
        Self {
            bytes: [
                "etcd_mvcc_db_total_size_in_bytes",
                "etcd_mvcc_db_total_size_in_use_in_bytes",
                "etcd_debugging_mvcc_db_total_size_in_bytes",
            ]
            .map(|name| factory.gauge(name, size)),
            quota: factory.gauge(
                "etcd_server_quota_backend_bytes",
                "Bytes that the keys may take; 0 for no limit.",
            ),
            is_full: factory.gauge("quorate_alarm_nospace", "1 while the alarm NOSPACE is raised."),
            keys: gauge("keys_total", "Keys of the v3 API."),
            revision: gauge("current_revision", "The revision of the last change."),
            compacted: gauge("compact_revision", "The revision of the last compaction."),
            ranges: factory.counter(
                &format!("{DEBUG_PREFIX}range_total"),
                "Ranges of keys that clients have read.",
            ),
            puts: aliased_counters("put_total", "Keys that were written."),
            deletions: aliased_counters("delete_total", "Keys that were deleted."),
            txns: aliased_counters("txn_total", "Transactions that were executed."),
            grants: factory
                .counter("etcd_debugging_lease_granted_total", "Leases that were granted."),
            revocations: factory.counter(
                "etcd_debugging_lease_revoked_total",
                "Leases that expired or were revoked.",
            ),
        }
    }

    pub(super) fn update(&self, view: &View, quota: Option<u64>, counts: &MvccCounters) {
        for gauge in &self.bytes {
            gauge.set(view.bytes().cast_signed());
        }
        let quota = view.size_limit(quota);
        self.quota.set(quota.map_or(0, |bytes| i64::try_from(bytes).unwrap_or(i64::MAX)));
        self.is_full.set(view.alarms.has(AlarmType::Nospace).into());
        self.keys.set(i64::try_from(view.keys.len()).unwrap_or(i64::MAX));
        self.revision.set(view.keys.revision());
        self.compacted.set(view.keys.compacted());
        set_counter(&self.ranges, counts.ranges.get());
        let tally = view.tally;
        for (aliases, total) in
            [(&self.puts, tally.puts), (&self.deletions, tally.deletions), (&self.txns, tally.txns)]
        {
            for counter in aliases {
                set_counter(counter, total);
            }
        }
        set_counter(&self.grants, tally.grants);
        set_counter(&self.revocations, tally.revocations);
    }
}
