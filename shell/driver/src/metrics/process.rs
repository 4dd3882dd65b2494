//! Process metrics, under the standard Prometheus names.

use prometheus::{Counter, Gauge, IntGauge};

use super::MetricFactory;
use crate::platform::ProcessStats;

pub(super) struct ProcessMetrics {
    cpu: Counter,
    open_fds: IntGauge,
    max_fds: IntGauge,
    resident: IntGauge,
    virtual_bytes: IntGauge,
    virtual_max: IntGauge,
    /// etcd's own names for `open_fds` and `max_fds`.
    os_fd_used: IntGauge,
    os_fd_limit: IntGauge,
    started: Gauge,
}

impl ProcessMetrics {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Self {
        Self {
            cpu: factory.register(Counter::new(
                "process_cpu_seconds_total",
                "Total CPU time that the process has used, in seconds.",
            )),
            open_fds: factory.gauge("process_open_fds", "Open file descriptors."),
            max_fds: factory.gauge("process_max_fds", "Maximum number of open file descriptors."),
            resident: factory.gauge("process_resident_memory_bytes", "Resident memory in bytes."),
            virtual_bytes: factory
                .gauge("process_virtual_memory_bytes", "Virtual memory in bytes."),
            virtual_max: factory
                .gauge("process_virtual_memory_max_bytes", "Maximum virtual memory in bytes."),
            os_fd_used: factory.gauge("os_fd_used", "Open file descriptors."),
            os_fd_limit: factory.gauge("os_fd_limit", "Maximum number of open file descriptors."),
            started: factory.register(Gauge::new(
                "process_start_time_seconds",
                "Start time of the process, in seconds since 1970.",
            )),
        }
    }

    pub(super) fn update(&self, stats: ProcessStats) {
        self.cpu.reset();
        self.cpu.inc_by(stats.cpu_seconds);
        self.open_fds.set(stats.descriptors.cast_signed());
        self.max_fds.set(stats.descriptors_max.cast_signed());
        self.resident.set(stats.resident_bytes.cast_signed());
        self.virtual_bytes.set(stats.virtual_bytes.cast_signed());
        self.virtual_max.set(stats.virtual_bytes_max.cast_signed());
        self.os_fd_used.set(stats.descriptors.cast_signed());
        self.os_fd_limit.set(stats.descriptors_max.cast_signed());
        self.started.set(stats.started_seconds);
    }
}
