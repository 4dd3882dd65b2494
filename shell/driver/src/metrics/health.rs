//! Exports the health verdict, with the clock offsets and certificate expiry times behind it.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use prometheus::{GaugeVec, IntGauge, IntGaugeVec, Opts};
use quorate_core::api::health::{ClockOffset, HealthProblem, HealthReport};
use quorate_core::base::id::MemberId;
use quorate_core::base::time::WallTime;
use quorate_core::interface::View;
use quorate_core::interface::condition::CertificateSummary;

use super::{MetricFactory, ScrapeInput};
use crate::concurrency::sync::lock;

/// What the probe of a peer has measured.
#[derive(Clone, Copy)]
pub(crate) struct ProbeResult {
    pub(crate) offset: ClockOffset,
    pub(crate) round_trip: Duration,
}

/// Keeps the last probe of each reachable peer.
#[derive(Default)]
pub(crate) struct HealthMonitor(Mutex<BTreeMap<MemberId, ProbeResult>>);

impl HealthMonitor {
    /// `result` is `None` if the peer has not responded.
    pub(crate) fn record_probe(&self, peer: MemberId, result: Option<ProbeResult>) {
        match result {
            Some(result) => lock(&self.0).insert(peer, result),
            None => lock(&self.0).remove(&peer),
        };
    }

    pub(crate) fn report(
        &self,
        view: &View,
        certificates: &[CertificateSummary],
        now: WallTime,
    ) -> HealthReport {
        let probes = lock(&self.0).clone();
        let clocks = probes.iter().map(|(peer, it)| (*peer, it.offset)).collect();
        let mut report = HealthReport::new(view, &clocks, certificates, now);
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        report.round_trips_us =
            probes.iter().map(|(peer, it)| (peer.to_string(), micros(it.round_trip))).collect();
        report
    }
}

pub(super) struct HealthGauges {
    problems: IntGaugeVec,
    disk_full: IntGauge,
    clock_offsets: GaugeVec,
    certificate_expiry: IntGaugeVec,
}

impl HealthGauges {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Self {
        let clock_offsets = Opts::new(
            "quorate_peer_clock_offset_seconds",
            "How far a peer's wall clock is ahead of this member's; negative if it is behind.",
        );
        Self {
            problems: factory.gauges(
                "quorate_health_problem",
                "1 for each problem in this member's health verdict, and 0 for the others.",
                &["problem"],
            ),
            disk_full: factory.gauge("quorate_disk_full", "Whether the disk is full."),
            clock_offsets: factory.register(GaugeVec::new(clock_offsets, &["To"])),
            certificate_expiry: factory.gauges(
                "quorate_certificate_expiry_timestamp_seconds",
                "Unix time at which the certificate in this flag's file expires.",
                &["flag"],
            ),
        }
    }

    pub(super) fn update(&self, input: &ScrapeInput<'_>) {
        let verdict = input.health.problems;
        for problem in HealthProblem::ALL {
            self.problems.with_label_values(&[problem.name()]).set(verdict.has(*problem).into());
        }
        self.disk_full.set(verdict.has(HealthProblem::DiskFull).into());
        self.clock_offsets.reset();
        for (peer, offset) in &input.health.clock_offsets_ms {
            self.clock_offsets.with_label_values(&[peer]).set(offset.seconds());
        }
        self.certificate_expiry.reset();
        for certificate in input.certificates {
            if let Some(expiry) = certificate.expiry_unix_seconds() {
                self.certificate_expiry.with_label_values(&[&certificate.flag]).set(expiry);
            }
        }
    }
}
