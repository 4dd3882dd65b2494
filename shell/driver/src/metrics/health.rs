//! Exports the health verdict, with the clock offsets and certificate expiry times behind it.

use std::collections::BTreeMap;
use std::sync::Mutex;

use prometheus::{GaugeVec, IntGauge, IntGaugeVec, Opts};
use quorate_core::api::health::{ClockOffset, HealthProblem, HealthReport};
use quorate_core::base::id::MemberId;
use quorate_core::base::time::WallTime;
use quorate_core::interface::View;
use quorate_core::interface::condition::CertificateSummary;

use super::{MetricFactory, ScrapeInput};
use crate::sync::lock;

/// Keeps the last clock offset of each reachable peer.
#[derive(Default)]
pub(crate) struct HealthMonitor(Mutex<BTreeMap<MemberId, ClockOffset>>);

impl HealthMonitor {
    /// `offset` is `None` if the peer has not responded.
    pub(crate) fn record_clock(&self, peer: MemberId, offset: Option<ClockOffset>) {
        match offset {
            Some(offset) => lock(&self.0).insert(peer, offset),
            None => lock(&self.0).remove(&peer),
        };
    }

    pub(crate) fn report(
        &self,
        view: &View,
        certificates: &[CertificateSummary],
        now: WallTime,
    ) -> HealthReport {
        HealthReport::new(view, &lock(&self.0), certificates, now)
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
